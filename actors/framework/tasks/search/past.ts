/**
 * What searches filter the history by, in memory while somebody searches: to count and sort a hundred thousand on disk
 * would hold the master for longer than a key takes to be typed.
 */
import type { TaskId } from '../../../../protocol/core/ids.ts';
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Columns } from '../../../ports/history-store.ts';
import { columnsOf } from '../api/filter.ts';
import type { TaskBook } from '../model/book.ts';
import type { Task } from '../model/task.ts';
import { Blocks } from './block.ts';

const READ_AT_ONCE = 500;
/** The history forgets and fetches without telling: where its count differs, it is read again so often. */
const TRUSTED_MS = 60_000;
/** Of such a reading, with each search: none of them waits for all of it. */
const READS_A_SEARCH = 12;

export interface Past {
  /** With elements, without arrays. Only grows. */
  readonly tasks: Blocks;
  readonly arrays: readonly Columns[];
}

export class PastColumns {
  private readonly book: TaskBook;
  private readonly clock: Clock;
  private whole: Reading | undefined;
  private next: Reading | undefined;
  private readAtMs = 0;

  constructor(book: TaskBook, clock: Clock) {
    this.book = book;
    this.clock = clock;
    book.removed.push((task) => {
      this.whole?.add(task);
      this.next?.add(task);
    });
  }

  /** All that the history has and the book has not. Throws NO_HISTORY. */
  *read(): Steps<Past> {
    for (let reads = 0; this.whole === undefined || (reads < READS_A_SEARCH && this.isStale); ) {
      this.next ??= new Reading(this.book);
      if (this.next.goOn()) {
        [this.whole, this.next] = [this.next, undefined];
        this.readAtMs = this.clock.monotonicMs();
      }
      reads += 1;
      yield;
    }
    return this.whole;
  }

  isNewest(past: Past): boolean {
    return past === this.whole;
  }

  forget(): void {
    this.whole = undefined;
    this.next = undefined;
  }

  private get isStale(): boolean {
    const { tasks, arrays } = this.whole!;
    return (
      this.next !== undefined ||
      (this.clock.monotonicMs() - this.readAtMs > TRUSTED_MS &&
        tasks.length + arrays.length !== (this.book.past?.store.summary().tasks ?? 0))
    );
  }
}

class Reading implements Past {
  readonly tasks = new Blocks();
  readonly arrays: Columns[] = [];
  private readonly book: TaskBook;
  /** Until all is read: those that have left the book meanwhile, and may yet be read too. */
  private added: Set<string> | undefined = new Set();
  /** No column tells an array, but its elements are read before it. */
  private readonly arrayIds = new Set<string>();
  private last: Columns | undefined;

  constructor(book: TaskBook) {
    this.book = book;
  }

  add(task: Task): void {
    this.added?.add(task.id);
    (task.array === undefined ? this.tasks : this.arrays).push(columnsOf(task));
  }

  /** Whether all is read now. */
  goOn(): boolean {
    const { book, arrayIds } = this;
    const read = book.past?.store.columns(this.last, READ_AT_ONCE) ?? [];
    for (const task of read) {
      if (task.array !== '') arrayIds.add(task.array);
      if (book.get(task.id as TaskId) === undefined && !this.added!.has(task.id))
        (arrayIds.has(task.id) ? this.arrays : this.tasks).push(task);
    }
    this.last = read.at(-1);
    if (read.length < READ_AT_ONCE) this.added = undefined;
    return this.added === undefined;
  }
}
