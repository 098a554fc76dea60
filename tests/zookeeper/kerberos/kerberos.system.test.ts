/**
 * Tests Kerberos authentication: ZooKeeper's Java client with tickets from a real KDC, against a
 * coord with a keytab.
 */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readZooCfgFile } from '#supervisor/config/zoo-cfg-file.ts';
import { startCluster, type TestCluster } from '../../cluster/harness.ts';
import { openSession } from '../session.ts';
import { javaShell } from '../support/java-shell.ts';
import { exists, rawRequest } from '../wire/requests.ts';
import { REALM, type Realm, startRealm } from './realm.ts';

const SERVER = `zookeeper/localhost@${REALM}`;
const OTHER = `zookeeper/other@${REALM}`;
/** Opcode of SASL packets. */
const SASL = 102;

describe('Kerberos', () => {
  let realm: Realm;
  let cluster: TestCluster;
  let users: string;

  beforeAll(async () => {
    realm = await startRealm();
    users = realm.keytab('alice', 'bob', 'root', OTHER);
    cluster = await startCluster({
      coords: 1,
      masters: 1,
      agents: 0,
      zooCfg: zooCfg(
        realm.jaas('Server', SERVER, realm.keytab(SERVER)),
        ...['sessionRequireClientSASLAuth=true', `superUser.1=root@${REALM}`],
      ),
    });
  }, 120_000);
  afterAll(async () => {
    await cluster?.stop();
    await realm?.stop();
  });

  const zooCfg = (jaas: string, ...more: readonly string[]) =>
    [
      ...['clientPort=24830', 'admin.enableServer=false', ...more],
      ...[`java.security.auth.login.config=${jaas}`, `java.security.krb5.conf=${realm.configPath}`],
    ].join('\n');

  interface Client {
    readonly port?: number;
    /** The server principal that the client requests a ticket for. */
    readonly server?: string;
  }

  const shell = (
    user: string,
    command: readonly string[],
    { port, server = SERVER }: Client = {},
  ) =>
    javaShell(`localhost:${port ?? cluster.zookeeperAddresses[0]!.port}`, command, {
      'java.security.auth.login.config': realm.jaas('Client', `${user}@${REALM}`, users),
      'java.security.krb5.conf': realm.configPath,
      'zookeeper.server.principal': server,
    });

  it('a client is identified by its principal', async () => {
    expect(await shell('alice', ['whoami'])).toMatch(/^sasl: alice@EXAMPLE\.COM$/m);
  }, 120_000);

  it('a znode with a sasl ACL is readable only by its owner and a super user', async () => {
    await shell('alice', ['create', '/own', 'mine', `sasl:alice@${REALM}:cdrwa`]);
    expect(await shell('alice', ['get', '/own'])).toMatch(/^mine$/m);
    expect(await shell('bob', ['get', '/own'])).toContain('Insufficient permission : /own');
    expect(await shell('root', ['get', '/own'])).toMatch(/^mine$/m);
  }, 120_000);

  it('a ticket for another service is rejected', async () => {
    const output = await shell('alice', ['get', '/'], { server: OTHER });
    expect(output).toContain('KeeperErrorCode = AuthFailed for /');
  }, 120_000);

  it('replayed, partial and invalid tokens are rejected', async () => {
    const proxy = await startTokenCapture(cluster.zookeeperAddresses[0]!.port);
    expect(await shell('alice', ['whoami'], { port: proxy.port })).toContain('sasl: alice');
    proxy.close();
    const [first, last] = proxy.tokens();
    const outcomes = [];
    for (const token of [first!, last!, Buffer.from('garbage'), Buffer.alloc(0)])
      outcomes.push(await sendToken(token));
    expect(outcomes).toEqual(Array(4).fill({ error: -124, end: 'closed' }));
  }, 120_000);

  async function sendToken(token: Buffer) {
    const session = await openSession(cluster.zookeeperAddresses[0]!);
    const length = Buffer.alloc(4);
    length.writeInt32BE(token.length);
    const { error } = await session.request(rawRequest(SASL, Buffer.concat([length, token])));
    return { error, end: (await session.connection.next(10_000)).kind };
  }

  it('many failed and abandoned logins do not crash the coord', async () => {
    for (let round = 0; round < 20; round++)
      await Promise.all(
        Array.from({ length: 10 }, async (_, index) => {
          if (index % 2 === 0) await sendToken(Buffer.alloc(1000 * index, index));
          else (await openSession(cluster.zookeeperAddresses[0]!)).drop();
        }),
      );
    const session = await openSession(cluster.zookeeperAddresses[0]!);
    expect(await session.request(exists('/'))).toMatchObject({ error: -124 });
    expect(cluster.exits).toEqual([]);
  }, 120_000);

  it.each([
    ['a missing keytab', () => '/nowhere.keytab', /\/nowhere\.keytab.*not found/],
    ['a keytab without its key', () => realm.keytab(OTHER), /No key table entry found for/],
    ['a file that is not a keytab', () => realm.configPath, /Unsupported key table format/],
  ])('a member does not start with %s', (_title, keytab, message) => {
    const path = join(realm.directory, 'zoo.cfg');
    writeFileSync(path, zooCfg(realm.jaas('Server', SERVER, keytab())));
    expect(() => readZooCfgFile(path)).toThrow(message);
  });

  it.each(['utf8', 'utf16le'] as const)('a krb5.conf in %s with a mark is refused', (form) => {
    const [path, marked] = [join(realm.directory, 'zoo.cfg'), join(realm.directory, 'marked')];
    writeFileSync(marked, `\uFEFF[libdefaults]\ndefault_realm = ${REALM}\n`, form);
    const jaas = realm.jaas('Server', SERVER, realm.keytab(SERVER));
    writeFileSync(path, zooCfg(jaas).replace(realm.configPath, marked));
    expect(() => readZooCfgFile(path)).toThrow(`${marked}: MIT Kerberos cannot read a byte order`);
  });
});

/** Starts a TCP proxy that captures the SASL tokens that a client sends. */
async function startTokenCapture(port: number) {
  const sent: Buffer[] = [];
  const server = createServer((downstream) => {
    const upstream = connect(port, '127.0.0.1');
    downstream.on('data', (bytes) => sent.push(Buffer.from(bytes)));
    downstream.pipe(upstream).pipe(downstream);
    for (const socket of [downstream, upstream]) socket.on('error', () => socket.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    close: () => server.close(),
    tokens() {
      const bytes = Buffer.concat(sent);
      const tokens: Buffer[] = [];
      for (let at = 0; at < bytes.length; at += 4 + bytes.readInt32BE(at))
        if (bytes.readInt32BE(at) > 12 && bytes.readInt32BE(at + 8) === SASL)
          tokens.push(bytes.subarray(at + 16, at + 16 + bytes.readInt32BE(at + 12)));
      return tokens;
    },
  };
}
