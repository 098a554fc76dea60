/** The public endpoints `mz.task.<name>`. Unknown request fields are rejected. */

import { z } from 'zod';
import {
  auditFrequent,
  auditSettings,
  auditTaskId,
  defineEndpoint,
  type EndpointReplies,
  replyType,
  requestSchemas,
} from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import type { Resources } from '../resources/resources.ts';
import { parseIndices } from './arrays/index-ranges.ts';
import type { HealthView } from './check-results.ts';
import {
  type ExecReply,
  execFields,
  statsRequest,
  type TaskStats,
  validateExecRequest,
} from './exec-api.ts';
import type { HistoryView, UsageRow } from './history-api.ts';
import type { FileAccess, InputSource } from './spec/task-files.ts';
import { signalFields } from './spec/task-info.ts';
import type { NotificationView, WaitReply } from './task-completion.ts';
import {
  changes,
  type DependencyEnd,
  indices,
  indicesExpected,
  submitRequest,
  type TaskRequest,
  taskId,
} from './task-request.ts';
import { type SearchReply, searchQuery, searchRequest } from './task-search.ts';
import { type TaskReason, type TaskState, taskStates } from './task-states.ts';

const namePattern = z.string().min(1).max(128);
const rank = z
  .int()
  .min(0)
  .max(limits.ranksPerTask - 1)
  .default(0);

const taskFilter = {
  states: z
    .array(z.enum(taskStates))
    .optional()
    .describe('Only tasks in these states; default: all'),
  name: namePattern.optional().describe('Only tasks with this name; may contain `*` and `?`'),
  queue: z.string().optional().describe('Only tasks in this queue'),
  agentId: z.string().optional().describe('Only tasks whose last attempt is on this agent'),
  owner: z.string().optional().describe('Only tasks of this owner'),
  numbers: z
    .array(z.int().min(1))
    .max(limits.numbersPerList)
    .optional()
    .describe('Only tasks with these numbers'),
  idPrefix: taskId.optional().describe('Only tasks whose id starts with this prefix'),
  sinceMs: z
    .number()
    .optional()
    .describe('Only tasks that had not ended before this time (ms since 1970)'),
  array: taskId
    .optional()
    .describe('Selects the elements of this array; elements are omitted otherwise'),
};

/** Only array values, dependencies and payloads (environment, secrets, files) may exceed the usual request size. */
const submissionSizeLimits = {
  maxBytes: limits.arrayRequestBytes,
  maxBytesFor: ({
    array,
    sealedEnv,
    secrets,
    files,
    dependsOn,
  }: Readonly<Record<string, unknown>>) => {
    if (array !== undefined) return limits.arrayRequestBytes;
    return (sealedEnv ?? secrets ?? files ?? dependsOn) === undefined
      ? limits.taskRequestBytes
      : limits.submissionBytes;
  },
};

export const taskEndpoints = {
  'task.submit': defineEndpoint({
    description: 'Submits a task; replies once it is committed.',
    request: submitRequest,
    reply: replyType<{ taskId: string; state: TaskState }>(),
    permission: ({ queue }) => ({ right: 'submit', role: queue }),
    audit: (request, reply) => auditFrequent(reply.taskId ?? request.name),
    webUi: true,
    ...submissionSizeLimits,
  }),
  'task.get': defineEndpoint({
    description: 'Returns a task with its request, state, attempt and history.',
    request: z.strictObject({ taskId }),
    reply: replyType<TaskView>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'task.list': defineEndpoint({
    description: 'Lists the tasks that match a filter, in pages.',
    request: z.strictObject({
      ...taskFilter,
      order: z.enum(['id', 'oldest', 'newest']).default('id').describe('By id, or by submission'),
      after: taskId.optional().describe('The last id of the previous page'),
      limit: z
        .int()
        .min(1)
        .max(limits.listPage)
        .default(100)
        .describe('Maximum number of tasks per page'),
    }),
    /** `warnings` explains why ended tasks may be missing. */
    reply: replyType<{ tasks: TaskView[]; more: boolean; warnings?: readonly string[] }>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
  }),
  'task.search': defineEndpoint({
    description: 'Searches, counts and sorts tasks; returns a range of summary rows.',
    request: searchRequest,
    reply: replyType<SearchReply>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'task.kill': defineEndpoint({
    description: 'Kills a task: SIGTERM, then SIGKILL after the grace period.',
    request: z.strictObject({
      taskId,
      graceSeconds: z.number().min(0).max(3600).optional(),
      elements: z
        .string()
        .max(10_000)
        .refine((text) => parseIndices(text) !== undefined, indicesExpected)
        .optional()
        .describe('For an array: only these elements'),
    }),
    reply: replyType<{ taskId: string; state: TaskState }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: true,
  }),
  /**
   * Applies to the matching tasks that have not ended or, for `retry`, that did not finish. A
   * user's request covers only their own tasks unless it gives an owner, an array, numbers, a
   * search, or a queue that they manage. An operator's request covers all owners unless it selects
   * by name alone.
   */
  'task.bulk': defineEndpoint({
    description: 'Applies one action to all tasks that match a filter or a search.',
    request: z
      .strictObject({
        do: z.enum(['kill', 'hold', 'release', 'change', 'retry']),
        ...taskFilter,
        search: searchQuery
          .optional()
          .describe('A search query instead of the filter; array elements then count individually'),
        dryRun: z.boolean().optional().describe('Only counts the matching tasks'),
        graceSeconds: z.number().min(0).max(3600).optional().describe('Of `kill`'),
        changes: changes.optional().describe('Of `change`'),
        idempotencyKey: submitRequest.shape.idempotencyKey.describe(
          'For `retry`: repeating the request with the same key returns the same tasks',
        ),
      })
      .refine(
        (request) => (request.do === 'change') === (request.changes !== undefined),
        'changes: required for "change", and not allowed otherwise',
      )
      .refine(
        (request) =>
          request.search === undefined ||
          Object.keys(taskFilter).every((field) => !(field in request)),
        'search: cannot be combined with filter fields',
      ),
    /**
     * `taskIds` has the first 1,000 ids (for `retry`, of the new tasks). `skipped` gives the reason
     * for the first skipped task.
     */
    reply: replyType<{
      count: number;
      taskIds: readonly string[];
      leftOut?: { count: number; why: string };
    }>(),
    permission: 'object',
    audit: ({ changes: _, ...request }, { leftOut }) =>
      request.dryRun
        ? undefined
        : auditFrequent(auditSettings({ ...request, leftOut: leftOut?.count }).target),
    webUi: true,
  }),
  /** For an array, retries the elements that did not finish. */
  'task.retry': defineEndpoint({
    description: 'Runs an ended task again, as a new task.',
    request: z.strictObject({
      taskId,
      elements: indices
        .optional()
        .describe('For an array: these elements, whatever their final state'),
      idempotencyKey: submitRequest.shape.idempotencyKey,
    }),
    /** Describes the new task. */
    reply: replyType<{ taskId: string; state: TaskState }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: true,
  }),
  'task.hold': defineEndpoint({
    description: 'Keeps a waiting task from starting until it is released.',
    request: z.strictObject({ taskId }),
    reply: replyType<{ taskId: string; state: TaskState }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: true,
  }),
  'task.release': defineEndpoint({
    description: 'Releases a held task.',
    request: z.strictObject({ taskId }),
    reply: replyType<{ taskId: string; state: TaskState }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: true,
  }),
  /**
   * For an array, changes its waiting elements. For a running task, only the deadline can change.
   */
  'task.change': defineEndpoint({
    description: 'Changes the queue, priority, resources or times of a waiting task.',
    request: z.strictObject({ taskId, changes }),
    reply: replyType<{ taskId: string; state: TaskState }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: true,
  }),
  /** The killed attempt does not count toward the retry limit. */
  'task.requeue': defineEndpoint({
    description: 'Stops a running task and queues it again under the same id.',
    request: z.strictObject({ taskId }),
    reply: replyType<{ taskId: string; state: TaskState }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: true,
  }),
  /**
   * Fails with NOT_RUNNING for a waiting task. After TIMEOUT, the signal may still have been
   * delivered.
   */
  'task.signal': defineEndpoint({
    description: 'Sends a signal to a running task.',
    request: z.strictObject({ taskId, ...signalFields }),
    /** `signalled` counts the ranks or elements that received the signal. */
    reply: replyType<{ taskId: string; signalled: number }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: false,
  }),
  'task.explain': defineEndpoint({
    description: 'Explains the state of a task and what it is waiting for.',
    request: z.strictObject({ taskId }),
    reply: replyType<ExplainReply>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'task.wait': defineEndpoint({
    description: 'Replies when the given tasks have ended or the timeout expires.',
    request: z.strictObject({
      taskIds: z
        .array(taskId)
        .min(1)
        .max(limits.tasksPerWait)
        .describe('Tasks, arrays or elements'),
      any: z
        .boolean()
        .default(false)
        .describe('Replies when the first task has ended, instead of all'),
      timeoutSeconds: z
        .number()
        .min(0)
        .max(3600)
        .default(30)
        .describe(
          "After this time the reply has `ended: false`; set the client's timeout slightly higher",
        ),
    }),
    reply: replyType<WaitReply>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'task.plan': defineEndpoint({
    description: 'Dry run of a submission: where the task would run, or why it would wait.',
    request: submitRequest,
    reply: replyType<PlanReply>(),
    permission: ({ queue }) => ({ right: 'submit', role: queue }),
    audit: 'none',
    webUi: true,
    ...submissionSizeLimits,
  }),
  'task.files': defineEndpoint({
    description: "Returns where a task's agent serves its files, with an access grant.",
    request: z.strictObject({ taskId, rank: rank.describe('For a gang: the rank') }),
    reply: replyType<FileAccess>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: true,
  }),
  'task.inputs': defineEndpoint({
    description:
      "Returns the agents that hold the artifacts of a task's dependencies, with access grants.",
    request: z.strictObject({
      taskId,
      from: z.int().min(0).default(0).describe('`next` of the previous page'),
    }),
    reply: replyType<{ sources: InputSource[]; next?: number }>(),
    permission: 'object',
    audit: 'none',
    webUi: false,
  }),
  'task.attach': defineEndpoint({
    description: "Returns the subject on which a running task's agent accepts input for it.",
    request: z.strictObject({ taskId, rank: rank.describe('For a gang: the rank') }),
    /** protocol/agents/attachment.ts defines the messages on `subject`. */
    reply: replyType<{ taskId: string; attemptId: string; subject: string }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: false,
  }),
  /** Fails with NOT_RUNNING for a waiting task. After TIMEOUT, the command may still have run. */
  'task.exec': defineEndpoint({
    description: 'Runs an additional command in a running task.',
    request: z
      .strictObject({ taskId, rank: rank.describe('For a gang: the rank'), ...execFields })
      .superRefine(validateExecRequest),
    reply: replyType<{ taskId: string; attemptId: string } & ExecReply>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: false,
  }),
  'task.stats': defineEndpoint({
    description: 'Lists the resource usage of the running tasks of all frameworks, in pages.',
    request: statsRequest,
    reply: replyType<{ tasks: TaskStats[]; more: boolean }>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'task.output': defineEndpoint({
    description: "Reads a range of a task's stdout or stderr.",
    request: z.strictObject({
      taskId,
      stream: z.enum(['stdout', 'stderr']).default('stdout'),
      offset: z.int().min(0).default(0),
      length: z.int().min(1).max(limits.outputChunkBytes).default(limits.outputChunkBytes),
      rank: rank.describe('For a gang: the rank'),
      attempt: z.int().min(1).optional().describe('The attempt number, from 1; default: the last'),
    }),
    /**
     * `size` is the total length. `offset` exceeds the requested one if the bytes in between were
     * dropped.
     */
    reply: replyType<{
      data?: string | Uint8Array;
      dataBase64?: string;
      offset: number;
      size: number;
    }>(),
    permission: 'object',
    audit: 'none',
    webUi: true,
  }),
  'task.usage': defineEndpoint({
    description: 'Returns the resource usage of ended tasks, by owner and day.',
    request: z.strictObject({
      sinceMs: z.number().optional().describe('Starts with the day (UTC) that contains this time'),
      untilMs: z.number().optional().describe('Only days that begin before this time'),
      owner: z.string().optional().describe("Only this owner's usage"),
    }),
    /** Sorted by day. If `more` is set, request the rest starting with the next day. */
    reply: replyType<{ usage: UsageRow[]; more: boolean }>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'task.history': defineEndpoint({
    description: 'Returns the status of the replicas of the task history.',
    request: z.strictObject({
      acceptLoss: z
        .boolean()
        .default(false)
        .describe(
          'Continues without the records that the leader lacks; their idempotency keys may run again',
        ),
    }),
    reply: replyType<HistoryView>(),
    permission: ({ acceptLoss }) => (acceptLoss ? { right: 'operate' } : undefined),
    audit: (request) => (request.acceptLoss ? auditSettings(request) : undefined),
    webUi: false,
  }),
  /**
   * While the lease is renewed, new output is published on `mz.task.logs.<taskId>.<stream>`,
   * starting at the offsets in the reply.
   */
  'task.follow': defineEndpoint({
    description: 'Takes or renews a lease on the live output of a task.',
    request: z.strictObject({
      taskId,
      rank: rank.describe('For a gang: the rank; ranks above 0 are published as `<taskId>_<rank>`'),
    }),
    reply: replyType<{
      taskId: string;
      leaseMs: number;
      stdoutOffset: number;
      stderrOffset: number;
    }>(),
    permission: 'object',
    audit: 'none',
    webUi: true,
  }),
};

export const taskRequests = requestSchemas(taskEndpoints);
export type TaskReplies = EndpointReplies<typeof taskEndpoints>;

export const agentInputEndpoints = {
  'agent.ask.inputs': defineEndpoint({
    ...taskEndpoints['task.inputs'],
    description:
      'Like `task.inputs`, for the agent of a joined host that is about to start the task.',
    permission: 'agent',
  }),
};

export type TaskRequestName = keyof typeof taskRequests;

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
  /** For a gang, by rank. The fields above then cover all ranks, and name the agent of rank 0. */
  readonly parts?: readonly RankView[];
}
export interface RankView extends HealthView {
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
/** The number of array elements in each state. */
export interface ArrayView {
  readonly elements: number;
  readonly waiting: number;
  readonly running: number;
  readonly finished: number;
  /** Failed or killed. */
  readonly unfinished: number;
  /**
   * The number of leading elements that have been created or skipped. The rest have no task record
   * yet.
   */
  readonly passed: number;
  readonly unfinishedIndices?: string;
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
export interface TaskView {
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
  readonly payload?: PayloadView;
  /** Set if the task was submitted with `notify`. */
  readonly notification?: NotificationView;
  readonly submittedAtMs: number;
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
export interface SubmitReply {
  readonly taskId: string;
  /** Absent when an idempotency key finds a task that has already moved to the history. */
  readonly number?: number;
  readonly state: TaskState;
}
export interface ExplainReply {
  readonly taskId: string;
  readonly state: TaskState;
  /** One human-readable sentence that explains the task's state. */
  readonly why: string;
  /** Set if the task is waiting for something. */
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
    /** The required outcome. */
    readonly when: DependencyEnd;
    readonly elements?: string | undefined;
  }[];
  /** The number of agents that were considered. */
  readonly agentsSeen?: number;
  /** The number of agents that each reason excludes. */
  readonly ruledOut?: readonly { readonly reason: string; readonly agents: number }[];
  /** Up to 20 agents that come closest to fitting, with what each lacks. */
  readonly agents?: readonly {
    readonly agentId: string;
    readonly hostname: string;
    readonly lacks: readonly string[];
  }[];
  /** The number of agents that were not considered because they are drained. */
  readonly agentsDrained?: number;
  /**
   * The number of requests ahead of this one, in all roles. Under drf and capacity, only the next
   * request of each other role counts.
   */
  readonly ahead?: number;
  /** The first 5 of those requests, as task ids or FRAMEWORK/REQUEST. */
  readonly before?: readonly { readonly id: string; readonly role: string }[];
  /** A human-readable hint on what would let the task run. */
  readonly remedy?: string;
  /** The required working directory, if any, and the agents known to have it. */
  readonly directory?: { readonly path: string; readonly agents: readonly string[] };
  /** The gang would not fit on the current agents even if they were idle. */
  readonly never?: true;
}
/** The result of a dry run: what would happen if the request were submitted now. */
export interface PlanReply extends Omit<ExplainReply, 'taskId' | 'state'> {
  readonly runsNow: boolean;
  /** The agent on which the task would be placed. */
  readonly agentId?: string;
  readonly hostname?: string;
}
/**
 * Published on `mz.task.events.<taskId>` for every committed change of state, health or readiness,
 * and for a rejected submission that had no reply subject.
 */
export interface TaskEvent extends Pick<HealthView, 'healthy' | 'ready'> {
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
  readonly exitCode?: number;
  readonly signal?: string;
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
