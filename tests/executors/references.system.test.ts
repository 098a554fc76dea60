/**
 * The references `${{ … }}` of a service in a process, a sandbox and containers, on a real cluster
 * that shares the network of a private Docker engine.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { IMAGE, TestEngine } from './engine.ts';

const PASSWORD = `it's "$(exit 1)"; *`;
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-references-'));
const data = ['--data', join(directory, 'data')];
let engine: TestEngine;

const mesozoo = (...args: string[]) =>
  engine.inNetwork(resolve(import.meta.dirname, '../../cli/mesozoo'), ...args);

beforeAll(async () => {
  engine = await TestEngine.open();
  const options = '--detach --no-example --no-link --coords 1 --masters 1 --anonymous on';
  await mesozoo('up', ...options.split(' '), '--docker-socket', engine.socket, ...data);
}, 180_000);
afterAll(async () => {
  try {
    await mesozoo('down', ...data);
  } finally {
    await engine.close();
    rmSync(directory, { recursive: true, force: true });
  }
}, 180_000);

/** Fetches the page of `origin` through the proxy, and serves it together with its own template. */
const client = {
  dependsOn: ['origin'],
  secrets: ['PASSWORD'],
  env: { URL: 'http://${{ service.origin.address }}/' },
  files: [{ path: 'page', template: true, data: '${{ index }} ${{ secret.PASSWORD }} ${kept}\n' }],
  beforeDeploy: { argv: ['busybox', 'wget', '-qO-', 'http://${{ service.origin.http.address }}/'] },
  command: `{ busybox wget -qO- "$URL"; cat page; echo \${{ config.motto }}; } > index.html
exec busybox httpd -f -p \${{ port.http }}`,
  readinessCheck: {
    command: `busybox wget -qO- 127.0.0.1:\${{ port.http }} | grep -qF '\${{ secret.PASSWORD }}'`,
    startIntervalSeconds: 1,
  },
  resources: { cpus: 0.1, mem: 64 },
  update: { minReadySeconds: 0, deadlineSeconds: 90 },
};

test('every kind of task reaches its dependency, and listens where the proxy expects it', async () => {
  const createPorts = (listen: number, containerPort?: number) => [
    { name: 'http', listen, containerPort },
  ];
  const origin = {
    argv: ['busybox', 'httpd', '-f', '-p', '${{ port.0 }}'],
    files: [{ path: 'index.html', data: 'origin\n' }],
    ports: createPorts(8000),
    resources: client.resources,
    update: client.update,
  };
  const services = {
    origin,
    process: { ...client, ports: createPorts(8001) },
    sandbox: { ...client, ports: createPorts(8002), sandbox: true },
    host: { ...client, ports: createPorts(8003), image: IMAGE },
    bridge: { ...client, ports: createPorts(8004, 8080), image: IMAGE },
    custom: {
      ...client,
      ports: createPorts(8005, 8080),
      image: IMAGE,
      container: { network: 'own' },
    },
  };
  await engine.docker('network', 'create', 'own');
  const [file, envFile] = [join(directory, 'app.json'), join(directory, 'env')];
  writeFileSync(file, JSON.stringify({ services }));
  writeFileSync(envFile, `PASSWORD=${PASSWORD}\n`);
  // Node itself would exit with 9.
  await expect(mesozoo('service', 'plan', file, '--env-file', 'missing')).rejects.toMatchObject({
    code: 2,
  });
  await mesozoo('config', 'set', 'motto', 'a;  b > c');
  await mesozoo('service', 'apply', file, '--env-file', envFile);
  for (const port of [8001, 8002, 8003, 8004, 8005])
    expect(await engine.inNetwork('busybox', 'wget', '-qO-', `127.0.0.1:${port}`)).toBe(
      `origin\n0 ${PASSWORD} \${kept}\na;  b > c\n`,
    );
  // The bridge's address has only the services that containers refer to, and only for containers.
  const gateway = /inet ([\d.]+)/.exec(
    await engine.inNetwork('busybox', 'ip', 'address', 'show', 'docker0'),
  )![1]!;
  await engine.inNetwork('busybox', 'ip', 'address', 'add', '192.0.2.1/32', 'dev', 'lo');
  const fetchFrom = (localAddress: string, port: number) => {
    const options = JSON.stringify({ host: gateway, port, localAddress });
    const script = `http.get(${options}, (reply) => reply.pipe(process.stdout)).on('error', ({ code }) => console.log(code))`;
    return engine.inNetwork(process.execPath, '-e', script);
  };
  expect(await fetchFrom(gateway, 8000)).toBe('origin\n');
  expect(await fetchFrom(gateway, 8001)).toBe('ECONNREFUSED\n');
  expect(await fetchFrom('192.0.2.1', 8000)).toBe('ECONNRESET\n');
  await mesozoo('service', 'rm', '--file', file);
}, 300_000);
