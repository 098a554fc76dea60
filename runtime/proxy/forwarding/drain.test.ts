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

const GRPC_MESSAGE = Buffer.from('00000000026869', 'hex');

/** Tells the proxy that its instance was signalled, and lets the server's time to close pass. */
async function signal(proxy: Awaited<ReturnType<typeof startProxy>>, skip: (ms: number) => void) {
  await proxy.route();
  skip(1000);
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

  it.each([
    ['GET', 'text/event-stream', 0],
    ['POST', 'text/event-stream', 1],
    ['GET', 'text/plain', 1],
  ])('awaits a paused response to %s of %s %i times', async (method, type, count) => {
    const [server, skip] = [createServer(), controlClock()];
    const proxy = await startProxy(protocol, await listen(server));
    const reply = fetch(proxy.url, { method });
    const [, response] = await once(server, 'request');
    response.writeHead(200, { 'Content-Type': type }).write('begun');
    const body = (await reply).text().catch(() => 'cut');
    skip(20_000);
    await proxy.retire();
    expect(proxy.countAwaited()).toBe(count);
    await signal(proxy, skip);
    if (count > 0) response.end(' and ended');
    const closed = protocol === 'http' ? 'begun' : 'cut';
    expect(await body).toBe(count > 0 ? 'begun and ended' : closed);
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

it('awaits a unary gRPC call and a download, but no streaming call, and sends GOAWAY', async () => {
  const [server, skip] = [createHttp2Server(), controlClock()];
  const proxy = await startProxy('tcp', await listen(server));
  const session = connectHttp2(proxy.url).on('error', () => undefined);
  const call = async (body: Buffer | undefined, isEnded: boolean, reply?: Buffer) => {
    const client = session.request({ ':method': 'POST' }).on('error', () => undefined);
    if (body) client.write(body);
    if (isEnded) client.end();
    const [stream] = (await once(server, 'stream')) as [ServerHttp2Stream];
    stream.on('error', () => undefined).respond();
    if (reply) stream.write(reply);
    await once(client, reply ? 'readable' : 'response');
    return { client, stream: stream.resume() };
  };
  await call(GRPC_MESSAGE, true, GRPC_MESSAGE);
  await call(GRPC_MESSAGE, false);
  const finite = [await call(GRPC_MESSAGE, true), await call(undefined, true, Buffer.alloc(5))];
  await new Promise((resolve) => session.ping(resolve));
  skip(20_000);
  const goAway = once(session, 'goaway');
  for (const { client, stream } of finite) {
    await proxy.retire();
    expect(proxy.countAwaited()).toBe(1);
    stream.end(GRPC_MESSAGE);
    expect((await buffer(client)).subarray(-7)).toEqual(GRPC_MESSAGE);
  }
  expect((await goAway)[0]).toBe(0);
  await expect.poll(proxy.listDraining).toEqual([]);
  await signal(proxy, skip);
  await new Promise((resolve) => session.once('close', resolve));
});

it('awaits a streaming gRPC call while it transfers much data', async () => {
  const [server, skip] = [createHttp2Server(), controlClock()];
  const proxy = await startProxy('tcp', await listen(server));
  const session = connectHttp2(proxy.url);
  onTestFinished(() => session.destroy());
  const client = session.request({ ':method': 'POST' }).end(GRPC_MESSAGE).resume();
  const [stream] = (await once(server, 'stream')) as [ServerHttp2Stream];
  stream.on('error', () => undefined).respond();
  stream.write(GRPC_MESSAGE);
  await once(client, 'data');
  skip(20_000);
  await new Promise((resolve) => stream.write(Buffer.alloc(200_000), resolve));
  await new Promise((resolve) => session.ping(resolve));
  await proxy.retire();
  expect(proxy.countAwaited()).toBe(1);
  skip(3000);
  await expect.poll(proxy.listDraining).toEqual([]);
});

describe('an unknown protocol', () => {
  async function startSession() {
    const [server, skip] = [createTcpServer(), controlClock()];
    const instance = await listen(server);
    const proxy = await startProxy('tcp', instance);
    const client = connect(proxy.port, host);
    onTestFinished(() => void client.destroy());
    const [accepted] = (await once(server, 'connection')) as [Socket];
    const ask = () => client.write('question') && once(accepted, 'data');
    const answer = () => accepted.write('answer') && once(client, 'data');
    await ask();
    skip(20_000);
    return { instance, proxy, client, skip, ask, answer };
  }

  it('is awaited until its reply has ended, and closed after the signal', async () => {
    const { proxy, client, skip, answer } = await startSession();
    for (const quietMs of [0, 2000, 2000]) {
      skip(quietMs);
      await proxy.retire();
      expect(proxy.countAwaited()).toBe(1);
      await answer();
    }
    skip(3000);
    await expect.poll(proxy.listDraining).toEqual([]);
    await signal(proxy, skip);
    await once(client, 'end');
  });

  it('is not awaited in a busy pool, and closed between two requests', async () => {
    const { proxy, client, skip, ask, answer } = await startSession();
    await proxy.retire();
    for (const step of [answer, ask, answer, ask]) await step();
    await expect.poll(proxy.listDraining).toEqual([]);
    await signal(proxy, skip);
    await proxy.route();
    await answer();
    client.write('question');
    await once(client, 'end');
  });

  it.each(['fails a check', 'has a master of 1.0'])(
    'stays open if the instance %s',
    async (why) => {
      const { instance, proxy, skip, ask, answer } = await startSession();
      await answer();
      for (let count = 0; count < 3; count++) {
        const unlisted = [{ id: String(instance), state: 'unready' } as const];
        await proxy.update([], { unlisted: why === 'fails a check' ? unlisted : undefined });
        skip(10_000);
      }
      await ask();
      await answer();
    },
  );
});
