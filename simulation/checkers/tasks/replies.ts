/**
 * Compares what a master tells a user with the committed records. An acknowledged command must be
 * in the tree, and every leader must report what the tree contains or has contained.
 */
import { isDeepStrictEqual } from 'node:util';
import type { TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { TaskChanges } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import type { Call } from '../../records/task-records.ts';
import { listIndices, type TaskFacts } from './facts.ts';
import type { StoredTask } from './stored-task.ts';

/** Yields a contradiction if the acknowledged call has left no trace in the task's record. */
export function* validateEffect(
  { records }: TaskFacts,
  task: StoredTask,
  call: Call,
): Generator<string> {
  const { endpoint, body, sentMs } = call;
  // Another call may have undone the effect within the same commit.
  const hasOther = (name: string) =>
    records.listRelatedCalls(task.id, name).some((other) => other !== call);
  const hasEffect = ({ state, chart, array, changes, attempt }: TaskStateNode) => {
    const isHeld = (array ?? chart).held === true;
    switch (endpoint) {
      case 'task.kill':
        return (
          chart.killRequested ||
          isFinal(state) ||
          body.elements !== undefined ||
          records.mayBeReopened(task.id)
        );
      case 'task.hold':
        return isHeld || isFinal(state) || hasOther('task.release');
      case 'task.release':
        return !isHeld || isFinal(state) || hasOther('task.hold') || hasOther('task.requeue');
      case 'task.change':
        return hasOther(endpoint) || containsAll(changes, body.changes);
      case 'task.requeue':
        return state !== 'TASK_RUNNING';
      case 'task.suspend':
        return (
          task.isArray ||
          state !== 'TASK_RUNNING' ||
          hasOther(endpoint) ||
          (attempt?.suspendedAtMs !== undefined) === body.suspended
        );
      default:
        return true;
    }
  };
  if (!task.listSince(sentMs).some(hasEffect))
    yield `has no record of the acknowledged ${endpoint} ${JSON.stringify(body)}`;
}

/** Whether `actual` has all values of `expected`, at any depth. Null stands for an absent value. */
function containsAll(actual: unknown, expected: unknown): boolean {
  if (typeof expected !== 'object' || expected === null) return (actual ?? null) === expected;
  return Object.entries(expected).every(([field, value]) =>
    containsAll((actual as Record<string, unknown> | undefined)?.[field], value),
  );
}

export type Report = Pick<TaskView, 'taskId' | 'state'> & Partial<TaskView>;

/** Yields the contradictions in what a master has said about a task since `sentMs`. */
export function* validateReport(
  facts: TaskFacts,
  report: Report,
  sentMs: number,
): Generator<string> {
  const task = facts.tasks.get(report.taskId);
  if (task === undefined) {
    yield `is reported as ${report.state}, but was never committed`;
    return;
  }
  if ((report.number ?? task.number) !== task.number)
    yield `has the number ${task.number}, but is reported with ${report.number}`;
  if (report.request !== undefined) yield* validateChanges(facts, task, report as TaskView, sentMs);
  const nodes = task.listSince(sentMs);
  // A state that is not final, or that is reopened, may be replaced before it is committed.
  const isExact = facts.records.mayBeReopened(task.id)
    ? nodes.length === 1
    : nodes.length === 1 || isFinal(report.state) || isFinal(nodes[0]!.state);
  if (!isExact) return;
  const fields =
    report.attempts === undefined
      ? (['state'] as const)
      : (['state', 'attempts', 'exitCode', 'reason'] as const);
  for (const field of fields)
    if (report[field] !== task.node[field])
      yield `has the ${field} ${task.node[field]}, but is reported with ${report[field]}`;
  if (report.array === undefined || !task.hasEnded) return;
  const finished = task.elements.filter(({ node }) => node.state === 'TASK_FINISHED').length;
  const counts = {
    waiting: 0,
    running: 0,
    finished,
    unsuccessful: listIndices(task).length - finished,
  };
  if (!containsAll(report.array, counts))
    yield `has the elements ${JSON.stringify(counts)}, but is reported with ${JSON.stringify(report.array)}`;
}

/** After an acknowledged change, a setting has the value of that change or of another one. */
function* validateChanges(
  { records }: TaskFacts,
  { id }: StoredTask,
  { request }: TaskView,
  sentMs: number,
): Generator<string> {
  const calls = records.listCalls(id, 'task.change');
  const settings: Record<string, unknown> = { ...request, ...request.array };
  for (const { body, acknowledgedMs = sentMs } of calls) {
    if (body.taskId !== id || acknowledgedMs >= sentMs) continue;
    for (const field of Object.keys(body.changes!) as (keyof TaskChanges)[])
      if (!calls.some((call) => containsAll(settings[field], call.body.changes![field])))
        yield `is reported with the ${field} ${JSON.stringify(settings[field])} after the change ${JSON.stringify(body.changes)}`;
  }
}

/** A page has every selected task of its range that existed throughout, once and in order. */
export function* validatePage(
  { tasks }: TaskFacts,
  { body, sentMs }: Call,
  page: TaskReplies['list'],
): Generator<string> {
  const ids = page.tasks.map(({ taskId }) => taskId);
  if (!isDeepStrictEqual(ids, [...new Set(ids)].sort()))
    yield `list has the order ${ids.join(', ')}`;
  if (page.warnings !== undefined) return;
  for (const { id, array, createdMs } of tasks.values()) {
    const isSelected = array?.id === body.array && id > String(body.after ?? '');
    const isDue = isSelected && createdMs < sentMs && (!page.more || id <= ids.at(-1)!);
    if (ids.includes(id) ? !isSelected : isDue)
      yield `list ${JSON.stringify(body)} ${isDue ? 'omits' : 'includes'} ${id}`;
  }
}
