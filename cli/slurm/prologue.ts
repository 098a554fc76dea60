/**
 * The prologue that turns a task into a Slurm job: a shell script that sets SLURM_*, and then
 * executes the batch script on the first node and the step server on the others. It is sent
 * encrypted, with the batch script, to a directory in the sandbox.
 */

import { getPriority, hostname } from 'node:os';
import { quoteShellWord } from '#protocol/core/shell-quote.ts';
import { parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { readRandomBytes } from '#runtime/basics/entropy.ts';
import {
  type Allocation,
  distributeTasks,
  getTasksPerNode,
  readFeatureClauses,
} from './allocation.ts';
import { commandsDirectory, DEFAULT_PARTITION } from './command.ts';
import type { Options } from './getopt.ts';
import { buildLimitLines, type ResourceLimits } from './resource-limits.ts';
import { distributionSize, gpuBinding } from './task-binding.ts';
import { arrayIndices, count, formatCounts, mebibytes } from './values.ts';

/**
 * Holds the path of that directory. It has no SLURM_ prefix, because Snakemake unsets such
 * variables before it calls srun.
 */
export const JOB_DIRECTORY_VARIABLE = 'MESOZOO_SLURM_JOB';
export const SCRIPT_PATH = 'slurm/slurm_script';
export const JOB_INFO_FILE = 'job.json';
/** The ids of the job's GPUs on this node. Unlike CUDA_VISIBLE_DEVICES, no step narrows it. */
export const GPUS_VARIABLE = 'MESOZOO_SLURM_GPUS';
/** The same for NVIDIA_VISIBLE_DEVICES. */
export const GPU_UUIDS_VARIABLE = 'MESOZOO_SLURM_GPU_UUIDS';
/** The pid of the agent's wrapper, which has the node's own resource limits. */
export const WRAPPER_VARIABLE = 'MESOZOO_SLURM_WRAPPER';
/** If this is set, the prologue runs its arguments instead of the job. */
export const ENTER_VARIABLE = 'MESOZOO_SLURM_ENTER';
/** Slurm expects a job without a time limit to end after a year. */
const UNLIMITED_SECONDS = 365 * 86_400;
const RUN_PROLOGUE = '. "$MESOZOO_SANDBOX/slurm/prologue"';

/**
 * What the job's own process is. `batch`: sbatch's script. `command`: srun's program, as step 0.
 * `step`: an srun that starts step 0. `allocation`: a process that waits for salloc.
 */
export type JobKind = 'batch' | 'command' | 'step' | 'allocation';
type Variables = Readonly<Record<string, string | undefined>>;

/** The job's parameters that srun needs inside the job. */
export interface JobInfo {
  readonly kind: JobKind;
  readonly name: string;
  /** Set only if the job specified them. */
  readonly tasks?: number | undefined;
  readonly tasksPerNode?: number | undefined;
  readonly cpusPerTask: number;
  readonly cpusPerNode: number;
  readonly gpusPerNode: number;
  /** Set only if the job requests memory. */
  readonly memMiBPerNode?: number | undefined;
  /** What the job has required of all its nodes. A node has one feature of each list. */
  readonly features?: readonly (readonly string[])[];
  /** The SLURM_* variables that were known at submission. */
  readonly variables: Variables;
  readonly overcommits: boolean;
  readonly appends: boolean;
  /** The shared secret with which srun and the job's other nodes authenticate each other. */
  readonly secret: string;
}

export interface JobStart {
  readonly kind: JobKind;
  readonly name: string;
  readonly options: Options;
  readonly allocation: Allocation;
  readonly cluster: string | undefined;
  readonly submitDirectory: string;
  /** The script's arguments or, without a script, a program and its arguments. */
  readonly words: readonly string[];
  readonly script?: Uint8Array | undefined;
  readonly variables?: Variables | undefined;
  readonly limits: ResourceLimits;
  /** True if a variable has a name that /bin/sh would drop, such as an exported bash function. */
  readonly needsBash: boolean;
  readonly login?: Login | undefined;
  /** See `JobInfo`. By default a new one. */
  readonly secret?: string;
}

/** A Perl program that runs the batch script in the login environment, and its first arguments. */
export interface Login {
  readonly program: string;
  readonly words: readonly string[];
}

export function buildLaunchFields(
  job: JobStart,
): Pick<SubmitInput, 'argv' | 'files' | 'keepsReport'> {
  const { script, words, name, login } = job;
  const shell = job.needsBash ? ['/bin/bash', '-p'] : ['/bin/sh'];
  return {
    argv: [...shell, '-c', RUN_PROLOGUE, name, ...words],
    keepsReport: true,
    files: [
      { path: 'slurm/prologue', data: buildPrologue(job) },
      { path: `slurm/${JOB_INFO_FILE}`, data: JSON.stringify(buildJobInfo(job)) },
      ...(login === undefined ? [] : [{ path: 'slurm/login.pl', data: login.program }]),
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

/** Returns the `mz.task.exec` request that runs a program with the job's variables. */
export function buildEntryRequest(taskId: string, argv: readonly string[], value = '1') {
  return {
    taskId,
    argv: ['/bin/sh', '-c', RUN_PROLOGUE, 'sh', ...argv],
    env: { [ENTER_VARIABLE]: value },
  };
}

/** For a missing program Slurm exits with ENOENT, where the shell would use 127. */
const REQUIRE_PROGRAM = `[ -e "$1" ] || command -v -- "$1" >/dev/null ||
  { echo "slurmstepd: error: execve(): $1: No such file or directory" >&2; exit 2; }`;

/**
 * If all nodes share a host, Open MPI 5 must be told to connect them over loopback. A job that
 * another job has submitted decides anew.
 */
const SELECT_OPEN_MPI_NETWORK = `[ "$OMPI_MCA_btl_tcp_if_include" != 127.0.0.0/8 ] || unset OMPI_MCA_btl_tcp_if_include
[ -z "$OMPI_MCA_btl_tcp_if_include$OMPI_MCA_btl_tcp_if_exclude" ] &&
  (IFS=,; for host in $MESOZOO_HOSTS; do [ "$host" = "$HOSTNAME" ] || exit; done) &&
  export OMPI_MCA_btl_tcp_if_include=127.0.0.0/8`;

function buildPrologue(job: JobStart): string {
  const { options, script } = job;
  const known = Object.entries(buildVariables(job)).flatMap(([name, value]) =>
    value === undefined ? [] : [`export ${name}=${quoteShellWord(value)}`],
  );
  const input = quoteShellWord(options.get('input') ?? '')
    .replaceAll('%j', `'"$SLURM_JOB_ID"'`)
    .replaceAll('%A', `'"$MESOZOO_TASK_NUMBER"'`)
    .replaceAll('%a', `'"$MESOZOO_INDEX"'`);
  const command =
    script === undefined
      ? '"$@"'
      : `"$${JOB_DIRECTORY_VARIABLE}/slurm_script" "$@"${options.has('input') ? ` <${input}` : ''}`;
  // `commandsDirectory` is a path on the submitter's host. If the node has mesozoo installed
  // elsewhere, the script asks that installation for its directory.
  return `${known.join('\n')}
export ${JOB_DIRECTORY_VARIABLE}="$MESOZOO_SANDBOX/slurm"
export SLURM_JOB_ID="\${MESOZOO_ELEMENT_NUMBER:-$MESOZOO_TASK_NUMBER}"
export SLURM_JOB_NODELIST="\${MESOZOO_NODES:-\${MESOZOO_HOSTS:-$HOSTNAME}}"
export SLURMD_NODENAME="\${MESOZOO_NODE:-$HOSTNAME}" SLURM_TASK_PID=$$
export SLURM_JOBID="$SLURM_JOB_ID" SLURM_NODELIST="$SLURM_JOB_NODELIST" SLURM_JOB_USER="\${USER:-$(id -un 2>/dev/null)}"
[ -z "$MESOZOO_INDEX" ] || export SLURM_ARRAY_JOB_ID="$MESOZOO_TASK_NUMBER" SLURM_ARRAY_TASK_ID="$MESOZOO_INDEX"
[ -z "$MESOZOO_RESTARTS" ] || export SLURM_RESTART_COUNT="$MESOZOO_RESTARTS"
[ -z "$MESOZOO_START_TIME" ] || export SLURM_JOB_START_TIME="$MESOZOO_START_TIME" SLURM_JOB_END_TIME="\${MESOZOO_END_TIME:-$((MESOZOO_START_TIME + ${UNLIMITED_SECONDS}))}"
${buildUpdateLines(job.allocation.nodes)}
export SLURM_TOPOLOGY_ADDR="$SLURMD_NODENAME" ${WRAPPER_VARIABLE}=$PPID
while read -r mesozoo_field mesozoo_id mesozoo_rest; do
  case $mesozoo_field in
    Uid:) export SLURM_JOB_UID=$mesozoo_id ;;
    Gid:) export SLURM_JOB_GID=$mesozoo_id && break ;;
  esac
done </proc/self/status
${buildGpuLine(job)}
${job.allocation.nodes > 1 ? SELECT_OPEN_MPI_NETWORK : ''}
${job.kind === 'command' ? 'export SLURM_STEP_NODELIST="$SLURMD_NODENAME"' : ''}
mesozoo_commands=${quoteShellWord(commandsDirectory)}
[ -d "$mesozoo_commands" ] || mesozoo_commands=$(mesozoo slurm path 2>/dev/null || "$MESOZOO_CLI" slurm path 2>/dev/null)
PATH="\${mesozoo_commands:+$mesozoo_commands:}$PATH"
[ -z "$${ENTER_VARIABLE}" ] || exec "$@"
[ "\${MESOZOO_RANK:-0}" = 0 ] || exec srun --serve-steps
${buildLimitLines(job.limits, job.needsBash).join('\n')}
${script === undefined ? REQUIRE_PROGRAM : ''}
${job.login ? buildLoginWords(job.login) : 'exec'} ${command}
`;
}

/** Perl would warn if the node lacks the job's locale. */
function buildLoginWords({ words }: Login): string {
  const program = `"$(command -pv perl || echo perl)" "$${JOB_DIRECTORY_VARIABLE}/login.pl"`;
  return `export PERL_BADLANG=0\nexec ${program} ${words.map(quoteShellWord).join(' ')}`;
}

/** Corrects the variables of a job that `scontrol update` has changed. */
function buildUpdateLines(nodes: number): string {
  const times = nodes > 1 ? `(x${nodes})` : '';
  return `[ -z "$MESOZOO_CHANGED_NAME" ] || export SLURM_JOB_NAME="$MESOZOO_CHANGED_NAME"
[ -z "$MESOZOO_CHANGED_QUEUE" ] || export SLURM_JOB_PARTITION="$MESOZOO_CHANGED_QUEUE"
[ -z "$MESOZOO_CHANGED_MEM" ] || { export SLURM_MEM_PER_NODE="$MESOZOO_CHANGED_MEM"; unset SLURM_MEM_PER_CPU; }
[ -z "$MESOZOO_CHANGED_CPUS" ] || export SLURM_CPUS_ON_NODE="$MESOZOO_CHANGED_CPUS" SLURM_JOB_CPUS_PER_NODE="$MESOZOO_CHANGED_CPUS${times}"`;
}

function buildGpuLine({ kind, allocation }: JobStart): string {
  const names = ['SLURM_JOB_GPUS', ...(kind === 'command' ? ['SLURM_STEP_GPUS'] : [])];
  const assignments = [
    `${GPUS_VARIABLE}="$CUDA_VISIBLE_DEVICES"`,
    `${GPU_UUIDS_VARIABLE}="$NVIDIA_VISIBLE_DEVICES"`,
    ...names.map((name) => `${name}="$MESOZOO_GPU_INDICES"`),
  ];
  // MPICH's mpirun would copy the first node's GPU ids over those of the others. Its ranks still
  // get the job's environment, through srun.
  if (allocation.nodes > 1) assignments.push(`HYDRA_ENV="\${HYDRA_ENV:-none}"`);
  return allocation.resources.gpus > 0 ? `export ${assignments.join(' ')}` : '';
}

/**
 * Returns the variables that repeat an option of a job or a step. srun reads most of them as its
 * defaults. Throws BAD_ARGUMENT.
 */
export function buildOptionVariables(options: Options): Variables {
  options.read('distribution', distributionSize);
  options.read('gpu-bind', gpuBinding);
  const names =
    `cpus-per-task cpus-per-gpu gpus gpus-per-node gpus-per-task gpu-bind distribution ntasks-per-core
    ntasks-per-gpu ntasks-per-socket threads-per-core mem-per-cpu mem-per-gpu overcommit`.split(
      /\s+/,
    );
  return Object.fromEntries(
    names
      .filter((name) => options.has(name))
      .map((name) => [
        `SLURM_${name.toUpperCase().replaceAll('-', '_')}`,
        name.startsWith('mem') ? String(options.read(name, mebibytes)) : options.get(name) || '1',
      ]),
  );
}

/**
 * The variables that are known at submission. As in Slurm, some are set only if their option was
 * given.
 */
function buildVariables(job: JobStart): Variables {
  const { options, allocation } = job;
  const { nodes, tasks, resources } = allocation;
  const tasksPerNode = getTasksPerNode(options);
  const namedTasks = options.last('ntasks', 'ntasks-per-gpu') || tasksPerNode ? tasks : undefined;
  const array = options.read('array', arrayIndices);
  const indices = array && parseIndices(array.indices);
  const exported = options.get('export') ?? 'ALL';
  const variables = {
    ...buildOptionVariables(options),
    ...(job.kind === 'batch' && {
      ENVIRONMENT: 'BATCH',
      SLURM_GET_USER_ENV: job.login && 1,
      SLURM_OPEN_MODE: options.get('open-mode')?.[0],
      SLURM_EXPORT_ENV: exported.toUpperCase() === 'ALL' ? undefined : exported,
    }),
    SLURM_JOB_QOS: options.get('qos') ?? 'normal',
    SLURM_NODE_ALIASES: '(null)',
    SLURM_PRIO_PROCESS: getPriority(),
    SLURM_TOPOLOGY_ADDR_PATTERN: 'node',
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
    SLURM_CPUS_ON_NODE: resources.cpus,
    SLURM_JOB_CPUS_PER_NODE: formatCounts(distributeTasks(resources.cpus * nodes, nodes)),
    SLURM_MEM_PER_NODE: options.has('mem') ? resources.mem : undefined,
    SLURM_GPUS_ON_NODE: resources.gpus || undefined,
    SLURM_JOB_DEPENDENCY: options.get('dependency'),
    SLURM_ARRAY_TASK_COUNT: indices?.count,
    SLURM_ARRAY_TASK_MIN: indices?.at(0),
    SLURM_ARRAY_TASK_MAX: indices?.at(indices.count - 1),
    SLURM_ARRAY_TASK_STEP: array && (/:(\d+)/.exec(array.indices)?.[1] ?? 1),
    ...job.variables,
  };
  return Object.fromEntries(
    Object.entries(variables).map(([name, value]) => [name, value?.toString()]),
  );
}

/** If several partitions are listed, the first is used. */
export function getPartition(options: Options): string {
  return options.get('partition')?.split(',')[0] || DEFAULT_PARTITION;
}

function buildJobInfo(job: JobStart): JobInfo {
  const { kind, name, options, allocation } = job;
  return {
    kind,
    name,
    tasks: options.read('ntasks', count),
    tasksPerNode: getTasksPerNode(options),
    cpusPerTask: options.read('cpus-per-task', count) ?? 1,
    cpusPerNode: allocation.resources.cpus,
    gpusPerNode: allocation.resources.gpus,
    memMiBPerNode: allocation.resources.mem,
    features: readFeatureClauses(options),
    variables: buildVariables(job),
    overcommits: options.has('overcommit'),
    appends: options.get('open-mode')?.[0] === 'a',
    secret: job.secret ?? Buffer.from(readRandomBytes(16)).toString('hex'),
  };
}
