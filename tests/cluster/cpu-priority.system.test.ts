/** The control plane runs at a higher priority than tasks, with and without the right to raise it. */
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { getPriority } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { AutogroupQueue } from '#runtime/agent/processes/autogroups.ts';
import { requestJson, startCluster } from './harness.ts';

const ownNice = getPriority();
const mayRaise = spawnSync('nice', ['-n', '-10', 'nice']).stdout.toString() === '-10\n';
const hasAutogroups = read('/proc/sys/kernel/sched_autogroup_enabled') === '1\n';

beforeAll(() => void vi.stubEnv('MESOZOO_CPU_PRIORITY', ''));
afterAll(() => void vi.unstubAllEnvs());

function read(path: string): string {
  return existsSync(path) ? readFileSync(path, 'utf8') : '';
}

function readAutogroupNice(pid: number): number {
  return Number(read(`/proc/${pid}/autogroup`).split(' ').at(-1));
}

test('every thread of every server and of the proxy is raised if possible, and a task is ten levels below', async () => {
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 1 });
  onTestFinished(() => cluster.stop());
  const serverNice = mayRaise ? -10 : ownNice;
  const service = { name: 'web', command: 'true', count: 0 };
  await requestJson(await cluster.client(), 'mz.service.apply', service);
  const readProxyPid = () => Number(read(join(cluster.directory, 'proxy/proxy.pid')));
  await expect.poll(readProxyPid, { timeout: 30_000 }).toBeGreaterThan(0);
  expect(read(`/proc/${readProxyPid()}/cgroup`)).toBe(
    read(`/proc/${cluster.pidOf('agent-1')}/cgroup`),
  );
  for (const name of ['nats', 'coord-1', 'master-1', 'agent-1', 'proxy']) {
    const pid = name === 'proxy' ? readProxyPid() : cluster.pidOf(name)!;
    const values = readdirSync(`/proc/${pid}/task`).flatMap(
      (thread) => read(`/proc/${pid}/task/${thread}/stat`).split(') ')[1]?.split(' ')[16] ?? [],
    );
    expect(new Set(values), name).toEqual(new Set([String(serverNice)]));
    if (hasAutogroups) expect(readAutogroupNice(pid), name).toBe(Math.min(0, serverNice));
  }
  const file = join(cluster.directory, 'nice');
  const request = { name: 'nice', command: `nice > ${file}` };
  await requestJson(await cluster.client(), 'mz.task.submit', request);
  await expect.poll(() => read(file)).toBe(`${Math.min(19, serverNice + 10)}\n`);
});

test("an agent that is not raised lowers its tasks' autogroups", async () => {
  const tasks = [1, 2].map(() => spawn('sleep', ['60'], { detached: true, stdio: 'ignore' }));
  onTestFinished(() => {
    for (const task of tasks) task.kill();
  });
  const queue = new AutogroupQueue();
  for (const { pid } of tasks) queue.add({ hasLeftWrapper: false, leader: () => ({ pid: pid! }) });
  const nice = hasAutogroups ? Math.min(19, ownNice + 10) : 0;
  await expect.poll(() => tasks.map(({ pid }) => readAutogroupNice(pid!))).toEqual([nice, nice]);
});
