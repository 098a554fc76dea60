/** The queued calls of one function: by priority, and then in the order in which they were queued. */

import type { Call } from '../model/calls.ts';

export class CallQueue {
  size = 0;
  /** No set is empty. */
  private readonly byPriority = new Map<number, Set<Call>>();

  add(task: Call): void {
    task.call.queuedWith = task.request.priority;
    this.byPriority.getOrInsertComputed(task.request.priority, () => new Set()).add(task);
    this.size += 1;
  }

  delete(task: Call): void {
    const priority = task.call.queuedWith!;
    const tasks = this.byPriority.get(priority)!;
    tasks.delete(task);
    if (tasks.size === 0) this.byPriority.delete(priority);
    task.call.queuedWith = undefined;
    this.size -= 1;
  }

  /** Calls may be deleted meanwhile. A new iterator skips V8's holes again, so keep one for a turn. */
  *values(): Generator<Call, undefined> {
    for (const priority of [...this.byPriority.keys()].sort((a, b) => b - a))
      yield* this.byPriority.get(priority) ?? [];
  }
}
