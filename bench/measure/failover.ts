/** Measures the time from kill -9 of a leader to the next successful write or completed task. */
import type { NatsConnection } from 'nats';
import { pause, requestJson, startCluster, type TestCluster } from '#tests/cluster/harness.ts';
import type { Figure } from '../report.ts';

export async function measureFailover(options: { rounds: number }): Promise<Figure[]> {
  const cluster = await startCluster({ closesSessions: true });
  const client = await cluster.client();
  await requestJson(client, 'mz.znode.create', { path: '/failover', data: '0' });
  const writes: number[] = [];
  const launches: number[] = [];
  for (let round = 0; round < options.rounds; round++) {
    writes.push(await measureOutage(cluster, await cluster.leadingCoord(), () => write(client)));
    launches.push(
      await measureOutage(cluster, await cluster.leadingMaster(), () => launch(client)),
    );
  }
  await cluster.stop();
  return [
    {
      what: 'leading coord killed: longest time without a successful write',
      values: writes,
      unit: 's',
      goal: { atMost: 1 },
    },
    {
      what: 'leading master killed: until the next task has run',
      values: launches,
      unit: 's',
      goal: { atMost: 0.7 },
    },
  ];
}

/**
 * Kills a process while four workers repeat an operation. Returns the longest gap between
 * successes, in seconds.
 */
async function measureOutage(
  cluster: TestCluster,
  processName: string,
  operation: () => Promise<void>,
): Promise<number> {
  await cluster.waitUntilHealthy();
  let last = performance.now();
  let longest = 0;
  let isRunning = true;
  const worker = async () => {
    while (isRunning) {
      try {
        await operation();
        longest = Math.max(longest, performance.now() - last);
        last = performance.now();
      } catch {
        await pause(5);
      }
    }
  };
  const workers = Array.from({ length: 4 }, worker);
  await pause(1000);
  longest = 0;
  cluster.signal(processName, 'SIGKILL');
  await pause(500);
  const killedAt = last;
  while (last === killedAt && performance.now() - killedAt < 30_000) await pause(10);
  await pause(1500);
  isRunning = false;
  await Promise.all(workers);
  await cluster.waitUntilHealthy();
  return longest / 1000;
}

async function write(client: NatsConnection): Promise<void> {
  const reply = await requestJson(client, 'mz.znode.set', { path: '/failover', data: 'x' }, 250);
  if (reply.error !== undefined) throw new Error('refused');
}

async function launch(client: NatsConnection): Promise<void> {
  const { taskId, error } = await requestJson(
    client,
    'mz.task.submit',
    { name: 'failover', command: 'true' },
    500,
  );
  if (error !== undefined) throw new Error('refused');
  for (;;) {
    const task = await requestJson(client, 'mz.task.get', { taskId }, 500);
    if (task.state === 'TASK_FINISHED') return;
    await pause(20);
  }
}
