/**
 * What searches filter the book by, kept up while somebody searches: to take it from the tasks each time would cost more
 * than all the rest of a search.
 */
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import { columnsOf } from '../api/filter.ts';
import type { TaskBook } from '../model/book.ts';
import type { Task } from '../model/task.ts';
import { type Block, Blocks } from './block.ts';

const TASKS_A_STEP = 2000;

export interface Present {
  /** With elements, without arrays. */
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

  /** The book as it is at the last step. */
  *read(): Steps<Present> {
    if (this.table === undefined || this.table.isSparse) this.table = new Table(this.book.all());
    const { table } = this;
    while (!table.refresh(TASKS_A_STEP)) yield;
    // Another search has replaced it meanwhile.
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
  /** New, or changed since their row was made. */
  readonly stale = new Set<Task>();
  /** Goes through the book once, and leaves out what has left it meanwhile. */
  private readonly unread: Iterator<Task, undefined>;
  private readonly places = new Map<Task, number>();

  constructor(tasks: Iterable<Task>) {
    this.unread = tasks[Symbol.iterator]();
  }

  get isSparse(): boolean {
    return this.rows.length > 2 * this.places.size + TASKS_A_STEP;
  }

  /** Says whether all are up to date now. */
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
