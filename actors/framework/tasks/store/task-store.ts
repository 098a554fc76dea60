/**
 * The leader's in-memory table of waiting, running and recently ended tasks. It also tracks which
 * changes must be written to the tree.
 */
import { assert, MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { type TaskState, taskStates } from '../../../../protocol/tasks/task-states.ts';
import type { AclEntry } from '../../../../protocol/znodes/operations.ts';
import type { WriteGroup } from '../../../client/system/bundled-framework.ts';
import { toBeMade } from '../model/array-progress.ts';
import { withoutContent } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { creationOf, removalOf, replacementOf, updateOf } from '../model/task-codec.ts';
import type { PastTasks } from './archived-tasks.ts';

/**
 * `replaced`: a removed task's znodes still exist, and a new task with the same id overwrites them.
 */
type Change = 'created' | 'updated' | 'replaced' | 'removed';
type Changes = Map<
  TaskId,
  { task: Task; how: Exclude<Change, 'removed'> } | { task: Pick<Task, 'id'>; how: 'removed' }
>;

export class TaskBook {
  private readonly tasks = new Map<TaskId, Task>();
  /** Task counts by state. Array elements are counted, arrays are not. */
  private readonly counts = new Map<TaskState, number>(taskStates.map((state) => [state, 0]));
  private readonly liveArrays = new Set<Task>();
  /** Ordered by end time. */
  private readonly endedTasks = new Set<Task>();
  /** Unwritten changes, in the order in which the tasks first changed. */
  private dirty: Changes = new Map();
  private orders = 0;
  /** Called for each task that is added or changed. */
  readonly touched: ((task: Task) => void)[] = [];
  /** Called for each task that is removed. */
  readonly removed: ((task: Task) => void)[] = [];
  /** The tasks that have moved to the history. */
  past: PastTasks | undefined;

  get size(): number {
    return this.tasks.size;
  }

  /** The number of waiting or running tasks. */
  get liveCount(): number {
    return this.tasks.size - this.endedTasks.size;
  }

  get endedCount(): number {
    return this.endedTasks.size;
  }

  get(id: TaskId): Task | undefined {
    return this.tasks.get(id);
  }

  /** Like `get`, but falls back to the history. Throws NO_HISTORY. */
  find(id: TaskId): Task | undefined {
    return this.tasks.get(id) ?? this.past?.get(id);
  }

  /** Like `find`, but returns undefined if the history cannot be read. */
  findIfReadable(id: TaskId): Task | undefined {
    try {
      return this.find(id);
    } catch (error) {
      if (error instanceof MesozooError) return undefined;
      throw error;
    }
  }

  all(): Iterable<Task> {
    return this.tasks.values();
  }

  ended(): Iterable<Task> {
    return this.endedTasks;
  }

  nextOrder(): number {
    return this.orders + 1;
  }

  /** Skips the task numbers that archived tasks have used. */
  skipOrders(upTo: number): void {
    this.orders = Math.max(this.orders, upTo);
  }

  /** Adds a task that is already in the tree. */
  addRecovered(task: Task): void {
    this.insert(task);
  }

  addNew(task: Task): void {
    this.insert(task);
    const before = this.dirty.get(task.id)?.how;
    this.dirty.set(task.id, { task, how: before === 'removed' ? 'replaced' : 'created' });
  }

  /**
   * Must be called after every change of a persisted field. `before` is the task's previous state.
   */
  changed(task: Task, before: TaskState): void {
    const after = task.chart.state;
    if (before !== after) {
      this.count(task, before, -1);
      this.count(task, after, 1);
      if (task.chart.isFinal) this.end(task);
    }
    if (!this.dirty.has(task.id)) this.dirty.set(task.id, { task, how: 'updated' });
    for (const tell of this.touched) tell(task);
  }

  /**
   * Moves a launched task's write to the end of the turn. Its resources may have been freed in the
   * same turn, and this order ensures that no prefix of the writes allocates a resource twice.
   */
  writeLast(task: Task): void {
    const change = this.dirty.get(task.id);
    assert(change !== undefined, `task ${task.id} was launched and has not changed`);
    this.dirty.delete(task.id);
    this.dirty.set(task.id, change);
  }

  /** Removes an ended task. The caller must delete its znodes after the pending changes. */
  remove(task: Task): void {
    assert(task.chart.isFinal, `task ${task.id} is removed before it has ended`);
    this.tasks.delete(task.id);
    this.endedTasks.delete(task);
    this.count(task, task.chart.state, -1);
    if (task.element !== undefined) task.element.array.array!.kept -= 1;
    for (const tell of this.removed) tell(task);
  }

  /** Deletes the znodes of a task that exists only in the tree. */
  removeOrphan(id: TaskId): void {
    this.dirty.set(id, { task: { id }, how: 'removed' });
  }

  /** Returns the pending changes as lazily encoded writes, one group per task. */
  takeChanges(acl: AclEntry[]): Iterable<WriteGroup> {
    const changes = this.dirty;
    this.dirty = new Map();
    return writesOf(changes, acl);
  }

  /** Counts as a search does: an array by its elements, including those not yet created. */
  countByState(): Readonly<Record<TaskState, number>> {
    const counts = Object.fromEntries(this.counts) as Record<TaskState, number>;
    for (const { chart, array } of this.liveArrays)
      counts[chart.isActive ? 'TASK_QUEUED' : chart.state] += toBeMade(array!);
    return counts;
  }

  private insert(task: Task): void {
    assert(!this.tasks.has(task.id), `task ${task.id} is already in the store`);
    this.tasks.set(task.id, task);
    this.orders = Math.max(this.orders, task.order);
    this.count(task, task.chart.state, 1);
    if (task.array !== undefined) this.liveArrays.add(task);
    if (task.element !== undefined) task.element.array.array!.kept += 1;
    if (task.chart.isFinal) this.end(task);
    for (const tell of this.touched) tell(task);
  }

  private end(task: Task): void {
    this.endedTasks.add(task);
    this.liveArrays.delete(task);
    // Free the payload, which a retry reads from the znode. A task that ends immediately has no
    // znode yet, and must keep it.
    const isWritten = (this.dirty.get(task.id)?.how ?? 'updated') === 'updated';
    if (task.brought !== undefined && isWritten) task.brought = withoutContent(task.brought);
  }

  private count(task: Task, state: TaskState, change: number): void {
    if (task.array === undefined) this.counts.set(state, (this.counts.get(state) ?? 0) + change);
  }
}

/**
 * Writes arrays after their elements, so that every element that an array records as created
 * exists.
 */
function* writesOf(changes: Changes, acl: AclEntry[]): Generator<WriteGroup> {
  const arrays: WriteGroup[] = [];
  for (const change of changes.values()) {
    if (change.how === 'removed') continue;
    const group = writeOf(change.task, change.how, acl);
    if (change.task.array === undefined) yield group;
    else arrays.push(group);
  }
  yield* arrays;
  for (const { task, how } of changes.values()) if (how === 'removed') yield removalOf(task.id);
}

function writeOf(task: Task, how: Exclude<Change, 'removed'>, acl: AclEntry[]): WriteGroup {
  if (how === 'created') return creationOf(task, acl);
  return how === 'updated' ? updateOf(task) : replacementOf(task);
}

/** Looks up a task in memory or in the history. Throws NO_TASK or NO_HISTORY. */
export function findTask(book: TaskBook, id: string): Task {
  const task = book.find(id as TaskId);
  if (task !== undefined) return task;
  const state = book.past?.store.get(id)?.state;
  throw new MesozooError(
    'NO_TASK',
    state === undefined
      ? `there is no task ${id}`
      : `task ${id} has ended as ${state}; only its idempotency key is still stored`,
  );
}
