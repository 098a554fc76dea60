import { mkdtempSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ensureJar } from '#cli/spark/jar.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { latestNats } from '../../hosts/latest-nats.ts';
import { Network } from '../../hosts/network.ts';
import { ensureSpark } from './distribution.ts';
import { launcher, quickJavaEnv } from './driver.ts';

const HOST_OPTIONS = '--no-link --data /var/lib/mesozoo';
const network = new Network(1);
const run = (command: string) => network.hosts[0]!.runOk(command);
const poll = <Value>(read: () => Value) => expect.poll(read, { timeout: 400_000, interval: 5000 });
const listTasks = async (options = ''): Promise<TaskView[]> =>
  JSON.parse(await run(`mesozoo ps --json ${options}`));

beforeAll(async () => {
  const { SPARK_HOME, PYSPARK_PYTHON } = await ensureSpark();
  // The hosts cannot reach Maven Central.
  const jar = await ensureJar({ env: { ...process.env, SPARK_HOME }, stderr: process.stderr });
  const env = { ...quickJavaEnv, SPARK_HOME, PYSPARK_PYTHON, XDG_CACHE_HOME: join(jar, '../..') };
  for (const [name, MESOZOO_CPUS, MESOZOO_MEM] of [
    ['first', '1', '2048'],
    ['second', '2', '8192'],
  ] as const) {
    const host = await network.add(name, { ...env, MESOZOO_CPUS, MESOZOO_MEM });
    symlinkSync(process.execPath, host.path('/usr/local/bin/node'));
    symlinkSync(latestNats.path, host.path('/usr/local/bin/nats-server'));
    symlinkSync(launcher, host.path('/usr/local/bin/mesozoo'));
    // As Debian installs it: no host can resolve another's name.
    writeFileSync(host.path('/home/hosts'), `127.0.0.1 localhost\n127.0.1.1 ${name}\n`);
    await host.runOk('mount --bind hosts /etc/hosts');
  }
  await run(`mesozoo up --detach --no-example --coords 1 --masters 1 ${HOST_OPTIONS}`);
  const [token] = /mz1\.[^"'\s]+/.exec(await run('mesozoo host invite --json'))!;
  await network.hosts[1]!.runOk(`mesozoo join ${token} ${HOST_OPTIONS}`);
});
afterAll(() => network.close());

test('a detached driver shuffles across hosts, and decommissions idle executors', async () => {
  const directory = mkdtempSync(join(network.directory, 'gate-'));
  const settings = [
    'mesozoo.submit.waitAppCompletion=false',
    'ui.enabled=false',
    'dynamicAllocation.enabled=true',
    'dynamicAllocation.executorIdleTimeout=3s',
    'dynamicAllocation.shuffleTracking.timeout=3s',
  ].map((setting) => `-c spark.${setting}`);
  // The driver fits only on the second host, which has no NATS server. One cpu remains on each.
  const driver = await run(
    `mesozoo spark submit --deploy-mode cluster --driver-memory 3g ${settings.join(' ')} ${import.meta.dirname}/two_hosts.py ${directory}`,
  );
  await poll(() => run(`mesozoo logs ${driver}`)).toBe("[('hosts', ['first', 'second'])]");
  await poll(() => listTasks()).toMatchObject([
    { name: 'spark-driver', attempt: { hostname: 'second' } },
  ]);
  // A decommissioned executor exits by itself.
  const finished = (await listTasks('--all')).filter(({ state }) => state === 'TASK_FINISHED');
  expect(new Set(finished.map(({ attempt }) => attempt!.hostname))).toEqual(
    new Set(['first', 'second']),
  );
});
