/**
 * What frameworks and the leading master say to each other: the calls and events of Mesos' scheduler API by their v1
 * names and fields (include/mesos/v1/scheduler/scheduler.proto), in the JSON form of protocol buffers: enums by name,
 * bytes in base64, ids as `{value}`. Unknown fields are ignored, as Mesos does.
 *
 * What Mesos does not have, and frameworks may leave alone:
 * - `SUBSCRIBE` names in `events` the inbox that gets the events, one that was not used before, and is answered with a
 *   `stream_id` (who subscribes again may count in the last token of the inbox: a number that comes behind a greater one
 *   is late, and refused); every other call carries it, as HTTP clients of Mesos do with `Mesos-Stream-Id`.
 * - Events carry `sequence`, which grows by one: who misses one subscribes again under the same id. Calls may carry one
 *   that grows from call to call of a subscription: a call that the network delivers twice is then carried out once.
 * - `REQUEST` may say more of what is wanted (`id`, `queue`, `priority`, `order`, `constraints`): the allocator then
 *   keeps it in its queues, and an offer says in `requests` which of them it is for.
 * - `EXPLAIN`, `READ_OUTPUT`, `FOLLOW_OUTPUT` and `ATTACH` ask about a task or a request, and are answered.
 * - `EXEC` runs a further command inside a running task, with the fields and the answer of `mz.task.exec`.
 * - `SIGNAL` sends a signal to a running task, and is answered when its agent has done so.
 */

import { z } from 'zod';
import type { CheckStatus } from '../agents/check-results.ts';
import { checkExec, type ExecReply, execFields } from '../agents/inside-api.ts';
import { volumeName } from '../agents/volume-api.ts';
import { limits } from '../core/limits.ts';
import type { MesosAttribute, MesosResource } from '../resources/entries.ts';
import { mesosResources, roleName } from '../resources/entries.ts';
import type { ContainerStatus } from '../tasks/spec/container-info.ts';
import { id, idValue, nanoseconds, signalFields } from '../tasks/spec/task-info.ts';
import type { ExplainReply, TaskReplies, Used } from '../tasks/task-api.ts';
import { gang } from '../tasks/task-request.ts';
import type { TaskReason, TaskState } from '../tasks/task-states.ts';
import { constraints } from './constraints.ts';
import { messageData, type StatusDetails } from './executor-api.ts';
import {
  frameworkDescription,
  frameworkId,
  NOT_BOTH,
  roleNames,
  withoutInfinity,
} from './framework-info.ts';
import { type OperationStatus, operation } from './operation-api.ts';

export { type TaskInfo, taskInfo } from '../tasks/spec/task-info.ts';
export { type FrameworkInfo, frameworkInfo, rolesOf } from './framework-info.ts';

/** Only what the framework asked for by REQUEST is offered to it. */
export const REQUESTED_OFFERS = 'REQUESTED_OFFERS';

const filters = z.object({
  /** As in Mesos a negative number stands for the master's default, and more than its greatest for that. */
  refuse_seconds: z.preprocess(withoutInfinity, z.number()).optional(),
});
export type Filters = z.output<typeof filters>;

/** Resources that the framework waits for. Without `id` it is a hint, which changes nothing. */
const request = z.object({
  id: idValue.optional(),
  agent_id: id.optional(),
  resources: mesosResources.optional(),
  /** How many ports, of whatever numbers; `resources` cannot say that. */
  port_count: z.int().min(0).max(1000).default(0),
  /** Amounts that depend on the agent (resources/unnamed.ts); the offer says what they came to. */
  unnamed: z.object({ cpus: z.boolean(), mem: z.boolean() }).optional(),
  /** On the agent that has these, of `mz.volume.create`. */
  volumes: z.array(volumeName).max(limits.volumesPerTask).optional(),
  /** The same as `role`, by its former name. */
  queue: z.string().min(1).max(128).optional(),
  role: roleName.optional(),
  /** Who has submitted it: for bounds that roles have for each user. Of a user's framework it is always its owner. */
  user: z.string().min(1).max(128).optional(),
  /** That its task will run as: an agent without root takes only its own. */
  account: z.string().min(1).max(256).optional(),
  /** For the constraints `unique` and `atMost`: what counts as the same. */
  kind: z.string().min(1).max(256).optional(),
  placement: z.enum(['pack', 'spread']).optional(),
  /** On an empty agent, with all its cpus and memory. */
  exclusive: z.boolean().optional(),
  /** Of the bundled frameworks: others accept offers of several agents. */
  gang: gang.optional(),
  priority: z.int().min(-1_000_000).max(1_000_000).default(0),
  /** Smaller goes first within a priority: of the bundled frameworks. Others stand behind all that came before them. */
  order: z.int().min(0).default(0),
  constraints,
});
export type ResourcesRequest = z.output<typeof request>;

/** Without any: all of the framework. Mesos' documentation writes a single one as `role`. */
const someRoles = z
  .object({ role: roleName.optional(), roles: roleNames.optional() })
  .refine(({ role, roles }) => role === undefined || roles === undefined, NOT_BOTH)
  .transform(({ role, roles }) => ({ roles: role === undefined ? roles : [role] }));

const inverseAnswer = z.object({
  inverse_offer_ids: z.array(id).max(1000),
  filters: filters.optional(),
});
/** A bundled framework says for whom it asks; others ask for their owner. */
const visitor = z.string().optional();
const taskReference = z.object({ task_id: id, agent_id: id.optional() });
const operationReference = z.object({ operation_id: id, agent_id: id.optional() });
const executorReference = z.object({ executor_id: id, agent_id: id });
/** In every call but SUBSCRIBE. */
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
    /** Inbox of the framework's connection, for this subscription alone. */
    events: z.string().min(1).max(256),
  }),
  /** The whole description again; user, checkpoint and principal stay what they are. */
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
  z.object({ type: z.literal('REVIVE'), ...subscribed, revive: someRoles.optional() }),
  z.object({ type: z.literal('SUPPRESS'), ...subscribed, suppress: someRoles.optional() }),
  z.object({
    type: z.literal('KILL'),
    ...subscribed,
    kill: taskReference.extend({
      kill_policy: z.object({ grace_period: nanoseconds.optional() }).optional(),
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
    /** Empty: all that has not ended. */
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
    /** Empty: all whose status is not acknowledged. */
    reconcile_operations: z.object({
      operations: z.array(operationReference).max(10_000).default([]),
    }),
  }),
  z.object({
    type: z.literal('REQUEST'),
    ...subscribed,
    request: z.object({
      requests: z.array(request).max(1000).default([]),
      /** Ids of requests that are not wanted any more. */
      withdraw: z.array(idValue).max(1000).default([]),
    }),
  }),
  z.object({
    type: z.literal('EXPLAIN'),
    ...subscribed,
    /** Of a request that waits, of a launched task, or of a request that is not made: where would it go? */
    explain: z.object({
      request_id: idValue.optional(),
      task_id: id.optional(),
      request: request.optional(),
      /** With `request_id`: those ahead of it are not counted, which costs a look at each. */
      without_place: z.boolean().optional(),
    }),
  }),
  z.object({
    type: z.literal('READ_OUTPUT'),
    ...subscribed,
    read_output: z.object({
      task_id: id,
      /** Needed once the end of the task is acknowledged: the agent keeps the output for a while. */
      agent_id: id.optional(),
      stream: z.enum(['stdout', 'stderr']).default('stdout'),
      offset: z.int().min(0).default(0),
      length: z.int().min(1).max(limits.outputChunkBytes).default(limits.outputChunkBytes),
    }),
  }),
  z.object({
    type: z.literal('FOLLOW_OUTPUT'),
    ...subscribed,
    /** A bundled framework says under which name and for which owners the output is published; others are told in the answer. */
    follow_output: z.object({
      task_id: id,
      agent_id: id.optional(),
      listeners: z.array(z.string()).optional(),
      topic: z
        .string()
        .regex(/^[A-Za-z0-9][A-Za-z0-9_-]{0,127}$/)
        .optional(),
    }),
  }),
  z.object({ type: z.literal('ATTACH'), ...subscribed, attach: taskReference.extend({ visitor }) }),
  z.object({
    type: z.literal('EXEC'),
    ...subscribed,
    exec: z.object({ task_id: id, visitor, ...execFields }).superRefine(checkExec),
  }),
  z.object({
    type: z.literal('SIGNAL'),
    ...subscribed,
    signal: z.object({ task_id: id, ...signalFields }),
  }),
]);
export type FrameworkCall = z.output<typeof frameworkCall>;
/** As a framework may write it, with defaults left out. */
export type FrameworkCallInput = z.input<typeof frameworkCall>;
export type CallType = FrameworkCall['type'];
type CallOf<Type extends CallType> = Extract<FrameworkCall, { type: Type }>;
export type AcceptCall = CallOf<'ACCEPT'>;

/** What a call is answered with; `{}` says that it was taken, what comes of it is told by events. */
export interface CallReplies {
  readonly SUBSCRIBE: {
    readonly framework_id: { readonly value: string };
    readonly stream_id: string;
  };
  /** Without `why` there is nothing to be said beyond the task's state. */
  readonly EXPLAIN: Partial<Omit<ExplainReply, 'taskId' | 'state'>> & {
    /** Where a request that is not made would go. */
    readonly would_run_on?: { readonly agentId: string; readonly hostname: string };
  };
  /** `data` in MessagePack, and in JSON where the bytes are UTF-8; else `dataBase64`. */
  readonly READ_OUTPUT: TaskReplies['output'];
  /** The output is published on `mz.task.logs.<topic>.<stream>`. */
  readonly FOLLOW_OUTPUT: {
    readonly topic: string;
    readonly lease_ms: number;
    readonly stdout_offset: number;
    readonly stderr_offset: number;
  };
  /** On `subject` the task's agent hears its input, as protocol/agents/attachment.ts has it. */
  readonly ATTACH: { readonly subject: string };
  readonly EXEC: ExecReply;
}
export type CallReply<Type extends CallType> = Type extends keyof CallReplies
  ? CallReplies[Type]
  : Record<string, never>;

interface Value {
  readonly value: string;
}

export interface Offer {
  readonly id: Value;
  readonly framework_id: Value;
  readonly agent_id: Value;
  readonly hostname: string;
  readonly resources: readonly MesosResource[];
  readonly attributes: readonly MesosAttribute[];
  /** Those of the framework that are there: their resources are not needed again. */
  readonly executor_ids?: readonly Value[];
  readonly unavailability?: InverseOffer['unavailability'];
  /** The role in which it is offered. */
  readonly allocation_info: { readonly role: string };
  /** What of it is meant for which request. */
  readonly requests?: readonly {
    readonly id: string;
    readonly resources: readonly MesosResource[];
    /** Which part of a gang. */
    readonly rank: number;
  }[];
}

/** Can the framework do without this agent? Its machine is to be maintained then. */
export interface InverseOffer extends Pick<Offer, 'id' | 'framework_id' | 'agent_id'> {
  readonly unavailability: {
    readonly start: { readonly nanoseconds: number };
    readonly duration?: { readonly nanoseconds: number };
  };
}

export interface ExecutorMessage {
  readonly agent_id: Value;
  readonly executor_id: Value;
  /** In base64. */
  readonly data: string;
}

/** An agent is gone; with `executor_id` that executor has ended. */
export interface Failure {
  readonly agent_id: Value;
  readonly executor_id?: Value;
  /** As waitpid(2) has it: 256 times the exit code, or the number of the signal. */
  readonly status?: number;
}

export interface TaskStatus extends Readonly<StatusDetails> {
  readonly task_id: Value;
  readonly agent_id?: Value;
  readonly executor_id?: Value;
  readonly state: TaskState;
  readonly source: 'SOURCE_MASTER' | 'SOURCE_AGENT' | 'SOURCE_EXECUTOR';
  readonly reason?: TaskReason;
  readonly message?: string;
  /** To be acknowledged; without one the master does not repeat it. 16 bytes in base64. */
  readonly uuid?: string;
  /** Seconds since 1970. */
  readonly timestamp: number;
  /** Of one that runs, once its health check has counted; false too where it was killed for that. */
  readonly healthy?: boolean;
  readonly check_status?: CheckStatus;
  /** Once its agent has told of it. */
  readonly container_status?: ContainerStatus;
  /** Ours: of a process that has ended. */
  readonly exit_code?: number;
  readonly signal?: string;
  /** Ours: its program is not there, or not executable; `exit_code` is what a shell says then. */
  readonly not_executed?: boolean;
  readonly used?: Used | undefined;
}

export interface MasterInfo {
  readonly id: string;
  readonly hostname: string;
  readonly port: number;
  readonly version: string;
}

export type FrameworkEvent = { readonly sequence?: number } & (
  | {
      readonly type: 'SUBSCRIBED';
      readonly subscribed: {
        readonly framework_id: Value;
        readonly heartbeat_interval_seconds: number;
        readonly master_info: MasterInfo;
      };
    }
  | { readonly type: 'OFFERS'; readonly offers: { readonly offers: readonly Offer[] } }
  | { readonly type: 'RESCIND'; readonly rescind: { readonly offer_id: Value } }
  | {
      readonly type: 'INVERSE_OFFERS';
      readonly inverse_offers: { readonly inverse_offers: readonly InverseOffer[] };
    }
  | {
      readonly type: 'RESCIND_INVERSE_OFFER';
      readonly rescind_inverse_offer: { readonly inverse_offer_id: Value };
    }
  | { readonly type: 'UPDATE'; readonly update: { readonly status: TaskStatus } }
  | {
      readonly type: 'UPDATE_OPERATION_STATUS';
      readonly update_operation_status: { readonly status: OperationStatus };
    }
  | { readonly type: 'FAILURE'; readonly failure: Failure }
  | { readonly type: 'MESSAGE'; readonly message: ExecutorMessage }
  /** The subscription is over: do not subscribe again under this id before a person has looked. */
  | { readonly type: 'ERROR'; readonly error: { readonly message: string } }
  /** Published with a reply subject: an answer, however empty, says that the framework is there. */
  | { readonly type: 'HEARTBEAT' }
);
