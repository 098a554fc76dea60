import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { createHttpClient } from './client.ts';

async function listen(handler?: RequestListener) {
  const server = createServer(handler).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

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
  expect(await send(url.replace('//', '//ada:p%40ss@'), { body: '"é"' })).toBeUndefined();
  expect(await send(url)).toBeUndefined();
  expect(seen).toEqual([
    ['POST', `Basic ${btoa('ada:p@ss')}`, '4', '"é"'],
    ['GET', undefined, undefined, ''],
  ]);
});

test.each<[string, RequestListener, string | undefined]>([
  [
    'a redirect',
    (_, response) => response.writeHead(302, { location: '/' }).end(),
    'HTTP status 302',
  ],
  ['an endless body', (_, response) => response.write('x'), undefined],
  ['garbage', ({ socket }) => socket.end('garbage'), 'HPE_INVALID_CONSTANT'],
  ['a reset', ({ socket }) => socket.destroy(), 'ECONNRESET'],
])('reports the outcome of %s', async (_, handler, failure) => {
  expect(await send((await listen(handler)).url)).toBe(failure);
});

test('gives up on a silent server', async () => {
  expect(await send((await listen()).url, { timeoutMs: 100 })).toBe('no response within 0.1 s');
});

test('uses a proxy, except for the hosts in no_proxy', async () => {
  const proxy = await listen((_, response) => response.writeHead(418).end());
  const { url } = await listen((_, response) => response.end());
  const env = { http_proxy: proxy.url };
  expect(await send(url, { env })).toBe('HTTP status 418');
  expect(await send(url, { env: { ...env, no_proxy: '127.0.0.1' } })).toBeUndefined();
});

test('closes its connection to a proxy that never opens the tunnel', async () => {
  const { server, url } = await listen();
  const outcome = send('https://chat.example/', { env: { HTTPS_PROXY: url }, timeoutMs: 1000 });
  const [request, socket] = await once(server, 'connect');
  expect(request.url).toBe('chat.example:443');
  await once(socket.resume(), 'end');
  socket.destroy();
  expect(await outcome).toBeDefined();
});
