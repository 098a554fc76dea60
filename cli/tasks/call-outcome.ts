/** What a call has returned, thrown or reported, as text. */

import { shorten } from '#protocol/core/format.ts';
import type { CallError } from '#protocol/tasks/calls/worker-messages.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { sanitize } from '../format/sanitize.ts';

/** `--json` has the whole value. */
const VALUE_CHARACTERS_MAX = 2000;

export function formatValue(value: unknown): string | undefined {
  return value === undefined ? undefined : shorten(JSON.stringify(value), VALUE_CHARACTERS_MAX);
}

/** Ends with a newline. */
export function formatCallError({ name, message, stack }: CallError): string {
  const lines = (stack || `${name}: ${message}`).split('\n');
  return `${lines.map(sanitize).join('\n')}\n`;
}

/** For `explain`. Empty for a command, and for another user's call. */
export function formatCallOutcome({ request, attempt, state }: TaskView): string {
  if (request.function === undefined) return '';
  const values = {
    Input: request.input,
    Progress: isFinal(state) ? undefined : attempt?.progress,
    Result: attempt?.result,
  };
  const lines = Object.entries(values)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}: ${sanitize(formatValue(value)!)}\n`);
  return lines.join('') + (attempt?.error ? `\n${formatCallError(attempt.error)}` : '');
}
