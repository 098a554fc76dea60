/**
 * Three hosts whose certificates last 35 seconds, with third-party clients. The tests build on each
 * other and must run in order.
 */
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { readCertificate } from '#runtime/net/tls/renewal.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { latestNats } from './latest-nats.ts';
import { type Host, Network } from './network.ts';

const DATA = '/var/lib/mesozoo';
const CA = `${DATA}/tls/https-ca.pem`;
const START = `--data ${DATA} --no-link`;
const timeout = 400_000;
const pollOptions = { timeout: 120_000, interval: 500 };
const browse = `node ${import.meta.dirname}/browse-web-ui.ts`;

const readExpiryMs = (host: Host) =>
  readCertificate(host.path(`${DATA}/tls/certificate.pem`))!.validToDate.getTime();
const listChildren = (host: Host) => new DataDirectory(host.path(DATA)).readProcesses().children;
const waitUntil = (atMs: number) => expect.poll(Date.now, pollOptions).toBeGreaterThan(atMs + 1000);

describe('TLS', { timeout }, () => {
  let network: Network;
  let first: Host;
  let second: Host;
  /** Runs only an agent. */
  let far: Host;

  const trustInBrowser = (host: Host) =>
    host.runOk(
      `mkdir -p .pki/nssdb && certutil -d sql:.pki/nssdb -A -t C,, -n mesozoo -i ${first.path(CA)}`,
    );

  async function passArtifact(from: Host, to: Host): Promise<string> {
    const submit = 'mesozoo submit --no-cwd --cpus 0.1 --mem 64';
    const taskId = await first.runOk(
      `${submit} -d --on ${from.name} --artifact a -- 'seq 2000000 >a'`,
    );
    expect(
      await first.runOk(`${submit} --on ${to.name} --depends-on ${taskId} -- 'wc -l <a'`),
    ).toBe('2000000');
    return taskId;
  }

  beforeAll(async () => {
    network = new Network(0);
    const env = { MESOZOO_CERTIFICATE_DAYS: '0.0004' };
    first = await network.add('first', { ...env, MESOZOO_HTTP_HOST: '0.0.0.0' });
    second = await network.add('second', { ...env, MESOZOO_HTTP_TLS: 'optional' });
    far = await network.add('far');
    for (const host of network.hosts) {
      const programs = {
        node: process.execPath,
        mesozoo: join(import.meta.dirname, '../../cli/launcher/mesozoo.mjs'),
        'nats-server': latestNats.path,
      };
      for (const [name, path] of Object.entries(programs))
        symlinkSync(path, host.path(`/usr/local/bin/${name}`));
    }
    writeFileSync(first.path('/home/zoo.cfg'), 'clientPort=2181\nadmin.serverAddress=0.0.0.0\n');
    await first.runOk(
      `mesozoo up --detach --no-example --masters 1 --agents 1 --zoo-cfg zoo.cfg ${START}`,
    );
  }, timeout);
  afterAll(() => network.close(), timeout);

  test.each([5050, 5051, 8080])(
    'port %i of a standalone host requires TLS from others',
    async (port) => {
      const target = `${first.address}:${port}/metrics`;
      expect(await far.runOk(`curl -sS --cacert ${first.path(CA)} https://${target}`)).toContain(
        'use="http"',
      );
      expect(await far.runOk(`curl -sS ${target}`)).toContain('use https://');
      await first.runOk(`curl -fsS localhost:${port}/metrics`);
    },
  );

  test('Python and Java verify the certificate', async () => {
    const url = `https://${first.address}:5050/metrics`;
    await far.runOk(`python3 -c 'import ssl, urllib.request
context = ssl.create_default_context(cafile="${first.path(CA)}")
context.verify_flags |= ssl.VERIFY_X509_STRICT
urllib.request.urlopen("${url}", context=context)'`);
    writeFileSync(
      far.path('/home/Get.java'),
      `class Get { public static void main(String[] args) throws Exception {
        java.net.URI.create("${url}").toURL().openStream().close(); } }`,
    );
    await far.runOk(`keytool -importcert -noprompt -file ${first.path(CA)} -keystore ca.p12 -storepass changeit &&
      java -Djavax.net.ssl.trustStore=ca.p12 -Djavax.net.ssl.trustStorePassword=changeit Get.java`);
  });

  test('the inspector requires TLS from other hosts', async () => {
    await first.runOk('(mesozoo inspect --serve --host 0.0.0.0 >/dev/null 2>&1 &)');
    await expect
      .poll(() => far.runOk(`curl -sS ${first.address}:4280`), pollOptions)
      .toContain('use https://');
    await far.runOk(`curl -fksS https://${first.address}:4280`);
  });

  test('hosts join, and files cross them', async () => {
    for (const [host, options] of [
      [far, ''],
      [second, '--master'],
    ] as const) {
      const { token } = JSON.parse(await first.runOk(`mesozoo host invite --json ${options}`));
      await host.runOk(`mesozoo join ${token} ${START}`);
    }
    const taskId = await passArtifact(far, second);
    expect(await first.runOk(`mesozoo cp ${taskId}:a - | wc -l`)).toBe('2000000');
    // TLS is optional there.
    await far.runOk(`curl -fsS ${second.address}:5051/metrics`);
  });

  test('Chromium needs the CA, and fails over from local plaintext to TLS', async () => {
    const { hash } = new URL(await first.runOk('mesozoo ui'));
    const remote = `${browse} 'https://${first.address}:5050/${hash}'`;
    expect((await second.run(remote)).all).toContain('ERR_CERT_AUTHORITY_INVALID');
    await trustInBrowser(second);
    expect(await second.runOk(remote)).toBe(`wss://${first.address}:5050`);
    const { pid } = listChildren(second).find(({ name }) => name === 'master-1')!;
    expect(await second.runOk(`${browse} 'http://localhost:5050/${hash}' ${pid}`)).toBe(
      `ws://localhost:5050 wss://${first.address}:5050`,
    );
  });

  test('certificates are renewed without a restart, and the metric follows', async () => {
    const children = network.hosts.map(listChildren);
    await waitUntil(Math.max(...network.hosts.map(readExpiryMs)));
    for (const [{ address }, port] of [
      [first, 5050],
      [first, 8080],
      [second, 5050],
      [far, 5051],
    ] as const) {
      const page = await far.runOk(
        `curl -sS --cacert ${DATA}/tls/agents-ca.pem https://${address}:${port}/metrics`,
      );
      const expiryMs = 1000 * Number(/^mesozoo_certificate_expiry\S+ (\S+)/m.exec(page)![1]);
      expect(expiryMs).toBeGreaterThan(Date.now());
      expect(expiryMs).toBeLessThan(Date.now() + 35_000);
    }
    // New connections to the client and route ports of both hosts.
    const login = await first.runOk('mesozoo whoami --env');
    for (const [{ address }, other] of [
      [first, second],
      [second, first],
    ] as const) {
      await far.runOk(`${login.replaceAll(other.address, address)}; mesozoo ps`);
      for (const port of [4225, 4226]) {
        const { all } = await far.run(
          `openssl s_client -CAfile ${DATA}/tls/authority.pem ${address}:${port}`,
        );
        expect(all).toMatch(/Server certificate.*Verification: OK/s);
      }
    }
    await passArtifact(far, second);
    expect(network.hosts.map(listChildren)).toEqual(children);
  });

  test('hosts return after their certificates have expired', async () => {
    const hosts = [second, far];
    for (const host of hosts) await host.runOk(`mesozoo down --data ${DATA}`);
    await waitUntil(Math.max(...hosts.map(readExpiryMs)));
    for (const host of hosts) await host.runOk(`mesozoo up --detach ${START}`);
    await passArtifact(second, far);
    await first.runOk(
      `curl -fsS --cacert ${DATA}/tls/agents-ca.pem https://${far.address}:5051/metrics`,
    );
  });
});
