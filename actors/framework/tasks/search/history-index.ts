/**
 * An in-memory search index of the archived tasks, kept while searches are active. Counting and
 * sorting 100,000 rows on disk would be too slow for search-as-you-type.
 */
import type { TaskId } from '../../../../protocol/core/ids.ts';
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Columns } from '../../../ports/history-store.ts';
import type { Task } from '../model/task.ts';
import { columnsOf } from '../store/filter.ts';
import type { TaskBook } from '../store/task-store.ts';
import { Blocks } from './block.ts';

const READ_AT_ONCE = 500;
/**
 * The history prunes and replicates without notification. If its count differs from the index, the
 * index is rebuilt at most this often.
 */
const TRUSTED_MS = 60_000;
/**
 * The number of pages of a rebuild that each search reads, so that no search waits for all of it.
 */
const READS_A_SEARCH = 12;

export interface Past {
  /** Tasks and elements, but no arrays. Append-only. */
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

  /** Returns the archived tasks that are not in the task store. Throws NO_HISTORY. */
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
  /**
   * During loading: the tasks archived since it began, which the remaining pages may contain again.
   */
  private added: Set<string> | undefined = new Set();
  /** No column identifies an array, but its elements are read before it. */
  private readonly arrayIds = new Set<string>();
  private last: Columns | undefined;

  constructor(book: TaskBook) {
    this.book = book;
  }

  add(task: Task): void {
    this.added?.add(task.id);
    (task.array === undefined ? this.tasks : this.arrays).push(columnsOf(task));
  }

  /** Reads the next page. Returns true when loading is complete. */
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
