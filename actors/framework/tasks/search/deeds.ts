/** `mz.task.many` with `search`: of the tasks that the words mean, those for which the deed makes sense. Elements count one by one. */
import { MesozooError } from '../../../../protocol/errors.ts';
import type { TaskId } from '../../../../protocol/ids.ts';
import { limits } from '../../../../protocol/limits.ts';
import type { TaskReplies } from '../../../../protocol/task-api.ts';
import { isFinal } from '../../../../protocol/task-states.ts';
import type { Columns } from '../../../history-store.ts';
import { arrayViewOf } from '../arrays.ts';
import type { TaskBook } from '../book.ts';
import { type Many, type SteeringParts, steerEach, type Target } from '../many.ts';
import { type RetryParts, type RetryTarget, retryEach } from '../retry.ts';
import type { Task } from '../task.ts';
import type { Found, FoundElements } from './scan.ts';
import type { Search } from './words.ts';

type Respond = (reply: TaskReplies['many']) => void;

export function steerFound(
  parts: SteeringParts,
  request: Many,
  found: Found,
  respond: Respond,
): void {
  const targets: Target[] = [];
  for (const { id, state } of found.lines) {
    const task = isFinal(state) ? undefined : parts.book.get(id as TaskId);
    if (task?.array !== undefined)
      targets.push(...targetsIn(parts.book, task, found.elements.get(id)!, request.do));
    else if (task !== undefined && makesSense(request.do, task)) targets.push({ task, count: 1 });
  }
  // The newest first: what is killed has not failed for its dependency a moment before.
  if (request.do === 'kill') targets.sort((a, b) => b.task.order - a.task.order);
  steerEach(parts, request, targets, respond);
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
export function retryFound(
  parts: RetryParts,
  request: Many,
  { lines, elements }: Found,
  { states }: Search,
  respond: Respond,
): void {
  const isMeant = ({ state }: Columns) =>
    isFinal(state) && (state !== 'TASK_FINISHED' || states !== undefined);
  const meant = lines
    .map((line) => ({ line, ended: elements.get(line.id)?.elements.filter(isMeant) ?? [] }))
    .filter(({ line, ended }) => ended.length > 0 || isWholeMeant(line));
  if (meant.length > limits.retriesPerRequest)
    throw new MesozooError(
      'BAD_REQUEST',
      `more than ${limits.retriesPerRequest} tasks are meant: choose fewer, by name or time`,
    );
  meant.sort((a, b) => a.line.number - b.line.number);
  const targets = meant.flatMap(({ line, ended }): RetryTarget[] => {
    const task = parts.book.find(line.id as TaskId);
    if (task === undefined) return [];
    if (ended.length === 0) return [{ task, count: task.array?.unfinished.size ?? 1 }];
    const indices = ended.map(({ id }) => id.slice(line.id.length + 1));
    return [{ task, count: ended.length, elements: indices.join(',') }];
  });
  retryEach(parts, request, targets, respond);

  function isWholeMeant(line: Columns): boolean {
    const ofArray = elements.get(line.id);
    return isMeant(line) && (ofArray === undefined || ofArray.standsForElements);
  }
}
