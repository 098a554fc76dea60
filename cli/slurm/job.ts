/** One row of squeue or sacct: a task, however it was submitted, in Slurm's words. */
import { constants } from 'node:os';
import { resolve } from 'node:path';
import { LOCAL_USER } from '../../protocol/auth/owners.ts';
import { fillPattern } from '../../protocol/tasks/spec/file-patterns.ts';
import type { AttemptView, ExplainReply, TaskView } from '../../protocol/tasks/task-api.ts';
import { isFinal, type TaskState } from '../../protocol/tasks/task-states.ts';
import { ownAccount } from '../../runtime/auth/own-account.ts';
import { bookedFor } from '../tasks/booked.ts';
import { isCalled } from './allocation.ts';
import { askTask, type Call, refuse } from './call.ts';
import type { Options } from './getopt.ts';
import { hostList } from './values.ts';

/** Never "UNKNOWN", nor "CANCELLED by 0": Snakemake takes the one for finished and the other for running. */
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
  // These may be asked for, and no job has them.
  CONFIGURING: 'CF',
  SUSPENDED: 'S',
  STOPPED: 'ST',
  PREEMPTED: 'PR',
  REQUEUED: 'RQ',
  BOOT_FAIL: 'BF',
  RESIZING: 'RS',
  REVOKED: 'RV',
  SPECIAL_EXIT: 'SE',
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

export function stateOf({ state, reason }: TaskView): JobState {
  if (!isFinal(state)) return jobStates[state];
  if (reason === 'REASON_MAX_COMPLETION_TIME_REACHED') return 'TIMEOUT';
  if (reason === 'REASON_CONTAINER_LIMITATION_MEMORY') return 'OUT_OF_MEMORY';
  if (reason === 'REASON_DEADLINE_REACHED') return 'DEADLINE';
  return reason === 'REASON_DEPENDENCY_FAILED' ? 'CANCELLED' : jobStates[state];
}

let account: string | undefined;
export const ownUser = () => (account ??= ownAccount());

export class Job {
  /** Of elements that are no tasks, or share the row, their array. */
  readonly task: TaskView;
  /** `3`, `4-9,12` */
  readonly elements: string | undefined;
  readonly state: JobState;
  /** Not the one before, of a job that waits again. */
  readonly attempt: AttemptView | undefined;
  /** See `explainWaiting`. */
  waitingFor: ExplainReply['waitingFor'];

  constructor(task: TaskView, elements?: string, state = stateOf(task)) {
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

  label(
    name: 'name' | 'command' | 'ntasks' | 'account' | 'comment' | 'wckey' | 'dependency',
  ): string | undefined {
    // Others have written it, and it goes to a terminal or into a row.
    return this.task.request.labels?.[`slurm.${name}`]?.replace(/\p{Cc}/gu, ' ');
  }

  get name(): string {
    return this.label('name') ?? this.task.name;
  }

  get command(): string {
    const { command, argv } = this.task.request;
    return this.label('command') ?? (command ?? argv?.[0] ?? '').replace(/\p{Cc}/gu, ' ');
  }

  /** On a machine of one person what belongs to the local owner is his. */
  get user(): string {
    const { owner, withheld } = this.task;
    return owner === LOCAL_USER && !withheld ? ownUser() : owner;
  }

  get partition(): string {
    return this.task.request.queue;
  }

  get hasEnded(): boolean {
    return !['PENDING', 'RUNNING', 'COMPLETING'].includes(this.state);
  }

  get places(): readonly Pick<AttemptView, 'agentId' | 'hostname'>[] {
    const { attempt } = this;
    const parts = attempt === undefined ? [] : (attempt.parts ?? [attempt]);
    return [...new Map(parts.map((part) => [part.agentId, part])).values()];
  }

  get nodeList(): string {
    return this.places.map(({ hostname }) => hostname).join();
  }

  get nodes(): number {
    const { parts = 1, perAgent = 1 } = this.task.request.gang ?? {};
    return this.places.length || Math.ceil(parts / perAgent);
  }

  /** On all its nodes. */
  total(name: 'cpus' | 'mem' | 'gpus'): number {
    const { gang } = this.task.request;
    return Math.ceil(this.attempt?.resources[name] ?? this.perNode(name) * (gang?.parts ?? 1));
  }

  /** 0 for memory that was not named, until the job has a node. */
  perNode(name: 'cpus' | 'mem' | 'gpus'): number {
    return name === 'gpus' ? this.task.request.resources.gpus : (bookedFor(this.task)[name] ?? 0);
  }

  get trackedResources(): string {
    const gpus = this.total('gpus') > 0 ? `,gres/gpu=${this.total('gpus')}` : '';
    return `cpu=${this.total('cpus')}${gpus},mem=${this.total('mem')}M,node=${this.nodes}`;
  }

  get startMs(): number | undefined {
    return this.attempt?.startedAtMs ?? this.attempt?.stagedAtMs;
  }

  get endMs(): number | undefined {
    return this.hasEnded ? this.task.endedAtMs : undefined;
  }

  /** While it runs, that of its time limit. */
  get expectedEndMs(): number | undefined {
    const { timeoutSeconds } = this.task.request;
    return this.endMs ?? (this.startMs && timeoutSeconds && this.startMs + timeoutSeconds * 1000);
  }

  get elapsedSeconds(): number {
    const untilMs = this.endMs ?? Date.now();
    return Math.max(0, Math.floor((untilMs - (this.startMs ?? untilMs)) / 1000));
  }

  timeLimit(text: (seconds: number) => string | number): string | number {
    const { timeoutSeconds } = this.task.request;
    return timeoutSeconds === undefined ? 'UNLIMITED' : text(timeoutSeconds);
  }

  /** `3:0`: the code, and the signal. */
  get exitCode(): string {
    if (this.state === 'OUT_OF_MEMORY') return '0:125';
    const { exitCode, signal } = this.attempt ?? {};
    if (signal !== undefined) return `0:${constants.signals[signal as NodeJS.Signals] ?? 0}`;
    return `${exitCode ?? (this.state === 'FAILED' ? 1 : 0)}:0`;
  }

  get reason(): string {
    const { state, task, waitingFor } = this;
    if (state === 'PENDING') return (waitingFor && waitingReasons[waitingFor]) ?? 'None';
    if (task.reason === 'REASON_DEPENDENCY_FAILED') return 'DependencyNeverSatisfied';
    if (state === 'OUT_OF_MEMORY') return 'OutOfMemory';
    if (state === 'FAILED')
      return task.reason === 'REASON_LAUNCH_FAILED' ? 'JobLaunchFailure' : 'NonZeroExitCode';
    return state === 'TIMEOUT' ? 'TimeLimit' : 'None';
  }

  file(stream: 'stdout' | 'stderr'): string | undefined {
    const { number, name, request } = this.task;
    const pattern = request.output?.[stream] ?? request.output?.stdout;
    const index = Number(this.elements);
    const values = {
      j: this.id,
      J: this.id,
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
  turn: 'Priority',
  constraints: 'ReqNodeNotAvail',
  agents: 'ReqNodeNotAvail',
  bound: 'AssociationResourceLimit',
  end: 'JobArrayTaskLimit',
};
/** Each is a request, for which the master may look at all agents. */
const EXPLAINED_MAX = 100;

/** Asks why the first of them wait; for those behind, their request tells what is likely. */
export async function explainWaiting(call: Call, jobs: readonly Job[]): Promise<void> {
  const waiting = Map.groupBy(
    jobs.filter(({ state }) => state === 'PENDING'),
    ({ task }) => task,
  );
  await Promise.all(
    [...waiting].map(async ([task, rows], place) => {
      const waitingFor =
        place < EXPLAINED_MAX
          ? (await askTask(call, 'explain', { taskId: task.taskId })).waitingFor
          : likelyWait(task);
      const isSingleton = waitingFor === 'constraints' && task.request.singleton;
      const hasStarted = waitingFor === 'end' && task.array === undefined;
      if (!hasStarted)
        for (const job of rows) job.waitingFor = isSingleton ? 'dependencies' : waitingFor;
    }),
  );
}

function likelyWait({ state, request }: TaskView): Job['waitingFor'] {
  if (state !== 'TASK_BLOCKED') return 'turn';
  if ((request.beginAtMs ?? 0) > Date.now()) return 'begin';
  return request.dependsOn.length > 0 ? 'dependencies' : 'release';
}

/** By the options that squeue, sacct and scancel share. `me`: the owner who asks. Throws BAD_ARGUMENT. */
export function jobFilter(options: Options): (job: Job, me: string) => boolean {
  const states = options.list('state', 'states')?.flatMap(statesNamed);
  const users = options.has('me')
    ? [ownUser()]
    : options
        .list('user', 'users', 'uid')
        ?.map((user) => (user === String(process.getuid?.()) ? ownUser() : user));
  const partitions = options.list('partition');
  const accounts = options.list('account', 'accounts');
  const hosts = options.read('nodelist', hostList);
  return (job, me) =>
    ![
      states?.includes(job.state),
      users?.some((user) => job.task.owner === (user === ownUser() ? me : user)),
      partitions?.includes(job.partition),
      accounts?.includes(job.label('account') ?? ''),
      hosts?.some((host) => job.places.some((place) => isCalled(place, host))),
    ].includes(false);
}

function statesNamed(word: string): string[] {
  const found = Object.entries(stateCodes).filter((names) =>
    [...names, 'ALL'].includes(word.toUpperCase()),
  );
  if (found.length === 0)
    refuse(`Invalid job state specified: ${word}; there are ${Object.keys(stateCodes).join()}`);
  return found.map(([state]) => state);
}
