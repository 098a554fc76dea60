/**
 * Validates the request of `mz.task.submit`. Most calls of a function differ only in their input and
 * key, and the schema would take longer than all else that the master does for one.
 */

import { parseRequest } from '../core/validation.ts';
import { isJsonValue } from './calls/json-values.ts';
import { submitRequest, type TaskRequest } from './task-request.ts';

type Input = Readonly<Record<string, unknown>>;

const KNOWN_REQUESTS_MAX = 1000;
const KNOWN_CHARACTERS_MAX = 2048;
const knownRequests = new Map<string, TaskRequest>();

/** Throws BAD_REQUEST or UNKNOWN_FIELD. Equal fields of two calls are usually the same objects. */
export function parseSubmission(written: Input): TaskRequest {
  if (typeof written.function !== 'string') return parseRequest(submitRequest, written);
  const { input, idempotencyKey, ...common } = written;
  const isValid =
    (input === undefined || isJsonValue(input)) &&
    submitRequest.shape.idempotencyKey.safeParse(idempotencyKey).success;
  if (!isValid) return parseCall(written);
  return { ...parseCommonFields(common), input, idempotencyKey: idempotencyKey as string };
}

function parseCommonFields(common: Input): TaskRequest {
  // The master replaces the task numbers in these fields, so they cannot be shared.
  if ((common.dependsOn ?? common.lease) !== undefined || !isJsonValue(common))
    return parseCall(common);
  const text = JSON.stringify(common);
  if (text.length > KNOWN_CHARACTERS_MAX) return parseCall(common);
  if (knownRequests.size >= KNOWN_REQUESTS_MAX) knownRequests.clear();
  return knownRequests.getOrInsertComputed(text, () => parseCall(common));
}

/** A call is named after its function, unless it has a name of its own. */
function parseCall(written: Input): TaskRequest {
  const called = submitRequest.shape.function.safeParse(written.function).data;
  return parseRequest(submitRequest, { name: called?.split('@')[0] ?? 'call', ...written });
}
