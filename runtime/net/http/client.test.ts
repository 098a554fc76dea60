import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { createHttpClient } from './client.ts';
import { streamUrl } from './download.ts';

async function listen(handler?: RequestListener) {
  const server = createServer(handler).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

const empty = (status: number) => ({ status, bodyStart: '' });

function send(
  url: string,
  { body = undefined as string | undefined, env = {}, timeoutMs = 20_000 } = {},
) {
  return new Promise((resolve) => createHttpClient(env).send({ url, body, timeoutMs }, resolve));
}

test('posts JSON with the password of the URL, and sends a GET without a body', async () => {
  const seen: unknown[] = [];
  const { url } = await listen(async (request, response) => {
    const { method, headers } = request;
    seen.push([method, headers.authorization, headers['content-length'], await text(request)]);
    response.writeHead(204).end();
  });
  expect(await send(url.replace('//', '//ada:p%40ss@'), { body: '"é"' })).toEqual(empty(204));
  expect(await send(url)).toEqual(empty(204));
  expect(seen).toEqual([
    ['POST', `Basic ${btoa('ada:p@ss')}`, '4', '"é"'],
    ['GET', undefined, undefined, ''],
  ]);
});

test.each<[string, RequestListener, object]>([
  ['a redirect', (_, response) => response.writeHead(302, { location: '/' }).end(), empty(302)],
  [
    'a body in parts',
    (_, response) => response.write('OK (not', () => response.end(' found)')),
    { status: 200, bodyStart: 'OK (not found)' },
  ],
  [
    'a body that is cut off',
    ({ socket }, response) => response.write('x', () => socket.end()),
    { status: 200, bodyStart: 'x' },
  ],
  ['an endless body', (_, response) => response.write('x'.repeat(999)), { status: 200 }],
  ['garbage', ({ socket }) => socket.end('garbage'), { error: 'HPE_INVALID_CONSTANT' }],
  ['a reset', ({ socket }) => socket.destroy(), { error: 'ECONNRESET' }],
])('reports the outcome of %s', async (_, handler, outcome) => {
  expect(await send((await listen(handler)).url)).toMatchObject(outcome);
});

test('gives up on a silent server', async () => {
  expect(await send((await listen()).url, { timeoutMs: 100 })).toEqual({
    error: 'no response within 0.1 s',
  });
});

test('uses a proxy, except for the hosts in no_proxy', async () => {
  const proxy = await listen((_, response) => response.writeHead(418).end());
  const { url } = await listen((_, response) => response.end());
  const env = { http_proxy: proxy.url };
  expect(await send(url, { env })).toEqual(empty(418));
  expect(await send(url, { env: { ...env, no_proxy: '127.0.0.1' } })).toEqual(empty(200));
});

test('closes its connection to a proxy that never opens the tunnel', async () => {
  const { server, url } = await listen();
  const outcome = send('https://chat.example/', { env: { HTTPS_PROXY: url }, timeoutMs: 1000 });
  const [request, socket] = await once(server, 'connect');
  expect(request.url).toBe('chat.example:443');
  await once(socket.resume(), 'end');
  socket.destroy();
  expect(await outcome).toHaveProperty('error');
});

test('never goes around a proxy that it cannot use, and names no password', async () => {
  const { server, url } = await listen((_, response) => response.end());
  server.on('connect', (_, socket) => socket.end('HTTP/1.1 407 No\r\n\r\n'));
  expect(await send(url, { env: { ALL_PROXY: 'socks5://127.0.0.1' } })).toEqual({
    error: 'the proxy variable is not an http:// or https:// URL',
  });
  const https_proxy = url.replace('http://', 'ada:secret@');
  expect(await send('https://chat.example/', { env: { https_proxy } })).toEqual({
    error: 'the proxy has opened no tunnel (407)',
  });
});

test.each([
  ['120', 120_000],
  ['Sun, 06 Nov 1994 08:50:00 GMT', 60_000],
  ['Sunday, 06-Nov-94 08:50:00 GMT', 60_000],
  ['Sun Nov  6 08:50:00 1994', 60_000],
  ['Sun, 06 Nov 1994 08:00:00 GMT', 0],
  ['-1', undefined],
  ['Soon', undefined],
])('reads Retry-After: %s', async (value, retryAfterMs) => {
  const headers = { date: 'Sun, 06 Nov 1994 08:49:00 GMT', 'retry-after': value };
  const { url } = await listen((_, response) => response.writeHead(429, headers).end());
  expect(await send(url)).toEqual({ ...empty(429), retryAfterMs });
});

test.each([
  [['0', '0'], 'file'],
  [['61'], 'the server responded with 503 Service Unavailable, and asks to wait 61 s'],
  [Array(6).fill('0'), 'the server responded with 503 Service Unavailable'],
])('a download gets Retry-After: %j', async (values, result) => {
  const { url } = await listen((_, response) => {
    if (values.length === 0) response.end('file');
    else response.writeHead(503, { 'retry-after': values.shift() }).end();
  });
  const read = text(streamUrl(url, { env: {}, stallMs: 20_000 }));
  expect(await read.catch(({ message }) => message)).toBe(result);
  expect(values).toEqual([]);
});
