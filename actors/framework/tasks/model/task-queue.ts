/** Waiting tasks: by priority, and then in the order in which they were added. */

import type { Task } from './task.ts';

export class TaskQueue<Item extends Task = Task> {
  size = 0;
  /** No set is empty. */
  private readonly byPriority = new Map<number, Set<Item>>();

  has(task: Item): boolean {
    return this.findPriority(task) !== undefined;
  }

  /** A task that is in the queue keeps its place, unless its priority has changed. */
  add(task: Item): void {
    const { priority } = task.request;
    if (this.byPriority.get(priority)?.has(task)) return;
    // Only a change of a waiting task can have left it with another priority.
    if (task.changed !== undefined) this.delete(task);
    this.byPriority.getOrInsertComputed(priority, () => new Set()).add(task);
    this.size += 1;
  }

  delete(task: Item): void {
    const priority = this.findPriority(task);
    if (priority === undefined) return;
    const tasks = this.byPriority.get(priority)!;
    tasks.delete(task);
    if (tasks.size === 0) this.byPriority.delete(priority);
    this.size -= 1;
  }

  /** Tasks may be deleted meanwhile. A new iterator skips V8's holes again, so keep one for a turn. */
  *values(): Generator<Item, undefined> {
    for (const priority of [...this.byPriority.keys()].sort((a, b) => b - a))
      yield* this.byPriority.get(priority) ?? [];
  }

  private findPriority(task: Item): number | undefined {
    const { priority } = task.request;
    if (this.byPriority.get(priority)?.has(task)) return priority;
    if (task.changed === undefined) return undefined;
    return this.byPriority.entries().find(([, tasks]) => tasks.has(task))?.[0];
  }
}
