/** Requests about tasks and their answers (public): `mz.task.<name>`. Unknown fields are refused by name. */

import { z } from 'zod';
import type { HealthView } from '../agents/check-results.ts';
import {
  checkExec,
  type ExecReply,
  execFields,
  statsRequest,
  type TaskStats,
} from '../agents/inside-api.ts';
import { limits } from '../core/limits.ts';
import type { Resources } from '../resources/resources.ts';
import { parseIndices } from './arrays/index-ranges.ts';
import type { HistoryView, UsageRow } from './history-api.ts';
import type { FileAccess, InputSource } from './spec/task-files.ts';
import { signalFields } from './spec/task-info.ts';
import type { NotificationView, WaitReply } from './task-endings.ts';
import {
  changes,
  type DependencyEnd,
  indices,
  indicesExpected,
  submitRequest,
  type TaskRequest,
  taskId,
} from './task-request.ts';
import { type SearchReply, searchRequest, searchWords } from './task-search.ts';
import { type TaskReason, type TaskState, taskStates } from './task-states.ts';

const namePattern = z.string().min(1).max(128);
const rank = z
  .int()
  .min(0)
  .max(limits.partsPerTask - 1)
  .default(0);

const taskFilter = {
  states: z.array(z.enum(taskStates)).optional().describe('Only these; without it, all'),
  name: namePattern.optional().describe('Only those of this name, or pattern with `*` and `?`'),
  queue: z.string().optional().describe('Only those of this queue'),
  agentId: z.string().optional().describe('Only those whose last attempt is on this agent'),
  owner: z.string().optional().describe('Only those of this owner'),
  numbers: z
    .array(z.int().min(1))
    .max(limits.numbersPerList)
    .optional()
    .describe('Only those with these numbers'),
  idPrefix: taskId.optional().describe('Only those whose id begins so'),
  sinceMs: z
    .number()
    .optional()
    .describe('Only those that had not ended before this time (since 1970)'),
  array: taskId.optional().describe('The elements of this array, which are left out otherwise'),
};

export const taskRequests = {
  submit: submitRequest,
  get: z.strictObject({ taskId }),
  list: z.strictObject({
    ...taskFilter,
    order: z.enum(['id', 'oldest', 'newest']).default('id').describe('By id, or by submission'),
    after: taskId.optional().describe('The last id of the page before'),
    limit: z.int().min(1).max(limits.listPage).default(100).describe('Tasks in a page, at most'),
  }),
  search: searchRequest,
  kill: z.strictObject({
    taskId,
    graceSeconds: z.number().min(0).max(3600).optional(),
    elements: z
      .string()
      .max(10_000)
      .refine((text) => parseIndices(text) !== undefined, indicesExpected)
      .optional()
      .describe('Of an array: only these'),
  }),
  /**
   * One of these for all tasks that the filter names: that have not ended, or for `retry` that did not finish. A user
   * means his own, unless he names an owner, an array, numbers, a search, or a queue that he manages; an operator means
   * everybody's, unless he chooses by name alone.
   */
  many: z
    .strictObject({
      do: z.enum(['kill', 'hold', 'release', 'change', 'retry']),
      ...taskFilter,
      search: searchWords
        .optional()
        .describe('In place of the filter: the words of `search`; elements then count one by one'),
      dryRun: z.boolean().optional().describe('They are only counted'),
      graceSeconds: z.number().min(0).max(3600).optional().describe('Of `kill`'),
      changes: changes.optional().describe('Of `change`'),
      idempotencyKey: submitRequest.shape.idempotencyKey.describe(
        'Of `retry`: the same key again finds the same tasks',
      ),
    })
    .refine(
      (request) => (request.do === 'change') === (request.changes !== undefined),
      'changes: give them for "change", and for nothing else',
    )
    .refine(
      (request) =>
        request.search === undefined ||
        Object.keys(taskFilter).every((field) => !(field in request)),
      'search: give it or the fields of the filter, not both',
    ),
  /** A task that has ended runs again, as a new one; of an array those elements that did not finish. */
  retry: z.strictObject({
    taskId,
    elements: indices.optional().describe('Of an array: these, however they have ended'),
    idempotencyKey: submitRequest.shape.idempotencyKey,
  }),
  /** Waits, whatever there is room for, until it is released. Only what does not run yet. */
  hold: z.strictObject({ taskId }),
  release: z.strictObject({ taskId }),
  /** Of a task that waits, or of the elements of an array that do; of one that runs only the deadline. */
  change: z.strictObject({ taskId, changes }),
  /** Its attempt is killed and does not count; the task waits again, under the same id. */
  requeue: z.strictObject({ taskId }),
  /** Refused with NOT_RUNNING while it waits. After TIMEOUT it may have arrived. */
  signal: z.strictObject({ taskId, ...signalFields }),
  explain: z.strictObject({ taskId }),
  wait: z.strictObject({
    taskIds: z.array(taskId).min(1).max(limits.tasksPerWait).describe('Tasks, arrays or elements'),
    any: z.boolean().default(false).describe('Until the first has ended, not all'),
    timeoutSeconds: z
      .number()
      .min(0)
      .max(3600)
      .default(30)
      .describe('Then the answer says `ended: false`; let your client wait a little longer'),
  }),
  /** The same request as `submit`; nothing is kept of it. */
  plan: submitRequest,
  files: z.strictObject({ taskId, rank: rank.describe('Of a gang: which part') }),
  inputs: z.strictObject({
    taskId,
    from: z.int().min(0).default(0).describe('`next` of the page before'),
  }),
  attach: z.strictObject({ taskId, rank: rank.describe('Of a gang: which part') }),
  /** Refused with NOT_RUNNING while it waits. After TIMEOUT it may have run. */
  exec: z
    .strictObject({ taskId, rank: rank.describe('Of a gang: which part'), ...execFields })
    .superRefine(checkExec),
  stats: statsRequest,
  /** Reads what was written; `size` in the answer tells how much there is. */
  output: z.strictObject({
    taskId,
    stream: z.enum(['stdout', 'stderr']).default('stdout'),
    offset: z.int().min(0).default(0),
    length: z.int().min(1).max(limits.outputChunkBytes).default(limits.outputChunkBytes),
    rank: rank.describe('Of a gang: which part'),
    attempt: z.int().min(1).optional().describe('Which try, from 1; without it the last'),
  }),
  usage: z.strictObject({
    sinceMs: z.number().optional().describe('From the day (UTC) of this time on'),
    untilMs: z.number().optional().describe('Only days that begin before this time'),
    owner: z.string().optional().describe('Only of this owner'),
  }),
  history: z.strictObject({
    acceptLoss: z
      .boolean()
      .default(false)
      .describe('Go on without what the leader lacks: the keys in it may run again'),
  }),
  /** A lease: while it is renewed, what the task writes is published on `mz.task.logs.<taskId>.<stream>`, from the end of what `output` has read. */
  follow: z.strictObject({
    taskId,
    rank: rank.describe(
      'Of a gang: which part; those behind the first are published as `<taskId>_<rank>`',
    ),
  }),
} as const;
export type TaskRequestName = keyof typeof taskRequests;

/** What an attempt has used until its end: processor time, and the most memory that was seen. */
export interface Used {
  readonly cpuSeconds: number;
  readonly memMiB?: number | undefined;
  /** Only where the clock of its machine was set while it ran. */
  readonly wallSeconds?: number | undefined;
  /** How much it has written, with what its agent has dropped. Not summed for a gang or an array. */
  readonly stdoutBytes?: number | undefined;
  readonly stderrBytes?: number | undefined;
}
export interface AttemptView extends HealthView {
  readonly attemptId: string;
  readonly agentId: string;
  readonly hostname: string;
  readonly resources: Resources;
  readonly stagedAtMs: number;
  readonly startedAtMs?: number;
  readonly endedAtMs?: number;
  readonly exitCode?: number;
  readonly signal?: string;
  readonly used?: Used | undefined;
  /** Of a gang, by rank; the fields above then speak of all of them, and of the agent of the first. */
  readonly parts?: readonly PartView[];
}
export interface PartView extends HealthView {
  readonly attemptId: string;
  readonly agentId: string;
  readonly hostname: string;
  readonly state: TaskState;
  readonly resources: Resources;
  readonly startedAtMs?: number;
  readonly endedAtMs?: number;
  readonly exitCode?: number;
  readonly signal?: string;
  readonly used?: Used | undefined;
}
export interface HistoryEntry {
  readonly state: TaskState;
  readonly atMs: number;
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly attemptId?: string;
}
/** How many elements stand where. */
export interface ArrayView {
  readonly elements: number;
  readonly waiting: number;
  readonly running: number;
  readonly finished: number;
  /** Ended otherwise. */
  readonly unfinished: number;
  /** So many of the first have had their turn; those behind them are no tasks yet. */
  readonly passed: number;
  readonly unfinishedIndices?: string;
  /** No further element starts until it is released. */
  readonly held?: boolean;
  /** By those that have ended: the sum of their processor time, the most memory of one. */
  readonly used?: Used | undefined;
}
/** What a task has from whoever submitted it, beside its request: values and contents are for its agent alone. */
export interface BroughtView {
  readonly variables: readonly string[];
  /** Names. */
  readonly secrets?: readonly string[] | undefined;
  readonly files: readonly {
    readonly path: string;
    readonly bytes: number;
    readonly sha256: string;
  }[];
}
export interface TaskView {
  readonly taskId: string;
  /** Counts the submissions from 1; an element has that of its array. */
  readonly number: number;
  /** Whose it is: not the account that it runs as. */
  readonly owner: string;
  readonly name: string;
  readonly state: TaskState;
  readonly request: TaskRequest;
  /** It is another's: `request` says only when and where it runs, and there are no messages. */
  readonly withheld?: true;
  /** It does not start until it is released; of an array `array.held` says so. */
  readonly held?: true;
  readonly brought?: BroughtView;
  /** Of one that was submitted with `notify`. */
  readonly notification?: NotificationView;
  readonly submittedAtMs: number;
  readonly endedAtMs?: number;
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly exitCode?: number;
  readonly signal?: string;
  readonly attempt?: AttemptView;
  /** The tries before that one, up to a hundred; the last of them has the number `attempts - 1`. */
  readonly earlierAttempts?: readonly AttemptView[];
  readonly attempts: number;
  readonly history: readonly HistoryEntry[];
  /** Its elements are tasks with the ids `<taskId>_<index>`, as soon as their turn is near. */
  readonly array?: ArrayView;
}
export interface ExplainReply {
  readonly taskId: string;
  readonly state: TaskState;
  /** One sentence for people: why the task is where it is. */
  readonly why: string;
  /** What it waits for, if it waits. */
  readonly waitingFor?:
    | 'dependencies'
    | 'begin'
    | 'release'
    | 'resources'
    | 'constraints'
    | 'bound'
    | 'agents'
    | 'retry'
    | 'turn'
    | 'agent'
    | 'end';
  readonly dependencies?: readonly {
    readonly taskId: string;
    readonly state: TaskState | 'unknown';
    /** How it has to end. */
    readonly when: DependencyEnd;
    readonly elements?: string | undefined;
  }[];
  /** How many agents were looked at. */
  readonly agentsSeen?: number;
  /** For each reason: how many agents it rules out. */
  readonly ruledOut?: readonly { readonly reason: string; readonly agents: number }[];
  /** What is missing on the agents that come nearest, 20 at the most. */
  readonly agents?: readonly {
    readonly agentId: string;
    readonly hostname: string;
    readonly lacks: readonly string[];
  }[];
  /** Agents that were not looked at, since they are drained. */
  readonly agentsDrained?: number;
  /** How many go before it, of all roles; under drf and capacity only the next of each other role counts. */
  readonly ahead?: number;
  /** The foremost of them, 5 at the most: ids of tasks, or FRAMEWORK/REQUEST. */
  readonly before?: readonly { readonly id: string; readonly role: string }[];
  /** For people: what would let it run. */
  readonly remedy?: string;
  /** Where it is to start, if that is one certain directory, and the agents that are known to have it. */
  readonly directory?: { readonly path: string; readonly agents: readonly string[] };
  /** Of a gang: the agents that there are could not run it if nothing else ran. */
  readonly never?: true;
}
/** What would become of a request if it was submitted now. */
export interface PlanReply extends Omit<ExplainReply, 'taskId' | 'state'> {
  readonly runsNow: boolean;
  /** Where it would go. */
  readonly agentId?: string;
  readonly hostname?: string;
}
export interface TaskReplies {
  submit: { taskId: string; state: TaskState };
  get: TaskView;
  /** `warnings`: why ended tasks may be missing. */
  list: { tasks: TaskView[]; more: boolean; warnings?: readonly string[] };
  search: SearchReply;
  /** By day; with `more`, ask on from the day behind the last. */
  usage: { usage: UsageRow[]; more: boolean };
  history: HistoryView;
  kill: { taskId: string; state: TaskState };
  /** Of the new task. */
  retry: { taskId: string; state: TaskState };
  hold: { taskId: string; state: TaskState };
  release: { taskId: string; state: TaskState };
  change: { taskId: string; state: TaskState };
  requeue: { taskId: string; state: TaskState };
  /** The first thousand ids, for `retry` those of the new tasks; of those left out, why the first was. */
  many: { count: number; taskIds: readonly string[]; leftOut?: { count: number; why: string } };
  /** How many parts or elements have got it. */
  signal: { taskId: string; signalled: number };
  explain: ExplainReply;
  wait: WaitReply;
  plan: PlanReply;
  files: FileAccess;
  inputs: { sources: InputSource[]; next?: number };
  /** `offset` is greater than the one asked for where the bytes between have been dropped. */
  output: { data?: string | Uint8Array; dataBase64?: string; offset: number; size: number };
  /** On `subject` the agent of this attempt hears the client that has asked: protocol/agents/attachment.ts. */
  attach: { taskId: string; attemptId: string; subject: string };
  exec: { taskId: string; attemptId: string } & ExecReply;
  stats: { tasks: TaskStats[]; more: boolean };
  follow: { taskId: string; leaseMs: number; stdoutOffset: number; stderrOffset: number };
}
/** Published on `mz.task.events.<taskId>` after it is decided: every change of state, health and readiness; also a refused request that had no reply subject. */
export interface TaskEvent extends Pick<HealthView, 'healthy' | 'ready'> {
  readonly taskId: string;
  readonly name: string;
  readonly state: TaskState;
  readonly atMs: number;
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly attemptId?: string;
  readonly agentId?: string;
  readonly exitCode?: number;
  readonly signal?: string;
  /** With a final state: of its last attempt. */
  readonly used?: Used | undefined;
}
/**
 * Published on `mz.task.logs.<taskId>.<stream>`, in JSON as events are: `offset` is the byte of the output at which the
 * data begin. They are text where the bytes are UTF-8, else `dataBase64`.
 */
export interface OutputChunk {
  readonly taskId: string;
  readonly attemptId: string;
  readonly offset: number;
  readonly data?: string;
  readonly dataBase64?: string;
  /** No more will come: the attempt has ended and everything was published. */
  readonly end?: boolean;
}
