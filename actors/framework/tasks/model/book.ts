/** All tasks that the leading master knows: those that wait or run, and those that have ended and are still kept. */
import { assert, MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { type TaskState, taskStates } from '../../../../protocol/tasks/task-states.ts';
import type { AclEntry } from '../../../../protocol/znodes/operations.ts';
import type { WriteGroup } from '../../../shared/scheduler/bundled.ts';
import type { PastTasks } from '../history/records.ts';
import { withoutContent } from '../submit/brought.ts';
import { toBeMade } from './arrays.ts';
import { creationOf, removalOf, replacementOf, type Task, updateOf } from './task.ts';

/** `replaced`: the tree has a task of this id that is gone; another has its place. */
type Change = 'created' | 'updated' | 'replaced' | 'removed';
type Changes = Map<
  TaskId,
  { task: Task; how: Exclude<Change, 'removed'> } | { task: Pick<Task, 'id'>; how: 'removed' }
>;

export class TaskBook {
  private readonly tasks = new Map<TaskId, Task>();
  /** Without arrays: their elements count. */
  private readonly counts = new Map<TaskState, number>(taskStates.map((state) => [state, 0]));
  private readonly liveArrays = new Set<Task>();
  /** In the order in which they ended. */
  private readonly endedTasks = new Set<Task>();
  /** What the tree does not have yet, in the order of the first change. */
  private dirty: Changes = new Map();
  private orders = 0;
  /** Told of each task that is added or changed. */
  readonly touched: ((task: Task) => void)[] = [];
  /** Told of each task that is removed. */
  readonly removed: ((task: Task) => void)[] = [];
  /** Those that have left. */
  past: PastTasks | undefined;

  get size(): number {
    return this.tasks.size;
  }

  /** Tasks that wait or run. */
  get liveCount(): number {
    return this.tasks.size - this.endedTasks.size;
  }

  get endedCount(): number {
    return this.endedTasks.size;
  }

  get(id: TaskId): Task | undefined {
    return this.tasks.get(id);
  }

  /** Also one that only the history has. Throws NO_HISTORY. */
  find(id: TaskId): Task | undefined {
    return this.tasks.get(id) ?? this.past?.get(id);
  }

  /** The same, where there is no request that could be refused. */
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

  /** Tasks that have left have had these. */
  skipOrders(upTo: number): void {
    this.orders = Math.max(this.orders, upTo);
  }

  /** A task that the tree has already. */
  addRecovered(task: Task): void {
    this.insert(task);
  }

  addNew(task: Task): void {
    this.insert(task);
    const before = this.dirty.get(task.id)?.how;
    this.dirty.set(task.id, { task, how: before === 'removed' ? 'replaced' : 'created' });
  }

  /** Call after each change of what the tree keeps; `before` is the state it had. */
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
   * What a launched task holds may have been given back in the same turn: it is written after all others, so that
   * the tree never gives a resource twice, wherever a turn is cut.
   */
  writeLast(task: Task): void {
    const change = this.dirty.get(task.id);
    assert(change !== undefined, `task ${task.id} was launched and has not changed`);
    this.dirty.delete(task.id);
    this.dirty.set(task.id, change);
  }

  /** Only an ended task. The caller removes its znodes, behind the changes so far. */
  remove(task: Task): void {
    assert(task.chart.isFinal, `task ${task.id} is removed before it has ended`);
    this.tasks.delete(task.id);
    this.endedTasks.delete(task);
    this.count(task, task.chart.state, -1);
    if (task.element !== undefined) task.element.array.array!.kept -= 1;
    for (const tell of this.removed) tell(task);
  }

  /** The tree has it, and nobody else. */
  removeOrphan(id: TaskId): void {
    this.dirty.set(id, { task: { id }, how: 'removed' });
  }

  /** The changes so far as writes, a group for each task, made when they are asked for. */
  takeChanges(acl: AclEntry[]): Iterable<WriteGroup> {
    const changes = this.dirty;
    this.dirty = new Map();
    return writesOf(changes, acl);
  }

  /** As a search counts: an array by its elements, also those that are no tasks yet. */
  countByState(): Readonly<Record<TaskState, number>> {
    const counts = Object.fromEntries(this.counts) as Record<TaskState, number>;
    for (const { chart, array } of this.liveArrays)
      counts[chart.isActive ? 'TASK_QUEUED' : chart.state] += toBeMade(array!);
    return counts;
  }

  private insert(task: Task): void {
    assert(!this.tasks.has(task.id), `task ${task.id} is in the book already`);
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
    // From now on its znode keeps that, for a retry; one that ends at once has none yet.
    const isWritten = (this.dirty.get(task.id)?.how ?? 'updated') === 'updated';
    if (task.brought !== undefined && isWritten) task.brought = withoutContent(task.brought);
  }

  private count(task: Task, state: TaskState, change: number): void {
    if (task.array === undefined) this.counts.set(state, (this.counts.get(state) ?? 0) + change);
  }
}

/** Arrays after their elements: what an array says it has made is there. */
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
