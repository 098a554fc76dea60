/** Many submissions while the first of them keep all processors busy: is one lost, or sent again for want of an answer? */
import { connect, type ServiceStats } from 'nats';
import { listTasks } from '../../cli/tasks/lookup.ts';
import { taskStates } from '../../protocol/tasks/task-states.ts';
import { connectCluster } from '../../runtime/nats/client-connection.ts';
import type { Figure } from '../report.ts';
import { runCommand, withJob } from './contenders/run-command.ts';

const BUSY = 'timeout 1 sh -c "while :; do :; done"; true';
const STATS_MS = 2_000;

export async function measureBusySubmissions(natsUrl: string, count: number): Promise<Figure[]> {
  // Every tenth stands before the one that it depends on.
  const tasks = Array.from({ length: count }, (_, index) => ({
    name: `busy-${index}`,
    command: BUSY,
    resources: { cpus: 0.5, mem: 16 },
    dependsOn: index % 10 === 0 && index + 1 < count ? [`busy-${index + 1}`] : [],
  }));
  const before = await requestsSeen(natsUrl);
  const cost = await withJob(tasks, (path) =>
    runCommand(natsUrl, 'submit', '--detach', '-f', path),
  );
  const sent = (await requestsSeen(natsUrl)) - before;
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
    { what: `${what}: sent again`, values: [sent - count], unit: '', goal: { atMost: 0 } },
    { what: `${what}: rate`, values: [count / (cost.wallMs / 1000)], unit: '/s' },
  ];
}

/** As the leading master counts them. */
async function requestsSeen(natsUrl: string): Promise<number> {
  const connection = await connect({ servers: natsUrl });
  try {
    const answers = await connection.requestMany('$SRV.STATS.mesozoo-tasks', undefined, {
      maxWait: STATS_MS,
    });
    let seen = 0;
    for await (const answer of answers)
      for (const endpoint of answer.json<ServiceStats>().endpoints ?? [])
        if (endpoint.subject === 'mz.task.submit') seen += endpoint.num_requests;
    return seen;
  } finally {
    await connection.close();
  }
}
