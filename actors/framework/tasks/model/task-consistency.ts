/** The rules that a stored task must satisfy, because its lifecycle relies on them. */
import { InvariantError } from '#protocol/core/errors.ts';
import { compileMatcher } from '#protocol/resources/constraints.ts';
import type { TaskPhase } from './chart.ts';
import type { Task } from './task.ts';
import type { TaskStateNode } from './task-codec.ts';

/** An array has no attempts of its own, and its hold is not a state. */
const NOT_FOR_ARRAYS: readonly TaskPhase[] = [
  'held',
  'idle',
  'retrying',
  'requeueing',
  'unreachable',
];

/** Throws an error that names the contradiction. */
export function requireConsistent(task: Task, stored: TaskStateNode | undefined): Task {
  const { id, chart, array, element, attempt, request } = task;
  const check = createCheck(task);
  check(stored === undefined || stored.state === chart.state, 'its field state says otherwise');
  if (element !== undefined) {
    const index = element.array.array!.elements.at(element.position);
    check(id === `${element.array.id}_${index}`, 'its position is that of another element');
    check(task.order === element.array.order, 'its number is not that of its array');
  }
  if (array !== undefined) {
    const { count } = array.elements;
    check(!NOT_FOR_ARRAYS.includes(chart.value) && attempt === undefined, 'it is an array');
    check(stored?.array !== undefined, 'the progress of its array is missing');
    const isInside = array.next <= count && array.early.isBelow(count);
    check(isInside && array.unsuccessful.isBelow(count), `it has only ${count} elements`);
  }
  assertStateConsistent(task);
  if (chart.isFinal) return task;
  if (chart.isActive && array === undefined) {
    const rankCount = attempt!.ranks?.length ?? 1;
    check((stored?.launches?.length ?? 0) <= rankCount, 'it has more launches than ranks');
  }
  for (const { like } of request.constraints) if (like !== undefined) compileMatcher(like);
  return task;
}

/**
 * Throws InvariantError. A leader also calls this before each write, because its successor would
 * skip such a record. Recovered tasks have passed it, and every transition preserves these rules,
 * so neither a request nor stored data can stop a leader here.
 */
export function assertStateConsistent(task: Task): void {
  const { id, chart, array, attempt } = task;
  const { value, context } = chart;
  const check = createCheck(task);
  if (chart.isFinal) {
    check(task.endedAtMs !== undefined, 'it has no end time');
    return;
  }
  const isKilling = value === 'killing';
  check(value === 'unreachable' || context.killRequested === isKilling, 'killRequested disagrees');
  check(value !== (context.held ? 'queued' : 'held'), 'its field held disagrees');
  if (!chart.isActive || array !== undefined) return;
  check(attempt?.attemptId.startsWith(`${id}.`) === true, 'it has no attempt of its own');
  check(attempt!.ranks?.length !== 0, 'its gang has no ranks');
}

function createCheck({ id, chart }: Task) {
  return (holds: boolean, contradiction: string) => {
    if (!holds)
      throw new InvariantError(`the task is ${chart.value}, but ${contradiction} (${id})`);
  };
}
