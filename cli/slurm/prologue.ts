/**
 * The prologue that turns a task into a Slurm job: a shell script that sets SLURM_*, and then
 * executes the batch script on the first node and the step server on the others. It is sent
 * encrypted, with the batch script, to a directory in the sandbox.
 */

import { hostname } from 'node:os';
import { quoteShellWord } from '../../protocol/core/shell-quote.ts';
import { parseIndices } from '../../protocol/tasks/arrays/index-ranges.ts';
import type { SubmitInput } from '../../protocol/tasks/task-request.ts';
import { readRandomBytes } from '../../runtime/basics/entropy.ts';
import { type Allocation, distributeTasks, getTasksPerNode } from './allocation.ts';
import { commandsDirectory, DEFAULT_PARTITION } from './command.ts';
import type { Options } from './getopt.ts';
import { arrayIndices, count, formatCounts, mebibytes } from './values.ts';

/**
 * Holds the path of that directory. It has no SLURM_ prefix, because Snakemake unsets such
 * variables before it calls srun.
 */
export const JOB_DIRECTORY_VARIABLE = 'MESOZOO_SLURM_JOB';
export const SCRIPT_PATH = 'slurm/slurm_script';
export const JOB_INFO_FILE = 'job.json';

/** The job's parameters that srun needs inside the job. */
export interface JobInfo {
  readonly name: string;
  /** Set only if the job specified them. */
  readonly tasks?: number | undefined;
  readonly tasksPerNode?: number | undefined;
  readonly cpusPerTask: number;
  readonly cpusPerNode: number;
  readonly overcommits: boolean;
  readonly appends: boolean;
  /** The shared secret with which srun and the job's other nodes authenticate each other. */
  readonly secret: string;
}

export interface JobStart {
  readonly name: string;
  readonly options: Options;
  readonly allocation: Allocation;
  readonly cluster: string;
  readonly submitDirectory: string;
  /** The script's arguments or, without a script, a program and its arguments. */
  readonly words: readonly string[];
  readonly script?: Uint8Array | undefined;
  readonly variables?: Readonly<Record<string, string>> | undefined;
  /** True if a variable has a name that /bin/sh would drop, such as an exported bash function. */
  readonly needsBash: boolean;
}

export function buildLaunchFields(job: JobStart): Pick<SubmitInput, 'argv' | 'files'> {
  const { script, words, name } = job;
  const shell = job.needsBash ? ['/bin/bash', '-p'] : ['/bin/sh'];
  return {
    argv: [...shell, '-c', '. "$MESOZOO_SANDBOX/slurm/prologue"', name, ...words],
    files: [
      { path: 'slurm/prologue', data: buildPrologue(job) },
      { path: `slurm/${JOB_INFO_FILE}`, data: JSON.stringify(buildJobInfo(job)) },
      ...(script === undefined
        ? []
        : [
            {
              path: SCRIPT_PATH,
              dataBase64: Buffer.from(script).toString('base64'),
              executable: true,
            },
          ]),
    ],
  };
}

function buildPrologue(job: JobStart): string {
  const { options, script } = job;
  const known = Object.entries(buildVariables(job)).flatMap(([name, value]) =>
    value === undefined ? [] : [`export ${name}=${quoteShellWord(String(value))}`],
  );
  const input = quoteShellWord(options.get('input') ?? '')
    .replaceAll('%j', `'"$SLURM_JOB_ID"'`)
    .replaceAll('%A', `'"$MESOZOO_TASK_NUMBER"'`)
    .replaceAll('%a', `'"$MESOZOO_INDEX"'`);
  const command =
    script === undefined
      ? '"$@"'
      : `"$${JOB_DIRECTORY_VARIABLE}/slurm_script" "$@"${options.has('input') ? ` <${input}` : ''}`;
  return `${known.join('\n')}
export ${JOB_DIRECTORY_VARIABLE}="$MESOZOO_SANDBOX/slurm"
export SLURM_JOB_ID="\${MESOZOO_ELEMENT_NUMBER:-$MESOZOO_TASK_NUMBER}"
export SLURM_JOB_NODELIST="\${MESOZOO_HOSTS:-$HOSTNAME}" SLURMD_NODENAME="$HOSTNAME" SLURM_TASK_PID=$$
export SLURM_JOBID="$SLURM_JOB_ID" SLURM_NODELIST="$SLURM_JOB_NODELIST" SLURM_JOB_USER="\${USER:-$(id -un)}"
[ -z "$MESOZOO_INDEX" ] || export SLURM_ARRAY_JOB_ID="$MESOZOO_TASK_NUMBER" SLURM_ARRAY_TASK_ID="$MESOZOO_INDEX"
[ -z "$MESOZOO_RESTARTS" ] || export SLURM_RESTART_COUNT="$MESOZOO_RESTARTS"
${buildUpdateLines(job.allocation.nodes)}
mesozoo_commands=${quoteShellWord(commandsDirectory)}
[ -d "$mesozoo_commands" ] || mesozoo_commands=$(mesozoo slurm path 2>/dev/null)
PATH="\${mesozoo_commands:+$mesozoo_commands:}$PATH"
[ "\${MESOZOO_RANK:-0}" = 0 ] || exec srun --serve-steps
exec ${command}
`;
}

/** Corrects the variables of a job that `scontrol update` has changed. */
function buildUpdateLines(nodes: number): string {
  const times = nodes > 1 ? `(x${nodes})` : '';
  return `[ -z "$MESOZOO_CHANGED_NAME" ] || export SLURM_JOB_NAME="$MESOZOO_CHANGED_NAME"
[ -z "$MESOZOO_CHANGED_QUEUE" ] || export SLURM_JOB_PARTITION="$MESOZOO_CHANGED_QUEUE"
[ -z "$MESOZOO_CHANGED_MEM" ] || { export SLURM_MEM_PER_NODE="$MESOZOO_CHANGED_MEM"; unset SLURM_MEM_PER_CPU; }
[ -z "$MESOZOO_CHANGED_CPUS" ] || export SLURM_CPUS_ON_NODE="$MESOZOO_CHANGED_CPUS" SLURM_JOB_CPUS_PER_NODE="$MESOZOO_CHANGED_CPUS${times}"`;
}

/**
 * The variables that are known at submission. As in Slurm, some are set only if their option was
 * given.
 */
function buildVariables(job: JobStart): Record<string, string | number | undefined> {
  const { options, allocation } = job;
  const { nodes, tasks, resources } = allocation;
  const tasksPerNode = getTasksPerNode(options);
  const namedTasks = options.has('ntasks') || tasksPerNode !== undefined ? tasks : undefined;
  const array = options.read('array', arrayIndices);
  const indices = array && parseIndices(array.indices);
  return {
    SLURM_JOB_NAME: job.name,
    SLURM_JOB_PARTITION: getPartition(options),
    SLURM_JOB_ACCOUNT: options.get('account'),
    SLURM_CLUSTER_NAME: job.cluster,
    SLURM_SUBMIT_DIR: job.submitDirectory,
    SLURM_SUBMIT_HOST: hostname(),
    SLURM_JOB_NUM_NODES: nodes,
    SLURM_NNODES: nodes,
    SLURM_NTASKS: namedTasks,
    SLURM_NPROCS: namedTasks,
    SLURM_PROCID: 0,
    SLURM_LOCALID: 0,
    SLURM_NODEID: 0,
    SLURM_GTIDS: 0,
    SLURM_NTASKS_PER_NODE: tasksPerNode,
    SLURM_TASKS_PER_NODE: formatCounts(distributeTasks(tasks, nodes)),
    SLURM_CPUS_PER_TASK: options.get('cpus-per-task'),
    SLURM_CPUS_ON_NODE: resources.cpus,
    SLURM_JOB_CPUS_PER_NODE: formatCounts(distributeTasks(resources.cpus * nodes, nodes)),
    SLURM_MEM_PER_NODE: options.has('mem') ? resources.mem : undefined,
    SLURM_MEM_PER_CPU: options.read('mem-per-cpu', mebibytes),
    SLURM_GPUS: options.get('gpus'),
    SLURM_GPUS_PER_NODE: options.get('gpus-per-node'),
    SLURM_GPUS_ON_NODE: resources.gpus || undefined,
    SLURM_JOB_DEPENDENCY: options.get('dependency'),
    SLURM_ARRAY_TASK_COUNT: indices?.count,
    SLURM_ARRAY_TASK_MIN: indices?.at(0),
    SLURM_ARRAY_TASK_MAX: indices?.at(indices.count - 1),
    SLURM_ARRAY_TASK_STEP: array && (/:(\d+)/.exec(array.indices)?.[1] ?? 1),
    ...job.variables,
  };
}

/** If several partitions are listed, the first is used. */
export function getPartition(options: Options): string {
  return options.get('partition')?.split(',')[0] || DEFAULT_PARTITION;
}

function buildJobInfo({ name, options, allocation }: JobStart): JobInfo {
  return {
    name,
    tasks: options.read('ntasks', count),
    tasksPerNode: getTasksPerNode(options),
    cpusPerTask: options.read('cpus-per-task', count) ?? 1,
    cpusPerNode: allocation.resources.cpus,
    overcommits: options.has('overcommit'),
    appends: options.get('open-mode') === 'append',
    secret: Buffer.from(readRandomBytes(16)).toString('hex'),
  };
}
