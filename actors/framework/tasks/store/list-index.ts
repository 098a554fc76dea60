/**
 * The in-memory tasks in the orders of `mz.task.list`, so that a page costs in proportion to the
 * tasks that it covers. An order is built by its first use, because a new leader should not wait
 * for it.
 */

import type { HistoryQuery } from '#actors/ports/history-store.ts';
import { SortedSet } from '#actors/shared/sorted-set.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { Task } from '../model/task.ts';

const TASKS_PER_STEP = 1000;
/** It sorts after every character of an id. */
const LAST_ID = '~';

/** The fields of a task that decide its place. None of them changes. */
interface Key {
  readonly id: string;
  readonly order: number;
  readonly element?:
    | { readonly array: { readonly id: string }; readonly position: number }
    | undefined;
}

interface Sorted {
  readonly tasks: SortedSet<Key, Task>;
  /** A live iterator over the store, which skips the tasks that are removed in the meantime. */
  readonly unread: Iterator<Task, undefined>;
}

/** Like the history's indexes, both orders keep the elements of each array together. */
const predicates = {
  id: (a: Key, b: Key) =>
    getArrayId(a) === getArrayId(b) ? a.id < b.id : getArrayId(a) < getArrayId(b),
  submission: (a: Key, b: Key) => {
    if (getArrayId(a) !== getArrayId(b)) return getArrayId(a) < getArrayId(b);
    const difference = a.order - b.order || (a.element?.position ?? 0) - (b.element?.position ?? 0);
    return difference === 0 ? a.id < b.id : difference < 0;
  },
};

export class ListIndex {
  private readonly all: ReadonlyMap<string, Task>;
  private readonly orders = new Map<keyof typeof predicates, Sorted>();

  /** The owner of `all` must call `add` and `delete` for each of its changes. */
  constructor(all: ReadonlyMap<string, Task>) {
    this.all = all;
  }

  add(task: Task): void {
    for (const { tasks } of this.orders.values()) tasks.add(task);
  }

  delete(task: Task): void {
    for (const { tasks } of this.orders.values()) tasks.delete(task);
  }

  /**
   * Returns the first `count` tasks that follow the query's cursor, whether they match or not: the
   * elements of its array, or else the tasks that are no elements. Yields only to build the order.
   */
  *list({ order, after, array = '' }: HistoryQuery, count: number): Steps<Task[]> {
    const tasks = yield* this.load(order === 'id' ? 'id' : 'submission');
    const isDescending = order === 'newest';
    const key = {
      id: order === 'id' ? (after?.id ?? '') : isDescending ? '' : LAST_ID,
      order: after?.number ?? (isDescending ? Number.POSITIVE_INFINITY : -1),
      element: { array: { id: array }, position: after?.position ?? 0 },
    };
    const found = isDescending ? tasks.listBefore(key, count) : tasks.listAfter(key, count);
    return found.filter((task) => getArrayId(task) === array);
  }

  private *load(name: keyof typeof predicates): Steps<Sorted['tasks']> {
    if (!this.orders.has(name))
      this.orders.set(name, { tasks: new SortedSet(predicates[name]), unread: this.all.values() });
    const { tasks, unread } = this.orders.get(name)!;
    for (let count = 1; ; count++) {
      const task = unread.next().value;
      if (task === undefined) return tasks;
      tasks.add(task);
      if (count % TASKS_PER_STEP === 0) yield;
    }
  }
}

function getArrayId({ element }: Key): string {
  return element?.array.id ?? '';
}
