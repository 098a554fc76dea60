import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { reservePort } from '#tests/support/nats-server.ts';
import { buildEntry, createProxyServer, host, listen, startProxy } from './testing/fixture.ts';

it.each([0, 4e6])('retries a connect, and passes on a half-close after %i bytes', async (bytes) => {
  const instance = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on('end', () => socket.end('end')).pipe(socket, { end: false });
  });
  const proxy = await startProxy('tcp', await reservePort(), await listen(instance));
  const sent = randomBytes(bytes);
  const received = await buffer(connect(proxy.port, host).end(sent));
  expect(received.equals(Buffer.concat([sent, Buffer.from('end')]))).toBe(true);
  await proxy.route();
  await expect.poll(proxy.listDraining).toEqual([]);
});

it.each(['client', 'instance'])('drains a connection until the %s resets it', async (side) => {
  const instance = createServer((socket) => socket.write('hello'));
  const proxy = await startProxy('tcp', await listen(instance));
  const client = connect(proxy.port, host);
  const [[accepted]] = await Promise.all([once(instance, 'connection'), once(client, 'data')]);
  await proxy.route();
  expect(proxy.listDraining()).toHaveLength(1);
  const [from, to]: [Socket, Socket] = side === 'client' ? [client, accepted] : [accepted, client];
  from.resetAndDestroy();
  await expect(buffer(to)).rejects.toThrow('ECONNRESET');
  await expect.poll(proxy.listDraining).toEqual([]);
});

it('passes on the reset of an instance that does not read an upload', async () => {
  const instance = createServer({ pauseOnConnect: true }, (socket) => socket.write('a part'));
  const proxy = await startProxy('tcp', await listen(instance));
  const client = connect({ port: proxy.port, host, allowHalfOpen: true });
  const connected = Promise.all([once(instance, 'connection'), once(client, 'data')]);
  client.write(Buffer.alloc(32 << 20));
  const [[accepted]] = await connected;
  accepted.resetAndDestroy();
  await expect(once(client, 'end')).rejects.toThrow(/ECONNRESET|EPIPE/);
});

it('resets a connection if no instance is ready', async () => {
  await expect(buffer(connect((await startProxy('tcp')).port, host))).rejects.toThrow('ECONNRESET');
});

it('forwards each listen port to its own port of each version that has it', async () => {
  const serve = (name: string) => listen(createServer((socket) => socket.end(name)));
  const [api, admin] = [await reservePort(), await reservePort()];
  const entry = buildEntry(
    [
      { port: api, protocol: 'tcp', portIndexes: { 1: 0, 2: 1 } },
      { port: admin, protocol: 'tcp', portIndexes: { 2: 0 } },
    ],
    [await serve('old api')],
  );
  const ports = [await serve('new admin'), await serve('new api')];
  const endpoints = [...entry.endpoints, { id: 'new', index: 0, version: 2, address: host, ports }];
  await createProxyServer().apply([{ ...entry, endpoints }], { host, dnsPort: 0 });
  const answers = [];
  for (const port of [api, api, admin, admin]) answers.push(await text(connect(port, host)));
  expect(answers).toEqual(['old api', 'new api', 'new admin', 'new admin']);
});
