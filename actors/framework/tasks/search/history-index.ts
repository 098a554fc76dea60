/**
 * An in-memory search index of the history's full records, kept while searches are active. Counting and
 * sorting 100,000 rows on disk would be too slow for search-as-you-type. The years of compacted
 * records stay on disk; see compacted-matches.ts.
 */

import type { Clock } from '#actors/ports/actor.ts';
import type { Columns } from '#actors/ports/history-store.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { Task } from '../model/task.ts';
import { toColumns } from '../store/filter.ts';
import type { TaskStore } from '../store/task-store.ts';
import { CompactedMatches } from './compacted-matches.ts';

const PAGE_SIZE = 500;
/**
 * The history prunes and replicates without notification. If its count differs from the index, the
 * index is rebuilt at most this often.
 */
const REBUILD_INTERVAL_MS = 60_000;
/**
 * The number of pages of a rebuild that each search reads, so that no search waits for all of it.
 */
const PAGES_PER_SEARCH = 12;

export interface HistorySnapshot {
  /** Tasks and elements, but no arrays. Append-only. */
  readonly tasks: readonly Columns[];
  readonly arrays: readonly Columns[];
  /** Each snapshot has its own cache, because a record that leaves the index must appear there. */
  readonly compacted: CompactedMatches;
}

export class HistoryIndex {
  private readonly taskStore: TaskStore;
  private readonly clock: Clock;
  private current: IndexLoader | undefined;
  private next: IndexLoader | undefined;
  private readAtMs = 0;

  constructor(taskStore: TaskStore, clock: Clock) {
    this.taskStore = taskStore;
    this.clock = clock;
    taskStore.removalListeners.push((task) => {
      // See call-matches.ts.
      if (task.call !== undefined) return;
      this.current?.add(task);
      this.next?.add(task);
    });
  }

  /** Returns the archived tasks that are not in the task store. Throws NO_HISTORY. */
  *read(): Steps<HistorySnapshot> {
    for (let reads = 0; this.current === undefined || (reads < PAGES_PER_SEARCH && this.isStale);) {
      this.next ??= new IndexLoader(this.taskStore, this.clock);
      if (this.next.readPage()) {
        [this.current, this.next] = [this.next, undefined];
        this.readAtMs = this.clock.monotonicMs();
      }
      reads += 1;
      yield;
    }
    return this.current;
  }

  isNewest(snapshot: HistorySnapshot): boolean {
    return snapshot === this.current;
  }

  clear(): void {
    this.current = undefined;
    this.next = undefined;
  }

  private get isStale(): boolean {
    const { tasks, arrays } = this.current!;
    const { tasks: all = 0, compactedTasks = 0 } = this.taskStore.archived?.history.summary() ?? {};
    return (
      this.next !== undefined ||
      (this.clock.monotonicMs() - this.readAtMs > REBUILD_INTERVAL_MS &&
        tasks.length + arrays.length !== all - compactedTasks)
    );
  }
}

class IndexLoader implements HistorySnapshot {
  readonly tasks: Columns[] = [];
  readonly arrays: Columns[] = [];
  readonly compacted: CompactedMatches;
  private readonly taskStore: TaskStore;
  /**
   * During loading: the tasks archived since it began, which the remaining pages may contain again.
   */
  private added: Set<string> | undefined = new Set();
  /** No column identifies an array, but its elements are read before it. */
  private readonly arrayIds = new Set<string>();
  private last: Columns | undefined;

  constructor(taskStore: TaskStore, clock: Clock) {
    this.compacted = new CompactedMatches(taskStore, clock);
    this.taskStore = taskStore;
  }

  add(task: Task): void {
    this.added?.add(task.id);
    (task.array === undefined ? this.tasks : this.arrays).push(toColumns(task));
  }

  /** Reads the next page. Returns true when loading is complete. */
  readPage(): boolean {
    const { taskStore, arrayIds } = this;
    const read = taskStore.archived?.history.columns(this.last, PAGE_SIZE) ?? [];
    for (const task of read) {
      if (task.array !== '') arrayIds.add(task.array);
      if (taskStore.get(task.id as TaskId)?.order !== task.number && !this.added!.has(task.id))
        (arrayIds.has(task.id) ? this.arrays : this.tasks).push(task);
    }
    this.last = read.at(-1);
    if (read.length < PAGE_SIZE) this.added = undefined;
    return this.added === undefined;
  }
}
