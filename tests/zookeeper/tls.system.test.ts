/** Tests TLS and client certificates, with Node sockets and with ZooKeeper's Java client. */
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect as connectPlain } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { type ConnectionOptions, connect } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import {
  type Authority,
  createAuthority,
  createPkcs12TrustStore,
  type Keys,
  storePassword,
} from '../support/certificates.ts';
import { openSession } from './session.ts';
import { javaShell } from './support/java-shell.ts';
import { isZooKeeperInstalled } from './support/zookeeper-server.ts';
import { WireConnection } from './wire/connection.ts';
import { auth, create, getData, whoAmI } from './wire/requests.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-tls-'));
let authority: Authority;
let server: Keys;
let client: Keys;
let admin: Keys;
let untrusted: Keys;

beforeAll(() => {
  authority = createAuthority(directory, 'authority');
  server = authority.sign('server', '/CN=localhost');
  client = authority.sign('client', '/C=DE/O=Example, Inc/OU=Zoo/CN=client');
  admin = authority.sign('admin', '/O=Example/CN=admin');
  untrusted = createAuthority(directory, 'elsewhere').sign('stranger', '/CN=stranger');
});
afterAll(() => rmSync(directory, { recursive: true }));

const cluster = (...lines: readonly string[]) =>
  startCluster({
    coords: 1,
    masters: 1,
    agents: 0,
    zooCfg: ['clientPort=22810\nsecureClientPort=22910\nadmin.serverPort=23010', ...lines].join(
      '\n',
    ),
  });

const securePort = (target: TestCluster) => target.memberPorts[0]?.secure as number;

function connectTls(target: TestCluster, keys?: Keys, options: ConnectionOptions = {}) {
  const own = keys && {
    key: readFileSync(keys.keyAndCertificate),
    cert: readFileSync(keys.keyAndCertificate),
  };
  const socket = connect({
    host: '127.0.0.1',
    port: securePort(target),
    servername: 'localhost',
    ca: readFileSync(authority.certificate),
    ...own,
    ...options,
  });
  return WireConnection.over(socket, 'secureConnect');
}

/**
 * With TLS 1.3, a client learns that its certificate was rejected only after its side of the
 * handshake is done.
 */
async function session(target: TestCluster, keys?: Keys, options: ConnectionOptions = {}) {
  return openSession(await connectTls(target, keys, options));
}

describe('with client certificates required', () => {
  let secure: TestCluster;
  beforeAll(async () => {
    secure = await cluster(
      `ssl.keyStore.location=${server.keyAndCertificate}`,
      `ssl.trustStore.location=${authority.certificate}`,
      'X509AuthenticationProvider.superUser=CN=admin,O=Example',
    );
  }, 60_000);
  afterAll(() => secure.stop());

  it("the certificate's subject is the client's identity", async () => {
    const one = await session(secure, client);
    const { body } = await one.request(whoAmI());
    expect(JSON.stringify(body)).toContain('CN=client,OU=Zoo,O=Example\\\\, Inc,C=DE');
    const own = [{ perms: 31, scheme: 'x509', id: 'CN=client,OU=Zoo,O=Example\\, Inc,C=DE' }];
    expect(await one.request(create('/own', { acl: own }))).toMatchObject({ error: 0 });
    expect(await one.request(getData('/own'))).toMatchObject({ error: 0 });
    expect(await one.request(auth('x509', ''))).toMatchObject({ error: 0 });
    one.drop();
    const plain = await openSession(secure.zookeeperAddresses[0]!);
    expect(await plain.request(getData('/own'))).toMatchObject({ error: -102 });
    expect(await plain.request(auth('x509', ''))).toMatchObject({ error: -115 });
    const superUser = await session(secure, admin);
    expect(await superUser.request(getData('/own'))).toMatchObject({ error: 0 });
    superUser.drop();
  });

  it('the admin command cons lists the client as a secure connection', async () => {
    const one = await session(secure, client);
    const answer = await fetch(`${secure.adminUrls[0]}/commands/cons`);
    const { secure_connections } = (await answer.json()) as { secure_connections: unknown[] };
    expect(secure_connections).toHaveLength(1);
    one.drop();
  });

  it('rejects a client without a certificate, with one from another CA, or without TLS', async () => {
    await expect(session(secure)).rejects.toThrow();
    await expect(session(secure, untrusted)).rejects.toThrow();
    const plain = await WireConnection.open({ host: '127.0.0.1', port: securePort(secure) });
    plain.sendConnectRequest();
    expect(await plain.next(10_000)).toEqual({ kind: 'closed' });
  });

  if (isZooKeeperInstalled())
    it('ZooKeeper’s Java client connects and is identified', async () => {
      const output = await javaShell(`localhost:${securePort(secure)}`, ['whoami'], {
        'zookeeper.client.secure': 'true',
        'zookeeper.clientCnxnSocket': 'org.apache.zookeeper.ClientCnxnSocketNetty',
        'zookeeper.ssl.keyStore.location': client.pkcs12,
        'zookeeper.ssl.keyStore.password': storePassword,
        'zookeeper.ssl.trustStore.location': authority.certificate,
      });
      expect(output).toContain('x509: CN=client,OU=Zoo,O=Example\\, Inc,C=DE');
    }, 60_000);
});

describe('with port unification', () => {
  let unified: TestCluster;
  beforeAll(async () => {
    unified = await startCluster({
      coords: 1,
      masters: 1,
      agents: 0,
      zooCfg: [
        ...['clientPort=23810', 'client.portUnification=true', 'admin.enableServer=false'],
        ...['4lw.commands.whitelist=ruok', `ssl.keyStore.location=${server.keyAndCertificate}`],
        `ssl.trustStore.location=${authority.certificate}`,
      ].join('\n'),
    });
  }, 60_000);
  afterAll(() => unified.stop());

  it('TLS and plaintext clients share the client port', async () => {
    const { port } = unified.zookeeperAddresses[0]!;
    const plain = await openSession(unified.zookeeperAddresses[0]!);
    expect(JSON.stringify((await plain.request(whoAmI())).body)).not.toContain('x509');
    const own = await session(unified, client, { port });
    expect(JSON.stringify((await own.request(whoAmI())).body)).toContain('CN=client');
    await expect(session(unified, untrusted, { port })).rejects.toThrow();
    const word = connectPlain(port, '127.0.0.1');
    word.write('ruok');
    expect(await text(word)).toBe('imok');
    plain.drop();
    own.drop();
  });
});

describe('with PKCS12 stores and optional client certificates', () => {
  let secure: TestCluster;
  beforeAll(async () => {
    secure = await cluster(
      `ssl.keyStore.location=${server.pkcs12}\nssl.keyStore.password=${storePassword}`,
      `ssl.trustStore.location=${createPkcs12TrustStore(directory, authority.certificate)}`,
      `ssl.trustStore.password=${storePassword}`,
      'ssl.clientAuth=want\nssl.enabledProtocols=TLSv1.2',
      'ssl.ciphersuites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256',
    );
  }, 60_000);
  afterAll(() => secure.stop());

  it('accepts a client without a certificate as anonymous, and rejects an untrusted certificate', async () => {
    const one = await session(secure);
    expect(JSON.stringify((await one.request(whoAmI())).body)).not.toContain('x509');
    one.drop();
    const other = await session(secure, client);
    expect(JSON.stringify((await other.request(whoAmI())).body)).toContain('x509');
    other.drop();
    await expect(session(secure, untrusted)).rejects.toThrow();
  });

  it('accepts only the configured protocols and cipher suites', async () => {
    await expect(connectTls(secure, client, { minVersion: 'TLSv1.3' })).rejects.toThrow();
    const ciphers = 'ECDHE-RSA-AES256-GCM-SHA384';
    await expect(connectTls(secure, client, { ciphers, maxVersion: 'TLSv1.2' })).rejects.toThrow();
    (await connectTls(secure, client, { ciphers: 'ECDHE-RSA-AES128-GCM-SHA256' })).drop();
  });
});

describe('with a super user, a revocation list and certificate reloading', () => {
  const file = (name: string) => join(directory, name);
  let secure: TestCluster;
  let named: Keys;
  let revoked: Keys;
  beforeAll(async () => {
    const alternativeNames = 'IP:127.0.0.1';
    named = authority.sign('named', '/CN=named', { alternativeNames });
    revoked = authority.sign('revoked', '/CN=revoked', { alternativeNames });
    cpSync(server.keyAndCertificate, file('changing.pem'));
    cpSync(authority.createRevocationList('before', [revoked]), file('changing.crl'));
    secure = await cluster(
      `ssl.keyStore.location=${file('changing.pem')}\nssl.trustStore.location=${authority.certificate}`,
      `client.certReload=true\nssl.crl=true\nssl.crl.location=${file('changing.crl')}`,
      'ssl.clientHostnameVerification=true',
      'X509AuthenticationProvider.superUser=CN=named',
    );
  }, 60_000);
  afterAll(() => secure.stop());

  const outcome = (keys: Keys) =>
    session(secure, keys).then(
      (one) => {
        one.drop();
        return 'accepted';
      },
      () => 'refused',
    );

  it('a client is identified by its certificate, and may be the super user', async () => {
    const one = await session(secure, named);
    expect(JSON.stringify((await one.request(whoAmI())).body)).toContain('"CN=named"');
    expect(
      await one.request(create('/kept', { acl: [{ perms: 1, scheme: 'x509', id: 'eve' }] })),
    ).toMatchObject({
      error: 0,
    });
    expect(await one.request(getData('/kept'))).toMatchObject({ error: 0 });
    one.drop();
  });

  it("rejects a revoked certificate, and one that does not match the client's address", async () => {
    expect(await outcome(revoked)).toBe('refused');
    expect(await outcome(client)).toBe('refused');
    expect(await outcome(named)).toBe('accepted');
  });

  it('reloaded files apply to new connections, and existing ones stay open', async () => {
    const one = await session(secure, named);
    cpSync(authority.createRevocationList('after', [named]), file('changing.crl'));
    await expect.poll(() => outcome(named), { timeout: 20_000 }).toBe('refused');
    expect(await outcome(revoked)).toBe('accepted');
    expect(await one.request(getData('/kept'))).toMatchObject({ error: 0 });
    one.drop();
  });
});
