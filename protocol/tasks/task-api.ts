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
import { sourceFields } from '../sources/fields.ts';
import { parseIndices } from './arrays/index-ranges.ts';
import {
  type ExecReply,
  execFields,
  statsRequest,
  type TaskStats,
  validateExecRequest,
} from './exec-api.ts';
import type { HistoryView, UsageRow } from './history-api.ts';
import { holdCauses } from './hold-causes.ts';
import { parseSubmission } from './parse-submission.ts';
import { outputNames } from './spec/process-settings.ts';
import type { FileAccess, InputSource } from './spec/task-files.ts';
import { signalFields } from './spec/task-info.ts';
import type { WaitReply } from './task-completion.ts';
import { type EndsReply, endsRequest } from './task-ends.ts';
import { changes, indices, indicesExpected, submitRequest, taskId } from './task-request.ts';
import {
  listRequest,
  type SearchReply,
  searchQuery,
  searchRequest,
  taskFilter,
} from './task-search.ts';
import type { TaskState } from './task-states.ts';
import type { ExplainReply, PlanReply, TaskView } from './task-views.ts';

const rank = z
  .int()
  .min(0)
  .max(limits.ranksPerTask - 1)
  .default(0);

const retrySourceFields = {
  source: sourceFields.source.describe('For a retry: the new task runs in a copy of this source'),
  install: sourceFields.install.describe("For a retry: replaces the task's `install`"),
};

/** Only array values, dependencies, inputs and payloads (environment, secrets, files) may exceed the usual request size. */
const submissionSizeLimits = {
  maxBytes: limits.arrayRequestBytes,
  maxBytesFor: ({
    array,
    sealedEnv,
    secrets,
    files,
    dependsOn,
    input,
  }: Readonly<Record<string, unknown>>) => {
    if (array !== undefined) return limits.arrayRequestBytes;
    return (sealedEnv ?? secrets ?? files ?? dependsOn ?? input) === undefined
      ? limits.taskRequestBytes
      : limits.submissionBytes;
  },
};

/** A call needs none, because its function says who may call it. */
function toSubmitGrant(request: { function?: string | undefined; queue: string }) {
  return request.function === undefined
    ? ({ right: 'submit', role: request.queue } as const)
    : undefined;
}

export const taskEndpoints = {
  'task.submit': defineEndpoint({
    description: 'Submits a task; replies once it is committed.',
    request: submitRequest,
    parse: parseSubmission,
    /**
     * `number` is absent if an idempotency key finds a task that has moved to the history. With
     * `keepsMarker`, a host still has to see the marker file, and its agent removes it. `warning`
     * says that the task was accepted although no host has its directory or account yet, or although
     * a `{}` in its command is not replaced.
     */
    reply: replyType<{
      taskId: string;
      number?: number;
      state: TaskState;
      keepsMarker?: boolean;
      warning?: string;
    }>(),
    permission: toSubmitGrant,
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
    request: listRequest,
    /** `warnings` explains why ended tasks may be missing. With `fields`, see `TaskWith`. */
    reply: replyType<{
      tasks: TaskView[];
      more: boolean;
      warnings?: readonly string[];
      /** With `numbers`: the leader's time, by which a client can judge the ages of these tasks. */
      nowMs?: number;
    }>(),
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
        do: z.enum(['kill', 'hold', 'release', 'change', 'retry', 'requeue']),
        ...taskFilter,
        search: searchQuery
          .optional()
          .describe('A search query instead of the filter; array elements then count individually'),
        cause: z
          .enum(holdCauses)
          .optional()
          .describe('Only the tasks that the cluster holds for this cause'),
        dryRun: z.boolean().optional().describe('Only counts the matching tasks'),
        graceSeconds: z.number().min(0).max(3600).optional().describe('Of `kill`'),
        changes: changes.optional().describe('Of `change`; optional for `retry`'),
        ...retrySourceFields,
        idempotencyKey: submitRequest.shape.idempotencyKey.describe(
          'For `retry`: repeating the request with the same key returns the same tasks',
        ),
      })
      .refine(
        (request) =>
          request.do === 'retry' || (request.do === 'change') === (request.changes !== undefined),
        'changes: required for "change", optional for "retry", and not allowed otherwise',
      )
      .refine(
        (request) => request.do === 'retry' || (request.source ?? request.install) === undefined,
        'source and install: only for "retry"',
      )
      .refine(
        (request) =>
          request.search === undefined ||
          Object.keys(taskFilter).every((field) => !(field in request)),
        'search: cannot be combined with filter fields',
      )
      .refine(
        ({ cause, array, do: action }) =>
          cause === undefined || (action !== 'retry' && array === undefined),
        'cause: cannot be combined with "retry" or with array',
      )
      .refine(
        ({ do: action, search, cause }) =>
          action !== 'requeue' || (search !== undefined && cause === undefined),
        'do: "requeue" takes a search, and no cause',
      ),
    /**
     * `taskIds` has the first 1,000 ids (for `retry`, of the new tasks). `skipped` gives the reason
     * for the first skipped task.
     */
    reply: replyType<{
      count: number;
      taskIds: readonly string[];
      skipped?: { count: number; reason: string };
      /** For a retry: how many tasks and elements were left out, because they have one. */
      alreadyRetried?: number;
      /** The services whose tasks matched. They are affected only if `numbers` names them. */
      sparedServices?: readonly string[];
    }>(),
    permission: 'object',
    audit: ({ changes, source, install, ...request }, { skipped }) =>
      request.dryRun
        ? undefined
        : auditFrequent(auditSettings({ ...request, skipped: skipped?.count }).target),
    webUi: true,
  }),
  /** For an array, retries the elements that did not finish, unless their retry is under way or has. */
  'task.retry': defineEndpoint({
    description: 'Runs an ended task again, as a new task.',
    request: z.strictObject({
      taskId,
      elements: indices
        .optional()
        .describe('For an array: these elements, whatever their final state'),
      changes: changes.optional().describe('As for `task.change`; they apply to the new task'),
      ...retrySourceFields,
      idempotencyKey: submitRequest.shape.idempotencyKey,
    }),
    /** Describes the new task, and how many elements it skips. */
    reply: replyType<{ taskId: string; state: TaskState; alreadyRetried?: number }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: true,
  }),
  'task.hold': defineEndpoint({
    description: 'Keeps a waiting task from starting until it is released.',
    request: z.strictObject({
      taskId,
      ownerMayRelease: z
        .boolean()
        .optional()
        .describe("By default, only operators and role managers may release another user's hold"),
    }),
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
   * A running task accepts only `name`, `labels`, `requeue`, `deadlineAtMs` and `timeoutSeconds`,
   * which only operators and managers of its role may raise. For an array, changes its elements.
   */
  'task.change': defineEndpoint({
    description: 'Changes the request of a waiting task, or the name and times of a running one.',
    request: z.strictObject({ taskId, changes }),
    reply: replyType<{ taskId: string; state: TaskState }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: true,
  }),
  /** The killed attempt does not count toward the retry limit. */
  'task.requeue': defineEndpoint({
    description: 'Stops a running task and queues it again under the same id.',
    request: z.strictObject({
      taskId,
      held: z.boolean().optional().describe('The task then waits until it is released'),
      evenIfEnded: z
        .boolean()
        .optional()
        .describe('Also runs a task again that has ended and is not yet archived'),
      waitsForAgents: z
        .boolean()
        .optional()
        .describe(
          'Does not end the wait for an unreachable agent, on which the task may still run',
        ),
    }),
    reply: replyType<{ taskId: string; state: TaskState }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: true,
  }),
  /** For operators and managers of the task's role. The task keeps its resources. */
  'task.suspend': defineEndpoint({
    description:
      "Stops a running task's processes and the clock of its time limit, or resumes them.",
    request: z.strictObject({
      taskId,
      suspended: z.boolean().default(true).describe('False resumes the task'),
    }),
    reply: replyType<{ taskId: string; state: TaskState }>(),
    permission: 'object',
    audit: auditSettings,
    webUi: true,
  }),
  'task.payload': defineEndpoint({
    description: 'Returns one of the `files` that a task was submitted with.',
    request: z.strictObject({ taskId, path: z.string().max(limits.pathBytes) }),
    reply: replyType<{ dataBase64: string }>(),
    permission: 'object',
    audit: auditTaskId,
    webUi: false,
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
    description:
      'Replies when the given tasks have ended, with their reports and labels, or when the timeout expires.',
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
      onlyEnded: z
        .boolean()
        .optional()
        .describe(
          'Leaves out the tasks that have not ended, and those whose results have no room: ask for them again',
        ),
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
  'task.ends': defineEndpoint({
    description: 'Returns the ends of tasks after a position, in commit order and in pages.',
    request: endsRequest,
    reply: replyType<EndsReply>(),
    permission: ({ owner }, user) => ((owner ?? user) === user ? undefined : { right: 'operate' }),
    audit: 'none',
    webUi: false,
  }),
  'task.account': defineEndpoint({
    description:
      "Returns the Unix account of the caller's tasks, unless that is their agent's own.",
    request: z.strictObject({}),
    reply: replyType<{ account?: string | undefined }>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
  }),
  'task.plan': defineEndpoint({
    description: 'Dry run of a submission: where the task would run, or why it would wait.',
    request: submitRequest,
    parse: parseSubmission,
    reply: replyType<PlanReply>(),
    permission: toSubmitGrant,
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
    description: "Reads a range of a task's stdout, stderr or report.",
    request: z.strictObject({
      taskId,
      stream: z.enum(outputNames).default('stdout'),
      offset: z.int().min(0).default(0),
      length: z.int().min(1).max(limits.outputChunkBytes).default(limits.outputChunkBytes),
      rank: rank.describe('For a gang: the rank'),
      attempt: z.int().min(1).optional().describe('The attempt number, from 1; default: the last'),
    }),
    /**
     * `size` is the total length. `offset` exceeds the requested one if the bytes in between were
     * dropped. If much remains, `access` lets the caller read it from the agent. `mayHaveGap` says that
     * a restart of the container's engine may have discarded a part, which `size` does not count.
     */
    reply: replyType<{
      data?: string | Uint8Array;
      dataBase64?: string;
      offset: number;
      size: number;
      mayHaveGap?: true;
      access?: FileAccess;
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
  'agent.request.inputs': defineEndpoint({
    ...taskEndpoints['task.inputs'],
    description:
      'Like `task.inputs`, for the agent of a joined host that is about to start the task.',
    permission: 'agent',
  }),
};

export type TaskRequestName = keyof typeof taskRequests;
