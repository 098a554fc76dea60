/**
 * Which tasks may be prefetched. The allocator forms the series
 * (actors/master/scheduling/series/planner.ts).
 */
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { countPorts } from '#protocol/tasks/spec/container-request.ts';
import type { Task } from '../model/task.ts';

/**
 * GPUs, ports and volumes are assigned to one attempt. A series is run again if its host crashes,
 * and goes on after a failure. A named secret must have the value that it has at the start.
 */
export function mayPrefetch(task: Task): boolean {
  const { request, element } = task;
  const { gang, volumes, stdin, terminal, constraints, resources } = request;
  return (
    (gang ?? volumes ?? stdin ?? terminal ?? request.namedSecrets) === undefined &&
    !resources.gpus &&
    countPorts(request) === 0 &&
    request.requeue !== false &&
    element?.array.request.array?.maxFails === undefined &&
    !request.singleton &&
    request.throttle === undefined &&
    constraints.every(({ unique, atMost }) => (unique ?? atMost) === undefined) &&
    isNew(task)
  );
}

/**
 * A prefetched attempt that the agent returns is not counted, so it needs another id than the
 * attempt that then runs under its number.
 */
export function toPrefetchedId(attemptId: AttemptId): AttemptId {
  return `${attemptId}p` as AttemptId;
}

/** Whether the task has certainly never been launched, so that its prefetched id is unused. */
function isNew({ history, attempts }: Task): boolean {
  return (
    attempts === 0 && history.length < limits.taskHistory && !history.some((one) => one.attemptId)
  );
}
