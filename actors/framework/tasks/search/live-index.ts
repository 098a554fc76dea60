/**
 * A search index of the in-memory tasks, updated incrementally while searches are active.
 * Rebuilding it for each search would dominate the cost.
 */
import type { Columns } from '#actors/ports/history-store.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { Task } from '../model/task.ts';
import { toColumns } from '../store/filter.ts';
import type { TaskStore } from '../store/task-store.ts';

const TASKS_PER_STEP = 2000;

export interface LiveSnapshot {
  /** Tasks and elements, but no arrays. */
  readonly tasks: readonly Columns[];
  readonly arrays: readonly Task[];
}

export class LiveIndex {
  private readonly taskStore: TaskStore;
  private readonly isIncluded: (task: Task) => boolean;
  private table: Table | undefined;

  constructor(taskStore: TaskStore, isIncluded: (task: Task) => boolean) {
    this.taskStore = taskStore;
    this.isIncluded = isIncluded;
    taskStore.changeListeners.push((task) => {
      if (this.table !== undefined && isIncluded(task) && taskStore.get(task.id) === task)
        this.table.stale.add(task);
    });
    taskStore.removalListeners.push((task) => this.table?.remove(task));
  }

  /** Returns a snapshot of the task store as of the last step. */
  *read(): Steps<LiveSnapshot> {
    this.table ??= new Table(this.taskStore.all(), this.isIncluded);
    const { table } = this;
    while (!table.refresh(TASKS_PER_STEP)) yield;
    // A table that was cleared meanwhile has missed changes.
    if (table !== this.table) return yield* this.read();
    return { tasks: [...table.rows.values()], arrays: [...table.arrays] };
  }

  clear(): void {
    this.table = undefined;
  }
}

class Table {
  readonly rows = new Map<Task, Columns>();
  readonly arrays = new Set<Task>();
  /** Tasks that were added or changed since their row was built. */
  readonly stale = new Set<Task>();
  /**
   * A live iterator over the task store; it skips tasks that are removed during the initial load.
   */
  private readonly unread: Iterator<Task, undefined>;

  private readonly isIncluded: (task: Task) => boolean;

  constructor(tasks: Iterable<Task>, isIncluded: (task: Task) => boolean) {
    this.isIncluded = isIncluded;
    this.unread = tasks[Symbol.iterator]();
  }

  /** Updates at most `countMax` rows. Returns whether the table is up to date. */
  refresh(countMax: number): boolean {
    const { unread, stale } = this;
    let count = 0;
    for (let task = unread.next().value; task !== undefined; task = unread.next().value) {
      if (this.isIncluded(task)) this.updateRow(task);
      if (++count === countMax) return false;
    }
    for (const task of stale) {
      if (count++ === countMax) return false;
      stale.delete(task);
      this.updateRow(task);
    }
    return true;
  }

  remove(task: Task): void {
    for (const each of [this.rows, this.arrays, this.stale]) each.delete(task);
  }

  private updateRow(task: Task): void {
    if (task.array === undefined) this.rows.set(task, toColumns(task));
    else this.arrays.add(task);
  }
}
