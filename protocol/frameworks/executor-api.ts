/**
 * Executors of frameworks: how one is described, and the calls and events between a custom one and its agent, by the
 * names and fields of Mesos' v1 executor API in the JSON form of protocol buffers. Unknown fields are ignored.
 */
import { z } from 'zod';
import { type CheckStatus, checkStatus } from '../agents/check-results.ts';
import { limits } from '../core/limits.ts';
import {
  labels,
  type MesosAttribute,
  type MesosResource,
  mesosResources,
} from '../resources/entries.ts';
import { imageOf } from '../tasks/spec/container-info.ts';
import { id, nanoseconds, type TaskInfo, taskInfo } from '../tasks/spec/task-info.ts';
import { taskReasons } from '../tasks/task-states.ts';
import type { FrameworkInfo } from './framework-info.ts';

/** On the HTTP port of an agent. */
export const EXECUTOR_PATH = '/api/v1/executor';

export const executorInfo = z
  .object({
    /** `DEFAULT`: the agent itself runs the tasks of its groups. `CUSTOM`: `command` does. */
    type: z
      .enum(['DEFAULT', 'CUSTOM', 'UNKNOWN'])
      .transform((type) => (type === 'UNKNOWN' ? 'CUSTOM' : type))
      .default('CUSTOM'),
    executor_id: id,
    framework_id: id.optional(),
    name: z.string().max(256).optional(),
    source: z.string().max(256).optional(),
    discovery: taskInfo.shape.discovery,
    command: taskInfo.shape.command,
    container: taskInfo.shape.container,
    /** Held once, beside those of its tasks. */
    resources: mesosResources.default([]),
    data: taskInfo.shape.data,
    labels: labels.optional(),
    /** Between SHUTDOWN and SIGKILL: 5 s by default. */
    shutdown_grace_period: nanoseconds.optional(),
  })
  .refine(
    ({ type, command, container }) =>
      type === 'CUSTOM' ? Boolean(command && (command.value || imageOf(container))) : !command,
    {
      path: ['command'],
      message: 'a CUSTOM executor has one, a DEFAULT one has none',
    },
  );
export type ExecutorInfo = z.output<typeof executorInfo>;

/** Between a framework and its executor. */
export const messageData = z.base64().max(limits.executorMessageBytes);

/** What an executor adds to a status, for its framework alone. */
export const statusDetails = z.object({
  data: z.base64().optional(),
  labels: labels.optional(),
  healthy: z.boolean().optional(),
  check_status: z.custom<CheckStatus>(checkStatus).optional(),
});
export type StatusDetails = z.output<typeof statusDetails>;

const status = statusDetails
  .extend({
    task_id: id,
    state: z.enum([
      ...(['TASK_STARTING', 'TASK_RUNNING', 'TASK_KILLING', 'TASK_FINISHED'] as const),
      ...(['TASK_FAILED', 'TASK_KILLED', 'TASK_ERROR', 'TASK_LOST'] as const),
      ...(['TASK_DROPPED', 'TASK_GONE'] as const),
    ]),
    uuid: z.base64().min(1).max(64),
    message: z.string().optional(),
    /** Mesos has more of them; the status counts without. */
    reason: z.enum(taskReasons).optional().catch(undefined),
  })
  .refine(
    ({ data, labels }) => JSON.stringify([data, labels]).length <= limits.statusDetailsBytes,
    `data and labels of ${limits.statusDetailsBytes} characters at most: send more as a MESSAGE`,
  );
export type ExecutorStatus = z.output<typeof status>;

const caller = { framework_id: id, executor_id: id };

export const executorCall = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('SUBSCRIBE'),
    ...caller,
    subscribe: z.object({
      /** That it was given, and of which no update was acknowledged yet. */
      unacknowledged_tasks: z.array(z.object({ task_id: id })).default([]),
      unacknowledged_updates: z.array(z.object({ status })).default([]),
    }),
  }),
  z.object({ type: z.literal('UPDATE'), ...caller, update: z.object({ status }) }),
  z.object({ type: z.literal('MESSAGE'), ...caller, message: z.object({ data: messageData }) }),
]);
export type ExecutorCall = z.output<typeof executorCall>;

type Id = z.output<typeof id>;

export interface MesosAgentInfo {
  readonly id: Id;
  readonly hostname: string;
  readonly port: number | undefined;
  readonly resources: readonly MesosResource[];
  readonly attributes: readonly MesosAttribute[];
}

/** Which executor a program is, and whose. Both name the id of the framework. */
export interface ExecutorProgram {
  readonly executor_info: ExecutorInfo;
  readonly framework_info: FrameworkInfo;
}

export type ExecutorEvent =
  | {
      readonly type: 'SUBSCRIBED';
      readonly subscribed: ExecutorProgram & {
        readonly agent_info: MesosAgentInfo;
        readonly container_id: Id;
      };
    }
  | { readonly type: 'LAUNCH'; readonly launch: { readonly task: TaskInfo } }
  | {
      readonly type: 'LAUNCH_GROUP';
      readonly launch_group: { readonly task_group: { readonly tasks: readonly TaskInfo[] } };
    }
  | { readonly type: 'KILL'; readonly kill: Pick<TaskInfo, 'task_id' | 'kill_policy'> }
  /** The update is on the disk of the agent. */
  | {
      readonly type: 'ACKNOWLEDGED';
      readonly acknowledged: Pick<ExecutorStatus, 'task_id' | 'uuid'>;
    }
  | { readonly type: 'MESSAGE'; readonly message: { readonly data: string } }
  | { readonly type: 'SHUTDOWN' }
  /** This subscription is over. */
  | { readonly type: 'ERROR'; readonly error: { readonly message: string } };
