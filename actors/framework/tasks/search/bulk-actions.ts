/**
 * Bulk actions on search results. Only matches to which the action applies are affected; array
 * elements count individually.
 */
import type { TaskId } from '../../../../protocol/core/ids.ts';
import type { Steps } from '../../../../protocol/mesos/codec/incremental-writer.ts';
import type { TaskReplies } from '../../../../protocol/tasks/task-api.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import type { Columns } from '../../../ports/history-store.ts';
import { type Caller, mayManage } from '../../../shared/auth/caller.ts';
import { applyToTargets, type BulkDeps, type BulkRequest, type Target } from '../actions/bulk.ts';
import {
  isRetryCandidate,
  type RetryDeps,
  type RetryTarget,
  retryEach,
  validateRetryCount,
} from '../actions/retry.ts';
import { toArrayView } from '../model/array-progress.ts';
import type { Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';
import type { Query } from './query.ts';
import type { MatchedElements, ScanResult } from './scan.ts';

type Respond = (reply: TaskReplies['bulk']) => void;

export function* applyToMatches(
  deps: BulkDeps,
  request: BulkRequest,
  result: ScanResult,
  { states }: Query,
  respond: Respond,
): Steps<void> {
  const { taskStore, caller } = deps;
  const targets: Target[] = [];
  const forbidden = new ForbiddenCounter(caller);
  const sparesRunning = request.do === 'kill' && states?.has('TASK_RUNNING') === false;
  const findTargets = (task: Task) => {
    if (task.array !== undefined)
      return findArrayTargets(taskStore, task, result.elements.get(task.id)!, request.do, caller);
    return isApplicable(request.do, task, caller) ? [{ task, count: 1 }] : [];
  };
  yield* result.matches.each((row) => {
    const task = isFinal(row.state) ? undefined : taskStore.get(row.id as TaskId);
    if (task !== undefined)
      for (const target of findTargets(task))
        if (!forbidden.skips(row, target.count))
          targets.push({ ...target, onlyIfWaiting: sparesRunning && !target.task.chart.isActive });
  });
  // Kill the newest first, so that a dependent ends as killed instead of failing because of its
  // killed dependency.
  if (request.do === 'kill') targets.sort((a, b) => b.task.order - a.task.order);
  applyToTargets(deps, request, targets, (reply) => respond(forbidden.addTo(reply)));
}

/**
 * Targets the array itself if all its applicable elements match, so that the action also covers
 * elements not yet created.
 */
function findArrayTargets(
  taskStore: TaskStore,
  array: Task,
  { elements, uncreated: uncreatedCount }: MatchedElements,
  action: BulkRequest['do'],
  caller: Caller,
): readonly Target[] {
  const progress = array.array!;
  const selected = elements
    .flatMap(({ id, state }) => (isFinal(state) ? [] : (taskStore.get(id as TaskId) ?? [])))
    .filter((element) => isApplicable(action, element, caller));
  const includesUncreated =
    action === 'hold' ? addsHold(caller, array) : action !== 'release' || progress.held;
  const uncreated = includesUncreated ? uncreatedCount : 0;
  const { waiting, running } = toArrayView(progress);
  const count = selected.length + uncreated;
  if (count === 0 || array.chart.isFinal) return [];
  // Launched elements can only be killed, also those that are prefetched and count as waiting.
  const applicable = waiting + running - (action === 'kill' ? 0 : progress.started);
  if (count >= applicable || (uncreated > 0 && action !== 'kill')) return [{ task: array, count }];
  const each = selected.map((task) => ({ task, count: 1 }));
  return uncreated === 0 ? each : [{ task: array, count: uncreated, onlyUncreated: true }, ...each];
}

function isApplicable(action: BulkRequest['do'], task: Task, caller: Caller): boolean {
  const { chart } = task;
  if (chart.isFinal) return false;
  if (action === 'hold') return !chart.isActive && addsHold(caller, task);
  return action === 'release' ? chart.context.held : true;
}

/** A manager's hold also applies to a task that its owner already holds. */
function addsHold(caller: Caller, { array, chart, owner, heldBy }: Task): boolean {
  return !(array?.held ?? chart.context.held) || (caller.name !== owner && heldBy === undefined);
}

/**
 * Finished tasks are retried only if the query selects them with `state:`. Throws BAD_REQUEST if
 * too many tasks match.
 */
export function* retryMatches(
  deps: RetryDeps,
  request: BulkRequest,
  { matches, elements }: ScanResult,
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
  yield* matches.each((row) => {
    const matched = elements.get(row.id);
    const ended = matched?.elements.filter(isSelected) ?? [];
    const isWhole =
      isSelected(row) &&
      states?.has(row.state) !== false &&
      (matched === undefined ||
        (matched.hasAllUnsuccessful && ended.every(({ state }) => state !== 'TASK_FINISHED')));
    if ((isWhole || ended.length > 0) && !forbidden.skips(row, ended.length || 1))
      selected.push(isWhole ? { row } : { row, ended });
  });
  validateRetryCount(selected.length);
  const targets: RetryTarget[] = [];
  for (const { row, ended } of selected.sort((a, b) => a.row.number - b.row.number)) {
    const task = taskStore.find(row.id as TaskId);
    if (task !== undefined && isRetryCandidate(taskStore, task, request))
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

  /** Counts the row and returns true if the caller may not control it. */
  skips({ owner, queue }: Columns, count: number): boolean {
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
