import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { encodeCaData } from '#runtime/net/tls/ca-data.ts';
import { createCommandRunners } from '../../cluster/command-runner.ts';
import { startCluster, type TestCluster } from '../../cluster/harness.ts';
import { createAuthority } from '../../support/certificates.ts';
import { reservePort } from '../../support/nats-server.ts';
import { ensureSpark } from './distribution.ts';
import { SUMS, startDriver } from './driver.ts';

let cluster: TestCluster;
const { mesozoo } = createCommandRunners(() => cluster.natsUrl);

/** Terminates TLS for the cluster's NATS server, which sends INFO in plain text. Returns HOST:PORT. */
async function startTlsProxy(host: string, pem: Buffer): Promise<string> {
  const port = await reservePort();
  const server = createServer({ pauseOnConnect: true }, (socket) => {
    const upstream = connect(Number(new URL(cluster.natsUrl).port), '127.0.0.1');
    upstream.once('data', (info) => {
      socket.write(info.toString().replace('{', '{"tls_required":true,'));
      const secure = new TLSSocket(socket, { isServer: true, key: pem, cert: pem });
      pipeline(secure, upstream, secure, () => undefined);
    });
  }).listen(port, host);
  onTestFinished(() => void server.close());
  return `${host}:${port}`;
}

test("the plug-in verifies the server's name, and reports a missing right", async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, auth: true });
  onTestFinished(() => cluster.stop());
  const { login } = await cluster.connectAs('ada');
  expect(await mesozoo('ignore', 'revoke', '@everybody', 'submit').exit).toBe(0);
  const authority = createAuthority(cluster.directory, 'ca');
  const keys = authority.sign('nats', '/CN=nats', {
    alternativeNames: 'IP:127.0.0.1,DNS:localhost',
  });
  const pem = readFileSync(keys.keyAndCertificate);
  const servers = [await startTlsProxy('127.0.0.1', pem), await startTlsProxy('127.0.0.2', pem)];
  const driver = startDriver({
    ...(await ensureSpark()),
    MESOZOO_NATS: servers.map((server) => `tls://ada:${login!.password}@${server}`).join(),
    MESOZOO_CA: encodeCaData(readFileSync(authority.certificate, 'utf8')),
  });
  const start = (server: string) => driver.start({ 'spark.master': `spark+mesozoo://${server}` });
  await expect(start(servers[0]!)).rejects.toThrow(/task\.plan: .*submit/);
  await expect(start(servers[1]!)).rejects.toThrow(/No subject alternative names matching/);
  expect(driver.readLog()).not.toContain(login!.password);
});

test("executors get the passwords of the key store for Spark's own TLS", async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1 });
  onTestFinished(() => cluster.stop());
  const [store, password] = [join(cluster.directory, 'store.p12'), 'only-for-executors'];
  const key = ['-genkeypair', '-keyalg', 'EC', '-dname', 'CN=spark'];
  execFileSync('keytool', [...key, '-keystore', store, '-storepass', password]);
  const env = { ...(await ensureSpark()), MESOZOO_NATS: cluster.natsUrl };
  const driver = startDriver(env, '--num-executors', '1');
  await driver.start({
    'spark.ssl.rpc.enabled': 'true',
    'spark.ssl.rpc.keyStore': store,
    'spark.ssl.rpc.keyStorePassword': password,
    'spark.ssl.rpc.trustStore': store,
    'spark.ssl.rpc.trustStorePassword': password,
  });
  expect(await driver.call('shuffle')).toEqual(SUMS);
});
