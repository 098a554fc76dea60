/**
 * What a framework holds: Mesos' scheduler calls as methods, its events as handlers, over whichever link there is. Thin
 * on purpose: it keeps no state, copies nothing, and stands alike on NATS (nats-link.ts) and in the master's process.
 */

import type { z } from 'zod';
import type { ExecInput } from '../../../protocol/agents/inside-api.ts';
import type { MesozooError } from '../../../protocol/core/errors.ts';
import type { executorInfo } from '../../../protocol/frameworks/executor-api.ts';
import type {
  CallType,
  ExecutorMessage,
  Failure,
  Filters,
  FrameworkEvent,
  frameworkInfo,
  MasterInfo,
  Offer,
  ResourcesRequest,
  TaskStatus,
  taskInfo,
} from '../../../protocol/frameworks/framework-api.ts';
import type { OperationStatus } from '../../../protocol/frameworks/operation-api.ts';
import type { MesosResource } from '../../../protocol/resources/entries.ts';
import type { SignalTarget, TaskSignal } from '../../../protocol/tasks/spec/signals.ts';
import type {
  CallBody,
  CallBodyOf,
  CallResult,
  SchedulerLink,
} from '../../shared/scheduler/scheduler-link.ts';
import { nanoseconds } from './task-info.ts';

/** A task as a framework writes it: what has a default may be left out. */
export type TaskInfoInput = Omit<z.input<typeof taskInfo>, 'resources'> & {
  readonly resources: readonly MesosResource[];
};
export type ExecutorInfoInput = Omit<z.input<typeof executorInfo>, 'resources'> & {
  readonly resources?: readonly MesosResource[];
};
export interface TaskGroup {
  /** `{ type: 'DEFAULT', executor_id }`, or a program of the framework's. */
  readonly executor: ExecutorInfoInput;
  readonly tasks: readonly TaskInfoInput[];
}
export type ExecutorReference = Omit<ExecutorMessage, 'data'>;
export type Operation = NonNullable<CallBodyOf<'ACCEPT'>['accept']['operations']>[number];
/** `id` makes it one that is kept until it is met or withdrawn; all but what is wanted has defaults. */
export type RequestInput = Partial<Omit<ResourcesRequest, 'resources' | 'constraints'>> & {
  readonly resources?: readonly MesosResource[];
  readonly constraints?: readonly ResourcesRequest['constraints'][number][];
};
export type Explained =
  | { requestId: string; withoutPlace?: boolean }
  | { taskId: Id }
  | { request: RequestInput };
/** As in TaskStatus and Offer: `{ value }`. */
interface Id {
  readonly value: string;
}
type Answer<Type extends CallType> = (result: CallResult<Type>) => void;

export interface Subscribed {
  readonly frameworkId: string;
  readonly masterInfo: MasterInfo;
}

/** Never called from inside a method of the scheduler. What is left out is not heard. */
export interface SchedulerHandlers {
  /**
   * A subscription begins, the first or another one (a new leader, something lost). Offers of the one before are void;
   * updates that were not acknowledged come again. What else has happened meanwhile, `reconcile` tells.
   */
  subscribed?(subscribed: Subscribed): void;
  /** Each can be accepted or declined once, alone or with others of the same agent. */
  offers?(offers: readonly Offer[]): void;
  /** The offer is void; an accept of it that is under way ends with TASK_LOST for its tasks. */
  rescinded?(offerId: string): void;
  /** Repeated until it is acknowledged, if it has a `uuid`: may come twice. */
  update?(status: TaskStatus): void;
  /** Of an operation with an `id`; acknowledged when this returns. May come twice. */
  operation?(status: OperationStatus): void;
  /** An agent is gone; its tasks are told of one by one as well. */
  failure?(agentId: string): void;
  /** An executor has ended, well or not. May be lost, as a message may. */
  executorEnded?(end: Failure): void;
  message?(message: ExecutorMessage): void;
  /** The subscription is over for good: another instance has taken over, or the framework was torn down. */
  error?(message: string): void;
  /** A call to which nobody listened with an `answer` of its own has failed. */
  callFailed?(call: CallBody, error: MesozooError): void;
}

export class Scheduler {
  private readonly link: SchedulerLink;
  private readonly handlers: SchedulerHandlers;

  constructor(link: SchedulerLink, handlers: SchedulerHandlers) {
    this.link = link;
    this.handlers = handlers;
    link.onEvent((event) => this.receive(event));
  }

  /**
   * Uses offers of one agent, carrying out the operations in order; what is left of the resources returns to the
   * allocator, and is not offered to this framework again for `filters.refuse_seconds` (5 by default). A good answer
   * says that the call was taken; a task whose offers are void gets TASK_LOST, one that is wrong TASK_ERROR, by `update`
   * without `uuid`. After an indefinite error `reconcile` tells what became of the tasks.
   */
  accept(
    offers: readonly Pick<Offer, 'id'>[],
    operations: readonly Operation[],
    filters?: Filters,
    answer?: Answer<'ACCEPT'>,
  ): void {
    const offer_ids = offers.map(({ id }) => id);
    // Links only read what they are given.
    const accept = {
      offer_ids,
      operations: operations as Operation[],
      ...(filters && { filters }),
    };
    this.call({ type: 'ACCEPT', accept }, answer);
  }

  /** Accepts with one LAUNCH of these tasks; each names the agent of the offers. */
  launch(
    offers: readonly Pick<Offer, 'id'>[],
    tasks: readonly TaskInfoInput[],
    filters?: Filters,
    answer?: Answer<'ACCEPT'>,
  ): void {
    const launch: Operation = {
      type: 'LAUNCH',
      launch: { task_infos: tasks as TaskInfoInput[] },
    };
    this.accept(offers, [launch], filters, answer);
  }

  /** All tasks start, or none; under the default executor one that does not finish ends the others. */
  launchGroup(
    offers: readonly Pick<Offer, 'id'>[],
    { executor, tasks }: TaskGroup,
    filters?: Filters,
    answer?: Answer<'ACCEPT'>,
  ): void {
    const launch_group = { executor, task_group: { tasks: [...tasks] } };
    this.accept(offers, [{ type: 'LAUNCH_GROUP', launch_group }], filters, answer);
  }

  /** To a custom executor, at best effort: one that is not subscribed never gets it. */
  message(message: ExecutorMessage, answer?: Answer<'MESSAGE'>): void {
    this.call({ type: 'MESSAGE', message }, answer);
  }

  /** Ends an executor with its tasks. Nothing happens for one that is not known. */
  shutdown({ agent_id, executor_id }: ExecutorReference, answer?: Answer<'SHUTDOWN'>): void {
    this.call({ type: 'SHUTDOWN', shutdown: { agent_id, executor_id } }, answer);
  }

  /** Gives offers back; their resources are not offered again for `filters.refuse_seconds` (5 by default). */
  decline(
    offers: readonly Pick<Offer, 'id'>[],
    filters?: Filters,
    answer?: Answer<'DECLINE'>,
  ): void {
    const offer_ids = offers.map(({ id }) => id);
    this.call({ type: 'DECLINE', decline: { offer_ids, ...(filters && { filters }) } }, answer);
  }

  /**
   * Offers again after `suppress`, and forgets what was refused: in these roles, or in all of the framework. BAD_REQUEST
   * for a role that it is not in.
   */
  revive(answer?: Answer<'REVIVE'>, roles: readonly string[] = []): void {
    this.call(
      { type: 'REVIVE', ...(roles.length > 0 && { revive: { roles: [...roles] } }) },
      answer,
    );
  }

  /** No offers until `revive`: in these roles, or in all of the framework. BAD_REQUEST for a role that it is not in. */
  suppress(answer?: Answer<'SUPPRESS'>, roles: readonly string[] = []): void {
    const suppress = roles.length > 0 && { suppress: { roles: [...roles] } };
    this.call({ type: 'SUPPRESS', ...suppress }, answer);
  }

  /**
   * The framework describes itself again, as a whole: what is left out is gone. Offers in roles that it leaves are
   * rescinded. BAD_REQUEST for another user, principal or checkpoint.
   */
  updateFramework(
    info: z.input<typeof frameworkInfo>,
    suppressedRoles: readonly string[] = [],
    answer?: Answer<'UPDATE_FRAMEWORK'>,
  ): void {
    const update_framework = { framework_info: info, suppressed_roles: [...suppressedRoles] };
    this.call({ type: 'UPDATE_FRAMEWORK', update_framework }, answer);
  }

  /** SIGTERM, and SIGKILL after the grace, which is that of the task's kill policy where none is given. */
  kill(taskId: Id, options: { graceSeconds?: number } = {}, answer?: Answer<'KILL'>): void {
    const { graceSeconds } = options;
    const kill_policy = graceSeconds !== undefined && { grace_period: nanoseconds(graceSeconds) };
    const kill = { task_id: taskId, ...(kill_policy && { kill_policy }) };
    this.call({ type: 'KILL', kill }, answer);
  }

  /** Nothing is said for a status without `uuid`. The next update of the task comes after this one's acknowledgement. */
  acknowledge(status: TaskStatus, answer?: Answer<'ACKNOWLEDGE'>): void {
    const { task_id, agent_id, uuid } = status;
    if (uuid === undefined) return;
    const acknowledge = { task_id, uuid, ...(agent_id && { agent_id }) };
    this.call({ type: 'ACKNOWLEDGE', acknowledge }, answer);
  }

  /**
   * Asks for the present state of these tasks (of all that have not ended, where none is named), told by `update` with
   * REASON_RECONCILIATION; TASK_LOST with REASON_TASK_UNKNOWN for those that the master does not know.
   */
  reconcile(taskIds: readonly Id[] = [], answer?: Answer<'RECONCILE'>): void {
    const tasks = taskIds.map((task_id) => ({ task_id }));
    this.call({ type: 'RECONCILE', reconcile: { tasks } }, answer);
  }

  /** Says what is wanted, and by id what is wanted no more. */
  request(
    requests: readonly RequestInput[],
    withdraw: readonly string[] = [],
    answer?: Answer<'REQUEST'>,
  ): void {
    const request = { requests, withdraw } as CallBodyOf<'REQUEST'>['request'];
    this.call({ type: 'REQUEST', request }, answer);
  }

  /**
   * Why a request waits, what a launched task waits for, or where a request would go that is not made. NO_REQUEST,
   * NO_TASK.
   */
  explain(of: Explained, answer: Answer<'EXPLAIN'>): void {
    const explain = explainOf(of) as CallBodyOf<'EXPLAIN'>['explain'];
    this.call({ type: 'EXPLAIN', explain }, answer);
  }

  /**
   * A piece of what a task has written; `size` in the answer says how much there is. Once the end of the task is
   * acknowledged only its agent knows: it has to be named. NO_OUTPUT.
   */
  readOutput(
    of: {
      taskId: Id;
      agentId?: Id;
      stream?: 'stdout' | 'stderr';
      offset?: number;
      length?: number;
    },
    answer: Answer<'READ_OUTPUT'>,
  ): void {
    const { taskId, agentId, ...piece } = of;
    const read_output = { task_id: taskId, ...(agentId && { agent_id: agentId }), ...piece };
    this.call({ type: 'READ_OUTPUT', read_output }, answer);
  }

  /**
   * A lease: what the task writes is published on `mz.task.logs.<topic>.<stream>` while it is renewed. The answer tells
   * the topic; only a bundled framework chooses it.
   */
  followOutput(
    of: { taskId: Id; agentId?: Id; topic?: string; listeners?: string[] },
    answer: Answer<'FOLLOW_OUTPUT'>,
  ): void {
    const { taskId, agentId, topic, listeners } = of;
    const follow_output = {
      task_id: taskId,
      ...(agentId && { agent_id: agentId }),
      ...(topic && { topic }),
      ...(listeners && { listeners }),
    };
    this.call({ type: 'FOLLOW_OUTPUT', follow_output }, answer);
  }

  /** Where a running task's agent hears what is sent to the task. NO_OUTPUT where it does not run yet, or any more. */
  attach(of: { taskId: Id; agentId?: Id; visitor?: string }, answer: Answer<'ATTACH'>): void {
    const { taskId, agentId, visitor } = of;
    const attach = {
      task_id: taskId,
      ...(agentId && { agent_id: agentId }),
      ...(visitor && { visitor }),
    };
    this.call({ type: 'ATTACH', attach }, answer);
  }

  /** A further command inside a running task; answered at its end, or with `stream` at once. NOT_RUNNING, LAUNCH_FAILED. */
  exec(taskId: Id, what: ExecInput & { visitor?: string }, answer: Answer<'EXEC'>): void {
    this.call({ type: 'EXEC', exec: { task_id: taskId, ...what } }, answer);
  }

  /** Answered when the task's agent has sent it. NOT_RUNNING where the task does not run yet, or any more. */
  signal(
    of: { taskId: Id; signal: TaskSignal; to?: SignalTarget },
    answer?: Answer<'SIGNAL'>,
  ): void {
    const { taskId, ...what } = of;
    this.call({ type: 'SIGNAL', signal: { task_id: taskId, ...what } }, answer);
  }

  /** Ends the framework: its tasks are killed, and its id can never subscribe again. */
  teardown(answer?: Answer<'TEARDOWN'>): void {
    this.call({ type: 'TEARDOWN' }, answer);
  }

  private call<Type extends CallBody['type']>(
    call: CallBodyOf<Type>,
    answer: Answer<Type> | undefined,
  ): void {
    this.link.call<Type>(
      call,
      answer ??
        ((result) => {
          if (!result.ok) this.handlers.callFailed?.(call as CallBody, result.error);
        }),
    );
  }

  private receiveOperation(status: OperationStatus): void {
    this.handlers.operation?.(status);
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
        break; // need no answer, and offers say the same in `unavailability`
      case 'HEARTBEAT':
        break; // the link's own
      default:
        event satisfies never;
    }
  }
}

function explainOf(of: Explained) {
  if ('requestId' in of)
    return { request_id: of.requestId, ...(of.withoutPlace && { without_place: true }) };
  return 'taskId' in of ? { task_id: of.taskId } : { request: of.request };
}
