/** HTTPS on three hosts, with the real Caddy and Pebble. The tests build on each other. */
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { formatProblem, type Problem } from '#protocol/cluster/problems.ts';
import type { IngressView } from '#protocol/services/ingress.ts';
import { ISSUING_ROOT, installCaddy, Pebble } from './acme.ts';
import { DATA, type LabHost } from './host.ts';
import { Lab } from './lab.ts';

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });
const patiently = { timeout: 240_000, interval: 2000 };
const SHOP = 'shop.example.test';
const ECHO = `echo.${SHOP}`;
const BLOG = 'blog.example.test';
const CURL = `curl -sS -m 60 --cacert ${ISSUING_ROOT}`;
/** Answers with the request's headers, and a WebSocket's ping with a pong. */
const SERVER = `http.createServer((request, response) =>
    request.resume().on('end', () => response.end(JSON.stringify(request.headers))))
  .on('upgrade', (_, socket) => socket.on('error', () => {})
    .on('data', () => socket.write(Buffer.from([0x8a, 0])))
    .write('HTTP/1.1 101 Switching Protocols\\r\\nConnection: Upgrade\\r\\nUpgrade: websocket\\r\\n\\r\\n'))
  .listen(process.env.PORT0)`;

let lab: Lab;
let hosts: LabHost[];
let head: LabHost;
/** Runs Pebble and the clients. */
let outside: LabHost;
let pebble: Pebble;

function apply(name: string, listen: number, domain: string, more = {}): Promise<string> {
  const service = {
    name,
    argv: ['node', '-e', SERVER],
    resources: { cpus: 0.05, mem: 128 },
    ports: [{ name: 'http', listen, domains: [domain] }],
    update: { minReadySeconds: 1 },
    ...more,
  };
  writeFileSync(join(lab.outside, `${name}.json`), JSON.stringify(service));
  return head.runOk(`mesozoo service apply /mnt/${name}.json`);
}

async function listProblems(): Promise<string> {
  const json = await head.runOk('mesozoo status --json || true');
  const { problems }: { problems: Problem[] } = JSON.parse(json).health;
  const own = problems.filter(({ code }) => /^(INGRESS|CERTIFICATE|VOLUME)_/.test(code));
  return own.map((one) => `${one.code} ${formatProblem(one)}`).join('\n');
}

async function listCertificates(domain: string) {
  const view: IngressView = JSON.parse(await head.runOk('mesozoo service ingress --json'));
  return view.domains.find((one) => one.domain === domain)!.certificates;
}

/** Resolves when each host has a certificate that expires after `atMs`. */
function awaitCertificates(domain: string, atMs = 0) {
  const count = async () =>
    (await listCertificates(domain)).filter(({ expiresAtMs = 0 }) => expiresAtMs > atMs).length;
  return expect.poll(count, patiently).toBe(hosts.length);
}

beforeAll(async () => {
  lab = await Lab.open();
  head = await lab.startCluster('--coords 1 --masters 1');
  hosts = [head, await lab.addInstalledHost('n1'), await lab.addInstalledHost('n2')];
  await Promise.all(hosts.slice(1).map((host) => lab.join(host)));
  outside = await lab.addHost('outside');
  pebble = await Pebble.start(lab, outside, { validitySeconds: 90 });
  await Promise.all([apply('shop', 8000, SHOP, { count: 2 }), apply('echo', 8001, ECHO)]);
});
afterAll(() => lab.close());

test('each obstacle is a problem, and the certificates follow its end', async () => {
  expect(await listProblems()).toContain('INGRESS_MISSING');
  await pebble.suspend();
  await installCaddy([head]);
  await installCaddy([hosts[1]!], 'conda-forge');
  const squatter = await head.runOk(`caddy respond --listen :443 &>/dev/null & echo $!
    until ss -ltn | grep -q :443; do sleep 0.2; done`);
  const { code, all } = await head.run(
    `mesozoo service ingress head n1 n2 ${pebble.ingressOptions}`,
  );
  expect(code, all).toBe(1);
  await expect.poll(listProblems, patiently).toMatch(/on head listens on port 443/);
  await expect.poll(listProblems, patiently).toMatch(/n2 cannot run Caddy .*apt install caddy/);

  await head.runOk(`kill ${squatter}`);
  await installCaddy([hosts[2]!]);
  await expect.poll(listProblems, patiently).toMatch(/head, n1, n2, and the CA does not answer/);
  expect(await listProblems()).not.toContain('INGRESS_FAILING');
  await pebble.resume();
  await expect.poll(listProblems, patiently).toMatch(/the name does not lead to the ingress/);

  // Pebble validates at one host, which must pass on the challenges of the others.
  lab.pointName(SHOP, hosts);
  lab.pointName(ECHO, hosts.toReversed());
  await awaitCertificates(SHOP);
  await awaitCertificates(ECHO);
  expect(await listProblems()).toBe('');
});

test("the application gets the client's address and scheme, and HTTP is redirected", async () => {
  const forged = [
    'X-Forwarded-For',
    'X-Forwarded-Proto',
    'X_Forwarded_For',
    'Forwarded',
    'X-Real-IP',
  ]
    .map((name) => `-H '${name}: forged'`)
    .join(' ');
  for (const host of hosts) {
    const curl = `${CURL} --connect-to ::${host.address}:`;
    const headers = await outside.runOk(`${curl} ${forged} https://${SHOP}`);
    expect(headers).not.toContain('forged');
    expect(JSON.parse(headers)).toMatchObject({
      host: SHOP,
      'x-forwarded-for': `${outside.address}, 127.0.0.1`,
      'x-forwarded-proto': 'https',
    });
    const getStatus = (rest: string) =>
      outside.runOk(`${curl} -o /dev/null -w '%{http_code} %{redirect_url}' ${rest}`);
    expect(await getStatus(`'http://${SHOP}/a?b'`)).toBe(`308 https://${SHOP}/a?b`);
    for (const name of ['other.example.test', '*', '..'])
      expect(await getStatus(`-H 'Host: ${name}' https://${SHOP}`)).toBe('404');
    expect((await outside.run(`${curl} -k https://other.example.test`)).code).toBe(35);
    expect(await host.runOk('ss -Hltnp | grep caddy | wc -l')).toBe('2');
    const status = await host.runOk('cat /proc/$(pgrep -x caddy)/status');
    // The one capability is CAP_NET_BIND_SERVICE.
    expect(status).toMatch(/^Uid:(\t65533){4}$.*^CapPrm:\t0+400$/ms);
  }
});

test("no request fails through an update, a renewal or another application's domain", async () => {
  copyFileSync(join(import.meta.dirname, 'ingress-client.cjs'), join(lab.outside, 'client.cjs'));
  const addresses = hosts.map(({ address }) => address).join(' ');
  const client = await outside.runOk(
    `NODE_EXTRA_CA_CERTS=${ISSUING_ROOT} node /mnt/client.cjs ${SHOP} ${addresses} &>/tmp/result & echo $!`,
  );
  const before = await listCertificates(SHOP);
  lab.pointName(BLOG, hosts);
  await apply('blog', 8002, BLOG);
  await awaitCertificates(BLOG);
  await apply('shop', 8000, SHOP, { env: { VERSION: '2' } });
  await awaitCertificates(SHOP, Math.max(...before.map(({ expiresAtMs }) => expiresAtMs!)));
  const result = JSON.parse(
    await outside.runOk(
      `kill ${client}; until [ -s /tmp/result ]; do sleep 0.2; done; cat /tmp/result`,
    ),
  );
  console.log(result);
  expect(result).toMatchObject({ failures: [], connections: 4 * hosts.length });
  expect(result.echoes).toBeGreaterThan(0);
});

test('an own certificate replaces that of the CA, and other accounts cannot read its key', async () => {
  await head.runOk(`set -e; mesozoo service rm blog echo
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=own \
      -addext 'subjectAltName=DNS:*.example.test' -keyout key.pem -out /mnt/own.pem
    cat /mnt/own.pem key.pem | mesozoo secret set ingress/own --owner local
    mesozoo service ingress --certificate ingress/own`);
  for (const { address } of hosts)
    await outside.runOk(
      `curl -fsS --cacert /mnt/own.pem --connect-to ::${address}: https://${SHOP}`,
    );
  const search = `grep -rlsa -D skip 'BEGIN.*PRIVATE KEY' ${DATA} /proc/[0-9]*/environ --exclude-dir=releases`;
  expect((await head.run(search, 'root')).all).toContain('environ');
  expect((await head.run(search, 'ada')).all).toBe('');
});

test('an ingress host can leave', async () => {
  await head.runOk('mesozoo leave n2');
  expect(await listProblems()).not.toMatch(/INGRESS_|VOLUME_/);
  expect(await outside.runOk(`curl -fsS --cacert /mnt/own.pem https://${SHOP}`)).toContain(SHOP);
});

test('an ordinary account is told how to get its ports, and to replace an old Caddy', async () => {
  const desk = await lab.addInstalledHost('desk');
  await desk.runOk(`cd /usr/local/bin; printf '#!/bin/sh\\necho v2.5.2' >caddy; chmod 755 caddy`);
  await desk.runOk(
    'mesozoo up --detach --no-example --coords 1 --masters 1 --data /tmp/ada',
    'ada',
  );
  const run = async (rest = '') => (await desk.run(`mesozoo service ingress ${rest}`, 'ada')).all;
  expect(await run('desk')).toContain('Caddy 2.5.2 on desk is too old');
  await installCaddy([desk]);
  const show = () => run();
  await expect.poll(show, patiently).toContain('may not listen on port 80');
  await desk.runOk(/"(sysctl .*?)"/.exec(await show())![1]!);
  await expect.poll(show, patiently).toMatch(/desk +serving/);
});
