/** Five hundred tasks of one file, as somebody tries parameters: until the shell asks for the next command. */

import { listTasks } from '../../cli/tasks/lookup.ts';
import { isFinal, taskStates } from '../../protocol/tasks/task-states.ts';
import { connectCluster } from '../../runtime/nats/client-connection.ts';
import { pause } from '../../tests/cluster/harness.ts';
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
      await untilAllHaveEnded(natsUrl);
    }
    return each;
  });
  return [
    {
      what: `a job file of ${SWEEP_TASKS}: from Enter to the prompt`,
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

/** Or the next round would share the machine with them. */
async function untilAllHaveEnded(url: string): Promise<void> {
  const connection = await connectCluster({ url, cluster: 'mz' });
  const states = taskStates.filter((state) => !isFinal(state));
  while ((await listTasks(connection, { states })).length > 0) await pause(500);
  await connection.close();
}
