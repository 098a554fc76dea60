import { createServer } from 'node:http';
import { connect } from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { describe, expect, it } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import {
  controlClock,
  fetchText,
  host,
  listen,
  silentLog,
  startProxy,
} from '../testing/fixture.ts';
import { HoldQueue } from './hold-queue.ts';
import { Traffic } from './traffic.ts';

const POST = { method: 'POST', body: 'hello' };
const expecting = { expectsInstance: true };
const serveEcho = () =>
  listen(createServer(async (request, response) => response.end(await text(request))));

describe.each(['http', 'tcp'] as const)('protocol %s', (protocol) => {
  it.each(['is unlisted', 'refuses connections'])(
    'holds a client while the only instance %s',
    async (state) => {
      const proxy = await startProxy(protocol);
      await proxy.update(state === 'is unlisted' ? [] : [await reservePort()], expecting);
      const reply = fetchText(proxy.url, POST);
      await expect.poll(proxy.getMetrics).toMatchObject({ held: 1 });
      await proxy.update([], expecting);
      await proxy.update([await serveEcho()], expecting);
      expect(await reply).toBe('hello');
      expect(proxy.getMetrics()).toMatchObject({ held: 0, rejected: { unavailable: 0 } });
    },
  );

  it.each(['timeout', 'unavailable'])('gives a client up as %s', async (reason) => {
    const [proxy, skip] = [await startProxy(protocol), controlClock()];
    await proxy.update([], expecting);
    const status = fetch(proxy.url).then(
      (response) => response.status,
      () => 'reset',
    );
    await expect.poll(proxy.getMetrics).toMatchObject({ held: 1 });
    if (reason === 'timeout') skip(limits.proxyHoldMs);
    else await proxy.route();
    expect(await status).toBe(protocol === 'http' ? 503 : 'reset');
    expect(proxy.getMetrics()).toMatchObject({ held: 0, rejected: { [reason]: 1 } });
  });

  it('forgets a held client that has gone', async () => {
    const proxy = await startProxy(protocol);
    await proxy.update([], expecting);
    const client = connect(proxy.port, host);
    client.write('GET / HTTP/1.0\r\n\r\n');
    await expect.poll(proxy.getMetrics).toMatchObject({ held: 1, connections: 1 });
    client.resetAndDestroy();
    await expect.poll(proxy.getMetrics).toMatchObject({ held: 0, connections: 0 });
  });
});

it('holds a client through a drain that takes its whole timeout', async () => {
  const [proxy, skip] = [await startProxy('http'), controlClock()];
  const stop = { dependsOn: [], delaySeconds: 0, timeoutSeconds: 90, graceSeconds: 30 };
  await proxy.update([], { ...expecting, stop, unlisted: [{ id: 'old', state: 'draining' }] });
  const replies = [fetchText(proxy.url, POST)];
  await expect.poll(proxy.getMetrics).toMatchObject({ held: 1 });
  skip(90_000);
  replies.push(fetchText(proxy.url, POST));
  await expect.poll(proxy.getMetrics).toMatchObject({ held: 2 });
  // An instance that refuses connections makes the proxy examine both deadlines again.
  await proxy.update([await reservePort()], expecting);
  await expect.poll(() => proxy.getMetrics().errorsTotal).toBeGreaterThan(1);
  await proxy.update([await serveEcho()], expecting);
  expect(await Promise.all(replies)).toEqual(['hello', 'hello']);
});

it('holds no client in a long outage', async () => {
  const [proxy, skip] = [await startProxy('tcp'), controlClock()];
  await proxy.update([], expecting);
  skip(2 * limits.proxyHoldMs);
  await expect(buffer(connect(proxy.port, host))).rejects.toThrow('ECONNRESET');
});

it('rejects clients while the queue is full', () => {
  const queue = new HoldQueue(new Traffic('web', silentLog));
  queue.update(true, []);
  const clients = Array.from({ length: limits.proxyHeldClients + 1 }, () => () => undefined);
  const rejections = clients.map((retry) => queue.hold(retry, performance.now()));
  expect(rejections.indexOf('overflow')).toBe(limits.proxyHeldClients);
  queue.cancel(clients[0]!);
  expect(queue.hold(clients[0]!, performance.now())).toBeUndefined();
  for (const retry of clients) queue.cancel(retry);
});
