/**
 * Bulk actions on search results. Only matches to which the action applies are affected; array
 * elements count individually.
 */
import type { TaskId } from '../../../../protocol/core/ids.ts';
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import type { TaskReplies } from '../../../../protocol/tasks/task-api.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import type { Columns } from '../../../ports/history-store.ts';
import { type Caller, mayManage } from '../../../shared/auth/caller.ts';
import { type Many, type SteeringDeps, steerEach, type Target } from '../actions/bulk.ts';
import {
  checkRetryCount,
  isYetToRunAgain,
  type RetryDeps,
  type RetryTarget,
  retryEach,
} from '../actions/retry.ts';
import { arrayViewOf } from '../model/array-progress.ts';
import type { Task } from '../model/task.ts';
import type { TaskBook } from '../store/task-store.ts';
import type { Search } from './query.ts';
import type { Found, FoundElements } from './scan.ts';

type Respond = (reply: TaskReplies['bulk']) => void;

export function* steerFound(
  deps: SteeringDeps,
  request: Many,
  found: Found,
  respond: Respond,
): Steps<void> {
  const { book, caller } = deps;
  const targets: Target[] = [];
  const others = new OthersTasks(caller);
  const targetsOf = (task: Task) => {
    if (task.array !== undefined)
      return targetsIn(book, task, found.elements.get(task.id)!, request.do);
    return makesSense(request.do, task) ? [{ task, count: 1 }] : [];
  };
  yield* found.lines.each((line) => {
    const task = isFinal(line.state) ? undefined : book.get(line.id as TaskId);
    if (task !== undefined)
      for (const target of targetsOf(task))
        if (!others.takes(line, target.count)) targets.push(target);
  });
  // Kill the newest first, so that a dependent ends as killed instead of failing because of its
  // killed dependency.
  if (request.do === 'kill') targets.sort((a, b) => b.task.order - a.task.order);
  steerEach(deps, request, targets, (reply) => respond(others.addedTo(reply)));
}

/**
 * Targets the array itself if all its applicable elements match, so that the action also covers
 * elements not yet created.
 */
function targetsIn(
  book: TaskBook,
  array: Task,
  { elements, toBeMade }: FoundElements,
  deed: Many['do'],
): readonly Target[] {
  const progress = array.array!;
  const meant = elements
    .flatMap(({ id, state }) => (isFinal(state) ? [] : (book.get(id as TaskId) ?? [])))
    .filter((element) => makesSense(deed, element));
  const isRestMeant =
    deed === 'hold' || deed === 'release' ? progress.held === (deed === 'release') : true;
  const rest = isRestMeant ? toBeMade : 0;
  const { waiting, running } = arrayViewOf(progress);
  const count = meant.length + rest;
  if (count === 0 || array.chart.isFinal) return [];
  if (count >= waiting + (deed === 'kill' ? running : 0) || (rest > 0 && deed !== 'kill'))
    return [{ task: array, count }];
  const each = meant.map((task) => ({ task, count: 1 }));
  return rest === 0 ? each : [{ task: array, count: rest, isOnlyRest: true }, ...each];
}

function makesSense(deed: Many['do'], { chart }: Task): boolean {
  if (chart.isFinal) return false;
  if (deed === 'hold') return !chart.isActive && !chart.context.held;
  return deed === 'release' ? chart.context.held : true;
}

/**
 * Finished tasks are retried only if the query selects them with `state:`. Throws BAD_REQUEST if
 * too many tasks match.
 */
export function* retryFound(
  deps: RetryDeps,
  request: Many,
  { lines, elements }: Found,
  { states }: Search,
  respond: Respond,
): Steps<void> {
  const { book, caller } = deps;
  const isMeant = ({ state }: Columns) =>
    isFinal(state) && (state !== 'TASK_FINISHED' || states !== undefined);
  const others = new OthersTasks(caller);
  /**
   * Without `ended`, the whole task is retried, including array elements that were cancelled before
   * creation.
   */
  const meant: { line: Columns; ended?: readonly Columns[] }[] = [];
  yield* lines.each((line) => {
    const ofArray = elements.get(line.id);
    const ended = ofArray?.elements.filter(isMeant) ?? [];
    const isWhole =
      isMeant(line) &&
      states?.has(line.state) !== false &&
      (ofArray === undefined ||
        (ofArray.hasAllUnfinished && ended.every(({ state }) => state !== 'TASK_FINISHED')));
    if ((isWhole || ended.length > 0) && !others.takes(line, ended.length || 1))
      meant.push(isWhole ? { line } : { line, ended });
  });
  checkRetryCount(meant.length);
  const targets: RetryTarget[] = [];
  for (const { line, ended } of meant.sort((a, b) => a.line.number - b.line.number)) {
    const task = book.find(line.id as TaskId);
    if (task !== undefined && isYetToRunAgain(book, task, request))
      targets.push({
        task,
        count: ended?.length ?? task.array?.unfinished.size ?? 1,
        elements: ended?.map(({ id }) => id.slice(line.id.length + 1)).join(','),
      });
    yield;
  }
  retryEach(deps, request, targets, (reply) => respond(others.addedTo(reply)));
}

/**
 * Counts the matches that the caller may not control. Throwing an error for each of 100,000 would
 * block the master for a second.
 */
class OthersTasks {
  private readonly caller: Caller;
  private leftOut: TaskReplies['bulk']['leftOut'];

  constructor(caller: Caller) {
    this.caller = caller;
  }

  /** Counts the row and returns true if the caller may not control it. */
  takes({ owner, queue }: Columns, count: number): boolean {
    if (mayManage(this.caller, owner, queue)) return false;
    this.leftOut ??= {
      count: 0,
      why: `only ${owner}, managers of ${queue} and operators may do this`,
    };
    this.leftOut.count += count;
    return true;
  }

  addedTo(reply: TaskReplies['bulk']): TaskReplies['bulk'] {
    const { leftOut } = this;
    if (leftOut === undefined) return reply;
    return {
      ...reply,
      leftOut: { ...leftOut, count: leftOut.count + (reply.leftOut?.count ?? 0) },
    };
  }
}
