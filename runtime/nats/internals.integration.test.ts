import { createSocket } from 'node:dgram';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { connect } from 'nats';
import { expect, it, onTestFinished } from 'vitest';
import { startNatsServer } from '#tests/support/nats-server.ts';
import { connectWithSocketTransport, resolveWithTimeout } from './internals.ts';

it('returns the host name unchanged, without a long wait, if DNS does not answer', async () => {
  const silent = createSocket('udp4').bind(0, '127.0.0.1');
  await once(silent, 'listening');
  const resolver = new Resolver({ timeout: 100, tries: 1 });
  resolver.setServers([`127.0.0.1:${silent.address().port}`]);
  const startedMs = performance.now();
  expect(await resolveWithTimeout('nats-9', resolver)).toEqual(['nats-9']);
  expect(performance.now() - startedMs).toBeLessThan(5000);
  silent.close();
});

it("an application's own connection can reconnect after the transport factory was replaced", async () => {
  const server = await startNatsServer();
  onTestFinished(() => server.stop());
  const own = await connect({ servers: server.url, reconnectTimeWait: 20 });
  onTestFinished(() => own.close());
  await (
    await connectWithSocketTransport({ servers: server.url, onData: () => undefined })
  ).close();
  await own.reconnect();
  for await (const { type } of own.status()) if (type === 'reconnect') break;
  await own.flush();
});

it('reconnects after a protocol error', async () => {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => undefined));
    socket.on('data', (bytes) => bytes.includes('PING') && socket.write('PONG\r\n'));
    socket.write('INFO {"version":"2.9.10"}\r\n');
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const servers = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const connection = await connectWithSocketTransport({
    servers,
    reconnectTimeWait: 20,
    onData: () => undefined,
  });
  onTestFinished(() => connection.close());
  const statuses = connection.status();
  sockets[0]!.write('hello\r\n');
  for await (const { type } of statuses) if (type === 'reconnect') break;
  await connection.flush();
  expect(sockets).toHaveLength(2);
});
