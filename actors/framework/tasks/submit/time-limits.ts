/** Applies the default and the longest time limit of a role to the tasks that enter it (decision 123). */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import { requireWithinLongest } from '#protocol/cluster/role-api.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { recordChanges } from '../model/request.ts';
import type { Task } from '../model/task.ts';

export type TimeLimitDeps = Pick<BundledDeps, 'getTimeLimits'>;

/** Returns the request's limit in seconds, or else its role's. Throws BAD_REQUEST above the longest. */
export function resolveTimeLimit(
  { getTimeLimits }: TimeLimitDeps,
  { queue, timeoutSeconds }: Pick<TaskRequest, 'queue' | 'timeoutSeconds'>,
): number | undefined {
  const timeLimits = getTimeLimits(queue);
  requireWithinLongest(timeLimits, timeoutSeconds, 'timeoutSeconds');
  return timeoutSeconds ?? timeLimits.defaultSeconds;
}

/** Stores the limit as a change, so that a repeated submission still equals the first. */
export function recordTimeLimit(task: Task, timeoutSeconds: number | undefined): void {
  if (timeoutSeconds !== task.request.timeoutSeconds)
    task.request = recordChanges(task, { timeoutSeconds });
}
