/** The step that only a request from a client takes, and no retry or run of a schedule. */
import { quotePlaceholders } from '#protocol/tasks/arrays/quoting.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { validateValues } from './size.ts';

/** Returns the request as it is to be stored. Throws PAYLOAD_TOO_LARGE or BAD_REQUEST. */
export function preparePlaceholders(request: TaskRequest): TaskRequest {
  // First, because it bounds the number of placeholders.
  validateValues(request);
  return quotePlaceholders(request);
}
