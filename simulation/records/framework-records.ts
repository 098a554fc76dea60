/**
 * The simulated framework's durable store: the tasks it launched and the statuses it received. It
 * survives crashes and is shared by the instances. Framework clients write it and checkers read it.
 */
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';

export interface ReceivedStatus {
  readonly status: TaskStatus;
  readonly atMs: number;
}

export interface FrameworkTask {
  /** Unique; also the key of the task's process. */
  readonly taskId: string;
  /** Exit code of the command if it runs to completion. */
  readonly exitCode: number;
  /** The task has a timeout and may be killed by it. */
  readonly isTimed: boolean;
  isKillRequested: boolean;
  /** Statuses in order of arrival, including duplicates and reconciliation replies. */
  readonly statuses: ReceivedStatus[];
  /** When each status was first acknowledged, by uuid. */
  readonly acknowledgedAtMs: Map<string, number>;
  /** The master has accepted the acknowledgement of the terminal status. */
  isSettled: boolean;
}

/** The end of an instance's subscription, other than by a teardown. */
export interface Dismissal {
  /** The final state of the subscription statechart. */
  readonly state: string;
  readonly message: string;
  /** Whether a master has received another instance's SUBSCRIBE after one of this instance. */
  readonly hasSuccessor: boolean;
}

export class FrameworkRecords {
  readonly id: string;
  readonly tasks = new Map<string, FrameworkTask>();
  /** The request for a whole agent in the recovery phase has received an offer. */
  isLastRequestMet = false;
  /** When the teardown was first requested. */
  tornDownFromMs: number | undefined;
  /** The master rejected the framework's id after the teardown. */
  isRefused = false;
  readonly dismissals: Dismissal[] = [];
  /** The instance of each SUBSCRIBE that a master has received, in order. */
  readonly subscribes: string[] = [];
  /** By process name: its latest instance, which is identified by its inbox. */
  readonly instances = new Map<string, string>();
  /** Hosts that were offered in full during the recovery phase. */
  readonly offeredWhole = new Set<string>();
  private readonly nowMs: () => number;

  constructor(id: string, nowMs: () => number) {
    this.id = id;
    this.nowMs = nowMs;
  }

  /** The launched tasks whose terminal status is not yet acknowledged. */
  open(): readonly FrameworkTask[] {
    return [...this.tasks.values()].filter((task) => !task.isSettled && !wasNotLaunched(task));
  }

  add(task: Pick<FrameworkTask, 'taskId' | 'exitCode' | 'isTimed'>): void {
    this.tasks.set(task.taskId, {
      ...task,
      isKillRequested: false,
      statuses: [],
      acknowledgedAtMs: new Map(),
      isSettled: false,
    });
  }

  recordDismissal(name: string, state: string, message: string): void {
    const own = this.instances.get(name)!;
    const hasSuccessor =
      this.subscribes.findLastIndex((instance) => instance !== own) > this.subscribes.indexOf(own);
    this.dismissals.push({ state, message, hasSuccessor });
  }

  recordTeardown(): void {
    this.tornDownFromMs ??= this.nowMs();
  }

  recordStatus(status: TaskStatus): void {
    this.tasks.get(status.task_id.value)?.statuses.push({ status, atMs: this.nowMs() });
  }

  recordAcknowledgementSent({ task_id, uuid }: TaskStatus): void {
    const sent = this.tasks.get(task_id.value)?.acknowledgedAtMs;
    if (uuid !== undefined && sent?.has(uuid) === false) sent.set(uuid, this.nowMs());
  }

  recordAcknowledgementAccepted({ task_id, state }: TaskStatus): void {
    const task = this.tasks.get(task_id.value);
    if (task !== undefined && isFinal(state)) task.isSettled = true;
  }
}

/**
 * The first status in which the master rejects or does not know the task. It has no uuid, because
 * it belongs to no launch.
 */
export function findRefusal({ statuses: recordStatus }: FrameworkTask): ReceivedStatus | undefined {
  return recordStatus.find(
    ({ status: { uuid, reason } }) =>
      uuid === undefined && reason !== undefined && refusals.has(reason),
  );
}

const refusals: ReadonlySet<string> = new Set([
  'REASON_TASK_INVALID',
  'REASON_INVALID_OFFERS',
  'REASON_INSUFFICIENT_RESOURCES',
  'REASON_TASK_UNKNOWN',
]);

function wasNotLaunched(task: FrameworkTask): boolean {
  return findRefusal(task) !== undefined;
}
