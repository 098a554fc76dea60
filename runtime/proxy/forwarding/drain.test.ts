/** Drains with Node's own clients and servers. tests/services/stack/ has PostgreSQL and TLS. */
import { once } from 'node:events';
import { Agent, createServer, get, type IncomingMessage } from 'node:http';
import {
  connect as connectHttp2,
  createServer as createHttp2Server,
  type ServerHttp2Stream,
} from 'node:http2';
import { connect, createServer as createTcpServer, type Socket } from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { controlClock, host, listen, startProxy } from '../testing/fixture.ts';

/** Tells the proxy that its instance was signalled, and lets the server's time to close pass. */
async function signal(proxy: Awaited<ReturnType<typeof startProxy>>, skip: (ms: number) => void) {
  await proxy.route();
  skip(1000);
  await proxy.route();
}

describe.each(['http', 'tcp'] as const)('protocol %s', (protocol) => {
  it('does not await a WebSocket, and closes it only after the signal', async () => {
    const [server, skip] = [createServer(), controlClock()];
    new WebSocketServer({ server }).on('connection', (socket) =>
      socket.on('message', (data) => socket.send(data)),
    );
    const proxy = await startProxy(protocol, await listen(server));
    const client = new WebSocket(proxy.url);
    await once(client, 'open');
    await proxy.retire();
    expect(proxy.listDraining()).toEqual([]);
    skip(10_000);
    client.send(Buffer.alloc(1e5));
    await once(client, 'message');
    await signal(proxy, skip);
    expect((await once(client, 'close'))[0]).toBe(1001);
  });

  it('awaits an event stream, and lets it finish after the signal', async () => {
    const [server, skip] = [createServer(), controlClock()];
    const proxy = await startProxy(protocol, await listen(server));
    const reply = fetch(proxy.url);
    const [, response] = await once(server, 'request');
    response.writeHead(200, { 'Content-Type': 'text/event-stream' }).write('begun');
    const body = (await reply).text().catch(() => 'cut');
    skip(20_000);
    await proxy.retire();
    expect(proxy.countAwaited()).toBe(1);
    await signal(proxy, skip);
    response.end(' and ended');
    expect(await body).toBe('begun and ended');
    await expect.poll(proxy.listDraining).toEqual([]);
  });
});

it('moves a busy keep-alive connection to another instance between two requests', async () => {
  const serve = (name: string) => listen(createServer((_, response) => response.end(name)));
  const proxy = await startProxy('tcp', await serve('old'));
  const agent = new Agent({ keepAlive: true });
  onTestFinished(() => agent.destroy());
  const send = async () =>
    text((await once(get(proxy.url, { agent }), 'response'))[0] as IncomingMessage);
  expect(await send()).toBe('old');
  const retired = serve('new').then(proxy.retire);
  while ((await send()) === 'old');
  await retired;
  expect(proxy.listDraining()).toEqual([]);
  expect(proxy.getMetrics().connectionsTotal).toBe(1);
});

it('releases a connection that has never sent a byte', async () => {
  const [server, skip] = [createTcpServer(), controlClock()];
  const proxy = await startProxy('tcp', await listen(server));
  const client = connect(proxy.port, host);
  onTestFinished(() => void client.destroy());
  const [accepted] = await once(server, 'connection');
  await proxy.retire();
  skip(1000);
  await buffer(accepted);
  await expect.poll(proxy.listDraining).toEqual([]);
});

it('sends GOAWAY, and closes HTTP/2 only after the signal and its last stream', async () => {
  const [server, skip] = [createHttp2Server(), controlClock()];
  const proxy = await startProxy('tcp', await listen(server));
  const session = connectHttp2(proxy.url).on('error', () => undefined);
  const closed = new Promise((resolve) => session.once('close', resolve));
  const client = session.request();
  const [stream] = (await once(server, 'stream')) as [ServerHttp2Stream];
  stream.respond();
  stream.write('begun');
  await once(client, 'response');
  skip(20_000);
  const goAway = once(session, 'goaway');
  await proxy.retire(await listen(createHttp2Server()));
  expect((await goAway)[0]).toBe(0);
  expect(proxy.countAwaited()).toBe(1);
  await signal(proxy, skip);
  stream.end(' and ended');
  expect(await text(client)).toBe('begun and ended');
  await closed;
});

it('awaits an unknown protocol, and leaves it open after the signal and a half-close', async () => {
  const [server, skip] = [createTcpServer({ allowHalfOpen: true }), controlClock()];
  const proxy = await startProxy('tcp', await listen(server));
  const client = connect({ port: proxy.port, host, allowHalfOpen: true });
  onTestFinished(() => void client.destroy());
  const [accepted] = (await once(server, 'connection')) as [Socket];
  accepted.end('greeting');
  await once(client.resume(), 'end');
  skip(20_000);
  await proxy.retire();
  await signal(proxy, skip);
  expect(proxy.countAwaited()).toBe(1);
  client.write('upload');
  await once(accepted, 'data');
  // The kernel of an instance that has exited answers a keep-alive probe like this.
  accepted.resetAndDestroy();
  await expect.poll(proxy.listDraining).toEqual([]);
});

it('keeps an idle connection if the instance fails a check', async () => {
  const [server, skip] = [createTcpServer(), controlClock()];
  const instance = await listen(server);
  const proxy = await startProxy('tcp', instance);
  const client = connect(proxy.port, host);
  onTestFinished(() => void client.destroy());
  const [accepted] = await once(server, 'connection');
  client.write('GET / HTTP/1.1\r\n\r\n');
  await once(accepted, 'data');
  accepted.write('HTTP/1.1 204 No Content\r\n\r\n');
  await once(client, 'data');
  for (let count = 0; count < 3; count++) {
    const unlisted = [{ id: String(instance), state: 'unready' } as const];
    await proxy.update([], { unlisted });
    skip(10_000);
  }
  client.write('GET');
  await once(accepted, 'data');
});
