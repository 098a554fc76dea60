/** A real agent with many tasks that sleep: what it costs to watch them, and how soon it has them again after kill -9. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ProcessTable } from '../../runtime/agent/linux/process-table.ts';
import { pause, requestJson, startCluster, type TestCluster } from '../../tests/cluster/harness.ts';
import { cpuTimeMs } from '../load/cpu-time.ts';
import type { Figure } from '../report.ts';

const AGENT = 'agent-1';
const SETTLE_MS = 3000;
const WATCH_MS = 10_000;

export async function measureRunning(rounds: number, tasks: number): Promise<Figure[]> {
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 1 });
  try {
    const client = await cluster.client();
    const { taskId } = await requestJson(client, 'mz.task.submit', {
      name: 'sleeper',
      argv: ['sleep', '3600'],
      array: { indices: `1-${tasks}` },
      resources: { cpus: 0.001, mem: 1 },
      limits: { mem: 32 },
    });
    const below = () => new ProcessTable().listDescendants(cluster.pidOf(AGENT)!);
    const sleepers = () => below().filter(({ pid }) => proc(pid, 'comm') === 'sleep\n');
    while (sleepers().length < tasks) await pause(1000);
    const running = sleepers();
    const wrapperKiB = Number(/^Pss: +(\d+)/m.exec(proc(running[0]!.parent, 'smaps_rollup'))![1]);
    const shares = { own: [] as number[], adopted: [] as number[] };
    const restarts: number[] = [];
    const restartsCpu: number[] = [];
    for (let round = 0; round < rounds; round++) shares.own.push(await percentOfCore(cluster));
    for (let round = 0; round < rounds; round++) {
      restarts.push(await restartSeconds(cluster));
      restartsCpu.push(cpuTimeMs([cluster.pidOf(AGENT)!]) / 1000);
      shares.adopted.push(await percentOfCore(cluster));
    }
    if (running.some(({ pid }) => proc(pid, 'comm') === '')) throw new Error('tasks were lost');
    await requestJson(client, 'mz.task.kill', { taskId }, 60_000);
    while (running.some(({ pid }) => proc(pid, 'comm') !== '')) await pause(200);
    const share = { unit: '% of a core', goal: { atMost: 5 } };
    return [
      { what: `watching ${tasks} running tasks`, values: shares.own, ...share },
      { what: '… that a former agent has started', values: shares.adopted, ...share },
      {
        what: 'restart, until all are known again',
        values: restarts,
        unit: 's',
        goal: { atMost: 2 },
      },
      { what: '… its cpu time', values: restartsCpu, unit: 's' },
      { what: 'memory of the wrapper of each', values: [wrapperKiB], unit: 'KiB' },
    ];
  } finally {
    await cluster.stop();
  }
}

async function percentOfCore(cluster: TestCluster): Promise<number> {
  await pause(SETTLE_MS);
  const agent = [cluster.pidOf(AGENT)!];
  const beforeMs = cpuTimeMs(agent);
  await pause(WATCH_MS);
  return ((cpuTimeMs(agent) - beforeMs) / WATCH_MS) * 100;
}

/** An agent registers with all its attempts, once it has found them. */
async function restartSeconds(cluster: TestCluster): Promise<number> {
  const log = join(cluster.directory, 'logs', `${AGENT}.log`);
  await cluster.kill(AGENT);
  const logged = readFileSync(log).length;
  const startedMs = performance.now();
  cluster.start(AGENT);
  while (!readFileSync(log).includes('"message":"registered"', logged)) await pause(20);
  return (performance.now() - startedMs) / 1000;
}

/** Empty for a process that is gone. */
function proc(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8');
  } catch {
    return '';
  }
}
