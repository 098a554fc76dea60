/** Tests a TLS port on real sockets while its key files change. */

import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect as connectPlain } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { SecureClientSettings } from '#actors/coord/api/zookeeper/config/settings.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { type Authority, createAuthority, type Keys } from '#tests/support/certificates.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { openTcp } from '../tcp.ts';
import { openClientTls } from './client-tls.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-client-tls-'));
const file = (name: string) => join(directory, name);
let authority: Authority;
let first: Keys;
let second: Keys;
let client: Keys;
let neighbour: Keys;

beforeAll(() => {
  authority = createAuthority(directory, 'authority');
  first = authority.sign('first', '/CN=localhost/O=first');
  second = authority.sign('second', '/CN=localhost/O=second');
  client = authority.sign('client', '/CN=client', { alternativeNames: 'IP:127.0.0.1' });
  neighbour = authority.sign('neighbour', '/CN=neighbour', { alternativeNames: 'IP:10.0.0.1' });
});
afterAll(() => rmSync(directory, { recursive: true }));

const closers: (() => void)[] = [];
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

/** Opens a port that sends each client its certificate's subject, and then echoes its input. */
async function open(more: Partial<SecureClientSettings>, tls: 'needed' | 'offered' = 'needed') {
  const errors: string[] = [];
  const log = {
    ...silentLog,
    error: (_text: string, fields: Record<string, unknown> = {}) =>
      errors.push(String(fields.reason)),
  };
  cpSync(first.keyAndCertificate, file('store.pem'));
  const store = (path: string) => ({ path, password: undefined, passwordPath: undefined });
  const ofClients = openClientTls(
    {
      port: 1,
      isUnified: false,
      address: undefined,
      clientAuth: 'need',
      keyStore: store(file('store.pem')),
      trustStore: store(authority.certificate),
      protocols: [],
      cipherSuites: [],
      reloadsFiles: true,
      revocationsPath: undefined,
      verifiesClientAddress: false,
      detectionTimeoutMs: 5_000,
      ...more,
    },
    log,
  );
  const refusals: string[] = [];
  const note = (_text: string, fields: Record<string, unknown> = {}) =>
    refusals.push(String(fields.reason));
  const tcp = openTcp({ tls: ofClients, log: { ...silentLog, info: note } });
  const port = await reservePort();
  tcp.listen(
    { host: '127.0.0.1', port, tls },
    (connection) => {
      connection.write(Buffer.from(`${connection.subject}\n`));
      return {
        data: (bytes) => connection.write(bytes),
        closed: () => undefined,
        drained: () => undefined,
      };
    },
    (reason) => expect.unreachable(reason),
  );
  closers.push(() => {
    tcp.close();
    ofClients.close();
  });
  return { port, errors, refusals };
}

/** Resolves with the socket and the greeting; rejects if the client is refused. */
async function enter(port: number, keys: Keys = client, more: ConnectionOptions = {}) {
  const own = readFileSync(keys.keyAndCertificate);
  const socket = connect({
    host: '127.0.0.1',
    port,
    servername: 'localhost',
    key: own,
    cert: own,
    ca: readFileSync(authority.certificate),
    ...more,
  });
  closers.push(() => socket.destroy());
  const greeting = await new Promise<string>((resolve, reject) => {
    socket.once('data', (bytes: Buffer) => resolve(bytes.toString()));
    socket.once('error', reject);
    socket.once('close', () => reject(new Error('closed')));
  });
  return { socket, greeting };
}

const organization = (socket: TLSSocket) => socket.getPeerCertificate().subject.O;

async function organizationNow(port: number) {
  const { socket } = await enter(port);
  const found = organization(socket);
  socket.destroy();
  return found;
}

describe('the TLS files', () => {
  it.each(['needed', 'offered'] as const)(
    'are reloaded when they change, and existing connections stay open: TLS is %s',
    async (tls) => {
      const { port } = await open({}, tls);
      const { socket } = await enter(port);
      expect(organization(socket)).toBe('first');
      cpSync(second.keyAndCertificate, file('store.pem'));
      await expect.poll(() => organizationNow(port), { timeout: 10_000 }).toBe('second');
      socket.write('still here');
      expect(String((await once(socket, 'data'))[0])).toBe('still here');
    },
  );

  it('are not reloaded if they are invalid, and the previous keys stay in use', async () => {
    const { port, errors } = await open({});
    rmSync(file('store.pem'));
    await expect.poll(() => errors.at(-1), { timeout: 10_000 }).toMatch(/Location: ENOENT/i);
    writeFileSync(file('store.pem'), 'half of a file');
    await expect
      .poll(() => errors.at(-1), { timeout: 10_000 })
      .toMatch(/ssl\.keyStore\.location: .* is neither PEM nor PKCS12/);
    expect(errors).toHaveLength(2);
    expect(await organizationNow(port)).toBe('first');
    cpSync(second.keyAndCertificate, file('store.pem'));
    await expect.poll(() => organizationNow(port), { timeout: 10_000 }).toBe('second');
  });
});

it('with optional TLS, a client that sends nothing in time is disconnected', async () => {
  const { port } = await open({ detectionTimeoutMs: 50 }, 'offered');
  const socket = connectPlain(port, '127.0.0.1');
  expect(await text(socket)).toBe('');
});

describe('a client', () => {
  it('whose certificate has been revoked is refused, even if it resumes a session', async () => {
    cpSync(authority.createRevocationList('none', []), file('now.crl'));
    const { port, refusals } = await open({ revocationsPath: file('now.crl') });
    const { socket } = await enter(port, client, { maxVersion: 'TLSv1.2' });
    const session = socket.getSession() as Buffer;
    const resumed = await enter(port, client, { maxVersion: 'TLSv1.2', session });
    expect(resumed.socket.isSessionReused()).toBe(true);
    cpSync(authority.createRevocationList('one', [client]), file('now.crl'));
    const outcome = () =>
      enter(port).then(
        ({ greeting }) => greeting,
        () => 'refused',
      );
    await expect.poll(outcome, { timeout: 10_000 }).toBe('refused');
    await expect.poll(() => refusals).toEqual(['CERT_REVOKED']);
    await expect(enter(port, client, { maxVersion: 'TLSv1.2', session })).rejects.toThrow();
    expect((await enter(port, neighbour)).greeting).toBe('CN=neighbour\n');
  });

  it('can be required to connect from the address in its certificate', async () => {
    const { port, refusals } = await open({ verifiesClientAddress: true });
    expect((await enter(port)).greeting).toBe('CN=client\n');
    await expect(enter(port, neighbour)).rejects.toThrow();
    expect(refusals).toEqual(['the client certificate is not valid for the address 127.0.0.1']);
  });
});
