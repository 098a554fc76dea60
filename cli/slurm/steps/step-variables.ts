/** The SLURM_* variables of a step's tasks. An undefined value removes the variable. */
import { networkInterfaces } from 'node:os';
import { STEP_VARIABLE } from '#protocol/tasks/spec/signals.ts';
import { getTasksPerNode } from '../allocation.ts';
import type { Options } from '../getopt.ts';
import { buildOptionVariables } from '../prologue.ts';
import { formatCounts } from '../values.ts';
import type { Environment } from './current-job.ts';

interface StepShape {
  readonly id: number;
  /** The number of tasks on each node. */
  readonly counts: readonly number[];
  readonly umask: number;
  /** The address of srun's host. */
  readonly address: string;
}

export const LOOPBACK_ADDRESS = '127.0.0.1';

/** The variables that are the same for all tasks of the step. */
export function buildStepVariables(
  { id, counts, umask, address }: StepShape,
  options: Options,
): Environment {
  const [step, nodes, perNode] = [String(id), String(counts.length), formatCounts(counts)];
  const tasks = String(counts.reduce((sum, each) => sum + each));
  const tasksPerNode = getTasksPerNode(options);
  return {
    ...buildOptionVariables(options),
    ...(tasksPerNode !== undefined && { SLURM_NTASKS_PER_NODE: String(tasksPerNode) }),
    ...(options.has('job-name') && { SLURM_JOB_NAME: options.get('job-name') }),
    ...(options.has('label') && { SLURM_LABELIO: '1' }),
    ...(options.has('unbuffered') && { SLURM_UNBUFFEREDIO: '1' }),
    ...(!options.has('preserve-env') && {
      SLURM_NTASKS: tasks,
      SLURM_NPROCS: tasks,
      SLURM_NNODES: nodes,
      SLURM_TASKS_PER_NODE: perNode,
    }),
    [STEP_VARIABLE]: step,
    SLURM_STEP_ID: step,
    SLURM_STEPID: step,
    SLURM_STEP_NUM_TASKS: tasks,
    SLURM_STEP_NUM_NODES: nodes,
    SLURM_STEP_TASKS_PER_NODE: perNode,
    SLURM_DISTRIBUTION: options.get('distribution') ?? (tasks === nodes ? 'cyclic' : 'block'),
    SLURM_LAUNCH_NODE_IPADDR: address,
    SLURM_SRUN_COMM_HOST: address,
    SLURM_UMASK: umask.toString(8).padStart(4, '0'),
    SRUN_DEBUG: '3',
  };
}

/**
 * Returns the address at which a job's nodes reach this host. The host's name is not resolved,
 * because Debian maps it to a loopback address.
 */
export function findOwnAddress(hostnames: readonly string[]): string {
  if (new Set(hostnames).size === 1) return LOOPBACK_ADDRESS;
  const external = Object.entries(networkInterfaces())
    .flatMap(([name, addresses = []]) => (/^(docker|br-|virbr)/.test(name) ? [] : addresses))
    .find(({ family, internal }) => family === 'IPv4' && !internal);
  return external?.address ?? LOOPBACK_ADDRESS;
}
