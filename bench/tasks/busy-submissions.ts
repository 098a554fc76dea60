/**
 * Submits many tasks while the first ones saturate all cpus, and counts submissions that are lost
 * or resent after a timeout.
 */
import { connect, type ServiceStats } from 'nats';
import { listTasks } from '#cli/tasks/lookup.ts';
import { taskStates } from '#protocol/tasks/task-states.ts';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import type { Figure } from '../report.ts';
import { runCommand, withJob } from './contenders/run-command.ts';

const BUSY = 'timeout 1 sh -c "while :; do :; done"; true';
const STATS_MS = 2_000;

export async function measureBusySubmissions(natsUrl: string, count: number): Promise<Figure[]> {
  // Every tenth task is listed before its dependency.
  const tasks = Array.from({ length: count }, (_, index) => ({
    name: `busy-${index}`,
    command: BUSY,
    resources: { cpus: 0.5, mem: 16 },
    dependsOn: index % 10 === 0 && index + 1 < count ? [`busy-${index + 1}`] : [],
  }));
  const before = await countSubmitRequests(natsUrl);
  const cost = await withJob(tasks, (path) =>
    runCommand(natsUrl, 'submit', '--detach', '-f', path),
  );
  const sent = (await countSubmitRequests(natsUrl)) - before;
  const connection = await connectCluster({ url: natsUrl, cluster: 'mz' });
  const known = (await listTasks(connection, { states: taskStates })).filter(({ name }) =>
    name.startsWith('busy-'),
  );
  await connection.close();
  const what = `${count.toLocaleString('en-US')} submissions, all cores busy`;
  return [
    {
      what: `${what}: lost`,
      values: [count - new Set(known.map(({ name }) => name)).size],
      unit: '',
      goal: { atMost: 0 },
    },
    { what: `${what}: resent`, values: [sent - count], unit: '', goal: { atMost: 0 } },
    { what: `${what}: rate`, values: [count / (cost.wallMs / 1000)], unit: '/s' },
  ];
}

/** Returns the leading master's count of submit requests. */
async function countSubmitRequests(natsUrl: string): Promise<number> {
  const connection = await connect({ servers: natsUrl });
  try {
    const replies = await connection.requestMany('$SRV.STATS.mesozoo-tasks', undefined, {
      maxWait: STATS_MS,
    });
    let seen = 0;
    for await (const reply of replies)
      for (const endpoint of reply.json<ServiceStats>().endpoints ?? [])
        if (endpoint.subject === 'mz.task.submit') seen += endpoint.num_requests;
    return seen;
  } finally {
    await connection.close();
  }
}
