/**
 * Runs a real agent with many sleeping tasks. Measures the cost of monitoring them and the recovery
 * time after kill -9.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ProcessTable } from '#runtime/agent/linux/process-table.ts';
import { pause, requestJson, startCluster, type TestCluster } from '#tests/cluster/harness.ts';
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
    const listDescendants = () => new ProcessTable().listDescendants(cluster.pidOf(AGENT)!);
    const listSleepers = () =>
      listDescendants().filter(({ pid }) => readProcFile(pid, 'comm') === 'sleep\n');
    while (listSleepers().length < tasks) await pause(1000);
    const running = listSleepers();
    const wrapperKiB = Number(
      /^Pss: +(\d+)/m.exec(readProcFile(running[0]!.parent, 'smaps_rollup'))![1],
    );
    const shares = { own: [] as number[], adopted: [] as number[] };
    const restarts: number[] = [];
    const restartsCpu: number[] = [];
    for (let round = 0; round < rounds; round++) shares.own.push(await measureCpuPercent(cluster));
    for (let round = 0; round < rounds; round++) {
      restarts.push(await measureRestartSeconds(cluster));
      restartsCpu.push(cpuTimeMs([cluster.pidOf(AGENT)!]) / 1000);
      shares.adopted.push(await measureCpuPercent(cluster));
    }
    if (running.some(({ pid }) => readProcFile(pid, 'comm') === ''))
      throw new Error('tasks were lost');
    await requestJson(client, 'mz.task.kill', { taskId }, 60_000);
    while (running.some(({ pid }) => readProcFile(pid, 'comm') !== '')) await pause(200);
    const share = { unit: '% of a core', goal: { atMost: 5 } };
    return [
      { what: `monitoring ${tasks} running tasks`, values: shares.own, ...share },
      { what: '… recovered from a previous agent', values: shares.adopted, ...share },
      {
        what: 'restart until all tasks are recovered',
        values: restarts,
        unit: 's',
        goal: { atMost: 2 },
      },
      { what: '… cpu time of the restart', values: restartsCpu, unit: 's' },
      { what: 'wrapper memory per task', values: [wrapperKiB], unit: 'KiB' },
    ];
  } finally {
    await cluster.stop();
  }
}

async function measureCpuPercent(cluster: TestCluster): Promise<number> {
  await pause(SETTLE_MS);
  const agent = [cluster.pidOf(AGENT)!];
  const beforeMs = cpuTimeMs(agent);
  await pause(WATCH_MS);
  return ((cpuTimeMs(agent) - beforeMs) / WATCH_MS) * 100;
}

/**
 * Measures from restart to registration, which the agent sends only after recovering all attempts.
 */
async function measureRestartSeconds(cluster: TestCluster): Promise<number> {
  const log = join(cluster.directory, 'logs', `${AGENT}.log`);
  await cluster.kill(AGENT);
  const logged = readFileSync(log).length;
  const startedMs = performance.now();
  cluster.start(AGENT);
  while (!readFileSync(log).includes('"message":"registered"', logged)) await pause(20);
  return (performance.now() - startedMs) / 1000;
}

/** Returns an empty string if the process has exited. */
function readProcFile(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8');
  } catch {
    return '';
  }
}
