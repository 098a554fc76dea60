/** The fields of squeue(1) for jobs. */

import type { TaskField } from '#protocol/tasks/task-views.ts';
import { type Field, parseConstantFields } from '../formats.ts';
import { type Job, type JobWith, type LabelField, stateCodes } from '../job.ts';
import { getDerivedExitCode } from '../records/job-steps.ts';
import { formatShortDuration, formatSlurmTime } from '../values.ts';
import {
  type FormatMemory,
  formatDependency,
  formatGenericResources,
  formatTrackedResources,
  getEligibleMs,
  getExpectedEndMs,
  getExpectedStartMs,
  getMemoryPerCpuMiB,
  getMinimumSeconds,
  getNice,
  getQos,
  getTasks,
  getUnixAccount,
  getWaitStatus,
  listTrackedResources,
} from './job-values.ts';

/** Fields that have no counterpart here, with Slurm's value for "not set". */
const CONSTANTS = `
  v Reservation RESERVATION (null)          W Licenses LICENSES (null)
  Y SchedNodes SCHEDNODES (null)            X CoreSpec CORE_SPEC N/A
  H Sockets SOCKETS_PER_NODE *              I Cores CORES_PER_SOCKET *
  J Threads THREADS_PER_CORE *              z SCT S:C:T *:*:*
  O Contiguous CONTIGUOUS 0                 s SelectJobInfo - -
  - admin_comment ADMIN_COMMENT (null)      - system_comment SYSTEM_COMMENT (null)
  - AllocNodes ALLOC_NODES (null)           - AllocSID ALLOC_SID 0
  - AssocID ASSOC_ID 0                      - BoardsPerNode BOARDS_PER_NODE 0
  - BurstBuffer BURST_BUFFER (null)         - BurstBufferState BURST_BUFFER_STATE (null)
  - ClusterFeature CLUSTER_FEATURES (null)  - Container CONTAINER (null)
  - cpus-per-tres CPUS_PER_TRES N/A         - mem-per-tres MEM_PER_TRES N/A
  - DelayBoot DELAY_BOOT 0:00               - HetJobID HET_JOB_ID N/A
  - HetJobIDSet HET_JOB_ID_SET N/A          - HetJobOffset HET_JOB_OFFSET N/A
  - MCSLabel MCSLABEL (null)                - Network NETWORK (null)
  - NTPerBoard NTASKS_PER_BOARD 0           - NTPerCore NTASKS_PER_CORE N/A
  - NTPerSocket NTASKS_PER_SOCKET N/A       - Origin ORIGIN NA
  - OriginRaw ORIGIN_RAW NA                 - PreemptTime PREEMPT_TIME N/A
  - Prefer PREFER (null)                    - Profile PROFILE NotSet
  - Reboot REBOOT 0                         - ReqSwitch REQ_SWITCH 0
  - ResizeTime RESIZE_TIME N/A              - SPerBoard SOCKETS_PER_BOARD 0
  - SiblingsActive ACTIVE_SIBLINGS NA       - SiblingsActiveRaw ACTIVE_SIBLINGS_RAW NA
  - SiblingsViable VIABLE_SIBLINGS NA       - SiblingsViableRaw VIALBLE_SIBLINGS_RAW NA
  - tres-bind TRES_BIND N/A                 - tres-freq TRES_FREQ N/A
  - tres-per-socket TRES_PER_SOCKET N/A     - Wait4Switch WAIT4SWITCH 0:00`;

/** Slurm's priorities are unsigned 32-bit numbers, and `%p` is a fraction of the highest. */
const PRIORITY_MAX = 2 ** 32 - 1;

const RESOURCE_FIELDS = [
  'request.resources',
  'request.exclusive',
  'request.labels.slurm.nodelist',
  'request.labels.slurm.exclude',
  'request.labels.slurm.constraint',
  'request.labels.slurm.ntasks',
  'request.labels.slurm.ntasks-per-node',
  'request.labels.slurm.cpus-per-task',
  'request.labels.slurm.mem-per-cpu',
  'request.labels.slurm.gres',
  'request.labels.slurm.gpus',
  'request.labels.slurm.gpus-per-task',
] as const;
type ResourceField = (typeof RESOURCE_FIELDS)[number];

const taskFieldsByColumn = new WeakMap<Field<Job>, readonly TaskField[]>();

/** Declares what these columns read beyond `JOB_FIELDS`. Reading anything else does not compile. */
function defineColumns<Name extends TaskField = never>(
  taskFields: readonly Name[],
  columns: readonly Field<NoInfer<JobWith<Name>>>[],
): readonly Field<Job>[];
function defineColumns(taskFields: readonly TaskField[], columns: readonly Field<Job>[]) {
  for (const column of columns) taskFieldsByColumn.set(column, taskFields);
  return columns;
}

/** Returns undefined if a column has not declared what it reads, and so needs whole tasks. */
export function listTaskFields(columns: readonly Field<Job>[]): TaskField[] | undefined {
  const declared = columns.map((column) => taskFieldsByColumn.get(column));
  return declared.every((fields) => fields !== undefined) ? declared.flat() : undefined;
}

export function createQueueFields(cluster: string, formatMemory: FormatMemory): Field<Job>[] {
  return [
    ...defineColumns(
      [],
      [
        ['i', 'JobArrayID', 'JOBID', (job) => job.id, (job) => job.task.number],
        ['A', 'JobID', 'JOBID', (job) => job.rawId, (job) => job.task.number],
        ['F', 'ArrayJobID', 'ARRAY_JOB_ID', (job) => job.task.number],
        ['K', 'ArrayTaskID', 'ARRAY_TASK_ID', (job) => formatElements(job) ?? 'N/A'],
        ['j', 'Name', 'NAME', (job) => job.name],
        ['P', 'Partition', 'PARTITION', (job) => job.partition],
        ['u', 'UserName', 'USER', (job) => job.user],
        ['U', 'UserID', 'UID', (job) => getUnixAccount(job).uid],
        ['g', 'GroupName', 'GROUP', (job) => getUnixAccount(job).group],
        ['G', 'GroupID', 'GROUP', (job) => getUnixAccount(job).gid],
        ['a', 'Account', 'ACCOUNT', (job) => job.label('account')],
        ['q', 'QOS', 'QOS', getQos],
        ['t', 'StateCompact', 'ST', (job) => stateCodes[job.state]],
        ['T', 'State', 'STATE', (job) => job.state],
        ['r', 'Reason', 'REASON', (job) => job.reasonText],
        ['R', 'ReasonList', 'NODELIST(REASON)', formatNodesOrReason],
        [
          'p',
          'Priority',
          'PRIORITY',
          (job) => (getPriority(job) / PRIORITY_MAX).toFixed(14),
          getPriority,
        ],
        ['Q', 'PriorityLong', 'PRIORITY', getPriority],
        ['N', 'NodeList', 'NODELIST', (job) => job.nodeList],
        ['B', 'BatchHost', 'EXEC_HOST', (job) => job.agents[0]?.hostname ?? 'n/a'],
        ['D', 'NumNodes', 'NODES', (job) => job.nodes],
        ['', 'MaxNodes', 'MAX_NODES', (job) => job.nodes],
        ['', 'Cluster', 'CLUSTER', () => cluster],
        createDurationField('M', 'TimeUsed', 'TIME', (job) => job.elapsedSeconds),
      ],
    ),
    ...defineColumns(
      [
        'request.labels.slurm.comment',
        'request.labels.slurm.wckey',
        'request.labels.slurm.dependency',
        'request.labels.slurm.nice',
      ],
      [
        ['k', 'Comment', 'COMMENT', (job) => job.label('comment')],
        ['w', 'WCKey', 'WCKEY', (job) => job.label('wckey')],
        ['E', 'Dependency', 'DEPENDENCY', formatDependency],
        ['y', 'Nice', 'NICE', getNice],
      ],
    ),
    ...defineColumns(
      ['request.cwd'],
      [['Z', 'WorkDir', 'WORK_DIR', (job) => job.task.request.cwd]],
    ),
    ['o', 'Command', 'COMMAND', (job) => job.getCommand()],
    ['', 'StdIn', 'STDIN', (job) => job.label('input') ?? '/dev/null'],
    ['', 'StdOut', 'STDOUT', (job) => job.file('stdout')],
    ['', 'StdErr', 'STDERR', (job) => job.file('stderr')],
    ['', 'BatchFlag', 'BATCH_FLAG', (job) => Number(isBatchJob(job))],
    ['', 'Requeue', 'REQUEUE', (job) => Number(job.task.request.requeue !== false)],
    ['', 'RestartCnt', 'RESTART_COUNT', getRestarts],
    ['', 'exit_code', 'EXIT_CODE', (job) => getWaitStatus(job.exitCode)],
    ['', 'DerivedEC', 'DERIVED_EC', (job) => getWaitStatus(getDerivedExitCode(job))],
    ...defineColumns(RESOURCE_FIELDS, createResourceFields(formatMemory)),
    ...timeFields,
    ...defineColumns([], parseConstantFields(CONSTANTS)),
  ];
}

function createResourceFields(formatMemory: FormatMemory): Field<JobWith<ResourceField>>[] {
  const getMemoryMiB = (job: JobWith<ResourceField>) =>
    getMemoryPerCpuMiB(job) ?? job.perNode('mem');
  const genericResources = (per: 'job' | 'node' | 'task') => (job: JobWith<ResourceField>) =>
    formatGenericResources(job, per) ?? 'N/A';
  return [
    ['n', 'ReqNodes', 'REQ_NODES', (job) => job.label('nodelist') ?? ''],
    ['x', '', 'EXC_NODES', (job) => job.label('exclude') ?? ''],
    ['f', 'Feature', 'FEATURES', (job) => job.label('constraint')],
    ['C', 'NumCPUs', 'CPUS', (job) => job.total('cpus')],
    ['', 'MaxCPUs', 'MAX_CPUS', (job) => job.total('cpus')],
    ['c', 'MinCpus', 'MIN_CPUS', getMinimumCpus],
    ['', 'cpus-per-task', 'CPUS_PER_TASK', getCpusPerTask],
    ['', 'NumTasks', 'TASKS', getTasks],
    ['', 'NTPerNode', 'NTASKS_PER_NODE', getTasksPerNode],
    ['m', 'MinMemory', 'MIN_MEMORY', (job) => formatMemory(getMemoryMiB(job)), getMemoryMiB],
    [
      'd',
      'MinTmpDisk',
      'MIN_TMP_DISK',
      ({ task }) => formatMemory(task.request.resources.disk),
      ({ task }) => task.request.resources.disk,
    ],
    ['h', 'OverSubscribe', 'OVER_SUBSCRIBE', (job) => (job.task.request.exclusive ? 'NO' : 'OK')],
    ['b', 'tres-per-node', 'TRES_PER_NODE', genericResources('node')],
    ['', 'Gres', 'TRES_PER_NODE', genericResources('node')],
    ['', 'tres-per-job', 'TRES_PER_JOB', genericResources('job')],
    ['', 'tres-per-task', 'TRES_PER_TASK', genericResources('task')],
    ...['tres-alloc', 'tres'].map(
      (name): Field<JobWith<ResourceField>> => [
        '',
        name,
        'TRES_ALLOC',
        (job) => formatTrackedResources(listTrackedResources(job), formatMemory),
      ],
    ),
  ];
}

const timeFields: readonly Field<Job>[] = [
  ...defineColumns(
    ['request.timeoutSeconds'],
    [
      createDurationField('l', 'TimeLimit', 'TIME_LIMIT', (job) => job.task.request.timeoutSeconds),
      createDurationField(
        'L',
        'TimeLeft',
        'TIME_LEFT',
        ({ task: { request }, elapsedSeconds }) =>
          request.timeoutSeconds && Math.max(0, request.timeoutSeconds - elapsedSeconds),
      ),
    ],
  ),
  ...defineColumns(
    ['submittedAtMs'],
    [
      createTimeField('V', 'SubmitTime', 'SUBMIT_TIME', (job) => job.task.submittedAtMs),
      [
        '',
        'PendingTime',
        'PENDING_TIME',
        (job) =>
          Math.max(
            0,
            Math.floor(((job.startMs ?? job.endMs ?? Date.now()) - job.task.submittedAtMs) / 1000),
          ),
      ],
    ],
  ),
  ...defineColumns(
    ['expectedStartMs', 'request.timeoutSeconds'],
    [
      createTimeField('S', 'StartTime', 'START_TIME', getExpectedStartMs),
      createTimeField('e', 'EndTime', 'END_TIME', getExpectedEndMs),
    ],
  ),
  ...defineColumns(
    ['history', 'submittedAtMs'],
    [
      createTimeField('', 'EligibleTime', 'ELIGIBLE_TIME', getEligibleMs),
      createTimeField('', 'AccrueTime', 'ACCRUE_TIME', getEligibleMs),
      createTimeField(
        '',
        'LastSchedEval',
        'LAST_SCHED_EVAL',
        (job) => job.task.history.at(-1)?.atMs,
      ),
    ],
  ),
  createDurationField('', 'MinTime', 'TIME_MIN', getMinimumSeconds),
  createTimeField('', 'Deadline', 'DEADLINE', (job) => job.task.request.deadlineAtMs),
];

type GetNumber<Row> = (job: Row) => number | undefined;

/** An unknown time sorts last. */
function createTimeField<Row>(
  letter: string,
  name: string,
  header: string,
  getMs: GetNumber<Row>,
): Field<Row> {
  return [
    letter,
    name,
    header,
    (job) => formatSlurmTime(getMs(job), 'N/A'),
    (job) => getMs(job) ?? Infinity,
  ];
}

function createDurationField<Row>(
  letter: string,
  name: string,
  header: string,
  getSeconds: GetNumber<Row>,
): Field<Row> {
  const format = (seconds?: number) =>
    seconds === undefined ? 'UNLIMITED' : formatShortDuration(seconds);
  return [
    letter,
    name,
    header,
    (job) => format(getSeconds(job)),
    (job) => getSeconds(job) ?? Infinity,
  ];
}

function formatNodesOrReason(job: JobWith): string {
  return ['PENDING', 'FAILED', 'TIMEOUT', 'OUT_OF_MEMORY', 'DEADLINE'].includes(job.state)
    ? `(${job.reasonText})`
    : job.nodeList;
}

/** `3`, or `4-9%2` for pending elements. */
export function formatElements({ id, elements }: JobWith): string | undefined {
  return /\[(.*)\]/.exec(id)?.[1] ?? elements;
}

/** A task that no Slurm command has submitted has no kind, and counts as a batch job. */
export function isBatchJob(job: Job): boolean {
  return (job.label('kind') ?? 'batch') === 'batch';
}

export function getPriority(job: JobWith): number {
  return job.task.request.priority;
}

export function getRestarts({ task, attempt }: Job): number {
  const ended = [...(task.earlierAttempts ?? []), attempt ? undefined : task.attempt];
  const neverStarted = ended.filter((one) => one && one.startedAtMs === undefined);
  const rejections = task.history.filter((one) => one.reason === 'REASON_INSUFFICIENT_RESOURCES');
  // An attempt that its agent rejected never started, and is no restart. A rejection of a
  // prefetched task (one sent ahead of its turn) is in the history but is not counted as an
  // attempt, so we subtract no more than the attempts that never started.
  const uncounted = Math.min(neverStarted.length, rejections.length);
  return Math.max(0, task.attempts - (attempt ? 1 : 0) - uncounted);
}

export function getTasksPerNode(job: JobWith<LabelField<'ntasks-per-node'>>): number {
  return Number(job.label('ntasks-per-node') ?? 0);
}

export function getMinimumCpus(job: JobWith<ResourceField>): number {
  return getCpusPerTask(job) * (getTasksPerNode(job) || 1);
}

/** A task that was not submitted through Slurm's commands counts as one task with all its cpus. */
export function getCpusPerTask(job: JobWith<ResourceField>): number {
  return Number(
    job.label('cpus-per-task') ?? (job.label('ntasks') ? 1 : Math.ceil(job.perNode('cpus'))),
  );
}
