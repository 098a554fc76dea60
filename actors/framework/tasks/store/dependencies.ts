/** Resolves, validates and describes a task's dependencies on other tasks and on array elements. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { getArrayIndices, parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import {
  type DependencyEnd,
  normalizeDependencies,
  SAME_ELEMENT,
  type TaskRequest,
} from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { ExplainReply } from '#protocol/tasks/task-views.ts';
import { Condition, evaluateAll, getEndOfDelaysMs } from '../model/condition.ts';
import { listElementWise } from '../model/request.ts';
import type { Task } from '../model/task.ts';
import type { TaskStore } from './task-store.ts';

/** Resolves a request's dependencies, skipping tasks that no longer exist. */
export function resolveConditions(
  taskStore: TaskStore,
  request: Pick<TaskRequest, 'dependsOn'>,
): Condition[] {
  return normalizeDependencies(request).flatMap((dependency) => {
    // A dependency that was archived may since have been pruned from the history, or lie in a part
    // that this leader lacks or cannot read.
    const on = taskStore.findIfReadable(dependency.taskId as TaskId);
    return on === undefined ? [] : [new Condition(on, dependency)];
  });
}

/** Bounds a turn: each of these elements may have to be read from the history. */
const ELEMENTS_READ_MAX = 1000;

/**
 * Guards another run of a task, or of an array's element, which would skip the dependencies that
 * the leader does not find. `indices` are the elements of an array that are to run. Throws as
 * `findStrictly`, and NO_DEPENDENCY if one that is gone may have ended in the wrong state.
 */
export function requireKnownDependencies(
  taskStore: TaskStore,
  task: Task,
  indices?: Iterable<number>,
): void {
  const all = normalizeDependencies(task.request);
  const gone = all.filter(({ taskId }) => !taskStore.findStrictly(taskId));
  // Without one of several alternatives, the task only has fewer ways to start.
  const hasAlternative = task.request.dependsOnAny && gone.length < all.length;
  for (const { taskId, when, elements } of gone) {
    if (hasAlternative || when === 'ended' || when === 'started') continue;
    const wasMet =
      elements === SAME_ELEMENT
        ? indices !== undefined && wereElementsUnblocked(taskStore, task, indices)
        : !hasEndedWhileBlocked(task);
    if (!wasMet)
      throw new MesozooError(
        'NO_DEPENDENCY',
        `task ${task.id} depends on ${taskId}, which is no longer in the history: submit a new task`,
      );
  }
  // An element's own request has its part of the element-wise dependencies, so no others count.
  if (task.element && task.attempts === 0)
    requireKnownDependencies(taskStore, task.element.array, []);
}

function wereElementsUnblocked(taskStore: TaskStore, array: Task, indices: Iterable<number>) {
  let count = 0;
  for (const index of indices) {
    const element = taskStore.findStrictly(`${array.id}_${index}`);
    if (!element || hasEndedWhileBlocked(element) || ++count > ELEMENTS_READ_MAX) return false;
  }
  return true;
}

/**
 * A task that got past the blocked state had its dependencies met. One that ended while it was
 * blocked proves nothing about them, and its retry must not run as if they had been.
 */
function hasEndedWhileBlocked({ chart, history, reason, endedUnblocked }: Task): boolean {
  if (!chart.isFinal || endedUnblocked) return false;
  const last = history.findLast(({ state }) => !isFinal(state) && state !== 'TASK_KILLING');
  return !last || last.state === 'TASK_BLOCKED' || reason === 'REASON_DEPENDENCY_FAILED';
}

/**
 * Like `resolveConditions`. If the task has met one of its alternatives, and one is gone, the new run
 * must not wait for the others, or fail with them.
 */
export function resolveForRerun(
  taskStore: TaskStore,
  task: Task,
  dependsOn = task.request.dependsOn,
): Condition[] {
  const conditions = resolveConditions(taskStore, { dependsOn });
  if (!task.request.dependsOnAny || conditions.length === dependsOn.length) return conditions;
  const hasMetOne = task.chart.value !== 'blocked' && !hasEndedWhileBlocked(task);
  return hasMetOne ? evaluateAll(conditions).met : conditions;
}

/**
 * Throws BAD_REQUEST for an element that never ran, unless its array's dependencies are met. Returns
 * the end of their delays, if that lies ahead.
 */
export function requireArrayDependencies(
  taskStore: TaskStore,
  { element, attempts }: Task,
  nowMs: number,
): number | undefined {
  if (element === undefined || attempts > 0) return undefined;
  const { id, request } = element.array;
  const conditions = resolveForRerun(taskStore, element.array);
  if (evaluateAll(conditions, request.dependsOnAny).verdict !== 'met')
    throw new MesozooError(
      'BAD_REQUEST',
      `the dependencies of the array ${id} are not met: wait for them, or retry the array`,
    );
  const readyAtMs = getEndOfDelaysMs(conditions, request.dependsOnAny, nowMs);
  return readyAtMs > nowMs ? readyAtMs : undefined;
}

/** The maximum number of elements in all dependencies of one request. */
const ELEMENTS_MAX = 4_000_000;

/**
 * Throws NO_DEPENDENCY for an unknown task or element, and BAD_REQUEST for elements of a task that
 * is not an array, and as `findStrictly`.
 */
export function validateDependencies(taskStore: TaskStore, request: TaskRequest): void {
  let count = 0;
  for (const { taskId, elements, partial, only } of normalizeDependencies(request)) {
    const task = taskStore.findStrictly(taskId);
    if (task === undefined)
      throw new MesozooError('NO_DEPENDENCY', `dependsOn: there is no task ${taskId}`);
    if (only !== undefined && elements !== SAME_ELEMENT)
      throw new MesozooError('BAD_REQUEST', 'dependsOn: "only" requires "elements": "same"');
    if (elements === undefined) continue;
    // The retry of a single element is no array, but stands for that element.
    if (task.array === undefined && task.request.env.MESOZOO_INDEX !== (only ?? elements))
      throw new MesozooError(
        'BAD_REQUEST',
        `dependsOn: task ${taskId} is not an array: omit "elements"`,
      );
    const indices =
      elements === SAME_ELEMENT
        ? request.array && getArrayIndices(request.array)
        : parseIndices(elements);
    if (indices === undefined)
      throw new MesozooError('BAD_REQUEST', 'dependsOn: only an array can wait element by element');
    if (elements === SAME_ELEMENT && request.dependsOnAny)
      throw new MesozooError(
        'BAD_REQUEST',
        'dependsOnAny: cannot be combined with element-wise dependencies',
      );
    if (task.array === undefined || (elements === SAME_ELEMENT && partial)) continue;
    const selected = only === undefined ? indices : parseIndices(only)!;
    count += selected.count;
    if (count > ELEMENTS_MAX)
      throw new MesozooError(
        'BAD_REQUEST',
        `dependsOn: more than ${ELEMENTS_MAX} elements: depend on whole arrays instead`,
      );
    for (const index of selected)
      if (task.array.elements.positionOf(index) === undefined)
        throw new MesozooError(
          'NO_DEPENDENCY',
          `dependsOn: task ${taskId} has no element ${index}`,
        );
  }
}

/** Bounds a turn: the dependencies and array elements that one search for a cycle may visit. */
export const CYCLE_SEARCH_STEPS_MAX = 500_000;

/**
 * Throws DEPENDENCY_CYCLE if the task would wait for itself with the dependencies of `request`, and
 * BAD_REQUEST if it would wait for too many others to find that out.
 */
export function validateAcyclic(taskStore: TaskStore, task: Task, request: TaskRequest): void {
  const requests = [request];
  const seen = new Set<Task>();
  const seenSelections = new Set<string>();
  let steps = 0;
  const visit = (awaited: Task) => {
    if (awaited === task)
      throw new MesozooError('DEPENDENCY_CYCLE', `the task ${task.id} would depend on itself`);
    if (!seen.has(awaited)) requests.push(awaited.request);
    seen.add(awaited);
  };
  for (const each of requests)
    for (const { taskId, elements = '' } of normalizeDependencies(each)) {
      if (++steps > CYCLE_SEARCH_STEPS_MAX)
        throw new MesozooError(
          'BAD_REQUEST',
          `dependsOn: task ${task.id} would wait for more than ${CYCLE_SEARCH_STEPS_MAX} dependencies and array elements, too many to rule out a cycle: submit a new task instead`,
        );
      const on = taskStore.get(taskId as TaskId);
      if (on === undefined || on.chart.isFinal) continue;
      visit(on);
      if (on.element !== undefined) visit(on.element.array);
      if (on.array === undefined || seenSelections.has(`${taskId} ${elements}`)) continue;
      seenSelections.add(`${taskId} ${elements}`);
      steps += on.array.live.size;
      const indices = parseIndices(elements);
      for (const [position, element] of on.array.live)
        if (!indices || indices.positionOf(on.array.elements.at(position)) !== undefined)
          visit(element);
    }
}

/**
 * Returns a predicate that is false for an element whose element-wise dependency ended in the wrong
 * state or is no longer in the history. Throws as `findStrictly`.
 */
export function createRunnableFilter(
  taskStore: TaskStore,
  request: TaskRequest,
): (index: number) => boolean {
  const others = listElementWise(request).map(({ dependency: { taskId, when }, only }) => ({
    on: taskStore.findStrictly(taskId),
    when,
    only,
  }));
  return (index) =>
    others.every(({ on, when, only }) => {
      if (only !== undefined && only.positionOf(index) === undefined) return true;
      if (on === undefined) return false;
      if (when === 'ended' || when === 'started') return true;
      if (on.array?.elements.positionOf(index) === undefined) return true;
      return on.array.hasFinished(index) !== (when === 'failed');
    });
}

/** Limits the listed dependencies so that the reply fits into one message. */
const LISTED_MAX = 100;
const requirement: Readonly<Record<DependencyEnd, string>> = {
  finished: 'must finish',
  failed: 'must fail',
  ended: 'must end',
  started: 'must start',
};

export interface DependencySummary {
  /** Unresolved dependencies come first. */
  readonly dependencies: NonNullable<ExplainReply['dependencies']>;
  readonly open: number;
  /** Describes the first unresolved dependency. */
  readonly summary: string;
  /** Describes the first dependency that ended in the wrong state. */
  readonly impossibleReason: string | undefined;
}

export function summarizeDependencies(
  taskStore: TaskStore,
  request: TaskRequest,
): DependencySummary {
  const conditions = resolveConditions(taskStore, request);
  const { verdict, open, met, never } = evaluateAll(conditions, request.dependsOnAny);
  const [first] = open;
  const rest =
    open.length <= 1 ? '' : ` ${request.dependsOnAny ? 'or' : 'and'} ${open.length - 1} more`;
  const description =
    first && `${first.name}${rest}, which ${requirement[first.dependency.when]} first`;
  return {
    dependencies: [...open, ...never, ...met]
      .slice(0, LISTED_MAX)
      .map(({ dependency, on }) => ({ ...dependency, state: on.chart.state })),
    open: verdict === 'open' ? open.length : 0,
    summary: `it depends on ${description ?? 'tasks that have ended'}`,
    impossibleReason: verdict === 'never' ? never[0]!.describeFailure() : undefined,
  };
}
