import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { controlClock } from '../testing/fixture.ts';
import { ProtocolDetector } from './detector.ts';
import type { Activity, Observer } from './observer.ts';

/** `>` marks the client's bytes, and `<` the server's. */
type Transcript = readonly string[];

function observe(transcript: Transcript, chunkBytes: number): Observer {
  let observer: Observer = new ProtocolDetector((next) => {
    observer = next;
  });
  for (const [position, line] of transcript.entries()) {
    const bytes = Buffer.from(line.slice(1), 'latin1');
    // A protocol is recognized only if its first message arrives in one piece.
    const step = position === 0 ? bytes.length : chunkBytes;
    for (let at = 0; at < bytes.length; at += step)
      observer[line[0] === '>' ? 'onClientData' : 'onServerData'](bytes.subarray(at, at + step));
  }
  return observer;
}

const GET = '>GET / HTTP/1.1\r\nHost: x\r\n\r\n';
const OK = '<HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n';
const CHUNKED = '<HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2;x\r\nhi\r\n';
const LOGIN = ['>\0\0\0\x09\0\x03\0\0\0', '<R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I'];
const QUERY = '>Q\0\0\0\x05\0';
const record = (length: number) =>
  `\x17\x03\x03\0${String.fromCharCode(length)}${'x'.repeat(length)}`;
const shakeHands = (protocol: string) => [
  `>\x16\x03\x01\0\x03\x02${protocol}`,
  `<${record(200)}`,
  `>${record(53)}${record(120)}`,
  `<${record(250)}${record(250)}`,
];
const H2_CONTROL = [`<${record(17 + 27)}`, `>${record(17 + 17)}`, `<${record(17 + 17)}`];

it.each<[string, Transcript, Activity]>([
  ['HTTP: complete', [GET, `${OK}hi`], 'idle'],
  ['HTTP: half a body', [GET, `${OK}h`], 'busy'],
  ['HTTP: pipelined', [GET, GET, `${OK}hi`], 'busy'],
  ['HTTP: HEAD', ['>HEAD / HTTP/1.1\r\n\r\n', OK], 'idle'],
  ['HTTP: 100 Continue', [GET, '<HTTP/1.1 100 Continue\r\n\r\n'], 'busy'],
  ['HTTP: between chunks', [GET, CHUNKED], 'busy'],
  ['HTTP: after trailers', [GET, CHUNKED, '<0\r\nA: b\r\n\r\n'], 'idle'],
  ['HTTP: a negative chunk', [GET, CHUNKED, '<-6\r\n'], 'lasting'],
  ['HTTP: no length', [GET, '<HTTP/1.0 200 OK\r\n\r\nhi'], 'busy'],
  ['HTTP: an early answer', ['>PUT / HTTP/1.1\r\nContent-Length: 9\r\n\r\n', `${OK}hi`], 'busy'],
  ['HTTP: h2c', [GET, '<HTTP/1.1 101 OK\r\nUpgrade: h2c\r\n\r\n'], 'busy'],
  ['PostgreSQL: logged in', LOGIN, 'idle'],
  ['PostgreSQL: a notice', [...LOGIN, QUERY, '<N\0\0\0\x05\0'], 'busy'],
  ['PostgreSQL: an open SELECT', [...LOGIN, QUERY, '<C\0\0\0\x0bSELECT\0Z\0\0\0\x05T'], 'idle'],
  ['PostgreSQL: an open INSERT', [...LOGIN, QUERY, '<C\0\0\0\x0bINSERT\0Z\0\0\0\x05T'], 'busy'],
  ['PostgreSQL: pipelined', [...LOGIN, QUERY, QUERY, '<Z\0\0\0\x05I'], 'busy'],
  ['PostgreSQL: before Sync', [...LOGIN, '>E\0\0\0\x04'], 'busy'],
  ['Redis: a script', ['>*1\r\n$4\r\nEVAL\r\n'], 'busy'],
  ['Redis: a worker', ['>*3\r\n$5\r\nBRPOP\r\n$1\r\nq\r\n$1\r\n0\r\n'], 'lasting'],
  ['TLS: only tickets', shakeHands('xx'), 'busy'],
  ['TLS: a reply', [...shakeHands('xx'), `<${record(30)}`], 'lasting'],
  ['TLS: settings and pings', [...shakeHands('h2'), ...H2_CONTROL], 'busy'],
  [
    'TLS: an acknowledged reply',
    [...shakeHands('h2'), `<${record(200)}`, `>${record(30)}`],
    'recurring',
  ],
])('%s', (_, transcript, activity) => {
  const skip = controlClock();
  const observers = [1, 7, 1e6].map((chunkBytes) => observe(transcript, chunkBytes));
  skip(20_000);
  for (const observer of observers) expect(observer.getActivity(performance.now())).toBe(activity);
});

it('awaits the first query after a login, and the COMMIT after a slow query', () => {
  const skip = controlClock();
  const observer = observe(LOGIN, 1e6);
  expect(observer.getActivity(0)).toBe('busy');
  for (const [durationMs, status, activity] of [
    [1000, 'T', 'busy'],
    [20_000, 'T', 'busy'],
    [0, 'I', 'idle'],
  ] as const) {
    observer.onClientData(Buffer.from(QUERY.slice(1)));
    skip(durationMs);
    observer.onServerData(Buffer.from(`Z\0\0\0\x05${status}`));
    expect(observer.getActivity(0)).toBe(activity);
  }
});

it('replays the login to a PostgreSQL that is still starting', () => {
  const refusal = Buffer.from('E\0\0\0\x13SFATAL\0C57P03\0\0', 'latin1');
  const starting = observe(['>\0\0\0\x08\x04\xd2\x16\x2f', '<N', LOGIN[0]!], 1e6);
  expect(starting.getReplay!(refusal)?.toString('latin1')).toBe(LOGIN[0]!.slice(1));
  expect(observe(LOGIN, 1e6).getReplay!(refusal)).toBeUndefined();
});

it('does not keep the heads of requests that await their response', () => {
  setFlagsFromString('--expose-gc');
  const measureHeap = () => {
    runInNewContext('gc()');
    return process.memoryUsage().heapUsed;
  };
  // V8 copies a substring of fewer than 13 characters.
  const request = Buffer.from(`VERSION-CONTROL / HTTP/1.1\r\nX: ${'x'.repeat(60_000)}\r\n\r\n`);
  const observer = observe([GET], 1e6);
  const bytesBefore = measureHeap();
  for (let count = 0; count < 500; count++) observer.onClientData(request);
  expect(measureHeap() - bytesBefore).toBeLessThan(10e6);
  expect(observer.getActivity(0)).toBe('busy');
});
