/** Keeps one resource request at the master for each queued task. */

import type { LaunchHost, PlacementRequest } from '#actors/client/system/launch-host.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { getBorrowsAfterMs, toLendingFields } from '../model/revocable.ts';
import { getSubmittedTask, type Task } from '../model/task.ts';
import { listAvoidingConstraints } from './avoided-hosts.ts';
import { LostTasks } from './lost-tasks.ts';
import { mayPrefetch } from './prefetcher.ts';
import { listPrerequisites } from './prerequisites.ts';
import { toResourceRequest } from './translation.ts';

/**
 * A new leader must send a request for every queued task, and doing that in one turn would block
 * the master. So each `flush` sends at most this much, and the rest follows in later turns.
 */
const FLUSH_MAX = { requests: 5000, ms: 30 } as const;
const REQUESTS_PER_CALL = 250;
const SEPARATION = {
  attribute: 'hostname',
  requirement: 'separation',
  because: 'it runs another task that was lost with a host',
} as const;

export class ResourceRequests {
  /** The tasks that have a request, and can run only on the agents with their working directory. */
  readonly tasksWithDirectory = new Set<Task>();
  readonly lostTasks = new LostTasks();
  private readonly host: LaunchHost;
  private readonly clock: Clock;
  /**
   * From `nextUnsent` on, the tasks that were enqueued since they were last sent. Some may have been
   * withdrawn or be listed twice, so `Task.requestState` decides.
   */
  private readonly unsent: Task[] = [];
  private nextUnsent = 0;
  private readonly withdrawn: TaskId[] = [];

  constructor(host: LaunchHost, clock: Clock) {
    this.clock = clock;
    this.host = host;
  }

  get hasUnsent(): boolean {
    return this.unsent.length > 0;
  }

  /**
   * Adds or replaces the task's request. `flush` passes it to the allocator, and the resulting
   * placement arrives in attempts.ts.
   */
  enqueue(task: Task): void {
    if (task.requestState !== 'unsent') this.unsent.push(task);
    task.requestState = 'unsent';
    if (getSubmittedTask(task).directoryAgents !== undefined) this.tasksWithDirectory.add(task);
  }

  /**
   * Changes which suspect hosts a sent request excludes, at once and without ending its backfill
   * reservation. Without `exclusions`, the request avoids them all, like one without a reservation.
   */
  amend(task: Task, exclusions?: readonly Constraint[]): void {
    this.host.amendRequest(toPlacementRequest(this.host, task, this.lostTasks, exclusions));
  }

  /** Withdraws the task's request, unless it has already been placed. */
  dequeue(task: Task): void {
    // An unsent request may be the replacement of one that the master has.
    if (hasRequest(task)) this.withdrawn.push(task.id);
    this.clearRequest(task);
  }

  /** Marks the task's request as placed. Returns false if it had been withdrawn. */
  fulfill(task: Task): boolean {
    const wasPending = hasRequest(task);
    this.clearRequest(task);
    return wasPending;
  }

  /** Sends the withdrawals, and as many new requests as a turn allows. */
  flush(): void {
    const { clock, withdrawn } = this;
    for (const task of this.lostTasks.takeOutdated()) if (hasRequest(task)) this.enqueue(task);
    const untilMs = clock.monotonicMs() + FLUSH_MAX.ms;
    for (let sent = 0; withdrawn.length > 0 || this.hasUnsent;) {
      const requests = this.takeUnsent();
      this.host.request(requests, withdrawn.splice(0));
      sent += requests.length;
      if (sent >= FLUSH_MAX.requests || clock.monotonicMs() > untilMs) break;
    }
  }

  private clearRequest(task: Task): void {
    task.requestState = undefined;
    this.tasksWithDirectory.delete(task);
  }

  /** Builds the requests only now, so that they are garbage before the collector has to move them. */
  private takeUnsent(): PlacementRequest[] {
    const { unsent } = this;
    const tasks: Task[] = [];
    while (this.nextUnsent < unsent.length && tasks.length < REQUESTS_PER_CALL) {
      const task = unsent[this.nextUnsent++]!;
      if (task.requestState !== 'unsent') continue;
      task.requestState = 'sent';
      tasks.push(task);
    }
    if (this.nextUnsent === unsent.length) unsent.length = this.nextUnsent = 0;
    return tasks.map((task) => toPlacementRequest(this.host, task, this.lostTasks));
  }
}

/** Whether the master has a request for the task, or will have one before it allocates again. */
export function hasRequest(task: Task): boolean {
  return task.requestState !== undefined;
}

function toPlacementRequest(
  host: LaunchHost,
  task: Task,
  lostTasks: LostTasks,
  exclusions?: readonly Constraint[],
): PlacementRequest {
  const { id, order, element } = task;
  const { revocable, hasImage } = toLendingFields(task);
  const requested = toResourceRequest(task, getSubmittedTask(task).directoryAgents);
  const more = listAvoidingConstraints(host, task, exclusions);
  for (const not of lostTasks.listExcludedHosts(task)) more.push({ ...SEPARATION, not });
  if (!host.obstacles.isEmpty)
    more.push(...host.obstacles.listConstraints(listPrerequisites(host, task)));
  if (more.length > 0) requested.constraints = [...(requested.constraints ?? []), ...more];
  return {
    id,
    requested,
    // The fraction keeps the elements of an array in order, between the neighbouring tasks.
    order: element === undefined ? order : order + element.position / limits.arrayElements,
    mayPrefetch: mayPrefetch(task),
    revocable,
    hasImage,
    borrowsAfterMs: getBorrowsAfterMs(task),
  };
}
