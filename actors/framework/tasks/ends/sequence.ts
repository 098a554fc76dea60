/**
 * Numbers the ends of tasks, in each task's own record (docs/design/tasks.md#positions-of-ends).
 * Numbers are assigned in the order of the writes, so the committed ones have no gap wherever a
 * failover cuts a batch.
 */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import { forEachInSteps } from '#actors/core/time-slicer.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { LastEnds } from '../model/last-ends.ts';
import type { StoredEnd, Task } from '../model/task.ts';
import type { Orphan, TaskStore } from '../store/task-store.ts';
import { EndPositions } from './positions.ts';

export class EndSequence {
  readonly positions: EndPositions;
  /** The tasks in the tree, by the numbers of their ends. */
  readonly tasks = new Map<number, Task>();
  /** The highest number. It may not be committed yet, but every reply waits until it is. */
  private last = 0;
  private readonly lastByOwner = new LastEnds();
  private readonly taskStore: TaskStore;

  constructor(deps: BundledDeps, taskStore: TaskStore) {
    this.taskStore = taskStore;
    this.positions = new EndPositions(deps);
    taskStore.writeListeners.push((task) => this.assignNumbers(task));
    taskStore.removalListeners.push(({ ends = [] }) => this.forget(ends));
  }

  /** Returns the number of the last end, of one owner or of all; 0 if there was none. */
  getLast(owner?: string): number {
    return owner === undefined ? this.last : this.lastByOwner.get(owner);
  }

  /** Records that the task has just ended. The end gets its number with the next batch of writes. */
  add(task: Task): void {
    const end = { term: undefined, previous: undefined, number: undefined };
    task.ends = task.ends === undefined ? [end] : [...task.ends, end];
  }

  /** Call once `tasks` are in the store. `archived` has the last archived number of each owner. */
  *restore(
    tasks: readonly Task[],
    orphans: readonly Orphan[],
    archived: Iterable<[string, number]>,
  ): Steps<void> {
    const { newestTermStart } = this.positions;
    this.last = Math.max(newestTermStart - 1, this.positions.oldest ?? 0);
    for (const [owner, number] of archived) this.raiseLast(owner, number);
    // Deleting an orphan would leave a gap. Its batch was cut, so nobody has seen its number or a
    // later one, and the later ends can be numbered again.
    const gap = orphans
      .flatMap(({ ends = [] }) => ends)
      .filter((end) => this.hasValidNumber(end) && end.number! >= newestTermStart)
      .reduce((lowest, { number }) => Math.min(lowest, number!), Number.POSITIVE_INFINITY);
    yield* forEachInSteps(tasks, (task) => {
      for (const end of task.ends ?? []) {
        if (this.hasValidNumber(end) && end.number! < gap) this.index(task, end.number!);
        else {
          end.number = undefined;
          this.taskStore.markDirty(task);
        }
      }
    });
  }

  /** An end has no number if it came between the start of a batch and the encoding of its task. */
  private hasValidNumber({ number, term }: StoredEnd): boolean {
    if (number === undefined) return false;
    const { oldest = number } = this.positions;
    return number <= oldest || term === this.positions.findTerm(number);
  }

  private assignNumbers(task: Task): void {
    const { ends } = task;
    if (ends === undefined) return;
    for (const end of ends) {
      if (end.number !== undefined) continue;
      end.term = this.positions.claimTerm(this.last);
      end.previous = this.getLast(task.owner);
      end.number = this.last + 1;
      this.index(task, end.number);
    }
    if (ends.length <= limits.endsPerTask) return;
    this.forget(ends.slice(0, -limits.endsPerTask));
    task.ends = ends.slice(-limits.endsPerTask);
  }

  private index(task: Task, number: number): void {
    this.tasks.set(number, task);
    this.raiseLast(task.owner, number);
  }

  private raiseLast(owner: string, number: number): void {
    this.last = Math.max(this.last, number);
    this.lastByOwner.raise(owner, number);
  }

  private forget(ends: readonly StoredEnd[]): void {
    for (const { number } of ends) this.tasks.delete(number!);
  }
}
