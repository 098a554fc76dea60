/** A task as a Slurm job, however it was submitted: one row of squeue or sacct. */

import { constants } from 'node:os';
import { resolve } from 'node:path';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { getArrayIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import { holdCauseTexts } from '#protocol/tasks/hold-causes.ts';
import { fillPattern } from '#protocol/tasks/spec/file-patterns.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import type {
  AttemptView,
  ExplainReply,
  TaskField,
  TaskView,
  TaskWith,
} from '#protocol/tasks/task-views.ts';
import { formatRequeue } from '#protocol/tasks/text/format-result.ts';
import { getCurrentAccount, hasAccountNamed } from '#runtime/auth/current-account.ts';
import { getAllocation } from '../tasks/allocation.ts';
import { matchesNodeName, toNodeNames } from './allocation.ts';
import { failUsage } from './command.ts';
import type { Options } from './getopt.ts';
import { formatHostList, hostList } from './values.ts';

/**
 * Never report "UNKNOWN" or "CANCELLED by 0": Snakemake treats the first as finished and the second
 * as running.
 */
export const stateCodes = {
  PENDING: 'PD',
  RUNNING: 'R',
  COMPLETING: 'CG',
  COMPLETED: 'CD',
  CANCELLED: 'CA',
  FAILED: 'F',
  TIMEOUT: 'TO',
  NODE_FAIL: 'NF',
  DEADLINE: 'DL',
  OUT_OF_MEMORY: 'OOM',
  SUSPENDED: 'S',
  PREEMPTED: 'PR',
  // Accepted in filters, but no job is ever in these states.
  CONFIGURING: 'CF',
  STOPPED: 'ST',
  REQUEUED: 'RQ',
  BOOT_FAIL: 'BF',
  RESIZING: 'RS',
  REVOKED: 'RV',
  SPECIAL_EXIT: 'SE',
  RESV_DEL_HOLD: 'RD',
  REQUEUE_FED: 'RF',
  REQUEUE_HOLD: 'RH',
  SIGNALING: 'SI',
  STAGE_OUT: 'SO',
};
export type JobState = keyof typeof stateCodes;

const jobStates: Readonly<Record<TaskState, JobState>> = {
  TASK_BLOCKED: 'PENDING',
  TASK_QUEUED: 'PENDING',
  TASK_STAGING: 'RUNNING',
  TASK_STARTING: 'RUNNING',
  TASK_RUNNING: 'RUNNING',
  TASK_UNREACHABLE: 'RUNNING',
  TASK_KILLING: 'COMPLETING',
  TASK_FINISHED: 'COMPLETED',
  TASK_FAILED: 'FAILED',
  TASK_ERROR: 'FAILED',
  TASK_KILLED: 'CANCELLED',
  TASK_LOST: 'NODE_FAIL',
};

export function toJobState({ state, reason, attempt, killRequested }: JobTask): JobState {
  if (state === 'TASK_RUNNING' && attempt?.suspendedAtMs !== undefined) return 'SUSPENDED';
  // The master sends short jobs to an agent ahead of their turn, and marks such a prefetched
  // attempt with a final `p`. It may still wait there, and may return to the queue, so it must not
  // appear as RUNNING (docs/design/scheduling.md#series-of-short-tasks).
  if (state === 'TASK_STAGING' && attempt?.attemptId.endsWith('p')) return 'CONFIGURING';
  if (!isFinal(state)) return jobStates[state];
  // A job that was cancelled while its agent was unreachable may end as lost. It must not appear as
  // NODE_FAIL, after which workflow engines submit a job again.
  if (killRequested) return 'CANCELLED';
  if (reason === 'REASON_MAX_COMPLETION_TIME_REACHED') return 'TIMEOUT';
  if (reason === 'REASON_CONTAINER_LIMITATION_MEMORY') return 'OUT_OF_MEMORY';
  if (reason === 'REASON_CONTAINER_PREEMPTED') return 'PREEMPTED';
  if (reason === 'REASON_AGENT_DRAINING') return 'NODE_FAIL';
  if (reason === 'REASON_DEADLINE_REACHED') return 'DEADLINE';
  return reason === 'REASON_DEPENDENCY_FAILED' ? 'CANCELLED' : jobStates[state];
}

/** The options that a job keeps as labels, for display. */
export const DISPLAYED_OPTIONS = [
  ...([
    'account',
    'comment',
    'wckey',
    'dependency',
    'qos',
    'constraint',
    'nodelist',
    'exclude',
  ] as const),
  ...([
    'cpus-per-task',
    'ntasks-per-node',
    'mem-per-cpu',
    'gres',
    'gpus',
    'gpus-per-task',
  ] as const),
  ...(['nice', 'time-min', 'input'] as const),
];
type LabelName =
  (typeof DISPLAYED_OPTIONS)[number] | 'name' | 'kind' | 'command' | 'ntasks' | 'submit-line';

let account: string | undefined;
export const getOwnUser = () => (account ??= getCurrentAccount());

/** What `Job`, its filter and `explainWaiting` read of every task. Most tasks lack most of it. */
export const JOB_FIELDS = [
  'taskId',
  'number',
  'name',
  'owner',
  'state',
  'redacted',
  'reason',
  'held',
  'heldBy',
  'holdCause',
  'killRequested',
  'endedAtMs',
  'attempt',
  'array',
  'request.queue',
  'request.priority',
  'request.array',
  'request.gang',
  'request.dependsOn',
  'request.singleton',
  'request.beginAtMs',
  'request.labels.slurm.name',
  'request.labels.slurm.account',
  'request.labels.slurm.qos',
] as const;
export type LabelField<Name extends LabelName> = `request.labels.slurm.${Name}`;
export type JobTask = TaskWith<(typeof JOB_FIELDS)[number]>;
/** A job whose task may have only `JOB_FIELDS` and these. */
export type JobWith<Field extends TaskField = never> = Job<JobTask & TaskWith<Field>>;

export class Job<Task extends JobTask = TaskView> {
  /** The array itself, for elements that are not tasks yet or that share a row. */
  readonly task: Task;
  /** `3`, `4-9,12` */
  readonly elements: string | undefined;
  readonly state: JobState;
  /** The current attempt. Undefined for a requeued job that is pending again. */
  readonly attempt: AttemptView | undefined;
  /** See `explainWaiting`. */
  waitingFor: ExplainReply['waitingFor'];
  quotaSetting: ExplainReply['quotaSetting'];
  faults: ExplainReply['faults'];
  downNodes: ExplainReply['downNodes'];
  dependencies: ExplainReply['dependencies'];

  /** The array of an element, which alone knows the element's number. */
  readonly array: TaskView | undefined;

  constructor(task: Task, elements?: string, state = toJobState(task), array?: TaskView) {
    this.array = array;
    this.task = task;
    this.elements = elements;
    this.state = state;
    this.attempt = state === 'PENDING' ? undefined : task.attempt;
  }

  get id(): string {
    const { task, elements } = this;
    if (elements === undefined) return String(task.number);
    if (/^\d+$/.test(elements)) return `${task.number}_${elements}`;
    const atOnce = task.request.array?.atOnce;
    return `${task.number}_[${elements}${atOnce === undefined ? '' : `%${atOnce}`}]`;
  }

  /**
   * SLURM_JOB_ID. An array from sbatch is `numbered`: its elements have the numbers that follow its
   * own. A row of several elements has the number of their array.
   */
  get rawId(): number | string {
    const { task, elements = '', array = task } = this;
    if (!/^\d+$/.test(elements)) return task.number;
    if (!array.request.array?.numbered) return this.id;
    return task.number + 1 + getArrayIndices(array.request.array).positionOf(Number(elements))!;
  }

  /**
   * Returns what sbatch, srun or salloc has noted at submission. It is undefined if the job lacks
   * that option, or if no Slurm command has submitted the task.
   */
  label<Name extends LabelName>(
    this: { readonly task: TaskWith<LabelField<Name>> },
    name: Name,
  ): string | undefined;
  label(this: Job, name: LabelName): string | undefined {
    return this.task.request.labels?.[`slurm.${name}`];
  }

  get name(): string {
    return this.label('name') ?? this.task.name;
  }

  getCommand(this: Job): string {
    const { command, argv } = this.task.request;
    return this.label('command') ?? command ?? argv?.[0] ?? '';
  }

  /**
   * The tasks of the user `local` are shown under the caller's Unix account name. A `redacted` task
   * is another user's, so it keeps the name `local`.
   */
  get user(): string {
    const { owner, redacted } = this.task;
    return owner === LOCAL_USER && !redacted ? getOwnUser() : owner;
  }

  get partition(): string {
    return this.task.request.queue;
  }

  get hasEnded(): boolean {
    return !['PENDING', 'CONFIGURING', 'RUNNING', 'SUSPENDED', 'COMPLETING'].includes(this.state);
  }

  get agents(): readonly Pick<AttemptView, 'agentId' | 'hostname'>[] {
    const { attempt } = this;
    if (attempt === undefined) return [];
    const ranks = attempt.ranks ?? [attempt];
    return [...new Map(ranks.map((rank) => [rank.agentId, rank])).values()].map((rank) => ({
      ...rank,
      ...toNodeNames(rank, rank.nodeName),
    }));
  }

  get nodeList(): string {
    return formatHostList(this.agents.map(({ hostname }) => hostname));
  }

  get nodes(): number {
    const { ranks = 1, perAgent = 1 } = this.task.request.gang ?? {};
    return this.agents.length || Math.ceil(ranks / perAgent);
  }

  /** The sum over all nodes of the job. */
  total(this: JobWith<'request.resources'>, name: 'cpus' | 'mem' | 'gpus'): number {
    const { gang } = this.task.request;
    return Math.ceil(this.attempt?.resources[name] ?? this.perNode(name) * (gang?.ranks ?? 1));
  }

  /** Unspecified memory is 0 until the job is placed. */
  perNode(this: JobWith<'request.resources'>, name: 'cpus' | 'mem' | 'gpus'): number {
    return name === 'gpus'
      ? this.task.request.resources.gpus
      : (getAllocation(this.task)[name] ?? 0);
  }

  get startMs(): number | undefined {
    return this.attempt?.startedAtMs ?? this.attempt?.stagedAtMs;
  }

  get endMs(): number | undefined {
    return this.hasEnded ? this.task.endedAtMs : undefined;
  }

  get suspendedMs(): number {
    const { suspendedMs = 0, suspendedAtMs } = this.attempt ?? {};
    return suspendedMs + (suspendedAtMs ? (this.endMs ?? Date.now()) - suspendedAtMs : 0);
  }

  get elapsedSeconds(): number {
    const { startMs } = this;
    if (startMs === undefined) return 0;
    const untilMs = this.endMs ?? Date.now();
    return Math.max(0, Math.floor((untilMs - startMs - this.suspendedMs) / 1000));
  }

  timeLimit(this: Job, text: (seconds: number) => string | number): string | number {
    const { timeoutSeconds } = this.task.request;
    return timeoutSeconds === undefined ? 'UNLIMITED' : text(timeoutSeconds);
  }

  /** Formatted as `CODE:SIGNAL`, such as `3:0`. */
  get exitCode(): string {
    // Slurm reports this fixed value for such a job, although 125 is no signal.
    if (this.state === 'OUT_OF_MEMORY') return '0:125';
    const { exitCode, signal } = this.attempt ?? {};
    if (signal !== undefined) return `0:${constants.signals[signal as NodeJS.Signals] ?? 0}`;
    return `${exitCode ?? (this.state === 'FAILED' ? 1 : 0)}:0`;
  }

  /** The reason with its details, as squeue prints it. */
  get reasonText(): string {
    const { reason, requeue, downNodes, faults: [fault] = [] } = this;
    if (reason === 'ReqNodeNotAvail' && downNodes)
      return `${reason}, UnavailableNodes:${formatHostList(downNodes)}`;
    if (reason === 'ReqNodeNotAvail' && fault)
      return `${reason}, ${fault.hostname}: ${fault.reason}`;
    const { holdCause } = this.task;
    if (holdCause && this.state === 'PENDING') return `${reason}, ${holdCauseTexts[holdCause]}`;
    if (requeue === undefined || this.task.held) return reason;
    return `${reason}, requeued: ${formatRequeue(requeue)}`;
  }

  /** Why the cluster has requeued a pending job. As in Slurm, a user's own requeue gives no reason. */
  private get requeue(): AttemptView['requeue'] {
    const { requeue } = this.task.attempt ?? {};
    return this.state === 'PENDING' && requeue?.reason !== 'REASON_REQUEUED' ? requeue : undefined;
  }

  get reason(): string {
    const { state, task, waitingFor, requeue } = this;
    if (state === 'PENDING' && task.heldBy !== undefined) return 'JobHeldAdmin';
    if (requeue?.isAtLimit) return 'JobHoldMaxRequeue';
    if (state === 'PENDING' && (task.held || task.array?.held)) return 'JobHeldUser';
    // The cluster has set this delay, and BeginTime would blame an option of the user.
    if (requeue && waitingFor === 'retry') return 'JobLaunchFailure';
    if (state === 'PENDING' && this.quotaSetting === 'maximumPerUser') return 'QOSResourceLimit';
    if (state === 'PENDING') return (waitingFor && waitingReasons[waitingFor]) ?? 'None';
    if (task.reason === 'REASON_DEPENDENCY_FAILED') return 'DependencyNeverSatisfied';
    if (state === 'OUT_OF_MEMORY') return 'OutOfMemory';
    if (state === 'FAILED')
      return task.reason === 'REASON_LAUNCH_FAILED' ? 'JobLaunchFailure' : 'NonZeroExitCode';
    return state === 'TIMEOUT' ? 'TimeLimit' : 'None';
  }

  file(this: Job, stream: 'stdout' | 'stderr'): string | undefined {
    const { number, name, request } = this.task;
    const pattern = request.output?.[stream] ?? request.output?.stdout;
    const index = Number(this.elements);
    const values = {
      j: this.rawId,
      J: this.rawId,
      A: number,
      x: name,
      u: this.user,
      '%': '%',
      ...(index >= 0 && { a: index }),
    };
    return pattern && resolve(request.cwd ?? '/', fillPattern(pattern, values));
  }
}

const waitingReasons: Readonly<Partial<Record<NonNullable<Job['waitingFor']>, string>>> = {
  dependencies: 'Dependency',
  release: 'JobHeldUser',
  begin: 'BeginTime',
  retry: 'BeginTime',
  resources: 'Resources',
  queue: 'Priority',
  constraints: 'ReqNodeNotAvail',
  agents: 'ReqNodeNotAvail',
  quota: 'AssociationResourceLimit',
  end: 'JobArrayTaskLimit',
};

/** Returns a function that lists the owners whom the options select, if any. `me` is the calling user. */
export function readOwners(options: Options): (me: string) => string[] | undefined {
  // As in Slurm, a name comes before a uid. Otherwise `scancel -u` could hit the caller's own jobs.
  const isOwnUid = (user: string) => user === String(process.getuid?.()) && !hasAccountNamed(user);
  const users = options.has('me')
    ? [getOwnUser()]
    : options.list('user', 'users', 'uid')?.map((user) => (isOwnUid(user) ? getOwnUser() : user));
  return (me) => users?.map((user) => (user === getOwnUser() ? me : user));
}

/**
 * Builds a filter from the options that squeue, sacct and scancel share. `me` is the calling user.
 * Throws BAD_ARGUMENT.
 */
export function createJobFilter(options: Options): (job: JobWith, me: string) => boolean {
  const states = options.list('state', 'states')?.flatMap(parseStates);
  const listOwners = readOwners(options);
  const partitions = options.list('partition');
  const accounts = options.list('account', 'accounts');
  const qos = options.list('qos');
  const hosts = options.read('nodelist', hostList);
  return (job, me) =>
    ![
      states?.includes(job.state),
      listOwners(me)?.includes(job.task.owner),
      partitions?.includes(job.partition),
      accounts?.includes(job.label('account') ?? ''),
      qos?.includes(job.label('qos') ?? 'normal'),
      hosts?.some((host) => job.agents.some((position) => matchesNodeName(position, host))),
    ].includes(false);
}

/** Throws BAD_ARGUMENT. */
export function parseStates(word: string): string[] {
  const found = Object.entries(stateCodes).filter((names) =>
    [...names, 'ALL'].includes(word.toUpperCase()),
  );
  if (found.length === 0)
    failUsage(`Invalid job state specified: ${word}; supported: ${Object.keys(stateCodes).join()}`);
  return found.map(([state]) => state);
}
