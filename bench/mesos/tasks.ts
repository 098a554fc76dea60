/** The cpu time of a task, from its launch to its acknowledged end: of all processes of the cluster, not of the client. */
import { startCluster } from '../../tests/cluster/harness.ts';
import { withDescendants } from '../coord/process-tree.ts';
import { cpuTimeWithChildrenMs } from '../load/cpu-time.ts';
import { taskLoad } from '../load/task-load.ts';
import type { Figure } from '../report.ts';
import { HttpFramework } from './framework.ts';

export async function measureTasks(rounds: number, tasks: number): Promise<Figure[]> {
  const { http, nats } = await costsMs('noop', rounds, { tasks, outstanding: 500 });
  const what = 'a task without a process, through /api/v1/scheduler';
  return [{ what, values: http, unit: 'ms', goal: { atMost: 1.3 }, peers: { NATS: nats } }];
}

export async function measureProcesses(rounds: number, tasks: number): Promise<Figure[]> {
  const { http, nats } = await costsMs('process', rounds, { tasks, outstanding: 200 });
  const values = http.map((ms, round) => ms / nats[round]!);
  return [
    { what: 'a task `true`', values: http, unit: 'ms', peers: { NATS: nats } },
    { what: '  beside one over NATS', values, unit: 'times', goal: { atMost: 1.25 } },
  ];
}

/** The two doors take turns on the cluster of `npm start`; a first round warms it up. */
async function costsMs(
  executor: 'noop' | 'process',
  rounds: number,
  load: { tasks: number; outstanding: number },
) {
  const cluster = await startCluster({ agents: 1, executor, http: true });
  const usedMs = () => cpuTimeWithChildrenMs(withDescendants([process.pid]).slice(1));
  const costMs = async (run: () => Promise<unknown>) => {
    const beforeMs = usedMs();
    await run();
    return (usedMs() - beforeMs) / load.tasks;
  };
  try {
    const port = cluster.httpPorts.masters[Number((await cluster.leadingMaster()).at(-1)) - 1]!;
    const [http, nats]: [number[], number[]] = [[], []];
    for (let round = 0; round <= rounds; round++) {
      const framework = await new HttpFramework(port).subscribe();
      http.push(await costMs(() => framework.run({ ...load, state: 'TASK_FINISHED' })));
      await framework.call({ type: 'TEARDOWN' });
      framework.close();
      nats.push(await costMs(() => taskLoad({ ...load, url: cluster.natsUrl, cluster: 'mz' })));
    }
    return { http: http.slice(1), nats: nats.slice(1) };
  } finally {
    await cluster.stop();
  }
}
