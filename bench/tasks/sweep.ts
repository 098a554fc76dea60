/** Measures how long the CLI takes to submit a job file of 500 tasks, as in a parameter sweep. */

import { listTasks } from '#cli/tasks/lookup.ts';
import { isFinal, taskStates } from '#protocol/tasks/task-states.ts';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import { pause } from '#tests/cluster/harness.ts';
import type { Figure } from '../report.ts';
import { type CommandCost, runCommand, withJob } from './contenders/run-command.ts';

export const SWEEP_TASKS = 500;

export async function measureSweep(natsUrl: string, rounds: number): Promise<Figure[]> {
  const tasks = Array.from({ length: SWEEP_TASKS }, (_, index) => ({
    name: `sweep-${index}`,
    command: 'true',
    env: { VALUE: String(index) },
  }));
  const costs = await withJob(tasks, async (path) => {
    const each: CommandCost[] = [];
    for (let round = 0; round < rounds; round++) {
      each.push(await runCommand(natsUrl, 'submit', '--detach', '-f', path));
      await waitForAllTasks(natsUrl);
    }
    return each;
  });
  return [
    {
      what: `a job file of ${SWEEP_TASKS}: wall time`,
      values: costs.map(({ wallMs }) => wallMs / 1000),
      unit: 's',
      goal: { atMost: 0.2 },
    },
    {
      what: `a job file of ${SWEEP_TASKS}: cpu time of the client`,
      values: costs.map(({ cpuMs }) => cpuMs),
      unit: 'ms',
    },
  ];
}

/** Waits for all tasks to end, so that they do not compete with the next round. */
async function waitForAllTasks(url: string): Promise<void> {
  const connection = await connectCluster({ url, cluster: 'mz' });
  const states = taskStates.filter((state) => !isFinal(state));
  while ((await listTasks(connection, { states })).length > 0) await pause(500);
  await connection.close();
}
