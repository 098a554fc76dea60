/** Tasks as the public API shows them: the reply types of task-api.ts, and task events. */

import type { Requirement } from '../resources/constraints.ts';
import type { Resources } from '../resources/resources.ts';
import type { UserShare } from '../resources/user-share.ts';
import type { CallError } from './calls/worker-messages.ts';
import type { HealthView } from './check-results.ts';
import type { HoldCause } from './hold-causes.ts';
import type { NotificationView } from './task-completion.ts';
import type { DependencyEnd, TaskRequest } from './task-request.ts';
import type { TaskReason, TaskState } from './task-states.ts';
import type { TraceContext } from './trace-context.ts';

/** The resource usage of an ended attempt: CPU time and peak memory. */
export interface Used {
  readonly cpuSeconds: number;
  readonly memMiB?: number | undefined;
  /** Set only if the host's clock was adjusted during the run. */
  readonly wallSeconds?: number | undefined;
  /** Bytes written, including those that the agent has dropped. Not summed for gangs or arrays. */
  readonly stdoutBytes?: number | undefined;
  readonly stderrBytes?: number | undefined;
}
/** The text that an attempt with `keepsReport` has left in `$MESOZOO_SANDBOX/report`. */
export interface Report {
  /** Set once the attempt has ended, unless the file is missing or empty. Of a gang, rank 0's. */
  readonly report?: string | undefined;
  /** The file had more than 32 KiB, or `report` has been dropped from an old attempt. */
  readonly reportTruncated?: boolean | undefined;
  /** Invalid UTF-8, or control characters other than tab and newline, have been replaced. */
  readonly reportAltered?: boolean | undefined;
}
/** What the function of a call has said in one attempt. */
export interface CallOutcome {
  /** What it has returned. Absent if that was undefined. */
  readonly result?: unknown;
  /** What it has thrown, or why it could not end. */
  readonly error?: CallError | undefined;
}
/** What `wait` and the final event tell those who may read a task: its last report and its labels. */
export interface TaskResult extends Report, CallOutcome {
  readonly labels?: Readonly<Record<string, string>> | undefined;
  /** The fields that the task has, but this message lacks. `mz.task.get` returns them. */
  readonly omitted?: readonly ('report' | 'labels' | 'result' | 'error')[] | undefined;
}
/** What an attempt and each rank of a gang have in common. */
export interface ExecutionView extends HealthView {
  readonly attemptId: string;
  readonly agentId: string;
  readonly hostname: string;
  /** The machine's own hostname, if that is not the host's name in the cluster. */
  readonly machineName?: string;
  /** The agent's `nodeName` attribute: its name in parallel jobs, if that is not the hostname. */
  readonly nodeName?: string;
  readonly resources: Resources;
  readonly startedAtMs?: number;
  readonly endedAtMs?: number;
  readonly exitCode?: number;
  readonly signal?: string;
  readonly used?: Used | undefined;
}

/** Why a task has returned to the queue after an attempt, without using a retry. */
export interface RequeueView {
  /** The number of that attempt, from 1. */
  readonly attempt: number;
  readonly reason?: TaskReason | undefined;
  /** Omitted for another user's task. */
  readonly message?: string | undefined;
  /** Set if it was an unannounced loss that counts toward the task's limit: which one, from 1. */
  readonly loss?: number | undefined;
  /** The task has reached a limit of requeues, and is held until it is released. */
  readonly isAtLimit?: true | undefined;
}

export interface AttemptView extends ExecutionView, Report, CallOutcome {
  readonly stagedAtMs: number;
  /** For a call: the attempt of the worker's task in which it runs. */
  readonly worker?: string | undefined;
  /** For a call: what its function has last reported. */
  readonly progress?: unknown;
  readonly requeue?: RequeueView | undefined;
  /** The attempt runs, or ran until its end, at idle priority on lent cpus. */
  readonly revocable?: true | undefined;
  /** When a revocable attempt became an ordinary one. */
  readonly promotedAtMs?: number | undefined;
  /** Set while the attempt is suspended. */
  readonly suspendedAtMs?: number | undefined;
  /** The length of its earlier suspensions, which do not count toward the time limit. */
  readonly suspendedMs?: number | undefined;
  /** The most recent of those suspensions, from which the run times of job steps are computed. */
  readonly suspensions?: readonly (readonly [fromMs: number, untilMs: number])[] | undefined;
  /** For a gang, by rank. The fields above then cover all ranks, and name the agent of rank 0. */
  readonly ranks?: readonly RankView[];
}
export interface RankView extends ExecutionView {
  readonly state: TaskState;
}
export interface HistoryEntry {
  readonly state: TaskState;
  readonly atMs: number;
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly memoryKill?: string;
  readonly attemptId?: string;
}
/** The number of array elements in each state. */
export interface ArrayView {
  readonly elements: number;
  readonly waiting: number;
  readonly running: number;
  readonly finished: number;
  /** Failed or killed. */
  readonly unsuccessful: number;
  /**
   * The number of leading elements that have been created or skipped. The rest have no task record
   * yet.
   */
  readonly expanded: number;
  /** The positions, from 0, of elements that were created ahead of their turn: `149,200-209`. */
  readonly earlyPositions?: string;
  readonly unsuccessfulIndices?: string;
  /** The unsuccessful elements that count for `maxFails`: they have run, and were not killed. */
  readonly failures?: number;
  /** No further element starts until the array is released. */
  readonly held?: boolean;
  /** The total CPU time and the highest peak memory of the ended elements. */
  readonly used?: Used | undefined;
}
/** The names in a task's payload. Only its agent can decrypt the values and contents. */
export interface PayloadView {
  readonly variables: readonly string[];
  /** The names of the secrets. */
  readonly secrets?: readonly string[] | undefined;
  readonly files: readonly {
    readonly path: string;
    readonly bytes: number;
    readonly sha256: string;
  }[];
}

/** Kills that the exit code or signal of a task's main process does not show. */
export interface KillDetails {
  /** Set if an instance of a service has needed SIGKILL: the grace period that it had. */
  readonly killedAfterSeconds?: number;
  /** Set if the kernel has killed one of the task's processes for memory: describes the limit. */
  readonly memoryKill?: string;
}

export interface TaskView extends KillDetails, Partial<TraceContext> {
  readonly taskId: string;
  /** The submission number, from 1. An element has the number of its array. */
  readonly number: number;
  /** The submitting user, which may differ from the account that the task runs as. */
  readonly owner: string;
  readonly name: string;
  readonly state: TaskState;
  readonly request: TaskRequest;
  /**
   * Set for another user's task: `request` has only the scheduling fields, and messages are
   * omitted.
   */
  readonly redacted?: true;
  /** The task does not start until it is released. For an array, see `array.held`. */
  readonly held?: true;
  /** The operator or role manager who holds the task or array. Its owner cannot release it then. */
  readonly heldBy?: string;
  /** The cluster holds the task or array, because its work may have been done already. */
  readonly holdCause?: HoldCause;
  /** Only with TASK_LOST: the task was killed, but its agent has not confirmed the end. */
  readonly killRequested?: true;
  readonly payload?: PayloadView;
  /** Set if the task was submitted with `notify`. */
  readonly notification?: NotificationView;
  readonly submittedAtMs: number;
  /** Only from `get` and `list`. See `ExplainReply.expectedStartMs`. */
  readonly expectedStartMs?: number;
  readonly endedAtMs?: number;
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly exitCode?: number;
  readonly signal?: string;
  readonly attempt?: AttemptView;
  /** Up to 100 earlier attempts; the last one has the number `attempts - 1`. */
  readonly earlierAttempts?: readonly AttemptView[];
  readonly attempts: number;
  readonly history: readonly HistoryEntry[];
  /**
   * Set for an array. Its elements become tasks with the ids `<taskId>_<index>` shortly before they
   * can run.
   */
  readonly array?: ArrayView;
}
export interface ExplainReply {
  readonly taskId: string;
  readonly state: TaskState;
  /** One human-readable sentence that explains the task's state. */
  readonly summary: string;
  /** For a task that has ended: the id of its first retry. */
  readonly retriedAs?: string;
  /** For an ended array with up to 1,000 unsuccessful elements: how many of them a retry skips. */
  readonly alreadyRetried?: number;
  /** Set if the task is waiting for something. */
  readonly waitingFor?:
    | 'dependencies'
    | 'begin'
    | 'release'
    | 'resources'
    | 'constraints'
    | 'quota'
    | 'agents'
    | 'retry'
    | 'throttle'
    | 'worker'
    | 'event'
    | 'queue'
    | 'agent'
    | 'end';
  readonly dependencies?: readonly {
    readonly taskId: string;
    readonly state: TaskState | 'unknown';
    /** The required outcome. */
    readonly when: DependencyEnd;
    readonly elements?: string | undefined;
  }[];
  /** The number of agents that were considered. */
  readonly agentsSeen?: number;
  /** The number of agents that each reason excludes. */
  readonly ruledOut?: readonly {
    readonly reason: string;
    readonly agents: number;
    readonly requirement?: Requirement;
  }[];
  /** Up to 20 agents that come closest to fitting, with what each lacks. */
  readonly agents?: readonly {
    readonly agentId: string;
    readonly hostname: string;
    readonly lacks: readonly string[];
  }[];
  /** The number of agents that were not considered because they are drained. */
  readonly agentsDrained?: number;
  /** The first few hosts that have withdrawn what the task could use, or cannot prepare it. */
  readonly faults?: readonly { readonly hostname: string; readonly reason: string }[];
  /**
   * The number of requests ahead of this one, in all roles. Under drf and capacity, only the next
   * request of each other role counts.
   */
  readonly ahead?: number;
  /** The first 5 of those requests, as task ids or FRAMEWORK/REQUEST. */
  readonly before?: readonly { readonly id: string; readonly role: string }[];
  /**
   * When the task is expected to start (ms since 1970), from the time limits and predicted run
   * times of the tasks before it. Absent if one of those has neither, or if the task is held,
   * blocked by dependencies or a quota, or fits on no agent.
   */
  readonly expectedStartMs?: number;
  /** `expectedStartMs` is absent only because the end of another task cannot be predicted. */
  readonly waitsForUnknownEnd?: true;
  /** The earliest time at which the attempt is lost, unless its unreachable agent returns. */
  readonly waitEndsAtMs?: number;
  /** A human-readable hint on what would let the task run. */
  readonly remedy?: string;
  /** What decides its place among the users of its role. Set if the role has several. */
  readonly factors?: UserShare & { readonly priority: number };
  /** If its role is below its guarantee: whether that is being reclaimed, or why it cannot be. */
  readonly guarantee?: string;
  /** Whether it runs on lent cpus, why it gets none, or that it could get some. */
  readonly lending?: string;
  /** The required working directory, if any, and the agents known to have it. */
  readonly directory?: { readonly path: string; readonly agents: readonly string[] };
  /** With `waitingFor: 'quota'`: the role whose setting it waits for, which may not be its own. */
  readonly quotaRole?: string;
  /** The name of that setting, such as `maximumPerUser`. */
  readonly quotaSetting?: string;
  /** With `waitingFor: 'agents'`: the first few nodes that are down, and could run it. */
  readonly downNodes?: readonly string[];
  /** The task alone exceeds every allowed agent, or a quota, so the end of other tasks does not help. */
  readonly tooLarge?: true;
  /** The gang would not fit on the current agents even if they were idle. */
  readonly never?: true;
}
/** The result of a dry run: what would happen if the request were submitted now. */
export interface PlanReply
  extends Omit<ExplainReply, 'taskId' | 'state' | 'retriedAs' | 'alreadyRetried'> {
  readonly runsNow: boolean;
  /** The number that the task would get. A dry run does not use it up. */
  readonly number: number;
  /** The hosts on which it would run, now or at its expected start. */
  readonly expectedHosts?: readonly string[];
  /** The agent on which the task would be placed. */
  readonly agentId?: string;
  readonly hostname?: string;
}
/**
 * Published on `mz.task.events.<taskId>` for every committed change of state, health or readiness,
 * for the promotion of a running task, and for a rejected submission that had no reply subject.
 */
export interface TaskEvent
  extends KillDetails,
    TaskResult,
    Partial<TraceContext>,
    Pick<HealthView, 'healthy' | 'ready'> {
  readonly taskId: string;
  /** Absent for a rejected request. */
  readonly number?: number;
  readonly name: string;
  readonly state: TaskState;
  readonly atMs: number;
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly attemptId?: string;
  readonly agentId?: string;
  /** The attempt runs on lent cpus. */
  readonly revocable?: true | undefined;
  readonly exitCode?: number;
  readonly signal?: string;
  /** With a final state: identifies this end, as in `mz.task.ends`. */
  readonly position?: string | undefined;
  /** With a final state: the usage of the last attempt. */
  readonly used?: Used | undefined;
}
/**
 * Published as JSON on `mz.task.logs.<taskId>.<stream>`. `offset` is the byte position of the
 * chunk, which is in `data` if it is valid UTF-8, otherwise in `dataBase64`.
 */
export interface OutputChunk {
  readonly taskId: string;
  readonly attemptId: string;
  readonly offset: number;
  readonly data?: string;
  readonly dataBase64?: string;
  /** The attempt has ended and all its output has been published. */
  readonly end?: boolean;
}

/** The part of `mz.task.explain` that a table shows. */
export interface WaitView
  extends Pick<
    ExplainReply,
    'waitingFor' | 'quotaSetting' | 'faults' | 'dependencies' | 'downNodes' | 'tooLarge'
  > {
  /** With `waitingFor: 'resources'`: whether other requests are ahead of the task. */
  readonly hasOthersAhead?: boolean;
}

/** A list has `wait` only if its `fields` name it. */
type ListedTask = TaskView & { readonly wait?: WaitView };
export type ViewField = Exclude<keyof ListedTask, 'request'>;

/** One of the `fields` of `mz.task.list` (docs/design/actors.md#lists-with-fields). */
export type TaskField = ViewField | `request.${keyof TaskRequest}` | `request.labels.${string}`;

declare const requested: unique symbol;

/**
 * A task with at least these fields. A whole `TaskView` fits too.
 *
 * With `Pick`, a task that was listed without an optional field could be passed to a function that
 * reads it. The property `requested`, which exists only in the type, prevents that.
 */
export type TaskWith<Field extends TaskField> = Pick<ListedTask, Extract<Field, ViewField>> &
  RequestWith<Below<'request', Field>> & { readonly [requested]?: Record<Field, true> };

type Below<Parent extends string, Field> = Field extends `${Parent}.${infer Name}` ? Name : never;

type RequestWith<Name> = [Name] extends [never]
  ? unknown
  : {
      readonly request: Pick<TaskRequest, Extract<Name, keyof TaskRequest>> &
        LabelsWith<Below<'labels', Name>>;
    };

type LabelsWith<Name extends string> = [Name] extends [never]
  ? unknown
  : { readonly labels?: { readonly [Key in Name]?: string } | undefined };
