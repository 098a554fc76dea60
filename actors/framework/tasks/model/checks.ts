/** Records the results of health and readiness checks in a task's attempt. */

import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import {
  formatHealth,
  type HealthView,
  hasFailedOutright,
  hasPassed,
} from '#protocol/tasks/check-results.ts';
import type { Task } from './task.ts';

/** The ranks of a gang share this, because one znode has the messages of them all. */
const MESSAGES_CHARACTERS_MAX = 32 * 1024;

/**
 * Copies the check results from a status of the attempt or one of its ranks. Returns whether they
 * changed.
 */
export function recordChecks(
  { request, attempt }: Task,
  target: HealthView,
  status: TaskStatus,
): boolean {
  if ((request.healthCheck ?? request.readinessCheck) === undefined) return false;
  const before = toChangeKey(target);
  target.healthy = status.healthy;
  target.ready = status.check_status && hasPassed(status.check_status);
  const isPassing = target.healthy !== false && target.ready !== false;
  const message = status.message?.slice(0, MESSAGES_CHARACTERS_MAX / (attempt?.ranks?.length ?? 1));
  target.checkMessage = isPassing ? undefined : (message ?? target.checkMessage);
  target.checkTimedOut = isPassing ? undefined : readTimedOut(status, target);
  if (attempt?.ranks !== undefined) {
    const { ranks } = attempt;
    // A rank that has finished is no longer checked.
    const checked = ranks.filter(
      (rank) => (rank === target ? status : rank).state !== 'TASK_FINISHED',
    );
    attempt.healthy = combineResults(checked.map(({ healthy }) => healthy));
    attempt.ready = combineResults(checked.map(({ ready }) => ready));
    const rank = ranks.findIndex(({ checkMessage }) => checkMessage !== undefined);
    attempt.checkMessage = rank < 0 ? undefined : `rank ${rank}: ${ranks[rank]!.checkMessage}`;
  }
  return toChangeKey(target) !== before;
}

function toChangeKey(view: HealthView): string {
  return `${formatHealth(view)} ${view.checkTimedOut} ${view.checkMessage}`;
}

/** A status without a new result lacks the field. */
function readTimedOut(status: TaskStatus, previous: HealthView): boolean | undefined {
  if (status.check_timed_out !== undefined) return status.check_timed_out;
  if (status.check_status && hasFailedOutright(status.check_status)) return false;
  return status.message === undefined ? previous.checkTimedOut : undefined;
}

/** Formats the check results as a suffix for "is running". */
export function formatChecks({ request, attempt }: Task): string {
  const health = formatHealth(attempt);
  const isPending = request.healthCheck !== undefined && attempt?.healthy === undefined;
  return [
    health && `, ${health}`,
    isPending ? '; its health check has no result yet' : '',
    attempt?.checkMessage === undefined ? '' : `. ${attempt.checkMessage}`,
  ].join('');
}

function combineResults(values: readonly (boolean | undefined)[]): boolean | undefined {
  if (values.includes(false)) return false;
  return values.length === 0 || values.includes(undefined) ? undefined : true;
}
