/** What the checks of a task have found, kept with its attempt. */
import {
  type HealthView,
  hasPassed,
  healthInWords,
} from '../../../../protocol/agents/check-results.ts';
import type { TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import type { Task } from './task.ts';

/** Takes them from a status of its attempt, or of a part of it. Says whether any of them is new. */
export function noteChecks(
  { request, attempt }: Task,
  of: HealthView,
  status: TaskStatus,
): boolean {
  if ((request.healthCheck ?? request.readinessCheck) === undefined) return false;
  const before = `${healthInWords(of)} ${of.checkMessage}`;
  of.healthy = status.healthy;
  of.ready = status.check_status && hasPassed(status.check_status);
  const isWell = of.healthy !== false && of.ready !== false;
  of.checkMessage = isWell ? undefined : (status.message ?? of.checkMessage);
  if (attempt?.parts !== undefined) {
    const { parts } = attempt;
    // A part that has finished is checked no more.
    const checked = parts.filter((part) => (part === of ? status : part).state !== 'TASK_FINISHED');
    attempt.healthy = ofAll(checked.map(({ healthy }) => healthy));
    attempt.ready = ofAll(checked.map(({ ready }) => ready));
    const rank = parts.findIndex(({ checkMessage }) => checkMessage !== undefined);
    attempt.checkMessage = rank < 0 ? undefined : `part ${rank}: ${parts[rank]!.checkMessage}`;
  }
  return `${healthInWords(of)} ${of.checkMessage}` !== before;
}

/** What follows "is running". */
export function checksInWords({ request, attempt }: Task): string {
  const words = healthInWords(attempt);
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
