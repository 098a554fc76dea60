/**
 * The scheduler API between frameworks and the leading master: the calls and events (framework-events.ts) of Mesos' v1
 * API (include/mesos/v1/scheduler/scheduler.proto) in the JSON mapping of protocol buffers, with
 * enums by name, bytes in base64 and ids as `{value}`. As in Mesos, unknown fields are ignored.
 *
 * Extensions to Mesos:
 *
 * `SUBSCRIBE` names an unused inbox for the events in `events`, and returns a `stream_id` that
 * every other call must carry, like `Mesos-Stream-Id` over HTTP. If the inbox's last token is a
 * counter, a SUBSCRIBE with a lower number than an earlier one is rejected as stale.
 *
 * Events carry a consecutive `sequence`; a framework that detects a gap resubscribes with the same
 * id. Calls may carry an increasing `sequence`, which the master uses to discard duplicates.
 *
 * `REQUEST` may include `id`, `role`, `priority` and `constraints`. The allocator then
 * queues the request, and an offer lists the requests that it satisfies in `requests`.
 *
 * `EXPLAIN`, `READ_OUTPUT`, `FOLLOW_OUTPUT` and `ATTACH` query a task or request. `EXEC` runs a
 * command inside a running task, like `mz.task.exec`. `SIGNAL` signals a running task, and replies
 * once its agent has done so.
 */

import { z } from 'zod';
import { limits } from '../core/limits.ts';
import { constraints } from '../resources/constraints.ts';
import { mesosResources, roleName } from '../resources/mesos-resources.ts';
import { volumeName } from '../resources/volumes.ts';
import { type ExecReply, execFields, validateExecRequest } from '../tasks/exec-api.ts';
import { outputNames } from '../tasks/spec/process-settings.ts';
import { id, idValue, nanoseconds, signalFields } from '../tasks/spec/task-info.ts';
import type { TaskReplies } from '../tasks/task-api.ts';
import { gang } from '../tasks/task-request.ts';
import type { ExplainReply } from '../tasks/task-views.ts';
import { messageData } from './executor-api.ts';
import {
  frameworkDescription,
  frameworkId,
  NOT_BOTH,
  roleNames,
  withoutInfinity,
} from './framework-info.ts';
import { operation } from './operation-api.ts';

export { type TaskInfo, taskInfo } from '../tasks/spec/task-info.ts';
export { type FrameworkInfo, frameworkInfo, getFrameworkRoles } from './framework-info.ts';

/** A framework capability: the framework is offered only what it has requested with REQUEST. */
export const REQUESTED_OFFERS = 'REQUESTED_OFFERS';
/** A framework capability: the framework is also offered the cpus that agents can lend. */
export const REVOCABLE_RESOURCES = 'REVOCABLE_RESOURCES';

const filters = z.object({
  /** As in Mesos, a negative value selects the master's default, and large values are capped. */
  refuse_seconds: z.preprocess(withoutInfinity, z.number()).optional(),
});
export type Filters = z.output<typeof filters>;

/** A request for resources. Without an `id` it is only a hint, and has no effect. */
const request = z.object({
  id: idValue.optional(),
  agent_id: id.optional(),
  resources: mesosResources.optional(),
  /** The number of arbitrary ports, which `resources` cannot express. */
  port_count: z.int().min(0).max(1000).default(0),
  /**
   * Amounts that default according to the agent's size. The offer contains the resulting values.
   */
  unnamed: z.object({ cpus: z.boolean(), mem: z.boolean() }).optional(),
  /** Restricts the request to the agent that has these volumes (`mz.volume.create`). */
  volumes: z.array(volumeName).max(limits.volumesPerTask).optional(),
  /** A synonym of `role`, as in task requests. */
  queue: z.string().min(1).max(128).optional(),
  role: roleName.optional(),
  /**
   * The submitting user, for per-user quotas. For a user's framework it is always the framework's
   * owner.
   */
  user: z.string().min(1).max(128).optional(),
  /** The account that the task will run as. An agent without root accepts only its own. */
  account: z.string().min(1).max(256).optional(),
  /** Requests of the same kind count together for the constraints `unique` and `atMost`. */
  kind: z.string().min(1).max(256).optional(),
  placement: z.enum(['pack', 'spread']).optional(),
  /** Requires an idle agent, and allocates all its cpus and memory. */
  exclusive: z.boolean().optional(),
  /**
   * Bundled frameworks only. Other frameworks build a gang by accepting offers of several agents.
   */
  gang: gang.optional(),
  /** The `max_completion_time` that the task will have. It lets the request backfill. */
  time_limit_seconds: z.number().positive().optional(),
  priority: z.int().min(-1_000_000).max(1_000_000).default(0),
  constraints,
});
export type ResourcesRequest = z.output<typeof request>;

/**
 * No roles means all roles of the framework. Mesos' documentation writes a single one as `role`.
 */
const roleSelection = z
  .object({ role: roleName.optional(), roles: roleNames.optional() })
  .refine(({ role, roles }) => role === undefined || roles === undefined, NOT_BOTH)
  .transform(({ role, roles }) => ({ roles: role === undefined ? roles : [role] }));

const inverseAnswer = z.object({
  inverse_offer_ids: z.array(id).max(1000),
  filters: filters.optional(),
});
const taskReference = z.object({ task_id: id, agent_id: id.optional() });
const operationReference = z.object({ operation_id: id, agent_id: id.optional() });
const executorReference = z.object({ executor_id: id, agent_id: id });
/** The fields of every call except SUBSCRIBE. */
const subscribed = {
  framework_id: frameworkId,
  stream_id: z.string().min(1).max(128),
  sequence: z.int().min(1).optional(),
};

export const frameworkCall = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('SUBSCRIBE'),
    framework_id: frameworkId.optional(),
    subscribe: frameworkDescription,
    /** An inbox of the framework's connection, used only for this subscription. */
    events: z.string().min(1).max(256),
  }),
  /** Replaces the whole framework info. User, checkpoint and principal cannot change. */
  z.object({
    type: z.literal('UPDATE_FRAMEWORK'),
    ...subscribed,
    update_framework: frameworkDescription,
  }),
  z.object({ type: z.literal('TEARDOWN'), ...subscribed }),
  z.object({
    type: z.literal('ACCEPT'),
    ...subscribed,
    accept: z.object({
      offer_ids: z.array(id).min(1).max(1000),
      operations: z.array(operation).max(1000).default([]),
      filters: filters.optional(),
    }),
  }),
  z.object({
    type: z.literal('DECLINE'),
    ...subscribed,
    decline: z.object({ offer_ids: z.array(id).min(1).max(1000), filters: filters.optional() }),
  }),
  z.object({
    type: z.literal('ACCEPT_INVERSE_OFFERS'),
    ...subscribed,
    accept_inverse_offers: inverseAnswer,
  }),
  z.object({
    type: z.literal('DECLINE_INVERSE_OFFERS'),
    ...subscribed,
    decline_inverse_offers: inverseAnswer,
  }),
  z.object({ type: z.literal('REVIVE'), ...subscribed, revive: roleSelection.optional() }),
  z.object({ type: z.literal('SUPPRESS'), ...subscribed, suppress: roleSelection.optional() }),
  z.object({
    type: z.literal('KILL'),
    ...subscribed,
    kill: taskReference.extend({
      kill_policy: z.object({ grace_period: nanoseconds.optional() }).optional(),
      /** The framework will run the task again. Only the task's `endReport` shows it. */
      requeues: z.boolean().optional(),
    }),
  }),
  z.object({ type: z.literal('SHUTDOWN'), ...subscribed, shutdown: executorReference }),
  z.object({
    type: z.literal('MESSAGE'),
    ...subscribed,
    message: executorReference.extend({ data: messageData }),
  }),
  z.object({
    type: z.literal('ACKNOWLEDGE'),
    ...subscribed,
    acknowledge: z.object({ agent_id: id.optional(), task_id: id, uuid: z.base64().max(64) }),
  }),
  z.object({
    type: z.literal('RECONCILE'),
    ...subscribed,
    /** An empty list reconciles all non-terminal tasks (implicit reconciliation). */
    reconcile: z.object({ tasks: z.array(taskReference).max(10_000).default([]) }),
  }),
  z.object({
    type: z.literal('ACKNOWLEDGE_OPERATION_STATUS'),
    ...subscribed,
    acknowledge_operation_status: operationReference.extend({ uuid: z.base64().max(64) }),
  }),
  z.object({
    type: z.literal('RECONCILE_OPERATIONS'),
    ...subscribed,
    /** An empty list reconciles all operations with an unacknowledged status. */
    reconcile_operations: z.object({
      operations: z.array(operationReference).max(10_000).default([]),
    }),
  }),
  z.object({
    type: z.literal('REQUEST'),
    ...subscribed,
    request: z.object({
      requests: z.array(request).max(1000).default([]),
      /** The ids of the requests to withdraw. */
      withdraw: z.array(idValue).max(1000).default([]),
    }),
  }),
  z.object({
    type: z.literal('EXPLAIN'),
    ...subscribed,
    /** Explains a pending request, a launched task, or the placement of a hypothetical request. */
    explain: z.object({
      request_id: idValue.optional(),
      task_id: id.optional(),
      request: request.optional(),
      /**
       * With `request_id`: skips computing the queue position, which visits every request ahead.
       */
      skip_queue_position: z.boolean().optional(),
    }),
  }),
  z.object({
    type: z.literal('READ_OUTPUT'),
    ...subscribed,
    read_output: z.object({
      task_id: id,
      /**
       * Required after the terminal update has been acknowledged. The agent keeps the output for a
       * while.
       */
      agent_id: id.optional(),
      stream: z.enum(outputNames).default('stdout'),
      offset: z.int().min(0).default(0),
      length: z.int().min(1).max(limits.outputChunkBytes).default(limits.outputChunkBytes),
    }),
  }),
  z.object({
    type: z.literal('FOLLOW_OUTPUT'),
    ...subscribed,
    follow_output: taskReference,
  }),
  z.object({
    type: z.literal('ATTACH'),
    ...subscribed,
    attach: taskReference,
  }),
  z.object({
    type: z.literal('EXEC'),
    ...subscribed,
    exec: z.object({ task_id: id, ...execFields }).superRefine(validateExecRequest),
  }),
  z.object({
    type: z.literal('SIGNAL'),
    ...subscribed,
    signal: z.object({ task_id: id, ...signalFields }),
  }),
]);
export type FrameworkCall = z.output<typeof frameworkCall>;
/** A call in which fields with defaults may be omitted. */
export type FrameworkCallInput = z.input<typeof frameworkCall>;
export type CallType = FrameworkCall['type'];
type CallByType<Type extends CallType> = Extract<FrameworkCall, { type: Type }>;
export type AcceptCall = CallByType<'ACCEPT'>;

/**
 * The reply to each call. Other calls return `{}` when accepted, and their outcome arrives as
 * events.
 */
export interface CallReplies {
  readonly SUBSCRIBE: {
    readonly framework_id: { readonly value: string };
    readonly stream_id: string;
  };
  /** `summary` is absent if there is nothing to add to the task's state. */
  readonly EXPLAIN: Partial<Omit<ExplainReply, 'taskId' | 'state'>> & {
    /** Where a hypothetical request would be placed. */
    readonly would_run_on?: { readonly agentId: string; readonly hostname: string };
    /** The hosts on which a hypothetical request would run, now or at its expected start. */
    readonly expectedHosts?: readonly string[];
  };
  /**
   * Has `data` in MessagePack, and in JSON if the bytes are valid UTF-8; otherwise `dataBase64`.
   */
  readonly READ_OUTPUT: TaskReplies['output'];
  /** The output is published on `mz.task.logs.<topic>.<stream>`. */
  readonly FOLLOW_OUTPUT: {
    readonly topic: string;
    readonly lease_ms: number;
    readonly stdout_offset: number;
    readonly stderr_offset: number;
  };
  /** The subject on which the task's agent receives the messages of an attached client. */
  readonly ATTACH: { readonly subject: string };
  readonly EXEC: ExecReply;
}
export type CallReply<Type extends CallType> = Type extends keyof CallReplies
  ? CallReplies[Type]
  : Record<string, never>;
