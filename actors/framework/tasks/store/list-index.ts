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
const READ_PER_STEP = 20_000;
/** About a minute. */
const IDLE_TICKS_MAX = 240;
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
  private readonly isIncluded: (task: Task) => boolean;
  private readonly orders = new Map<keyof typeof predicates, Sorted>();
  private idleTicks = 0;

  /** The owner of `all` must call `add` and `delete` for each change of an included task. */
  constructor(all: ReadonlyMap<string, Task>, isIncluded: (task: Task) => boolean) {
    this.all = all;
    this.isIncluded = isIncluded;
  }

  add(task: Task): void {
    for (const { tasks } of this.orders.values()) tasks.add(task);
  }

  delete(task: Task): void {
    for (const { tasks } of this.orders.values()) tasks.delete(task);
  }

  /** Drops the orders once nobody lists, because they make each `add` and `delete` slower. */
  tick(): void {
    if (++this.idleTicks === IDLE_TICKS_MAX) this.orders.clear();
  }

  /**
   * Returns the first `count` tasks that follow the query's cursor, whether they match or not: the
   * elements of its array, or else the tasks that are no elements.
   */
  list({ order, after, array = '' }: HistoryQuery, count: number): Task[] {
    const { tasks } = this.orders.get(toName(order))!;
    const isDescending = order === 'newest';
    const key = {
      id: order === 'id' ? (after?.id ?? '') : isDescending ? '' : LAST_ID,
      order: after?.number ?? (isDescending ? Number.POSITIVE_INFINITY : -1),
      element: { array: { id: array }, position: after?.position ?? 0 },
    };
    const found = isDescending ? tasks.listBefore(key, count) : tasks.listAfter(key, count);
    return found.filter((task) => getArrayId(task) === array);
  }

  /** Builds the order, if this is its first use. Call it in the same step as `list`. */
  *load(order: HistoryQuery['order']): Steps<void> {
    const name = toName(order);
    if (!this.orders.has(name))
      this.orders.set(name, { tasks: new SortedSet(predicates[name]), unread: this.all.values() });
    const { tasks, unread } = this.orders.get(name)!;
    for (let [read, added] = [1, 0]; ; read++) {
      this.idleTicks = 0;
      const task = unread.next().value;
      if (task === undefined) return;
      const isIncluded = this.isIncluded(task);
      if (isIncluded) tasks.add(task);
      if ((isIncluded && ++added % TASKS_PER_STEP === 0) || read % READ_PER_STEP === 0) yield;
    }
  }
}

function toName(order: HistoryQuery['order']): keyof typeof predicates {
  return order === 'id' ? 'id' : 'submission';
}

function getArrayId({ element }: Key): string {
  return element?.array.id ?? '';
}
