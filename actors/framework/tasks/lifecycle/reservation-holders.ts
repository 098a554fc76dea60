/**
 * Keeps a suspect host (docs/design/scheduling.md#comparing-hosts) from costing a task its backfill
 * reservation. A large job may have waited for days, and the suspicion is only a guess.
 *
 * Other tasks learn of a suspect host when they are placed there, and then queue a new request. That
 * would end a reservation. So we amend the requests of the few *holders* of reservations in place:
 * each excludes its owner's suspect hosts by name, except those that it had reserved before they
 * became suspect.
 */

import type { LaunchHost } from '#actors/client/system/launch-host.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import type { Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';
import { excludeSuspects } from './avoided-hosts.ts';
import type { ResourceRequests } from './resource-requests.ts';

export interface ReservationHoldersDeps {
  readonly launches: LaunchHost;
  readonly requests: ResourceRequests;
  readonly taskStore: TaskStore;
}

export class ReservationHolders {
  private readonly deps: ReservationHoldersDeps;
  /** The constraints with which each holder's request excludes suspect hosts. */
  private exclusions = new Map<Task, readonly Constraint[]>();

  constructor(deps: ReservationHoldersDeps) {
    this.deps = deps;
  }

  has(task: Task): boolean {
    return this.exclusions.has(task);
  }

  /** Brings the holders' requests up to date. Call before and after each run of the allocator. */
  update(): void {
    const { launches, requests, taskStore } = this.deps;
    const before = this.exclusions;
    this.exclusions = new Map();
    for (const { requestId, constraints, hostnames } of launches.listBackfillReservations()) {
      const task = taskStore.get(requestId as TaskId);
      if (task?.requestState !== 'sent') continue;
      const current = before.get(task);
      // A new holder may have reserved a host that was suspect already, and must give that up.
      // Otherwise one task after another could go to a bad host, which is the first to be free.
      const needed = excludeSuspects(launches, task, current === undefined ? [] : hostnames);
      // A new holder's request may have the constraint of `findSuspectsConstraint`. That must go even
      // if it excludes nothing now, because it applies again in the host's next pause.
      const mayAvoidAll = !current && constraints.some((one) => one.requirement === 'prerequisite');
      if (mayAvoidAll || joinHostnames(needed) !== joinHostnames(current ?? []))
        requests.amend(task, needed);
      this.exclusions.set(task, needed);
    }
    // Nothing would lift the exclusions of a task that has lost its reservation.
    for (const [task, { length }] of before)
      if (length > 0 && !this.has(task) && task.requestState === 'sent') requests.amend(task);
  }
}

function joinHostnames(exclusions: readonly Constraint[]): string {
  return exclusions.map(({ not }) => not).join();
}
