/** `mz.task.many` with `search`: of the tasks that the words mean, those for which the deed makes sense. Elements count one by one. */
import type { TaskId } from '../../../../protocol/core/ids.ts';
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import type { TaskReplies } from '../../../../protocol/tasks/task-api.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import type { Columns } from '../../../ports/history-store.ts';
import { type Caller, mayManage } from '../../../shared/auth/caller.ts';
import {
  checkRetryCount,
  isYetToRunAgain,
  type RetryDeps,
  type RetryTarget,
  retryEach,
} from '../actions/retry.ts';
import { type Many, type SteeringDeps, steerEach, type Target } from '../api/many.ts';
import { arrayViewOf } from '../model/arrays.ts';
import type { TaskBook } from '../model/book.ts';
import type { Task } from '../model/task.ts';
import type { Found, FoundElements } from './scan.ts';
import type { Search } from './words.ts';

type Respond = (reply: TaskReplies['many']) => void;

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
  // The newest first: what is killed has not failed for its dependency a moment before.
  if (request.do === 'kill') targets.sort((a, b) => b.task.order - a.task.order);
  steerEach(deps, request, targets, (reply) => respond(others.addedTo(reply)));
}

/** The array itself where all its elements are meant that the deed is for: then it holds for those to come as well. */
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

/** What has finished runs again only where `state:` names it. Throws BAD_REQUEST for too many. */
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
  /** Without `ended` the task as a whole: of an array also the elements that were killed before they were made. */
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

/** Counts those that the caller may not steer: an error for each of a hundred thousand would hold the master for a second. */
class OthersTasks {
  private readonly caller: Caller;
  private leftOut: TaskReplies['many']['leftOut'];

  constructor(caller: Caller) {
    this.caller = caller;
  }

  /** Whether it is one of them. */
  takes({ owner, queue }: Columns, count: number): boolean {
    if (mayManage(this.caller, owner, queue)) return false;
    this.leftOut ??= { count: 0, why: `only ${owner}, managers of ${queue} and operators may` };
    this.leftOut.count += count;
    return true;
  }

  addedTo(reply: TaskReplies['many']): TaskReplies['many'] {
    const { leftOut } = this;
    if (leftOut === undefined) return reply;
    return {
      ...reply,
      leftOut: { ...leftOut, count: leftOut.count + (reply.leftOut?.count ?? 0) },
    };
  }
}
