/**
 * Finds the retries of a task. Their ids are derived from that task's, so an ended task needs no
 * update. An element may run again by itself, or in a retry of some or all of its array, and so may
 * the elements of those retries: together they are the *runs* of the array that was submitted first.
 */

import type { TaskId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { IndexSet } from '#protocol/tasks/arrays/index-ranges.ts';
import { deriveRetryId } from '../model/identity.ts';
import type { Task } from '../model/task.ts';
import type { TaskStore } from './task-store.ts';

/** Each may read the history. */
const LOOKUPS_PER_STEP = 100;
const INDICES_PER_STEP = 10_000;
/** The most elements whose retries are looked up in one turn. */
const ELEMENTS_AT_ONCE_MAX = 1000;

export type Tasks = Pick<TaskStore, 'find'>;
type Retried = Pick<Task, 'id' | 'order' | 'owner'>;

/** The elements that need no further retry. */
export interface RetriedElements {
  /** Those with a later run that is under way or has finished. */
  readonly all: IndexSet;
  readonly finished: IndexSet;
}

/** Returns the first retry of all that the task has not finished. Throws NO_HISTORY. */
export function findSuccessor(tasks: Tasks, task: Retried): Task | undefined {
  return tasks.find(deriveRetryId(task));
}

/** Returns the task's other retries, oldest first. Throws NO_HISTORY. */
export function listFurtherRetries(tasks: Tasks, task: Retried): Task[] {
  const retries: Task[] = [];
  for (;;) {
    const next = tasks.find(deriveRetryId(task, retries.length + 1));
    if (next === undefined) return retries;
    retries.push(next);
  }
}

/** Returns the index of an element, or of the retry of one, which is no array. */
export function getElementIndex({ array, request }: Task): number | undefined {
  const { MESOZOO_ARRAY_ID, MESOZOO_INDEX } = request.env;
  return array === undefined && MESOZOO_ARRAY_ID !== undefined ? Number(MESOZOO_INDEX) : undefined;
}

/** Returns the indices of an array's elements that have failed or were killed. */
export function listUnsuccessful({ array }: Task): IndexSet {
  const { unsuccessful, elements } = array!;
  const indices = new IndexSet();
  for (const [first, last] of unsuccessful.ranges()) {
    const [from, to] = [elements.at(first), elements.at(last)];
    if (to - from === last - first) indices.addRange(from, to);
    else for (let at = first; at <= last; at++) indices.add(elements.at(at));
  }
  return indices;
}

/** `task` is an array, or stands for one element. Throws NO_HISTORY. */
export function* findRetriedElements(
  tasks: Tasks,
  task: Task,
  indices: IndexSet,
): Steps<RetriedElements> {
  const retried = { all: new IndexSet(), finished: new IndexSet() };
  const add = (index: number, hasFinished: boolean | undefined) => {
    if (hasFinished === false || !indices.has(index)) return;
    retried.all.add(index);
    if (hasFinished) retried.finished.add(index);
  };
  for (const run of yield* listLaterRuns(tasks, task, indices)) {
    const { array, chart } = run;
    if (array === undefined)
      add(getElementIndex(run)!, chart.isFinal ? chart.state === 'TASK_FINISHED' : undefined);
    else for (const index of array.elements) add(index, array.hasFinished(index));
  }
  return retried;
}

/** Like `findRetriedElements` for an array's unsuccessful elements, unless they are too many. */
export function findRetriedAtOnce(tasks: Tasks, array: Task): RetriedElements | undefined {
  if (array.array!.unsuccessful.size > ELEMENTS_AT_ONCE_MAX) return undefined;
  return runToEnd(findRetriedElements(tasks, array, listUnsuccessful(array)));
}

/** Returns the first later run that has the element. Throws NO_HISTORY. */
export function findElementRetry(tasks: Tasks, element: Task, index: number): Task | undefined {
  const hasElement = (run: Task) =>
    run.array ? run.array.elements.positionOf(index) !== undefined : getElementIndex(run) === index;
  const runs = runToEnd(listLaterRuns(tasks, element, IndexSet.parse(String(index))));
  return runs.filter(hasElement).sort((a, b) => a.order - b.order)[0];
}

/** Of the retries of single elements, only those with one of `indices` are sure to be listed. */
function* listLaterRuns(tasks: Tasks, task: Task, indices: IndexSet): Steps<Task[]> {
  const first = findFirstRun(tasks, task);
  const ofElements: Task[] = [];
  let [lookups, visited] = [0, 0];
  for (const { id, order, owner, array } of listWithRetries(tasks, [first])) {
    if (array === undefined) continue;
    for (const index of indices.size < array.elements.count ? indices : array.elements) {
      if (++visited % INDICES_PER_STEP === 0) yield;
      const position = array.elements.positionOf(index);
      // An element that was never created cannot have been retried by itself.
      if (position === undefined || (position >= array.next && !array.early.has(position)))
        continue;
      const element = { id: `${id}_${index}` as TaskId, order, owner };
      const retry = findSuccessor(tasks, element);
      if (retry !== undefined) ofElements.push(retry, ...listFurtherRetries(tasks, element));
      if (++lookups % LOOKUPS_PER_STEP === 0) yield;
    }
  }
  // Another request may have retried the array between the steps.
  return listWithRetries(tasks, [first, ...ofElements]).filter(({ order }) => order > task.order);
}

/** Goes back as far as the history does. */
function findFirstRun(tasks: Tasks, task: Task): Task {
  for (let run = task.element?.array ?? task; ;) {
    const earlierId = run.request.labels?.retryOf?.replace(/_\d+$/, '');
    const earlier = earlierId === undefined ? undefined : tasks.find(earlierId as TaskId);
    // `retryOf` is only a label. Falling numbers rule out a cycle.
    if (earlier?.owner !== run.owner || earlier.order >= run.order) return run;
    run = earlier;
  }
}

function listWithRetries(tasks: Tasks, runs: readonly Task[]): Task[] {
  const all = [...runs];
  // The loop also visits what it appends.
  for (const run of all) {
    const successor = findSuccessor(tasks, run);
    all.push(...(successor ? [successor] : []), ...listFurtherRetries(tasks, run));
  }
  return all;
}

function runToEnd<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}
