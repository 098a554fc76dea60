/** The queues of `npm run bench -- commands`, and the commands that are measured with each. */
import { existsSync, mkdirSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { type MeasuredCluster, waitFor } from '../scale/measured-cluster.ts';
import { type CommandCost, runProgram } from '../tasks/contenders/run-command.ts';

export interface Release {
  readonly installation: string;
  readonly cluster: MeasuredCluster;
}

export interface Load {
  /** Without it, the option `--jobs` applies. */
  readonly jobs?: number;
  readonly state: 'held' | 'pending';
  readonly commands: readonly string[];
}

export const loads: Readonly<Record<string, Load>> = {
  short: {
    jobs: 20,
    state: 'held',
    commands: [
      'mesozoo ps',
      'squeue',
      'mesozoo --version',
      'mesozoo submit -- true',
      'srun true',
      'sbatch -o /dev/null --wrap true',
    ],
  },
  held: { state: 'held', commands: ['squeue', 'mesozoo ps'] },
  pending: { state: 'pending', commands: ['squeue', 'mesozoo ps'] },
};

const IN_FLIGHT = 64;
const NAMES = ['align', 'convert', 'filter', 'index', 'merge', 'plot', 'score'];
const MEMORY_MIB = [64, 128, 256, 512, 1024];

/** Runs a command line, split at spaces, through a link such as `mesozoo up` puts in the PATH. */
export function runLine({ installation, cluster }: Release, line: string): Promise<CommandCost> {
  const [name, ...args] = line.split(' ');
  const script = join(installation, name === 'mesozoo' ? 'cli' : 'cli/slurm/bin', name!);
  const { directory, natsUrl } = cluster.release;
  const link = join(directory, `bin/${name}`);
  mkdirSync(dirname(link), { recursive: true });
  if (!existsSync(link)) symlinkSync(script, link);
  return runProgram([link, ...args], { XDG_CONFIG_HOME: directory, MESOZOO_NATS: natsUrl });
}

/**
 * Submits one job with the release's `sbatch`, and copies its request for the others. Pending jobs
 * differ in name, size and time limit, and wait for a task that occupies the agent.
 */
export async function fillQueue(release: Release, { state }: Load, jobs: number): Promise<void> {
  const { cluster } = release;
  const isHeld = state === 'held';
  if (!isHeld) {
    await runLine(release, 'mesozoo submit --detach --exclusive -- sleep 86400');
    await waitFor('the first task', async () => (await cluster.readState()).tasks.TASK_RUNNING > 0);
  }
  const sbatch = `sbatch --parsable -o /dev/null --wrap true${isHeld ? ' --hold' : ''}`;
  const taskId = (await runLine(release, sbatch)).stdout.trim();
  const { request } = await cluster.ask<TaskView>('task.get', { taskId });
  let submitted = 1;
  const submitSome = async () => {
    while (submitted < jobs) {
      const index = submitted++;
      const copy = isHeld ? request : varyRequest(request, index);
      await cluster.ask('task.submit', { ...copy, idempotencyKey: `${index}` });
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, submitSome));
  const listed = (await runLine(release, 'squeue')).stdout.match(/ PD /g)?.length;
  if (listed !== jobs) throw new Error(`squeue lists ${listed ?? 0} pending jobs, not ${jobs}`);
}

function varyRequest(request: TaskView['request'], index: number): object {
  const name = `${NAMES[index % NAMES.length]}-${index}`;
  const mem = MEMORY_MIB[index % MEMORY_MIB.length];
  return {
    ...request,
    name,
    labels: { ...request.labels, 'slurm.name': name },
    resources: { ...request.resources, cpus: 1 + (index % 2), mem },
    timeoutSeconds: 600 * (1 + (index % 3)),
  };
}
