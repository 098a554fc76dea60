/**
 * What makes a task a job of Slurm: lines of shell that set SLURM_*, and then become the script on the first node and the
 * server of steps on the others. They travel sealed, with the script, into a directory of the sandbox.
 */
import { hostname } from 'node:os';
import { parseIndices } from '../../protocol/tasks/arrays/index-ranges.ts';
import type { SubmitInput } from '../../protocol/tasks/task-request.ts';
import { entropy } from '../../runtime/basics/entropy.ts';
import { type Allocation, spread, tasksPerNodeOf } from './allocation.ts';
import { commandsDirectory, DEFAULT_PARTITION } from './call.ts';
import type { Options } from './getopt.ts';
import { arrayIndices, count, countsText, mebibytes } from './values.ts';

/** Names that directory. Snakemake removes what begins with SLURM_ before it calls srun. */
export const JOB_DIRECTORY_VARIABLE = 'MESOZOO_SLURM_JOB';
export const FACTS_FILE = 'job.json';

/** What srun knows of the job that it is in. */
export interface JobFacts {
  readonly name: string;
  /** Where the job has named them. */
  readonly tasks?: number | undefined;
  readonly tasksPerNode?: number | undefined;
  readonly cpusPerTask: number;
  readonly cpusPerNode: number;
  readonly overcommits: boolean;
  readonly appends: boolean;
  /** By which srun and the job's other nodes know each other. */
  readonly secret: string;
}

export interface JobStart {
  readonly name: string;
  readonly options: Options;
  readonly allocation: Allocation;
  readonly cluster: string;
  readonly submitDirectory: string;
  /** With a script its arguments; else a program and its arguments. */
  readonly words: readonly string[];
  readonly script?: Uint8Array | undefined;
  readonly variables?: Readonly<Record<string, string>> | undefined;
  /** Some variable has a name that /bin/sh would drop, as exported functions have. */
  readonly needsBash: boolean;
}

export function startOf(job: JobStart): Pick<SubmitInput, 'argv' | 'files'> {
  const { script, words, name } = job;
  const shell = job.needsBash ? ['/bin/bash', '-p'] : ['/bin/sh'];
  return {
    argv: [...shell, '-c', '. "$MESOZOO_SANDBOX/slurm/prologue"', name, ...words],
    files: [
      { path: 'slurm/prologue', data: prologueOf(job) },
      { path: `slurm/${FACTS_FILE}`, data: JSON.stringify(factsOf(job)) },
      ...(script === undefined
        ? []
        : [
            {
              path: 'slurm/slurm_script',
              dataBase64: Buffer.from(script).toString('base64'),
              executable: true,
            },
          ]),
    ],
  };
}

function prologueOf(job: JobStart): string {
  const { options, script } = job;
  const known = Object.entries(variablesOf(job)).flatMap(([name, value]) =>
    value === undefined ? [] : [`export ${name}=${quoted(String(value))}`],
  );
  const input = quoted(options.get('input') ?? '')
    .replaceAll('%j', `'"$SLURM_JOB_ID"'`)
    .replaceAll('%A', `'"$MESOZOO_TASK_NUMBER"'`)
    .replaceAll('%a', `'"$MESOZOO_INDEX"'`);
  const command =
    script === undefined
      ? '"$@"'
      : `"$${JOB_DIRECTORY_VARIABLE}/slurm_script" "$@"${options.has('input') ? ` <${input}` : ''}`;
  return `${known.join('\n')}
export ${JOB_DIRECTORY_VARIABLE}="$MESOZOO_SANDBOX/slurm"
export SLURM_JOB_ID="$MESOZOO_TASK_NUMBER\${MESOZOO_INDEX:+_$MESOZOO_INDEX}"
export SLURM_JOB_NODELIST="\${MESOZOO_HOSTS:-$HOSTNAME}" SLURMD_NODENAME="$HOSTNAME" SLURM_TASK_PID=$$
export SLURM_JOBID="$SLURM_JOB_ID" SLURM_NODELIST="$SLURM_JOB_NODELIST" SLURM_JOB_USER="\${USER:-$(id -un)}"
[ -z "$MESOZOO_INDEX" ] || export SLURM_ARRAY_JOB_ID="$MESOZOO_TASK_NUMBER" SLURM_ARRAY_TASK_ID="$MESOZOO_INDEX"
[ -z "$MESOZOO_RESTARTS" ] || export SLURM_RESTART_COUNT="$MESOZOO_RESTARTS"
mesozoo_commands=${quoted(commandsDirectory)}
[ -d "$mesozoo_commands" ] || mesozoo_commands=$(mesozoo slurm path 2>/dev/null)
PATH="\${mesozoo_commands:+$mesozoo_commands:}$PATH"
[ "\${MESOZOO_RANK:-0}" = 0 ] || exec srun --serve-steps
exec ${command}
`;
}

/** Those that are known before it runs. As in Slurm, some are there only where their option was given. */
function variablesOf(job: JobStart): Record<string, string | number | undefined> {
  const { options, allocation } = job;
  const { nodes, tasks, resources } = allocation;
  const tasksPerNode = tasksPerNodeOf(options);
  const namedTasks = options.has('ntasks') || tasksPerNode !== undefined ? tasks : undefined;
  const array = options.read('array', arrayIndices);
  const indices = array && parseIndices(array.indices);
  return {
    SLURM_JOB_NAME: job.name,
    SLURM_JOB_PARTITION: partitionOf(options),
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
    SLURM_TASKS_PER_NODE: countsText(spread(tasks, nodes)),
    SLURM_CPUS_PER_TASK: options.get('cpus-per-task'),
    SLURM_CPUS_ON_NODE: resources.cpus,
    SLURM_JOB_CPUS_PER_NODE: countsText(spread(resources.cpus * nodes, nodes)),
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

/** Of several the first. */
export function partitionOf(options: Options): string {
  return options.get('partition')?.split(',')[0] || DEFAULT_PARTITION;
}

function factsOf({ name, options, allocation }: JobStart): JobFacts {
  return {
    name,
    tasks: options.read('ntasks', count),
    tasksPerNode: tasksPerNodeOf(options),
    cpusPerTask: options.read('cpus-per-task', count) ?? 1,
    cpusPerNode: allocation.resources.cpus,
    overcommits: options.has('overcommit'),
    appends: options.get('open-mode') === 'append',
    secret: Buffer.from(entropy(16)).toString('hex'),
  };
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}
