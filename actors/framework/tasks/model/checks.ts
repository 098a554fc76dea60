/** Records the results of health and readiness checks in a task's attempt. */

import type { TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import {
  formatHealth,
  type HealthView,
  hasPassed,
} from '../../../../protocol/tasks/check-results.ts';
import type { Task } from './task.ts';

/**
 * Copies the check results from a status of the attempt or one of its ranks. Returns whether they
 * changed.
 */
export function noteChecks(
  { request, attempt }: Task,
  of: HealthView,
  status: TaskStatus,
): boolean {
  if ((request.healthCheck ?? request.readinessCheck) === undefined) return false;
  const before = `${formatHealth(of)} ${of.checkMessage}`;
  of.healthy = status.healthy;
  of.ready = status.check_status && hasPassed(status.check_status);
  const isWell = of.healthy !== false && of.ready !== false;
  of.checkMessage = isWell ? undefined : (status.message ?? of.checkMessage);
  if (attempt?.parts !== undefined) {
    const { parts } = attempt;
    // A rank that has finished is no longer checked.
    const checked = parts.filter((part) => (part === of ? status : part).state !== 'TASK_FINISHED');
    attempt.healthy = ofAll(checked.map(({ healthy }) => healthy));
    attempt.ready = ofAll(checked.map(({ ready }) => ready));
    const rank = parts.findIndex(({ checkMessage }) => checkMessage !== undefined);
    attempt.checkMessage = rank < 0 ? undefined : `part ${rank}: ${parts[rank]!.checkMessage}`;
  }
  return `${formatHealth(of)} ${of.checkMessage}` !== before;
}

/** Formats the check results as a suffix for "is running". */
export function checksInWords({ request, attempt }: Task): string {
  const words = formatHealth(attempt);
  const isOpen = request.healthCheck !== undefined && attempt?.healthy === undefined;
  return [
    words && `, ${words}`,
    isOpen ? '; its health check has no result yet' : '',
    attempt?.checkMessage === undefined ? '' : `. ${attempt.checkMessage}`,
  ].join('');
}

function ofAll(values: readonly (boolean | undefined)[]): boolean | undefined {
  if (values.includes(false)) return false;
  return values.length === 0 || values.includes(undefined) ? undefined : true;
}
