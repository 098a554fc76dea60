import { once } from 'node:events';
import { createServer, type RequestListener, type ServerResponse } from 'node:http';
import { connect, createServer as createTcpServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { limits } from '#protocol/core/limits.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { Balancer } from './balancer.ts';
import { connectUpstream } from './forwarding/sockets.ts';
import { Traffic } from './forwarding/traffic.ts';
import { createHttpProxy } from './http-proxy.ts';
import { buildEntry, fetchText, host, listen, silentLog, startProxy } from './testing/fixture.ts';

const serve = (handler: RequestListener) => listen(createServer(handler));
const serveText = (body: string) => serve((_, response) => response.end(body));
const serveEcho = () => serve(async (request, response) => response.end(await text(request)));
const serveReset = (onRequest?: () => void) =>
  serve(async (request) => {
    await text(request);
    onRequest?.();
    request.socket.resetAndDestroy();
  });

/** Sends only headers; the test completes the responses. */
async function serveHeld() {
  const held: ServerResponse[] = [];
  const port = await serve((_, response) => {
    held.push(response);
    response.flushHeaders();
  });
  return { held, port };
}

function sendRaw(port: number, request: string) {
  const socket = connect(port, host);
  socket.write(request.replaceAll('\n', '\r\n'));
  return socket;
}

it('balances the requests of one connection, and reuses its own connections', async () => {
  const clientPorts = new Set<unknown>();
  const first = await serve((request, response) => {
    clientPorts.add(request.socket.remotePort);
    response.end('<a>');
  });
  const { port } = await startProxy('http', first, await serveText('<b>'));
  const requests = `${'GET / HTTP/1.1\nHost: x\n\n'.repeat(19)}GET / HTTP/1.0\n\n`;
  const responses = await text(sendRaw(port, requests));
  expect(responses.match(/<.>/g)!.join('')).toBe('<a><b>'.repeat(10));
  expect(clientPorts.size).toBeLessThan(10);
});

it('streams, prefers the idle instance, and drains the busy one', async () => {
  const [{ held, port }, idle] = [await serveHeld(), await serveText('idle')];
  const proxy = await startProxy('http', port, idle);
  const reader = (await fetch(proxy.url)).body!.getReader();
  for (let count = 0; count < 3; count++) expect(await fetchText(proxy.url)).toBe('idle');
  await proxy.route();
  expect(proxy.listDraining()).toEqual([port]);
  await proxy.route(port);
  expect(proxy.listDraining()).toEqual([]);
  await proxy.route();
  held[0]!.write('event');
  expect((await reader.read()).value).toHaveLength(5);
  expect(proxy.listDraining()).toEqual([port]);
  held[0]!.end();
  await expect.poll(proxy.listDraining).toEqual([]);
});

it.each([
  ['pipelined requests', 'GET / HTTP/1.1\nHost: x\n\n'.repeat(3)],
  ['an upload', 'PUT / HTTP/1.1\nHost: x\nContent-Length: 9\n\nhalf'],
  ['an upgrade', 'GET / HTTP/1.1\nHost: x\nConnection: upgrade\nUpgrade: x\n\n'],
])('releases the instance when the client abandons %s', async (_, request) => {
  const proxy = await startProxy('http', (await serveHeld()).port);
  const client = sendRaw(proxy.port, request);
  await once(client, 'data');
  await proxy.route();
  expect(proxy.listDraining()).toHaveLength(1);
  client.destroy();
  await expect.poll(proxy.listDraining).toEqual([]);
});

it('rewrites headers, but keeps the framing of the body', async () => {
  let seen: unknown;
  const instance = await serve(async (request, response) => {
    seen = { ...request.headers, url: request.url, body: await text(request) };
    response.writeHead(201, 'Made', { 'Set-Cookie': ['a', 'b'], Connection: 'hop', Hop: 1 }).end();
  });
  const { port } = await startProxy('http', instance);
  const headers = 'Connection: close, Hop, Content-Length, Upgrade\nUpgrade: h2c\nHop: 1\nKept: 1';
  const request = `GET //a/../%2f?b HTTP/1.1\nHost: x\n${headers}\nX-Forwarded-For: 10.0.0.1\nContent-Length: 2\n\nhi`;
  const response = await text(sendRaw(port, request));
  expect(response).toContain('HTTP/1.1 201 Made\r\nSet-Cookie: a\r\nSet-Cookie: b\r\n');
  expect(response).not.toMatch(/hop/i);
  expect(seen).toEqual({
    ...{ url: '//a/../%2f?b', body: 'hi', host: 'x', kept: '1', connection: 'keep-alive' },
    'content-length': '2',
    'x-forwarded-for': '10.0.0.1, 127.0.0.1',
    'x-forwarded-host': 'x',
    'x-forwarded-proto': 'http',
  });
});

it('sends a large chunked POST to another instance after a failed connect', async () => {
  const { url } = await startProxy('http', await reservePort(), await serveEcho());
  const content = '0123456789'.repeat(300_000);
  const body = new Blob([content]).stream();
  expect((await fetchText(url, { method: 'POST', body, duplex: 'half' })) === content).toBe(true);
});

it.each([
  ['GET', 0, 200],
  ['PUT', 60_000, 200],
  ['PUT', 70_000, 502],
  ['POST', 1, 502],
])('after a reset, answers a %s of %i bytes with %i', async (method, bytes, status) => {
  const { url } = await startProxy('http', await serveReset(), await serveEcho());
  const response = await fetch(url, { method, body: 'x'.repeat(bytes) || undefined });
  expect(response.status).toBe(status);
  if (response.ok) expect(await response.text()).toHaveLength(bytes);
});

it('sends a request that kills its server to only three instances', async () => {
  let count = 0;
  const ports = await Promise.all(Array.from({ length: 5 }, () => serveReset(() => count++)));
  expect((await fetch((await startProxy('http', ...ports)).url)).status).toBe(502);
  expect(count).toBe(3);
});

it('tries the only instance again if it has closed a pooled connection', async () => {
  const instance = await serve(({ socket }, response) =>
    socket.bytesWritten > 0 ? socket.destroy() : response.end('ok'),
  );
  const { url } = await startProxy('http', instance);
  for (let count = 0; count < 3; count++) expect(await fetchText(url)).toBe('ok');
});

it('passes on an early response, and keeps the connection usable', async () => {
  const proxy = await startProxy('http', await serveText('early'));
  const client = sendRaw(proxy.port, 'POST / HTTP/1.1\nHost: x\nContent-Length: 500000\n\n');
  await once(client, 'readable');
  client.write(`${'x'.repeat(500_000)}GET / HTTP/1.0\r\n\r\n`);
  expect((await text(client)).match(/early/g)).toHaveLength(2);
  await proxy.route();
  await expect.poll(proxy.listDraining).toEqual([]);
});

it.each(['http', 'tcp'] as const)('relays the refusal of an upload over %s', async (protocol) => {
  // Closing with unread bytes resets the connection, so the proxy's next write fails.
  const instance = createTcpServer((socket) =>
    socket.once('data', () => {
      socket.pause();
      setTimeout(() => {
        socket.write('HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n');
        socket.destroy();
      }, 2);
    }),
  );
  const proxy = await startProxy(protocol, await listen(instance));
  const upload = Buffer.alloc(2e7);
  for (let count = 0; count < 5; count++) {
    const client = connectUpstream(host, proxy.port, false).on('error', () => undefined);
    client.write(`POST / HTTP/1.1\r\nHost: x\r\nContent-Length: ${upload.length}\r\n\r\n`);
    client.write(upload);
    expect(`${await once(client, 'data')}`).toContain(' 413 ');
    client.destroy();
  }
});

it('leaves the answer to Expect to the instance', async () => {
  const instance = createServer().on('checkContinue', async (request, response) => {
    if (request.url === '/refused') return void response.writeHead(401).end();
    response.writeContinue();
    response.end(await text(request));
  });
  const { port } = await startProxy('http', await listen(instance));
  const headers = 'Host: x\nExpect: 100-continue\nConnection: close\nContent-Length: 2\n\n';
  expect(await text(sendRaw(port, `PUT /refused HTTP/1.1\n${headers}`))).toMatch(/^HTTP.1.1 401/);
  const client = sendRaw(port, `PUT / HTTP/1.1\n${headers}`);
  await once(client, 'readable');
  client.write('hi');
  expect(await text(client)).toMatch(/^HTTP.1.1 100 Continue\s+HTTP.1.1 200 .*hi$/s);
});

it('closes a connection that pipelines requests without end', async () => {
  const proxy = await startProxy('http', (await serveHeld()).port);
  const client = sendRaw(proxy.port, 'GET / HTTP/1.1\nHost: x\n\n'.repeat(200));
  await new Promise((resolve) => client.on('error', resolve).on('close', resolve).resume());
  expect(proxy.getMetrics().rejected.overflow).toBe(1);
});

it('answers 503 while too many requests await their response', async () => {
  const [instance, traffic] = [createServer(), new Traffic('web', silentLog)];
  const balancer = new Balancer(traffic, () => undefined);
  balancer.update(buildEntry([], [await listen(instance)]));
  const url = `http://${host}:${await listen(createHttpProxy(balancer))}`;
  traffic.waitingCount = limits.proxyWaitingRequests - 1;
  const last = fetchText(url);
  const [, response] = await once(instance, 'request');
  expect(await fetchText(url)).toContain('too many');
  response.end('ok');
  expect(await last).toBe('ok');
  expect(traffic.waitingCount).toBe(limits.proxyWaitingRequests - 1);
});

it('does not complete a response that the instance has cut off', async () => {
  const { held, port } = await serveHeld();
  const response = await fetch((await startProxy('http', port)).url);
  held[0]!.destroy();
  await expect(response.text()).rejects.toThrow();
});

it('resets a client of HTTP/1.0 whose response the instance has cut off', async () => {
  const { held, port } = await serveHeld();
  const client = sendRaw((await startProxy('http', port)).port, 'GET / HTTP/1.0\n\n');
  await once(client, 'data');
  held[0]!.destroy();
  await expect(text(client)).rejects.toThrow('ECONNRESET');
});

it.each([
  ['end', 'begun'],
  ['resetAndDestroy', 'cut'],
] as const)('passes on the %s of a response without framing', async (how, expected) => {
  const instance = createTcpServer((socket) =>
    socket.once('data', () => socket.write('HTTP/1.0 200 OK\r\n\r\nbegun')),
  );
  const { url } = await startProxy('http', await listen(instance));
  const [[accepted], response] = await Promise.all([once(instance, 'connection'), fetch(url)]);
  accepted[how]();
  expect(await response.text().catch(() => 'cut')).toBe(expected);
});

it('explains 503 and 502', async () => {
  const { port, route } = await startProxy('http');
  const get = () => text(sendRaw(port, 'GET / HTTP/1.0\n\n'));
  expect(await get()).toMatch(/ 503 .*service web: no instance is ready/s);
  await route(await reservePort());
  expect(await get()).toMatch(/ 502 .*service web: instance 0 failed: connect ECONNREFUSED/s);
});

it.each([
  'garbage',
  'HTTP/1.1 099 Low',
  'HTTP/1.1 200 \x7f\x01',
  'HTTP/1.1 101 Unasked\r\nConnection: upgrade\r\nUpgrade: x',
])('answers 502 for the response %j', async (head) => {
  const instance = createTcpServer((socket) => socket.resume().end(`${head}\r\n\r\n`));
  expect((await fetch((await startProxy('http', await listen(instance))).url)).status).toBe(502);
});

it.each([
  '\0garbage\n\n',
  'CONNECT example.org:443 HTTP/1.1\nHost: x\n\n',
  'POST / HTTP/1.1\nHost: x\nContent-Length: 1\nTransfer-Encoding: chunked\n\n0\n\n',
  'GET / HTTP/1.1\nHost: x\n\nGET / HTTP/1.1\nHost: x\nConnection: upgrade\nUpgrade: x\n\n',
])('refuses the request %j', async (request) => {
  const { port, url } = await startProxy('http', await serveText('served'));
  expect(await text(sendRaw(port, request))).not.toContain('served');
  expect(await fetchText(url)).toBe('served');
});

it('forwards a WebSocket, and passes on a refusal', async () => {
  const server = createServer();
  new WebSocketServer({ server, path: '/chat' }).on('connection', (socket) =>
    socket.on('message', (data) => socket.send(data)).send('welcome'),
  );
  const instance = await listen(server);
  const proxy = await startProxy('http', await reservePort(), instance);
  await expect(once(new WebSocket(proxy.url), 'open')).rejects.toThrow('400');
  const client = new WebSocket(`${proxy.url}/chat`);
  expect(`${(await once(client, 'message'))[0]}`).toBe('welcome');
  client.send(Buffer.alloc(1e6));
  expect((await once(client, 'message'))[0]).toHaveLength(1e6);
  client.close();
  await expect.poll(proxy.getMetrics).toMatchObject({ connections: 0, responses: { '1xx': 1 } });
});
