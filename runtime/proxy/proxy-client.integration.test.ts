/** The proxy as a real process. Each ProxyClient stands for an agent. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import type { ProxyStatus } from '#actors/ports/service-proxy.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { isGone, readStat } from '../agent/linux/proc.ts';
import { createLogger } from '../basics/log.ts';
import { connectToProxy, readCatalog, stopProxy } from './control.ts';
import { ProxyClient } from './proxy-client.ts';
import { buildEntry, fetchText, host, listen } from './testing/fixture.ts';

const log = createLogger({ level: 'silent', fields: {} });
let directory: string;
let port: number;

beforeEach(async () => {
  const root = mkdtempSync(join(tmpdir(), 'mesozoo-proxy-'));
  onTestFinished(() => rmSync(root, { recursive: true, maxRetries: 5 }));
  directory = join(root, 'longer-than-a-socket-address'.repeat(4));
  port = await reservePort();
});

const get = (init?: RequestInit) => fetchText(`http://${host}:${port}`, init);
const serve = (body: string) => listen(createServer((_, response) => response.end(body)));
const readPid = () => Number(readFileSync(join(directory, 'proxy.pid'), 'utf8'));
const expectExit = (pid: number) => expect.poll(() => isGone(readStat(pid))).toBe(true);

function startAgent(dnsPort = 0) {
  const client = new ProxyClient(directory, { host, dnsPort }, log);
  onTestFinished(() => client.close());
  let last: ProxyStatus | undefined;
  client.watch((status) => {
    last = status;
  });
  const expectStatus = (status: object) => expect.poll(() => last).toMatchObject(status);
  /** Without instances, there is no service. */
  const apply = (epoch: number, revision: number, ...instances: number[]) => {
    const entries =
      instances.length > 0 ? [buildEntry([{ port, protocol: 'http' }], instances)] : [];
    client.apply({ epoch, revision, names: entries.map(({ name }) => name), entries });
  };
  return { client, apply, expectStatus };
}

it('runs only while a service exists, and serves the newest catalog of its agents', async () => {
  const first = startAgent();
  first.apply(1, 1);
  await first.expectStatus({ revision: 1 });
  expect(existsSync(directory)).toBe(false);
  first.apply(2, 1, await serve('new'));
  await first.expectStatus({ epoch: 2 });
  expect(statSync(directory).mode & 0o777).toBe(0o700);
  expect(await get()).toBe('new');
  const old = await serve('old');
  const second = startAgent();
  second.apply(1, 9, old);
  await second.expectStatus({ epoch: 2, revision: 1, report: { requests: [] } });
  expect(await get()).toBe('new');
  first.client.requestStatus();
  await first.expectStatus({ report: { requests: [{ service: 'web', version: 1, count: 2 }] } });
  await expect.poll(() => first.client.metrics).toMatchObject([{ responses: { '2xx': 2 } }]);
  expect(second.client.metrics).toEqual([]);
  const pid = readPid();
  first.apply(2, 2);
  await first.expectStatus({ revision: 2 });
  await expectExit(pid);
  // The lagging agent does not start it again.
  await second.expectStatus({ epoch: 1 });
  expect(await connectToProxy(directory)).toBeUndefined();
});

it('survives a torn catalog, a full disk and kill -9, and exits without its directory', async () => {
  mkdirSync(directory);
  writeFileSync(join(directory, 'catalog.json'), '{"epoch":9,"revi');
  symlinkSync('/dev/full', join(directory, 'catalog.json.new'));
  const agent = startAgent();
  agent.apply(1, 1, await serve('ok'));
  await agent.expectStatus({ revision: 1 });
  const killed = readPid();
  process.kill(killed, 'SIGKILL');
  await expectExit(killed);
  await expect.poll(() => get()).toBe('ok');
  agent.client.close();
  rmSync(join(directory, 'catalog.json.new'));
  await expect.poll(() => readCatalog(directory).revision).toBe(1);
  await buffer((await connectToProxy(directory))!.end('{"type":"app'));
  expect(await get()).toBe('ok');
  const pid = readPid();
  rmSync(directory, { recursive: true });
  await expectExit(pid);
});

it('is replaced when an agent speaks a newer protocol', async () => {
  const agent = startAgent();
  agent.apply(1, 1, await serve('ok'));
  await agent.expectStatus({ revision: 1 });
  const pid = readPid();
  (await connectToProxy(directory))!.end('{"type":"status","format":99}\n');
  await expectExit(pid);
  await expect.poll(() => get()).toBe('ok');
});

it('replaces a proxy that hangs', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const agent = startAgent();
  agent.apply(1, 1, await serve('ok'));
  await agent.expectStatus({ revision: 1 });
  const paused = readPid();
  process.kill(paused, 'SIGSTOP');
  await expect.poll(() => isGone(readStat(paused)) || void vi.advanceTimersByTime(5000)).toBe(true);
  await expect.poll(() => get()).toBe('ok');
});

it('reports a freed port and a drained endpoint unasked, and stops on request', async () => {
  const [occupant, instance] = [createServer(), createServer()];
  await listen(occupant, port);
  const dnsPort = await listen(createServer());
  const [agent, instancePort] = [startAgent(dnsPort), await listen(instance)];
  agent.apply(1, 1, instancePort);
  const message = expect.stringContaining('in use');
  await agent.expectStatus({ report: { errors: [{ port: dnsPort }, { port, message }] } });
  occupant.close();
  await agent.expectStatus({ report: { errors: [{ port: dnsPort }] } });
  const pending = get();
  const [, response] = await once(instance, 'request');
  agent.apply(1, 2, await serve('next'));
  await agent.expectStatus({ revision: 2, report: { draining: [String(instancePort)] } });
  response.end('last');
  expect(await pending).toBe('last');
  await agent.expectStatus({ report: { draining: [] } });
  agent.client.close();
  const pid = readPid();
  expect(await stopProxy(directory)).toBe(true);
  await expectExit(pid);
  expect(readCatalog(directory).names).toEqual([]);
});

it('tries another instance when a connect times out', async () => {
  // Linux ignores connection attempts while the accept queue is full.
  const script = `$s = IO::Socket::INET->new(LocalAddr => "${host}", Listen => 1); $| = 1; print $s->sockport; <>`;
  const stalled = spawn('perl', ['-MIO::Socket::INET', '-e', script]);
  onTestFinished(() => void stalled.kill());
  const stalledPort = Number(await once(stalled.stdout, 'data'));
  for (let count = 0; count < 2; count++)
    await once(
      connect(stalledPort, host).on('error', () => undefined),
      'connect',
    );
  const agent = startAgent();
  agent.apply(1, 1, stalledPort, await serve('ok'));
  await agent.expectStatus({ revision: 1 });
  expect(await get({ method: 'POST', body: 'x' })).toBe('ok');
});
