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
const READY = '<Z\0\0\0\x05I';
const SYNC = '>S\0\0\0\x04';
const COPY = ['<G\0\0\0\x04', '>d\0\0\0\x05xc\0\0\0\x04'];
const EXTENDED_COPY = [...LOGIN, '>E\0\0\0\x04', SYNC, ...COPY];
const COMPLETE = '<C\0\0\0\x04';
const UPGRADE = '<HTTP/1.1 101 OK\r\nUpgrade: websocket\r\n\r\n';
const frame = (type: number, flags: number, id: number, payload = '') =>
  String.fromCharCode(0, 0, payload.length, type, flags, 0, 0, 0, id) + payload;
const HTTP2 = ['>PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', `<${frame(4, 0, 0)}`];
const HTTP2_GET = [...HTTP2, `>${frame(1, 5, 1)}`];
const HTTP2_END = `<${frame(1, 5, 1)}`;

it.each<[string, Transcript, Activity]>([
  ['HTTP: complete', [GET, `${OK}hi`], 'idle'],
  ['HTTP: half a body', [GET, `${OK}h`], 'busy'],
  ['HTTP: pipelined', [GET, GET, `${OK}hi`], 'busy'],
  ['HTTP: HEAD', ['>HEAD / HTTP/1.1\r\n\r\n', OK], 'idle'],
  ['HTTP: 100 Continue', [GET, '<HTTP/1.1 100 Continue\r\n\r\n'], 'busy'],
  ['HTTP: between chunks', [GET, CHUNKED], 'busy'],
  ['HTTP: after trailers', [GET, CHUNKED, '<0\r\nA: b\r\n\r\n'], 'idle'],
  ['HTTP: a negative chunk', [GET, CHUNKED, '<-6\r\n'], 'busy'],
  ['HTTP: an invalid last chunk', [GET, CHUNKED, '<0x\r\n\r\n'], 'busy'],
  ['HTTP: two lengths', [GET, `${OK.slice(0, -2)}Content-Length: 3\r\n\r\nhi`], 'busy'],
  [
    'HTTP: a malformed header',
    ['>PUT / HTTP/1.1\r\nContent-Length : 9\r\n\r\n', `${OK}hi`],
    'busy',
  ],
  ['HTTP: CONNECT', ['>CONNECT x:1 HTTP/1.1\r\n\r\n', `${OK}hi`], 'busy'],
  ['HTTP: an unknown upgrade', [GET, UPGRADE.replace('websocket', 'tcp')], 'busy'],
  ['HTTP: no length', [GET, '<HTTP/1.0 200 OK\r\n\r\nhi'], 'busy'],
  ['HTTP: an early answer', ['>PUT / HTTP/1.1\r\nContent-Length: 9\r\n\r\n', `${OK}hi`], 'busy'],
  ['HTTP: h2c', [GET, '<HTTP/1.1 101 OK\r\nUpgrade: h2c\r\n\r\n'], 'busy'],
  ['PostgreSQL: logged in', LOGIN, 'idle'],
  ['PostgreSQL: a notice', [...LOGIN, QUERY, '<N\0\0\0\x05\0'], 'busy'],
  ['PostgreSQL: an open SELECT', [...LOGIN, QUERY, '<C\0\0\0\x0bSELECT\0Z\0\0\0\x05T'], 'busy'],
  ['PostgreSQL: a failed transaction', [...LOGIN, QUERY, '<Z\0\0\0\x05E'], 'busy'],
  ['PostgreSQL: pipelined', [...LOGIN, QUERY, QUERY, '<Z\0\0\0\x05I'], 'busy'],
  ['PostgreSQL: before Sync', [...LOGIN, '>E\0\0\0\x04'], 'busy'],
  ['PostgreSQL: a query behind a COPY', [...LOGIN, QUERY, ...COPY, QUERY, COMPLETE, READY], 'busy'],
  ['PostgreSQL: a COPY before its Sync', [...EXTENDED_COPY, COMPLETE], 'busy'],
  ['PostgreSQL: a COPY after its Sync', [...EXTENDED_COPY, SYNC, COMPLETE, READY], 'idle'],
  ['PostgreSQL: replication', [...LOGIN, QUERY, '<W\0\0\0\x04'], 'busy'],
  ['PostgreSQL: an invalid length', [...LOGIN, '<N\0\0\0\0'], 'busy'],
  ['PostgreSQL: TLS', ['>\0\0\0\x08\x04\xd2\x16\x2f', '<S', ...LOGIN], 'busy'],
  ['HTTP/2: complete', [...HTTP2_GET, HTTP2_END], 'lasting'],
  ['HTTP/2: reset', [...HTTP2_GET, `>${frame(3, 0, 1, '\0\0\0\0')}`], 'lasting'],
  ['HTTP/2: half of the trailers', [...HTTP2_GET, `<${frame(1, 1, 1)}`], 'busy'],
  ['HTTP/2: an early answer', [...HTTP2, `>${frame(1, 4, 1)}`, HTTP2_END], 'busy'],
  ['HTTP/2: a push', [...HTTP2_GET, `<${frame(5, 4, 1, '\0\0\0\x02')}`, HTTP2_END], 'busy'],
  ['WebSocket: between messages', [GET, UPGRADE, '>\x81\x81maskx', '<\x81\x01x'], 'lasting'],
  ['WebSocket: half an upload', [GET, UPGRADE, '>\x81\x82maskx'], 'busy'],
  ['WebSocket: a ping between fragments', [GET, UPGRADE, '<\x01\x01x\x89\0'], 'busy'],
  ['WebSocket: bytes before the switch', [GET, '>\x81', UPGRADE], 'busy'],
  ['an unknown protocol', ['>*1\r\n$4\r\nPING\r\n', '<+PONG\r\n'], 'busy'],
  ['a server that speaks first', ['<220 ready\r\n'], 'busy'],
])('%s', (_, transcript, activity) => {
  const skip = controlClock();
  const observers = [1, 7, 1e6].map((chunkBytes) => observe(transcript, chunkBytes));
  skip(20_000);
  for (const observer of observers) expect(observer.getActivity()).toBe(activity);
});

it('awaits the first query after a login', () => {
  expect(observe(LOGIN, 1e6).getActivity()).toBe('busy');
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
  expect(observer.getActivity()).toBe('busy');
});
