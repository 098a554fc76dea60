/**
 * A search index of the in-memory tasks, updated incrementally while searches are active.
 * Rebuilding it for each search would dominate the cost.
 */
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import type { Task } from '../model/task.ts';
import { columnsOf } from '../store/filter.ts';
import type { TaskBook } from '../store/task-store.ts';
import { type Block, Blocks } from './block.ts';

const TASKS_A_STEP = 2000;

export interface Present {
  /** Tasks and elements, but no arrays. */
  readonly blocks: readonly (() => Block)[];
  readonly arrays: readonly Task[];
}

export class PresentColumns {
  private readonly book: TaskBook;
  private table: Table | undefined;

  constructor(book: TaskBook) {
    this.book = book;
    book.touched.push((task) => {
      if (this.table !== undefined && book.get(task.id) === task) this.table.stale.add(task);
    });
    book.removed.push((task) => this.table?.remove(task));
  }

  /** Returns a snapshot of the task store as of the last step. */
  *read(): Steps<Present> {
    if (this.table === undefined || this.table.isSparse) this.table = new Table(this.book.all());
    const { table } = this;
    while (!table.refresh(TASKS_A_STEP)) yield;
    // A concurrent search has replaced the table.
    if (table !== this.table) return yield* this.read();
    return { blocks: table.rows.blocks(), arrays: [...table.arrays] };
  }

  forget(): void {
    this.table = undefined;
  }
}

class Table {
  readonly rows = new Blocks();
  readonly arrays = new Set<Task>();
  /** Tasks that were added or changed since their row was built. */
  readonly stale = new Set<Task>();
  /**
   * A live iterator over the task store; it skips tasks that are removed during the initial load.
   */
  private readonly unread: Iterator<Task, undefined>;
  private readonly places = new Map<Task, number>();

  constructor(tasks: Iterable<Task>) {
    this.unread = tasks[Symbol.iterator]();
  }

  get isSparse(): boolean {
    return this.rows.length > 2 * this.places.size + TASKS_A_STEP;
  }

  /** Updates at most `countMax` rows. Returns whether the table is up to date. */
  refresh(countMax: number): boolean {
    const { unread, stale } = this;
    let count = 0;
    for (let task = unread.next().value; task !== undefined; task = unread.next().value) {
      this.note(task);
      if (++count === countMax) return false;
    }
    for (const task of stale) {
      if (count++ === countMax) return false;
      stale.delete(task);
      this.note(task);
    }
    return true;
  }

  remove(task: Task): void {
    const place = this.places.get(task);
    if (place !== undefined) this.rows.set(place, undefined);
    for (const each of [this.places, this.arrays, this.stale]) each.delete(task);
  }

  private note(task: Task): void {
    const { rows, places } = this;
    if (task.array !== undefined) this.arrays.add(task);
    else {
      const place = places.get(task) ?? rows.length;
      places.set(task, place);
      rows.set(place, columnsOf(task));
    }
  }
}
