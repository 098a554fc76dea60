/** What an instance receives and may answer, byte by byte, and when its connections are reused. */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { fetchText, host, listen, startProxy } from './testing/fixture.ts';

const encode = (text: string) => Buffer.from(text.replaceAll('\n', '\r\n'), 'latin1');
const decode = (bytes: Buffer) => bytes.toString('latin1').replaceAll('\r\n', '\n');

const OK = 'HTTP/1.1 200 OK\nContent-Length: 2\n\nok';
const addHeader = (header: string) => OK.replace('\n', `\n${header}\n`);
const CHUNKED = 'Transfer-Encoding: chunked\n';
const FORWARDED = 'X-Forwarded-For: 127.0.0.1\nX-Forwarded-Host: x\nX-Forwarded-Proto: http\n';
const UNUSUAL_HEADERS = `a-B: 1\nEmpty: \nA-b: \xc3\xa9\xff\nLong: ${'x'.repeat(40_000)}\n`;

/** Starts a proxy whose instance sends `answer` whenever it has received `requestEnd`. */
async function startWithAnswer(answer: string, requestEnd = '\n\n') {
  const sockets: Socket[] = [];
  const chunks: Buffer[] = [];
  const getReceived = () => decode(Buffer.concat(chunks));
  const instance = createServer((socket) => {
    sockets.push(socket.on('error', () => socket.destroy()));
    socket.on('data', (chunk: Buffer) => {
      chunks.push(chunk);
      if (getReceived().endsWith(requestEnd)) socket.write(encode(answer));
    });
  });
  const proxy = await startProxy('http', await listen(instance));
  /** Returns the response without the headers that the proxy adds. */
  const send = async (request: string) => {
    const client = connect(proxy.port, host);
    client.write(encode(request.replace('\n', '\nConnection: close\n')));
    return decode(await buffer(client)).replace(/^Date: .*\nConnection: close\n/m, '');
  };
  return { ...proxy, sockets, getReceived, send };
}

it.each([
  { line: 'OPTIONS *', framing: 'Content-Length: 0\n' },
  { line: 'GET http://other/a?b' },
  { line: 'GET /headers', headers: UNUSUAL_HEADERS },
  { line: 'DELETE /', framing: 'Content-Length: 2\n', body: 'hi' },
  { line: 'GET /chunks', framing: CHUNKED, body: '2\nhi\n0\n\n' },
  { line: 'POST /', framing: 'Transfer-Encoding: gzip, chunked\n', body: '2\nhi\n0\n\n' },
])('forwards $line', async ({ line, headers = '', framing = '', body = '' }) => {
  const { send, getReceived } = await startWithAnswer(OK, `\n\n${body}`);
  const head = `${line} HTTP/1.1\nHost: x\n${headers}`;
  expect(await send(`${head}${framing}\n${body}`)).toBe(OK);
  expect(getReceived()).toBe(`${head}${FORWARDED}${framing}Connection: keep-alive\n\n${body}`);
});

it('drops trailers in both directions', async () => {
  const rest = `Trailer: Sum\n${CHUNKED}\n2\nhi\n0\nSum: 1\n\n`;
  const { send, getReceived } = await startWithAnswer(`HTTP/1.1 200 OK\n${rest}`, '\n0\n\n');
  const response = await send(`POST / HTTP/1.1\nHost: x\n${rest}`);
  expect(response).toBe(`HTTP/1.1 200 OK\n${CHUNKED}\n2\nhi\n0\n\n`);
  expect(getReceived()).not.toContain('Sum');
});

it.each([
  { name: 'HEAD', method: 'HEAD', answer: 'HTTP/1.1 200 OK\nContent-Length: 9\n\n' },
  { name: '204', answer: 'HTTP/1.1 204 No Content\n\n' },
  { name: '304', answer: 'HTTP/1.1 304 Not Modified\nContent-Length: 9\n\n' },
  { name: 'a status text in Latin-1', answer: OK.replace('200 OK', '299 Tr\xe8s bien') },
  { name: 'unusual headers', answer: addHeader(UNUSUAL_HEADERS.trim()) },
  { name: 'an unrequested 100', answer: `HTTP/1.1 100 Continue\n\n${OK}`, relayed: OK },
  { name: '103', answer: `HTTP/1.1 103 Early Hints\nLink: </a>\n\n${OK}`, relayed: OK },
  { name: 'a space after the length', answer: OK.replace(': 2', ': 2 '), relayed: OK },
  { name: 'a long Keep-Alive', answer: addHeader('Keep-Alive: timeout=15'), relayed: OK },
])('reuses a connection for any host after $name', async ({ method = 'GET', answer, relayed }) => {
  const { send, sockets, getMetrics } = await startWithAnswer(answer);
  for (const name of 'abcd')
    expect(await send(`${method} / HTTP/1.1\nHost: ${name}\n\n`)).toBe(relayed ?? answer);
  // On a busy host, a connection can expire between two requests.
  expect(sockets.length).toBeLessThan(4);
  expect(getMetrics().errorsTotal).toBe(0);
});

it.each([
  ['Connection: close', addHeader('Connection: close')],
  ['a short Keep-Alive', addHeader('Keep-Alive: timeout=1, max=5')],
  ['HTTP/1.0', OK.replace('1.1', '1.0')],
  ['a second response', OK + OK.replace('ok', 'no')],
  ['a body beyond its length', `${OK}more`],
])('does not reuse a connection after %s', async (_, answer) => {
  const { send, sockets } = await startWithAnswer(answer);
  for (let count = 0; count < 2; count++) expect(await send('POST / HTTP/1.0\n\n')).toBe(OK);
  expect(sockets).toHaveLength(2);
});

it.each<[string, (socket: Socket) => void]>([
  ['closed', (socket) => socket.end()],
  ['reset', (socket) => socket.resetAndDestroy()],
  ['written to', (socket) => socket.write(encode('HTTP/1.1 408 Request Timeout\n\n'))],
])('sends no POST on an idle connection that the instance has %s', async (_, disturb) => {
  const { send, sockets } = await startWithAnswer(OK);
  await send('GET / HTTP/1.0\n\n');
  disturb(sockets[0]!);
  expect(await send('POST / HTTP/1.0\n\n')).toBe(OK);
  expect(sockets).toHaveLength(2);
});

it('closes an idle connection, but not an older one that awaits a response', async () => {
  const { url, sockets, getReceived } = await startWithAnswer(OK, 'now');
  const post = (body: string) => fetchText(url, { method: 'POST', body });
  await post('now');
  const longPoll = post('later');
  await expect.poll(getReceived).toContain('later');
  const waiting = sockets.at(-1)!;
  await post('now');
  await once(sockets.at(-1)!, 'close');
  waiting.write(encode(OK));
  expect(await longPoll).toBe('ok');
});

it('answers 502 for headers above 64 KiB', async () => {
  const { send } = await startWithAnswer(addHeader(`Long: ${'x'.repeat(70_000)}`));
  expect(await send('GET / HTTP/1.0\n\n')).toMatch(/ 502 .*Header overflow/s);
});

it('reads a response only as fast as its client does', async () => {
  const body = Buffer.alloc(64 * 2 ** 20);
  let sentCount = 0;
  const instance = createServer((socket) => {
    socket.resume().write(encode('HTTP/1.0 200 OK\n\n'));
    socket.end(body, () => sentCount++);
  });
  const { port } = await startProxy('http', await listen(instance));
  const [slow, fast] = [connect(port, host), connect(port, host)];
  slow.write(encode('GET / HTTP/1.0\n\n'));
  await once(instance, 'connection');
  fast.write(encode('GET / HTTP/1.0\n\n'));
  await once(fast.resume(), 'end');
  expect(sentCount).toBe(1);
  await once(slow.resume(), 'end');
  expect(slow.bytesRead).toBeGreaterThan(body.length);
});

it('keeps the bytes of a file name that follows the length', async () => {
  const header = 'Content-Disposition: attachment; filename="\xe2\x82\xac"';
  const { send } = await startWithAnswer(OK.replace('\n\n', `\n${header}\n\n`));
  expect(await send('GET / HTTP/1.0\n\n')).toBe(addHeader(header));
});

it('keeps the bytes of headers whose body is late', async () => {
  const header = 'Name: \xc3\xa9\n';
  const { port, getReceived } = await startWithAnswer(`HTTP/1.1 200 OK\n${header}${CHUNKED}\n`);
  const client = connect(port, host);
  client.write(encode(`POST / HTTP/1.1\nHost: x\n${header}${CHUNKED}\n`));
  const [head] = await once(client, 'data');
  client.destroy();
  expect(decode(head)).toContain(header);
  expect(getReceived()).toContain(header);
});
