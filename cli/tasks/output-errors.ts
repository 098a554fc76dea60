/** Recognizes and describes output that cannot be read. */

import { type ErrorCode, isTransient, MesozooError } from '#protocol/core/errors.ts';
import { sanitize } from '../format/sanitize.ts';
import type { Stream } from './stream-options.ts';

/** The message for the `dropped` handler. */
export function formatDroppedOutput(taskNumber: string, stream: Stream, bytes: number): string {
  return `mesozoo: ${bytes} bytes of the ${stream} of task ${taskNumber} were dropped: agents keep only the end of a service's output, and of a task that would have filled their disk`;
}

/** The message for the `missed` handler. */
export function formatMissedOutput(
  taskNumber: string,
  { message }: Pick<Error, 'message'>,
): string {
  return `mesozoo: cannot read the output of task ${taskNumber}: ${sanitize(message)}`;
}

/**
 * Whether the error only means that no output is available: the task has not started, or its agent
 * is unreachable.
 */
export function hasNoOutput(error: unknown): error is MesozooError {
  if (!(error instanceof MesozooError) || error.code === 'TOO_MANY_REQUESTS') return false;
  return isTransient(error) || noOutput.has(error.code);
}

export function ignoreNoOutput(error: unknown): undefined {
  if (!hasNoOutput(error)) throw error;
}

const noOutput: ReadonlySet<ErrorCode> = new Set(['NO_OUTPUT', 'NO_AGENT', 'TASK_ENDED']);
