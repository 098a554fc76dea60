/**
 * The scheduler driver of a framework: Mesos' scheduler calls as methods and its events as
 * handlers. It is stateless; nats-link.ts has the subscription.
 */

import type { z } from 'zod';
import type { executorInfo } from '#protocol/frameworks/executor-api.ts';
import type {
  CallType,
  Filters,
  frameworkInfo,
  ResourcesRequest,
  taskInfo,
} from '#protocol/frameworks/framework-api.ts';
import type {
  ExecutorMessage,
  FrameworkEvent,
  Offer,
  TaskStatus,
} from '#protocol/frameworks/framework-events.ts';
import type { OperationStatus } from '#protocol/frameworks/operation-api.ts';
import type { MesosResource } from '#protocol/resources/mesos-resources.ts';
import type { ExecInput } from '#protocol/tasks/exec-api.ts';
import type { OutputName } from '#protocol/tasks/spec/process-settings.ts';
import type { SignalTarget, TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { SchedulerHandlers } from './scheduler-handlers.ts';
import type { CallBody, CallBodyFor, CallResult, SchedulerLink } from './scheduler-link.ts';
import { nanoseconds } from './task-info.ts';

/** A `TaskInfo` in which fields with defaults may be omitted. */
export type TaskInfoInput = Omit<z.input<typeof taskInfo>, 'resources'> & {
  readonly resources: readonly MesosResource[];
};
export type ExecutorInfoInput = Omit<z.input<typeof executorInfo>, 'resources'> & {
  readonly resources?: readonly MesosResource[];
};
export interface TaskGroup {
  /** Either `{ type: 'DEFAULT', executor_id }` or a custom executor. */
  readonly executor: ExecutorInfoInput;
  readonly tasks: readonly TaskInfoInput[];
}
export type ExecutorReference = Omit<ExecutorMessage, 'data'>;
export type Operation = NonNullable<CallBodyFor<'ACCEPT'>['accept']['operations']>[number];
/** A resource request. With an `id`, the master keeps it until it is satisfied or withdrawn. */
export type RequestInput = Partial<Omit<ResourcesRequest, 'resources' | 'constraints'>> & {
  readonly resources?: readonly MesosResource[];
  readonly constraints?: readonly ResourcesRequest['constraints'][number][];
};
export type ExplainTarget =
  { requestId: string; skipQueuePosition?: boolean } | { taskId: Id } | { request: RequestInput };
/** An id in Mesos' form, as in TaskStatus and Offer. */
interface Id {
  readonly value: string;
}
type ReplyCallback<Type extends CallType> = (result: CallResult<Type>) => void;

export class Scheduler {
  private readonly link: SchedulerLink;
  private readonly handlers: SchedulerHandlers;

  constructor(link: SchedulerLink, handlers: SchedulerHandlers) {
    this.link = link;
    this.handlers = handlers;
    link.onEvent((event) => this.receive(event));
  }

  /**
   * Accepts offers of one agent and applies the operations in order. Unused resources return to the
   * allocator, and are not offered to this framework again for `filters.refuse_seconds` (default
   * 5).
   *
   * A successful reply only means that the master received the call. A task whose offers are
   * invalid gets TASK_LOST, and an invalid task gets TASK_ERROR, both as updates without a `uuid`.
   * After an indefinite error, call `reconcile`.
   */
  accept(
    offers: readonly Pick<Offer, 'id'>[],
    operations: readonly Operation[],
    filters?: Filters,
    callback?: ReplyCallback<'ACCEPT'>,
  ): void {
    const offer_ids = offers.map(({ id }) => id);
    // The cast is safe: links do not modify their arguments.
    const accept = {
      offer_ids,
      operations: operations as Operation[],
      ...(filters && { filters }),
    };
    this.call({ type: 'ACCEPT', accept }, callback);
  }

  /** Accepts the offers with a single LAUNCH operation. Every task must name the offers' agent. */
  launch(
    offers: readonly Pick<Offer, 'id'>[],
    tasks: readonly TaskInfoInput[],
    filters?: Filters,
    callback?: ReplyCallback<'ACCEPT'>,
  ): void {
    const launch: Operation = {
      type: 'LAUNCH',
      launch: { task_infos: tasks as TaskInfoInput[] },
    };
    this.accept(offers, [launch], filters, callback);
  }

  /**
   * Launches all tasks or none. Under the default executor, a task that fails causes the others to
   * be killed.
   */
  launchGroup(
    offers: readonly Pick<Offer, 'id'>[],
    { executor, tasks }: TaskGroup,
    filters?: Filters,
    callback?: ReplyCallback<'ACCEPT'>,
  ): void {
    const launch_group = { executor, task_group: { tasks: [...tasks] } };
    this.accept(offers, [{ type: 'LAUNCH_GROUP', launch_group }], filters, callback);
  }

  /**
   * Sends a message to a custom executor. Best effort: it is dropped if the executor is not
   * subscribed.
   */
  message(message: ExecutorMessage, callback?: ReplyCallback<'MESSAGE'>): void {
    this.call({ type: 'MESSAGE', message }, callback);
  }

  /** Shuts down an executor and its tasks. An unknown executor is ignored. */
  shutdown(
    { agent_id, executor_id }: ExecutorReference,
    callback?: ReplyCallback<'SHUTDOWN'>,
  ): void {
    this.call({ type: 'SHUTDOWN', shutdown: { agent_id, executor_id } }, callback);
  }

  /**
   * Declines offers. Their resources are not offered again for `filters.refuse_seconds` (default
   * 5).
   */
  decline(
    offers: readonly Pick<Offer, 'id'>[],
    filters?: Filters,
    callback?: ReplyCallback<'DECLINE'>,
  ): void {
    const offer_ids = offers.map(({ id }) => id);
    this.call({ type: 'DECLINE', decline: { offer_ids, ...(filters && { filters }) } }, callback);
  }

  /**
   * Resumes offers after `suppress` and clears decline filters, for these roles (default: all).
   * Fails with BAD_REQUEST for a role that the framework does not have.
   */
  revive(callback?: ReplyCallback<'REVIVE'>, roles: readonly string[] = []): void {
    this.call(
      { type: 'REVIVE', ...(roles.length > 0 && { revive: { roles: [...roles] } }) },
      callback,
    );
  }

  /**
   * Stops offers for these roles (default: all) until `revive`. Fails with BAD_REQUEST for a role
   * that the framework does not have.
   */
  suppress(callback?: ReplyCallback<'SUPPRESS'>, roles: readonly string[] = []): void {
    const suppress = roles.length > 0 && { suppress: { roles: [...roles] } };
    this.call({ type: 'SUPPRESS', ...suppress }, callback);
  }

  /**
   * Replaces the framework's info; omitted fields are cleared. Offers for removed roles are
   * rescinded. Fails with BAD_REQUEST if user, principal or checkpoint changes.
   */
  updateFramework(
    info: z.input<typeof frameworkInfo>,
    suppressedRoles: readonly string[] = [],
    callback?: ReplyCallback<'UPDATE_FRAMEWORK'>,
  ): void {
    const update_framework = { framework_info: info, suppressed_roles: [...suppressedRoles] };
    this.call({ type: 'UPDATE_FRAMEWORK', update_framework }, callback);
  }

  /**
   * Sends SIGTERM, then SIGKILL after the grace period (default: that of the task's kill policy).
   */
  kill(
    taskId: Id,
    options: { graceSeconds?: number; requeues?: boolean } = {},
    callback?: ReplyCallback<'KILL'>,
  ): void {
    const { graceSeconds, requeues } = options;
    const kill_policy = graceSeconds !== undefined && { grace_period: nanoseconds(graceSeconds) };
    const kill = {
      task_id: taskId,
      ...(kill_policy && { kill_policy }),
      ...(requeues && { requeues }),
    };
    this.call({ type: 'KILL', kill }, callback);
  }

  /**
   * Acknowledges an update, after which the master sends the task's next one. Does nothing for a
   * status without a `uuid`.
   */
  acknowledge(status: TaskStatus, callback?: ReplyCallback<'ACKNOWLEDGE'>): void {
    const { task_id, agent_id, uuid } = status;
    if (uuid === undefined) return;
    const acknowledge = { task_id, uuid, ...(agent_id && { agent_id }) };
    this.call({ type: 'ACKNOWLEDGE', acknowledge }, callback);
  }

  /**
   * Requests the current state of these tasks (default: all non-terminal tasks). Each arrives as an
   * update with REASON_RECONCILIATION, or as TASK_LOST with REASON_TASK_UNKNOWN if the master does
   * not know the task.
   */
  reconcile(taskIds: readonly Id[] = [], callback?: ReplyCallback<'RECONCILE'>): void {
    const tasks = taskIds.map((task_id) => ({ task_id }));
    this.call({ type: 'RECONCILE', reconcile: { tasks } }, callback);
  }

  /** Adds resource requests, and withdraws earlier ones by id. */
  request(
    requests: readonly RequestInput[],
    withdraw: readonly string[] = [],
    callback?: ReplyCallback<'REQUEST'>,
  ): void {
    const request = { requests, withdraw } as CallBodyFor<'REQUEST'>['request'];
    this.call({ type: 'REQUEST', request }, callback);
  }

  /**
   * Explains why a request is pending, what a launched task waits for, or where a hypothetical
   * request would be placed. Fails with NO_REQUEST or NO_TASK.
   */
  explain(target: ExplainTarget, callback: ReplyCallback<'EXPLAIN'>): void {
    const explain = toExplainCall(target) as CallBodyFor<'EXPLAIN'>['explain'];
    this.call({ type: 'EXPLAIN', explain }, callback);
  }

  /**
   * Reads a range of a task's output; `size` in the reply is the total length. After the terminal
   * update has been acknowledged, `agentId` is required. Fails with NO_OUTPUT.
   */
  readOutput(
    target: {
      taskId: Id;
      agentId?: Id;
      stream?: OutputName;
      offset?: number;
      length?: number;
    },
    callback: ReplyCallback<'READ_OUTPUT'>,
  ): void {
    const { taskId, agentId, ...range } = target;
    const read_output = { task_id: taskId, ...(agentId && { agent_id: agentId }), ...range };
    this.call({ type: 'READ_OUTPUT', read_output }, callback);
  }

  /**
   * Takes or renews a lease during which the task's output is published on
   * `mz.task.logs.<topic>.<stream>`. The reply contains the topic.
   */
  followOutput(
    target: { taskId: Id; agentId?: Id },
    callback: ReplyCallback<'FOLLOW_OUTPUT'>,
  ): void {
    const { taskId, agentId } = target;
    const follow_output = { task_id: taskId, ...(agentId && { agent_id: agentId }) };
    this.call({ type: 'FOLLOW_OUTPUT', follow_output }, callback);
  }

  /**
   * Returns the subject on which the task's agent receives the task's input. Fails with NO_OUTPUT
   * unless the task is running.
   */
  attach(target: { taskId: Id; agentId?: Id }, callback: ReplyCallback<'ATTACH'>): void {
    const { taskId, agentId } = target;
    const attach = { task_id: taskId, ...(agentId && { agent_id: agentId }) };
    this.call({ type: 'ATTACH', attach }, callback);
  }

  /**
   * Runs a command inside a running task. Replies when the command exits, or immediately with
   * `stream`. Fails with NOT_RUNNING or LAUNCH_FAILED.
   */
  exec(taskId: Id, fields: ExecInput, callback: ReplyCallback<'EXEC'>): void {
    this.call({ type: 'EXEC', exec: { task_id: taskId, ...fields } }, callback);
  }

  /**
   * Replies once the agent has sent the signal. Fails with NOT_RUNNING unless the task is running.
   */
  signal(
    target: { taskId: Id; signal: TaskSignal; to?: SignalTarget },
    callback?: ReplyCallback<'SIGNAL'>,
  ): void {
    const { taskId, ...fields } = target;
    this.call({ type: 'SIGNAL', signal: { task_id: taskId, ...fields } }, callback);
  }

  /** Removes the framework: its tasks are killed, and its id cannot subscribe again. */
  teardown(callback?: ReplyCallback<'TEARDOWN'>): void {
    this.call({ type: 'TEARDOWN' }, callback);
  }

  private call<Type extends CallBody['type']>(
    call: CallBodyFor<Type>,
    callback: ReplyCallback<Type> | undefined,
  ): void {
    this.link.call<Type>(
      call,
      callback ??
        ((result) => {
          if (!result.ok) this.handlers.callFailed?.(call as CallBody, result.error);
        }),
    );
  }

  private receiveOperation(status: OperationStatus): void {
    this.handlers.operation?.(status);
    // The master resends a status with a `uuid` until we acknowledge it. One without, such as a
    // reply to a reconciliation, is sent only once.
    const { operation_id, uuid } = status;
    if (uuid === undefined) return;
    const acknowledge_operation_status = { operation_id, uuid: uuid.value };
    this.call({ type: 'ACKNOWLEDGE_OPERATION_STATUS', acknowledge_operation_status }, undefined);
  }

  private receive(event: FrameworkEvent): void {
    switch (event.type) {
      case 'SUBSCRIBED': {
        const { framework_id, master_info } = event.subscribed;
        this.handlers.subscribed?.({
          frameworkId: framework_id.value,
          masterInfo: master_info,
        });
        break;
      }
      case 'OFFERS':
        this.handlers.offers?.(event.offers.offers);
        break;
      case 'RESCIND':
        this.handlers.rescinded?.(event.rescind.offer_id.value);
        break;
      case 'UPDATE':
        this.handlers.update?.(event.update.status);
        break;
      case 'UPDATE_OPERATION_STATUS':
        this.receiveOperation(event.update_operation_status.status);
        break;
      case 'FAILURE':
        if (event.failure.executor_id !== undefined) this.handlers.executorEnded?.(event.failure);
        else this.handlers.failure?.(event.failure.agent_id.value);
        break;
      case 'MESSAGE':
        this.handlers.message?.(event.message);
        break;
      case 'ERROR':
        this.handlers.error?.(event.error.message);
        break;
      case 'INVERSE_OFFERS':
      case 'RESCIND_INVERSE_OFFER':
        break; // No reply is required; offers carry the same data in `unavailability`.
      case 'HEARTBEAT':
        break; // Handled by the link.
      default:
        event satisfies never;
    }
  }
}

function toExplainCall(target: ExplainTarget) {
  if ('requestId' in target)
    return {
      request_id: target.requestId,
      ...(target.skipQueuePosition && { skip_queue_position: true }),
    };
  return 'taskId' in target ? { task_id: target.taskId } : { request: target.request };
}
