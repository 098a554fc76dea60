/**
 * The leader's in-memory table of waiting, running and recently ended tasks. It also tracks which
 * changes must be written to the tree.
 */

import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import { type ListPosition, qualifyId } from '#actors/ports/history-store.ts';
import type { RecordCipher } from '#actors/shared/auth/record-cipher.ts';
import type { Holder } from '#actors/shared/auth/shared-limit.ts';
import { assert, MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { type TaskState, taskStates } from '#protocol/tasks/task-states.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import type { ArchivedCalls } from '../blocks/archived-calls.ts';
import { countUncreated } from '../model/array-progress.ts';
import { type Call, isCall } from '../model/calls.ts';
import { isUserKey, TASK_REFERENCE } from '../model/identity.ts';
import { DependencyCounts, type DependencyList } from '../model/shared-dependencies.ts';
import { withoutContent } from '../model/submission.ts';
import { getLastNumber, getSubmittedTask, type Task } from '../model/task.ts';
import { buildDeleteWrites, buildWrites, type StateEncoder } from '../model/task-codec.ts';
import type { ArchivedTasks } from './archived-tasks.ts';
import { ListIndex } from './list-index.ts';
import { LiveTaskLimit } from './live-task-limit.ts';

/**
 * `replaced`: a removed task's znodes still exist, and a new task with the same id overwrites them.
 * `reopened`: an update of a task whose znodes say that it has ended.
 */
type Change = 'created' | 'updated' | 'reopened' | 'replaced' | 'removed';
/** How a change writes the task's immutable znode, if it does. */
const operationsByChange: Partial<Record<Change, 'create' | 'set'>> = {
  created: 'create',
  replaced: 'set',
};
/** An element whose array was never committed. */
export type Orphan = Pick<Task, 'id' | 'hasStateZnode' | 'ends'>;
type Put = { task: Task; kind: Exclude<Change, 'removed'> };
type Changes = Map<TaskId, Put | { task: Orphan; kind: 'removed' }>;

export class TaskStore {
  readonly liveLimit: LiveTaskLimit;
  /** The entries of `dependsOn` in the ended tasks, which take memory until those are archived. */
  readonly endedDependencies = new DependencyCounts();
  private readonly tasks = new Map<TaskId, Task>();
  /** Separate, so that a list of commands neither examines the calls nor has them sorted. */
  readonly listIndexes = {
    command: new ListIndex(this.tasks, (task) => !isCall(task)),
    call: new ListIndex(this.tasks, isCall),
  };
  /** Without array elements, which have the number of their array. */
  private readonly idsByNumber = new Map<number, TaskId>();
  /** Task counts by state. Array elements are counted, arrays are not. */
  private readonly counts = new Map<TaskState, number>(taskStates.map((state) => [state, 0]));
  private readonly liveArrays = new Set<Task>();
  /**
   * Ordered by end time, each with the list that `endedDependencies` counts for it. A requeue may
   * replace the task's own list before the task is reopened.
   */
  private readonly endedTasks = new Map<Task, DependencyList>();
  /** Ordered by end time. They are not in `endedTasks`, because they have a retention of their own. */
  readonly endedCalls = new Set<Call>();
  /** Unwritten changes, in the order in which the tasks first changed. */
  private dirty: Changes = new Map();
  /** Copies of tasks as they were between two attempts, which are written before `dirty`. */
  private readonly released: Task[] = [];
  private lastNumber = 0;
  /** Called for each task that is added or changed. */
  readonly changeListeners: ((task: Task) => void)[] = [];
  /** Called for each task that is removed. */
  readonly removalListeners: ((task: Task) => void)[] = [];
  /** Called for the tasks of a batch in the order of their writes, before any is encoded. */
  readonly writeListeners: ((task: Task) => void)[] = [];
  /** The tasks that have moved to the history. */
  archived: ArchivedTasks | undefined;
  archivedCalls: ArchivedCalls | undefined;
  /** Throws UNAVAILABLE or NO_HISTORY if the leader lacks a part of the history. */
  requireCompleteHistory: (() => void) | undefined;
  /** Earlier leaders have archived no task above this number, so a missing part has none either. */
  archivedEarlierUpTo = 0;

  constructor(getHolder: (owner: string) => Holder) {
    this.liveLimit = new LiveTaskLimit(getHolder);
  }

  get size(): number {
    return this.tasks.size;
  }

  /** The number of waiting or running tasks. */
  get liveCount(): number {
    return this.tasks.size - this.endedTasks.size - this.endedCalls.size;
  }

  /** Without calls. */
  get endedCount(): number {
    return this.endedTasks.size;
  }

  get(id: TaskId): Task | undefined {
    return this.tasks.get(id);
  }

  /** Like `get`, but falls back to the history. Throws NO_HISTORY. */
  find(id: TaskId): Task | undefined {
    const task = this.tasks.get(id);
    if (task !== undefined) return task;
    const call = this.archivedCalls?.get(id);
    if (call !== undefined && call.request.idempotencyKey === undefined) return call;
    // An expired key may have been used again for the other kind of task.
    const command = this.archived?.get(id);
    return (command?.order ?? 0) > (call?.order ?? 0) ? command : call;
  }

  /**
   * Like `find`, for a caller that acts on the task's absence: throws UNAVAILABLE or NO_HISTORY if
   * it may be in a part of the history that the leader lacks.
   */
  findStrictly(id: string): Task | undefined {
    const task = this.find(id as TaskId);
    // The key of an old task may have been reused, and then the id means the later task.
    if (task?.isCompacted && isUserKey(getSubmittedTask(task).request.idempotencyKey))
      this.requireCompleteHistory?.();
    if (task !== undefined) return task;
    // A new leader may still be fetching the history from other masters, so the task may exist
    // although we did not find it. That is ruled out for a text that is no id (commands also try
    // names), and for an element that its array has not created or that has not ended.
    const [, submittedId, index] = TASK_REFERENCE.exec(id) ?? [];
    if (submittedId === undefined) return undefined;
    const submitted = this.tasks.get(submittedId as TaskId);
    if (submitted === undefined || submitted.array?.hasFinished(Number(index)) !== undefined)
      this.requireCompleteHistory?.();
    return undefined;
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

  /**
   * Finds the task of a row of the history. If its idempotency key has been reused, a later task has
   * its id, and it gets the qualified one. Throws NO_HISTORY only if `isStrict`.
   */
  findListed(row: Pick<ListPosition, 'id' | 'number'>, isStrict = false): Task | undefined {
    const find = (id: string) =>
      isStrict ? this.find(id as TaskId) : this.findIfReadable(id as TaskId);
    const latest = find(row.id);
    return latest?.order === row.number ? latest : find(qualifyId(row));
  }

  getByNumber(number: number): Task | undefined {
    const id = this.idsByNumber.get(number);
    return id && this.tasks.get(id);
  }

  /** Falls back to the history. Throws NO_HISTORY. */
  findIdByNumber(number: number): string | undefined {
    const query = { numbers: [number], order: 'oldest', limit: 1 } as const;
    if (this.idsByNumber.has(number)) return this.idsByNumber.get(number);
    const row = this.archived?.history.list(query)[0];
    return (row ? this.findListed(row, true) : this.archivedCalls?.getByNumber(number))?.id;
  }

  all(): Iterable<Task> {
    return this.tasks.values();
  }

  /** Visits the tasks in steps. Those that are submitted after this call are left out. */
  scan(visit: (task: Task) => void): Steps<void> {
    return visitUpTo(this.tasks.values(), this.lastNumber, visit);
  }

  /** Without calls. */
  ended(): Iterable<Task> {
    return this.endedTasks.keys();
  }

  nextNumber(): number {
    return this.lastNumber + 1;
  }

  /**
   * Skips the task numbers that archived tasks have used. The tree records them as `upTo`, but after
   * a restore or a recovery the history may be ahead of it.
   */
  skipNumbers(upTo: number): void {
    this.archivedEarlierUpTo = upTo;
    const archived = [this.archived?.findLastNumber() ?? 0, this.archivedCalls?.lastNumber ?? 0];
    this.lastNumber = Math.max(this.lastNumber, upTo, ...archived);
  }

  /** Adds a task that is already in the tree. */
  addRecovered(task: Task): void {
    this.insert(task);
  }

  addNew(task: Task): void {
    this.insert(task);
    const before = this.dirty.get(task.id);
    // Recovery has found an orphan with this id, and its array is submitted again before the
    // orphan's znodes are deleted.
    const isReplaced = before?.kind === 'removed';
    if (isReplaced) task.hasStateZnode = before.task.hasStateZnode;
    this.dirty.set(task.id, { task, kind: isReplaced ? 'replaced' : 'created' });
  }

  /**
   * Must be called after every change of a persisted field. `before` is the task's previous state.
   */
  changed(task: Task, before: TaskState): void {
    const after = task.chart.state;
    if (before !== after) {
      this.adjustCount(task, before, -1);
      this.adjustCount(task, after, 1);
      if (task.chart.isFinal) this.recordEnd(task);
    }
    this.markDirty(task);
    for (const listener of this.changeListeners) listener(task);
  }

  /** Writes the task again, although only the record of one of its launches has changed. */
  markDirty(task: Task): void {
    if (!this.dirty.has(task.id)) this.dirty.set(task.id, { task, kind: 'updated' });
  }

  /** Like `changed`, for an ended task that waits again. */
  reopened(task: Task, before: TaskState): void {
    if (this.forgetEnd(task)) this.liveLimit.count(task, 1);
    if (task.array !== undefined) this.liveArrays.add(task);
    if (!this.dirty.has(task.id)) this.dirty.set(task.id, { task, kind: 'reopened' });
    this.changed(task, before);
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

  /**
   * Call before a launch. The task may have been requeued since the last batch, so that the end of
   * its previous attempt is unwritten. `writeLast` would put that end behind the launches that
   * reuse its resources, and a failover between the writes would find them allocated twice. So a
   * copy of the task as it is now gets a write of its own, before all others.
   */
  writeReleaseFirst(task: Task): void {
    if (this.dirty.get(task.id)?.kind !== 'updated' || !task.hasStateZnode) return;
    if (task.history.some(({ attemptId }) => attemptId !== undefined))
      this.released.push({
        ...task,
        history: [...task.history],
        ends: task.ends?.map((end) => ({ ...end })),
      });
  }

  /** Removes an ended task. The caller must delete its znodes or rows after the pending changes. */
  remove(task: Task): void {
    assert(task.chart.isFinal, `task ${task.id} is removed before it has ended`);
    this.tasks.delete(task.id);
    this.listIndexes[isCall(task) ? 'call' : 'command'].delete(task);
    if (task.element === undefined) this.idsByNumber.delete(task.order);
    this.forgetEnd(task);
    this.adjustCount(task, task.chart.state, -1);
    if (task.element !== undefined) task.element.array.array!.storedElements -= 1;
    for (const listener of this.removalListeners) listener(task);
  }

  /** Deletes the znodes of a task that exists only in the tree. */
  removeOrphan(task: Orphan): void {
    this.dirty.set(task.id, { task, kind: 'removed' });
  }

  /**
   * Returns the pending changes as lazily encoded writes, one group per task. Calls are encoded at
   * once, by `writeCalls`, and keep their place among the other tasks.
   */
  takeChanges(
    acl: AclEntry[],
    encodeState: StateEncoder,
    cipher: RecordCipher,
    writeCalls: (calls: readonly Call[]) => readonly WriteGroup[],
  ): Iterable<WriteGroup> {
    const changes = this.dirty;
    this.dirty = new Map();
    const puts = orderPuts(changes);
    for (const { task } of puts) for (const listener of this.writeListeners) listener(task);
    const encode = (task: Task, kind: Change) =>
      buildWrites(task, operationsByChange[kind], acl, encodeState, cipher);
    // Tasks are encoded only when their write is sent, which may be some turns later. An array
    // would then count elements that only the next batch creates or ends, so we encode arrays now.
    const arrays = new Map<Task, WriteGroup>();
    for (const { task, kind } of puts)
      if (task.array !== undefined) arrays.set(task, encode(task, kind));
    return encodeChanges(
      changes,
      this.released.splice(0),
      encodeCalls(puts, writeCalls),
      (task, kind) => arrays.get(task) ?? encode(task, kind),
    );
  }

  /** Counts as a search does: an array by its elements, including those not yet created. */
  countByState(): Readonly<Record<TaskState, number>> {
    const counts = Object.fromEntries(this.counts) as Record<TaskState, number>;
    for (const { chart, array } of this.liveArrays)
      counts[chart.isActive ? 'TASK_QUEUED' : chart.state] += countUncreated(array!);
    return counts;
  }

  /** Scans all tasks, which is cheaper than an index that only a scrape would read. */
  queueAgeMs(wallMs: number): number {
    let sinceMs = wallMs;
    for (const { chart, history, submittedAtMs } of this.tasks.values())
      if (chart.state === 'TASK_QUEUED')
        sinceMs = Math.min(sinceMs, history.at(-1)?.atMs ?? submittedAtMs);
    return wallMs - sinceMs;
  }

  private insert(task: Task): void {
    assert(!this.tasks.has(task.id), `task ${task.id} is already in the store`);
    this.tasks.set(task.id, task);
    this.listIndexes[isCall(task) ? 'call' : 'command'].add(task);
    this.liveLimit.count(task, 1);
    if (task.element === undefined) this.idsByNumber.set(task.order, task.id);
    this.lastNumber = Math.max(this.lastNumber, getLastNumber(task));
    this.adjustCount(task, task.chart.state, 1);
    if (task.array !== undefined) this.liveArrays.add(task);
    if (task.element !== undefined) task.element.array.array!.storedElements += 1;
    if (task.chart.isFinal) this.recordEnd(task);
    for (const listener of this.changeListeners) listener(task);
  }

  /** Returns whether the task had ended. */
  private forgetEnd(task: Task): boolean {
    if (isCall(task)) return this.endedCalls.delete(task);
    const counted = this.endedTasks.get(task);
    if (counted !== undefined) this.endedDependencies.add(task.owner, counted, -1);
    return this.endedTasks.delete(task);
  }

  private recordEnd(task: Task): void {
    if (isCall(task)) {
      if (!this.endedCalls.has(task)) this.liveLimit.count(task, -1);
      this.endedCalls.add(task);
      return;
    }
    if (!this.endedTasks.has(task)) {
      this.liveLimit.count(task, -1);
      this.endedDependencies.add(task.owner, task.request.dependsOn, 1);
      this.endedTasks.set(task, task.request.dependsOn);
    }
    this.liveArrays.delete(task);
    // Free the payload, which a retry reads from the znode. A task that ends immediately has no
    // znode yet, and must keep it.
    const isWritten = (this.dirty.get(task.id)?.kind ?? 'updated') === 'updated';
    if (task.payload !== undefined && isWritten) task.payload = withoutContent(task.payload);
  }

  private adjustCount(task: Task, state: TaskState, change: number): void {
    if (task.array === undefined) this.counts.set(state, (this.counts.get(state) ?? 0) + change);
  }
}

/** Few enough for a name pattern that takes 10 µs per task. */
const SCANNED_PER_STEP = 1000;

function* visitUpTo(
  tasks: Iterable<Task>,
  lastNumber: number,
  visit: (task: Task) => void,
): Steps<void> {
  let count = 0;
  for (const task of tasks) {
    if (task.order <= lastNumber) visit(task);
    if (++count % SCANNED_PER_STEP === 0) yield;
  }
}

/**
 * Writes arrays after their elements, so that every element that an array records as created
 * exists. A reopened array goes first, so that no ended array has a live element. A new task that
 * names other tasks goes last, because a new leader takes a missing dependency as satisfied.
 */
function orderPuts(changes: Changes): Put[] {
  const first: Put[] = [];
  const arrays: Put[] = [];
  const dependents: Put[] = [];
  for (const change of changes.values()) {
    if (change.kind === 'removed') continue;
    if (change.kind in operationsByChange && namesOtherTasks(change.task)) dependents.push(change);
    else if (change.task.array === undefined || change.kind === 'reopened') first.push(change);
    else arrays.push(change);
  }
  dependents.sort((a, b) => a.task.order - b.task.order);
  return first.concat(arrays, dependents);
}

/** Replaces each run of consecutive calls with the writes of its segments. */
function encodeCalls(
  puts: readonly Put[],
  writeCalls: (calls: readonly Call[]) => readonly WriteGroup[],
): (Put | WriteGroup)[] {
  const result: (Put | WriteGroup)[] = [];
  const calls: Call[] = [];
  const flush = () => calls.length > 0 && result.push(...writeCalls(calls.splice(0)));
  for (const put of puts)
    if (isCall(put.task)) calls.push(put.task);
    else {
      flush();
      result.push(put);
    }
  flush();
  return result;
}

function* encodeChanges(
  changes: Changes,
  released: readonly Task[],
  puts: readonly (Put | WriteGroup)[],
  encode: (task: Task, kind: Change) => WriteGroup,
): Generator<WriteGroup> {
  // An array that is submitted again must not adopt the orphans of its first submission.
  for (const { task, kind } of changes.values())
    if (kind === 'removed') yield buildDeleteWrites(task.id, task.hasStateZnode);
  for (const task of released) yield encode(task, 'updated');
  for (const put of puts) yield 'task' in put ? encode(put.task, put.kind) : put;
}

/** An element shares the dependencies of its array, and does not count until that is written. */
function namesOtherTasks({ element, request }: Task): boolean {
  const { dependsOn, lease } = request;
  return element === undefined && (dependsOn.length > 0 || lease?.taskId !== undefined);
}

/** Looks up a task in memory or in the history. Throws NO_TASK, UNAVAILABLE or NO_HISTORY. */
export function findTask(taskStore: TaskStore, id: string): Task {
  const task = taskStore.findStrictly(id);
  if (task !== undefined) return task;
  const state = taskStore.archived?.history.get(id)?.state;
  throw new MesozooError(
    'NO_TASK',
    state === undefined
      ? `there is no task ${id}`
      : `task ${id} has ended as ${state}; only its idempotency key is still stored`,
  );
}
