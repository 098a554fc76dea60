/** What a stand-in for a NATS server sends in the clear, before it starts TLS. Needs openssl. */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TLSSocket } from 'node:tls';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { createAuthority } from '#tests/support/certificates.ts';
import { connectWithSocketTransport, listOtherServers } from './internals.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-handshake-'));
const authority = createAuthority(directory, 'ca');
const keys = authority.sign('server', '/CN=localhost', { alternativeNames: 'IP:127.0.0.1' });
const pem = readFileSync(keys.keyAndCertificate);
afterAll(() => rmSync(directory, { recursive: true }));

const formatInfo = (fields: object) =>
  `INFO ${JSON.stringify({ version: '2.15.3', proto: 1, ...fields })}\r\n`;

async function startStandIn(greeting: string, startsTls = true) {
  const sockets: Socket[] = [];
  const received: string[] = [];
  const server = createServer((plain) => {
    plain.on('error', () => undefined);
    plain.write(greeting, () => {
      const socket = startsTls
        ? new TLSSocket(plain, { isServer: true, key: pem, cert: pem })
        : plain;
      sockets.push(socket.on('error', () => undefined));
      socket.on('data', (bytes) => {
        received.push(String(bytes));
        if (bytes.includes('PING')) socket.write('PONG\r\n');
      });
    });
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const connect = async () => {
    const connection = await connectWithSocketTransport({
      servers: address,
      token: 'secret',
      tls: { caFile: authority.certificate },
      reconnectTimeWait: 20,
      onData: () => undefined,
    });
    onTestFinished(() => connection.close());
    return connection;
  };
  return { sockets, received, connect };
}

/** Returns the address of a port of our own, which closes every connection. */
async function startClosingServer(): Promise<string> {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it.each(['tls_required', 'tls_available'])(
  'obeys no line behind an INFO with %s',
  async (field) => {
    const injected = `PING\r\n${formatInfo({ max_payload: 1 })}`;
    const standIn = await startStandIn(formatInfo({ [field]: true, max_payload: 1024 }) + injected);
    const connection = await standIn.connect();
    await connection.flush();
    expect(standIn.received.join('')).toContain('secret');
    expect(standIn.received.join('')).not.toContain('PONG');
    expect(connection.info?.max_payload).toBe(1024);
  },
);

it('learns addresses only through TLS, and keeps them after a reconnect', async () => {
  const forged = await startClosingServer();
  const greeting = formatInfo({ tls_required: true, connect_urls: [forged], ldm: true });
  const standIn = await startStandIn(greeting);
  const connection = await standIn.connect();
  expect([listOtherServers(connection), connection.info?.ldm]).toEqual([[], undefined]);
  const advertised = await startClosingServer();
  standIn.sockets[0]!.write(formatInfo({ connect_urls: [advertised] }));
  await expect.poll(() => listOtherServers(connection)).toEqual([advertised]);
  const statuses = connection.status();
  standIn.sockets[0]!.destroy();
  for await (const { type } of statuses) if (type === 'reconnect') break;
  expect(listOtherServers(connection)).toEqual([advertised]);
});

it.each([undefined, false, 'yes', 1])('sends no login if tls_available is %s', async (offer) => {
  const standIn = await startStandIn(formatInfo({ tls_available: offer }), false);
  await expect(standIn.connect()).rejects.toThrow();
  expect(standIn.received).toEqual([]);
});
