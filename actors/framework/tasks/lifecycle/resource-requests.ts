/** Keeps one resource request at the master for each queued task. */

import type { LaunchHost, PlacementRequest } from '#actors/client/system/launch-host.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { getBorrowsAfterMs, toLendingFields } from '../model/revocable.ts';
import { getSubmittedTask, type Task } from '../model/task.ts';
import { mayPrefetch } from './prefetcher.ts';
import { toResourceRequest } from './translation.ts';

/** A new leader has a request for every queued task. Each `flush` sends at most this much. */
const FLUSH_MAX = { requests: 5000, ms: 30 } as const;
const REQUESTS_PER_CALL = 250;

export class ResourceRequests {
  private readonly host: LaunchHost;
  private readonly clock: Clock;
  /** The tasks whose request the master has, or will have at the end of the turn. */
  private readonly queued = new Set<TaskId>();
  private readonly unsent = new Map<TaskId, PlacementRequest>();
  private readonly withdrawn: TaskId[] = [];

  constructor(host: LaunchHost, clock: Clock) {
    this.clock = clock;
    this.host = host;
  }

  get hasUnsent(): boolean {
    return this.unsent.size > 0;
  }

  get taskIds(): ReadonlySet<TaskId> {
    return this.queued;
  }

  /**
   * Adds or replaces the task's request. `flush` passes it to the allocator, and the resulting
   * placement arrives in attempts.ts.
   */
  enqueue(task: Task): void {
    const { id, order, element } = task;
    this.queued.add(id);
    // The fraction keeps the elements of an array in order, between the neighbouring tasks.
    const position =
      element === undefined ? order : order + element.position / limits.arrayElements;
    const request = toResourceRequest(task, getSubmittedTask(task).directoryAgents);
    this.unsent.set(id, {
      id,
      order: position,
      mayPrefetch: mayPrefetch(task),
      ...toLendingFields(task),
      borrowsAfterMs: getBorrowsAfterMs(task),
      ...request,
    } as PlacementRequest);
  }

  /** Withdraws the task's request, unless it has already been placed. */
  dequeue(task: Task): void {
    const { id } = task;
    if (!this.queued.delete(id)) return;
    // An unsent request may be the replacement of one that the master has.
    this.unsent.delete(id);
    this.withdrawn.push(id);
  }

  /** Marks the task's request as placed. Returns false if it had been withdrawn. */
  fulfill({ id }: Task): boolean {
    return this.queued.delete(id);
  }

  /** Sends the withdrawals, and as many new requests as a turn allows. */
  flush(): void {
    const { clock, unsent, withdrawn } = this;
    const untilMs = clock.monotonicMs() + FLUSH_MAX.ms;
    for (let sent = 0; withdrawn.length + unsent.size > 0; ) {
      const requests = [...unsent.values().take(REQUESTS_PER_CALL)];
      for (const { id } of requests) unsent.delete(id as TaskId);
      this.host.request(requests, withdrawn.splice(0));
      sent += requests.length;
      if (sent >= FLUSH_MAX.requests || clock.monotonicMs() > untilMs) break;
    }
  }
}
