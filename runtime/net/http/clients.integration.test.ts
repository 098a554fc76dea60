/** Tests misbehaving and greedy clients on real sockets, with small limits. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import type { Http } from '#actors/ports/actor.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { openHttp } from './http.ts';

const MIB = 1024 * 1024;
const host = '127.0.0.1';
const echo: Parameters<Http['listen']>[1] = ({ path }, reply) => reply({ status: 200, body: path });

async function serve(handler = echo) {
  const http = openHttp(undefined, {
    httpConnections: 20,
    httpArrivingBytes: 2 * MIB,
    httpUnreadBytes: 100 * MIB,
  });
  const port = await reservePort();
  onTestFinished(() => http.close());
  const address = { host, port, bodyBytesMax: MIB, ownNames: [], mayCompress: true };
  http.listen(address, handler, (reason) => expect.unreachable(reason));
  const send = (bytes: string) => {
    const socket = connect(port, host).on('error', () => undefined);
    const pieces: Buffer[] = [];
    socket.on('data', (piece: Buffer) => pieces.push(piece)).write(bytes);
    onTestFinished(() => void socket.destroy());
    return { socket, received: () => Buffer.concat(pieces).toString() };
  };
  return { send, url: `http://${host}:${port}` };
}

const get = (target: string, ...headers: string[]) =>
  [`GET ${target} HTTP/1.1`, 'Host: localhost', ...headers, '', ''].join('\r\n');

test.each([
  ['a whole URL', get('http://localhost:5050/redirect?a'), /\n\/redirect$/],
  ['two slashes', get('//state'), /\n\/\/state$/],
  ['no host', 'GET /health HTTP/1.0\r\n\r\n', /\n\/health$/],
  ['requests in a row', get('/a') + get('/b') + get('/c'), /\/aHTTP.*\/bHTTP.*\/c$/s],
  ['a connection without a time limit', get('/a'), /^(?!.*timeout).*keep-alive.*\/a$/s],
  ['a question before a body', get('/', 'Expect: 100-continue', 'Content-Length: 1'), /^\S+ 100/],
  [
    'the same before too much',
    get('/', 'Expect: 100-continue', 'Content-Length: 100000000'),
    /^\S+ 413/,
  ],
  [
    'too much in chunks',
    `${get('/', 'Transfer-Encoding: chunked')}200000\r\n${'x'.repeat(2 * MIB)}`,
    /^\S+ 413/,
  ],
  [
    "another site's script",
    get('/', 'Sec-Fetch-Site: cross-site', 'Sec-Fetch-Dest: script'),
    /^\S+ 403/,
  ],
  [
    'a click on a link',
    get('/', 'Sec-Fetch-Site: cross-site', 'Sec-Fetch-Dest: document', 'Sec-Fetch-User: ?1'),
    /^\S+ 200/,
  ],
  [
    'a redirect from the login file',
    get('/', 'Sec-Fetch-Site: cross-site', 'Sec-Fetch-Dest: document'),
    /^\S+ 200/,
  ],
  [
    "another site's redirect to an endpoint",
    get('/state', 'Sec-Fetch-Site: cross-site', 'Sec-Fetch-Dest: document'),
    /^\S+ 403/,
  ],
  ['a browser', get('/', 'User-Agent: Mozilla/5.0'), /Cross-Origin-Resource-Policy: same-origin/],
])('%s', async (_, bytes, expected) => {
  await expect.poll((await serve()).send(bytes).received).toMatch(expected);
});

test.each([
  [2000, 'gzip, br', 'gzip'],
  [2000, 'gzip;q=0', null],
  [2000, 'identity', null],
  [100, 'gzip', null],
])(
  '%i bytes for a client that accepts %s are encoded as %s',
  async (length, accepted, encoding) => {
    const path = '/'.padEnd(length, 'x');
    const answer = await fetch((await serve()).url + path, {
      headers: { 'Accept-Encoding': accepted },
    });
    expect([answer.headers.get('content-encoding'), await answer.text()]).toEqual([encoding, path]);
  },
);

test('a client that sends 100 MB before it reads still receives the error', async () => {
  const { socket, received } = (await serve()).send(
    get('/', 'Connection: close', `Content-Length: ${100 * MIB}`),
  );
  socket.pause();
  const piece = Buffer.alloc(MIB);
  for (let count = 0; count < 100; count++) if (!socket.write(piece)) await once(socket, 'drain');
  socket.resume();
  await expect.poll(received).toMatch(/^\S+ 413 .*limit of 1048576 bytes/s);
});

test('silent connections are evicted in favour of those that send requests', async () => {
  const { send } = await serve();
  const former = send(get('/first'));
  await expect.poll(former.received).toMatch(/first$/);
  const flood = Array.from({ length: 100 }, () => send('').socket);
  await expect.poll(() => flood.filter(({ closed }) => !closed).length).toBe(19);
  await expect.poll(send(get('/new')).received).toMatch(/new$/);
  former.socket.write(get('/again'));
  await expect.poll(former.received).toMatch(/again$/);
});

test('endless request bodies share one memory limit', async () => {
  const { send } = await serve();
  const unfinished = get('/', `Content-Length: ${MIB}`) + 'x'.repeat(0.9 * MIB);
  const flood = Array.from({ length: 10 }, () => send(unfinished).socket);
  await expect.poll(() => flood.filter(({ closed }) => !closed).length).toBeLessThan(3);
  await expect.poll(send(get('/new')).received).toMatch(/new$/);
});

test('unread streams share one memory limit', async () => {
  let gone = 0;
  // More than any kernel's socket buffer holds.
  const { send } = await serve((_, reply) =>
    reply.stream({ status: 200 }, { gone: () => gone++ }).write(new Uint8Array(90 * MIB)),
  );
  for (let count = 0; count < 3; count++) send(get('/')).socket.pause();
  await expect.poll(() => gone).toBe(2);
});

test('a request pipelined behind a stream is dropped if its client has disconnected', async () => {
  const reported: string[] = [];
  const { send } = await serve(({ path }, reply) => {
    reported.push(path);
    reply.stream({ status: 200 }, { gone: () => reported.push('gone') });
  });
  const { socket } = send(get('/a') + get('/b'));
  await once(socket, 'data');
  socket.destroy();
  await expect.poll(() => reported).toEqual(['/a', 'gone']);
});
