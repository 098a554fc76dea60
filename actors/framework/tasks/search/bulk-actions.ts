/**
 * Selects the targets of bulk actions. A search selects only tasks to which the action applies, and
 * counts the elements of an array. A filter counts an array as one task, unless it names the array.
 */

import { forEachInSteps } from '#actors/core/time-slicer.ts';
import type { Columns } from '#actors/ports/history-store.ts';
import { type Caller, mayManage } from '#actors/shared/auth/caller.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { HoldCause } from '#protocol/tasks/hold-causes.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import { applyToTargets, type BulkDeps, type BulkRequest, type Target } from '../actions/bulk.ts';
import {
  type RetryDeps,
  type RetryTarget,
  retryEach,
  validateRetryCount,
} from '../actions/retry.ts';
import { countUncreated } from '../model/array-progress.ts';
import { getHoldCause, getSubmittedTask, type Task } from '../model/task.ts';
import { requireControl } from '../queries/authorization.ts';
import { toColumns } from '../store/filter.ts';
import { findTask } from '../store/task-store.ts';
import type { Query } from './query.ts';
import type { ScanResult } from './scan.ts';

type Respond = (reply: TaskReplies['bulk']) => void;

/**
 * Acts on the matching tasks that have not ended. It reads the task store and not the search's
 * snapshot, which would lack the elements that are created meanwhile. Throws NO_TASK or NOT_ALLOWED.
 */
export function* applyToMatches(
  deps: BulkDeps,
  request: BulkRequest,
  query: Query,
  respond: Respond,
): Steps<void> {
  const { taskStore, caller } = deps;
  const isSearch = request.search !== undefined;
  const hasState = (state: TaskState) => query.states?.has(state) !== false;
  const sparesRunning = request.do === 'kill' && !hasState('TASK_RUNNING');
  const forbidden = new ForbiddenCounter(caller);
  const targets: Target[] = [];
  const add = ({ task, count, onlyUncreated }: Target) => {
    const onlyIfWaiting = sparesRunning && !onlyUncreated && !task.chart.isActive;
    if (!isSearch || !forbidden.skips(task.owner, task.request.queue, count))
      targets.push({ task, count, onlyUncreated, onlyIfWaiting });
  };
  const isSelected = (task: Task) =>
    hasState(task.chart.state) && (!isSearch || isApplicable(request.do, task, caller));
  const arrays = new Map<Task, { elements: Task[]; isMatch: boolean }>();
  const getMatched = (array: Task) =>
    arrays.get(array) ?? arrays.set(array, { elements: [], isMatch: false }).get(array)!;
  yield* taskStore.scan((task) => {
    if (task.chart.isFinal || !query.matches(toColumns(task))) return;
    if (task.array && (isSearch || task.id === request.array)) getMatched(task).isMatch = true;
    else if (isSearch && task.element) getMatched(task.element.array).elements.push(task);
    else if (task.id !== request.array && isSelected(task)) add({ task, count: 1 });
  });
  if (request.array !== undefined) requireControl(caller, findTask(taskStore, request.array));
  for (const [task, { elements, isMatch }] of arrays) {
    // Elements that have not been created are waiting too, and would replace the killed ones.
    const state = task.chart.isActive ? 'TASK_QUEUED' : task.chart.state;
    const count = isMatch && hasState(state) ? countUncreated(task.array!) : 0;
    if (isSearch)
      findArrayTargets(task, elements.filter(isSelected), count, request.do, caller).forEach(add);
    else if (count > 0 && request.do === 'kill') add({ task, count, onlyUncreated: true });
  }
  // Kill the newest first, so that a dependent ends as killed instead of failing because of its
  // killed dependency.
  if (request.do === 'kill') targets.reverse().sort((a, b) => b.task.order - a.task.order);
  // With the cause, the release of an array leaves the elements that a user has held.
  applyToTargets(deps, { ...request, cause: query.cause }, targets, (reply) =>
    respond(
      forbidden.addTo({ ...reply, taskIds: reply.taskIds.filter((id) => id !== request.array) }),
    ),
  );
}

/**
 * Acts on the tasks that the cluster holds for this cause. The filter applies to an array as a
 * whole, which counts as one task.
 */
export function* applyToHeld(
  deps: BulkDeps,
  request: BulkRequest,
  cause: HoldCause,
  query: Query,
  respond: Respond,
): Steps<void> {
  const counted = new Set<Task>();
  const targets: Target[] = [];
  yield* deps.taskStore.scan((task) => {
    if (getHoldCause(task) !== cause) return;
    const submitted = getSubmittedTask(task);
    // The action on a held array reaches its elements.
    if (task !== submitted && submitted.holdCause === cause) return;
    if (query.states?.has(task.chart.state) === false || !query.matches(toColumns(submitted)))
      return;
    targets.push({ task, count: counted.has(submitted) ? 0 : 1 });
    counted.add(submitted);
  });
  // As in `applyToMatches`, dependents are killed first.
  if (request.do === 'kill') targets.sort((a, b) => b.task.order - a.task.order);
  applyToTargets(deps, request, targets, respond);
}

/**
 * Targets the array itself if all its applicable elements match, so that the action also covers
 * elements not yet created.
 */
function findArrayTargets(
  array: Task,
  selected: readonly Task[],
  uncreatedCount: number,
  action: BulkRequest['do'],
  caller: Caller,
): readonly Target[] {
  const each = selected.map((task) => ({ task, count: 1 }));
  if (action === 'requeue') return each;
  const progress = array.array!;
  const includesUncreated =
    action === 'hold' ? addsHold(caller, array) : action !== 'release' || progress.held;
  const uncreated = includesUncreated ? uncreatedCount : 0;
  const count = selected.length + uncreated;
  // The scan spans several turns, so the array may have ended since it matched.
  if (count === 0 || array.chart.isFinal) return [];
  // Launched elements can only be killed, also those that are prefetched and count as waiting.
  let applicable = countUncreated(progress);
  for (const { chart } of progress.live.values())
    if (action === 'kill' || !chart.isActive) applicable += 1;
  if (count >= applicable || (uncreated > 0 && action !== 'kill')) return [{ task: array, count }];
  return uncreated === 0 ? each : [...each, { task: array, count: uncreated, onlyUncreated: true }];
}

function isApplicable(action: BulkRequest['do'], task: Task, caller: Caller): boolean {
  const { chart } = task;
  if (chart.isFinal) return false;
  if (action === 'requeue') return chart.isActive;
  if (action === 'hold') return !chart.isActive && addsHold(caller, task);
  return action === 'release' ? chart.context.held : true;
}

/** A user's hold replaces that of the cluster, and a manager's hold that of the owner. */
function addsHold(caller: Caller, { array, chart, owner, heldBy, holdCause }: Task): boolean {
  if (holdCause !== undefined) return true;
  return !(array?.held ?? chart.context.held) || (caller.name !== owner && heldBy === undefined);
}

/**
 * Finished tasks are retried only if the query selects them with `state:`. Throws BAD_REQUEST if
 * too many tasks match.
 */
export function* retryMatches(
  deps: RetryDeps,
  request: BulkRequest,
  { matches, elements, callsOmittedBeforeMs }: ScanResult,
  { states }: Query,
  respond: Respond,
): Steps<void> {
  const { taskStore, caller } = deps;
  const isSelected = ({ state }: Columns) =>
    isFinal(state) && (state !== 'TASK_FINISHED' || states !== undefined);
  const forbidden = new ForbiddenCounter(caller);
  /**
   * Without `ended`, the whole task is retried, including array elements that were cancelled before
   * creation.
   */
  const selected: { row: Columns; ended?: readonly Columns[] }[] = [];
  yield* forEachInSteps(matches, (row) => {
    const matched = elements.get(row.number);
    const ended = matched?.elements.filter(isSelected) ?? [];
    const isWhole =
      isSelected(row) &&
      states?.has(row.state) !== false &&
      (matched === undefined ||
        (matched.hasAllUnsuccessful && ended.every(({ state }) => state !== 'TASK_FINISHED')));
    if ((isWhole || ended.length > 0) && !forbidden.skips(row.owner, row.queue, ended.length || 1))
      selected.push(isWhole ? { row } : { row, ended });
  });
  validateRetryCount(callsOmittedBeforeMs === undefined ? selected.length : Infinity);
  const targets: RetryTarget[] = [];
  for (const { row, ended } of selected.sort((a, b) => a.row.number - b.row.number)) {
    const task = taskStore.findListed(row, true);
    // The search's index may still list a task that the history has pruned or compacted.
    if (task !== undefined && !task.isCompacted)
      targets.push({
        task,
        count: ended?.length ?? task.array?.unsuccessful.size ?? 1,
        elements: ended?.map(({ id }) => id.slice(row.id.length + 1)).join(','),
      });
    yield;
  }
  retryEach(deps, request, targets, (reply) => respond(forbidden.addTo(reply)));
}

/**
 * Counts the matches that the caller may not control. Throwing an error for each of 100,000 would
 * block the master for a second.
 */
class ForbiddenCounter {
  private readonly caller: Caller;
  private skipped: TaskReplies['bulk']['skipped'];

  constructor(caller: Caller) {
    this.caller = caller;
  }

  /** Counts the match and returns true if the caller may not control it. */
  skips(owner: string, queue: string, count: number): boolean {
    if (mayManage(this.caller, owner, queue)) return false;
    this.skipped ??= {
      count: 0,
      reason: `only ${owner}, managers of ${queue} and operators may do this`,
    };
    this.skipped.count += count;
    return true;
  }

  addTo(reply: TaskReplies['bulk']): TaskReplies['bulk'] {
    const { skipped } = this;
    if (skipped === undefined) return reply;
    return {
      ...reply,
      skipped: { ...skipped, count: skipped.count + (reply.skipped?.count ?? 0) },
    };
  }
}
