/**
 * Runs the `npm start` cluster: NATS, three coords, two masters and one agent, with all state on
 * disk.
 */
import { startCluster } from '#tests/cluster/harness.ts';
import { runTaskLoad } from '../../load/task-load.ts';
import type { StartContender } from './contender.ts';
import { runCommand } from './run-command.ts';

const OUTSTANDING = 256;
/** Allows ten concurrent tasks per cpu. Slurm is configured for thirty in total. */
const SLOT = ['--cpus', '0.1'];

export const startOurs: StartContender = async () => {
  const cluster = await startCluster({ agents: 1 });
  const url = cluster.natsUrl;
  const load = async (tasks: number, outstanding: number) => {
    const { states, latency } = await runTaskLoad({ url, cluster: 'mz', tasks, outstanding });
    if (states.TASK_FINISHED !== tasks) throw new Error(`tasks failed: ${JSON.stringify(states)}`);
    return latency.percentile(0.5);
  };
  const submit = (...options: string[]) =>
    runCommand(url, 'submit', ...SLOT, ...options, '--', 'true');
  return {
    many: (tasks) => load(tasks, OUTSTANDING),
    alone: (tasks) => load(tasks, 1),
    array: (tasks) => submit('--array', `1-${tasks}`),
    list: () => runCommand(url, 'ps'),
    one: () => submit(),
    async sweep(tasks) {
      const cost = await submit('--detach', '--array', `1-${tasks}`);
      await runCommand(url, 'kill', cost.stdout.trim());
      return cost;
    },
    stop: () => cluster.stop(),
  };
};
