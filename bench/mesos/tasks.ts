/**
 * Measures cpu time per task from launch to acknowledged completion, summed over the cluster's
 * processes and excluding the client.
 */
import { startCluster } from '#tests/cluster/harness.ts';
import { withDescendants } from '../coord/process-tree.ts';
import { cpuTimeWithChildrenMs } from '../load/cpu-time.ts';
import { runTaskLoad } from '../load/task-load.ts';
import type { Figure } from '../report.ts';
import { HttpFramework } from './framework.ts';

export async function measureTasks(rounds: number, tasks: number): Promise<Figure[]> {
  const { http, nats } = await measureBothApis('noop', rounds, { tasks, outstanding: 500 });
  const what = 'a task without a process, through /api/v1/scheduler';
  return [{ what, values: http, unit: 'ms', goal: { atMost: 1.3 }, peers: { NATS: nats } }];
}

export async function measureProcesses(rounds: number, tasks: number): Promise<Figure[]> {
  const { http, nats } = await measureBothApis('process', rounds, { tasks, outstanding: 200 });
  const values = http.map((ms, round) => ms / nats[round]!);
  return [
    { what: 'a task `true`', values: http, unit: 'ms', peers: { NATS: nats } },
    { what: '  relative to NATS', values, unit: 'times', goal: { atMost: 1.25 } },
  ];
}

/** Alternates between the HTTP and NATS APIs on one cluster. The first round is a warm-up. */
async function measureBothApis(
  executor: 'noop' | 'process',
  rounds: number,
  load: { tasks: number; outstanding: number },
) {
  const cluster = await startCluster({ agents: 1, executor, http: true });
  const readCpuMs = () => cpuTimeWithChildrenMs(withDescendants([process.pid]).slice(1));
  const measureCostMs = async (run: () => Promise<unknown>) => {
    const beforeMs = readCpuMs();
    await run();
    return (readCpuMs() - beforeMs) / load.tasks;
  };
  try {
    const port = cluster.httpPorts.masters[Number((await cluster.leadingMaster()).at(-1)) - 1]!;
    const [http, nats]: [number[], number[]] = [[], []];
    for (let round = 0; round <= rounds; round++) {
      const framework = await new HttpFramework(port).subscribe();
      http.push(await measureCostMs(() => framework.run({ ...load, state: 'TASK_FINISHED' })));
      await framework.call({ type: 'TEARDOWN' });
      framework.close();
      nats.push(
        await measureCostMs(() => runTaskLoad({ ...load, url: cluster.natsUrl, cluster: 'mz' })),
      );
    }
    return { http: http.slice(1), nats: nats.slice(1) };
  } finally {
    await cluster.stop();
  }
}
