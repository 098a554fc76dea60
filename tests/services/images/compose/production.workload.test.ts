/** One Compose file with a named secret, a schedule and a domain, with the real Caddy and Pebble. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { which } from '#supervisor/core/programs.ts';
import { formatPebbleStart } from '#tests/hosts/lab/acme.ts';
import { HOST_ADDRESS, ImageHost } from '../host.ts';

const DOMAIN = 'shop.example.test';
const PATIENT = { timeout: 240_000, interval: 1000 };

/** The page and each run of the schedule show the secret's variable, and then its file. */
const COMPOSE_FILE = `
services:
  web:
    image: shop:1
    command:
      - sh
      - -c
      - echo $$PASSWORD $$(cat /run/secrets/password) >/tmp/index.html; exec httpd -f -p 3000 -h /tmp
    init: true
    healthcheck: { test: wget -Y off -q --spider 127.0.0.1:3000, interval: 1s }
    ports: ["8000:3000"]
    secrets: [password]
    volumes: [./out:/out]
secrets:
  password: { external: true, name: shop/password }
x-secrets:
  web: [PASSWORD=secret:shop/password]
x-schedules:
  report:
    cron: '* * * * *'
    service: web
    command: echo $$PASSWORD $$(cat /run/secrets/password) >>/out/runs
x-domains:
  web: [${DOMAIN}]
`;

/** Returns the path of the root of the certificates that the ingress will get. */
async function startIngress(host: ImageHost): Promise<string> {
  const cwd = host.write('pebble', { hosts: `127.0.0.1 localhost\n${HOST_ADDRESS} ${DOMAIN}\n` });
  // The host has its own mounts, and ends all processes in them when it closes.
  await host.shell(`mount --bind hosts /etc/hosts; ${formatPebbleStart('localhost', 'log')}`, {
    cwd,
  });
  const { agents } = await host.request<{ agents: { hostname: string }[] }>('cluster.agents');
  const ca = ['--ca=https://localhost:14000/dir', `--ca-root=${join(cwd, 'server.pem')}`];
  await host.mesozoo('service', 'ingress', agents[0]!.hostname, `--caddy=${which('caddy')}`, ...ca);
  return join(cwd, 'issuing-root.pem');
}

test('a Compose file is served over HTTPS, and its service and schedule follow a secret', {
  timeout: 1_200_000,
}, async () => {
  const host = await ImageHost.open();
  onTestFinished(() => host.close(), 300_000);
  await host.build('shop:1');
  const root = await startIngress(host);
  const cwd = host.write('shop', { 'compose.yaml': COMPOSE_FILE });
  const fetchPage = () =>
    host.outside(`curl -sSL -m 30 --cacert ${root} http://${DOMAIN} 2>&1 || :`);
  const runsPath = join(cwd, 'out/runs');
  const listRuns = () => (existsSync(runsPath) ? readFileSync(runsPath, 'utf8').split('\n') : []);

  await host.shell('echo old | mesozoo secret set shop/password');
  await host.shell('mesozoo service apply compose.yaml', { cwd });
  await expect.poll(fetchPage, PATIENT).toBe('old old\n');
  await expect.poll(listRuns, PATIENT).toContain('old old');

  await host.shell('echo new | mesozoo secret set shop/password');
  expect(await host.outside(`curl -fsS --cacert ${root} https://${DOMAIN}`)).toBe('new new\n');
  await expect.poll(listRuns, PATIENT).toContain('new new');
  expect(await host.mesozoo('service', 'ingress')).toMatch(
    new RegExp(`${DOMAIN} +shop-web .* valid`),
  );
  expect(await host.mesozoo('status')).toContain('Health: healthy');
});
