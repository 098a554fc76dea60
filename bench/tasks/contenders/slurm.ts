/** Runs Debian's Slurm on one node, without scheduling delays or accounting. */
import { pause } from '#tests/cluster/harness.ts';
import { startRealSlurm } from '#tests/support/slurm/real-slurm.ts';
import type { StartContender } from './contender.ts';
import { runProgram } from './run-command.ts';

/** Matches the concurrency of three mesozoo agents on a small host. */
const SLOTS = 30;
const POLL_MS = 250;
const TIMEOUT_MS = 300_000;

export const startSlurm: StartContender = async (directory) => {
  const { env, stop } = await startRealSlurm(directory, { nodes: [`CPUs=${SLOTS}`] });
  const run = (...argv: string[]) => runProgram(argv, env);
  const waitForOutput = async (text: string, ...argv: string[]) => {
    const endMs = performance.now() + TIMEOUT_MS;
    while ((await run(...argv)).stdout.trim() !== text) {
      if (performance.now() > endMs)
        throw new Error(`timed out waiting for ${argv.join(' ')} to print "${text}"`);
      await pause(POLL_MS);
    }
  };
  const submit = (tasks: number) =>
    run('sbatch', '--parsable', '-D', directory, `--array=1-${tasks}`, '--wrap=true');
  return {
    tasksMax: 300,
    async array(tasks) {
      await submit(tasks);
      // Poll directly, because `sbatch --wait` backs off to one poll every 30 s.
      await waitForOutput('', 'squeue', '-h');
      if ((await run('squeue', '-htF')).stdout !== '') throw new Error('some Slurm jobs failed');
    },
    list: () => run('squeue'),
    one: () => run('srun', 'true'),
    async sweep(tasks) {
      const cost = await submit(tasks);
      await run('scancel', cost.stdout.trim());
      await waitForOutput('', 'squeue', '-h');
      return cost;
    },
    stop,
  };
};
