/**
 * Checks the size of a task as it will be stored. A request can grow through encryption, JSON
 * escapes, value substitution and the indices of a retry, and a write that the tree rejects would
 * make the leader step down.
 */

import { measureEncrypted } from '#actors/shared/auth/record-cipher.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { findPlaceholders } from '#protocol/tasks/arrays/array-values.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { listElementWise } from '../model/request.ts';
import type { Submission } from '../model/submission.ts';

/** Throws PAYLOAD_TOO_LARGE. */
export function validateSize(submission: Submission, bytesMax: number): void {
  const { request } = submission;
  // Inherited artifact locations count twice, because they are also stored in the growing state
  // znode.
  const artifactBytes = Buffer.byteLength(JSON.stringify(submission.artifacts ?? {}));
  const bytes = measureEncrypted(submission) + artifactBytes;
  if (bytes > bytesMax)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `the task would be stored in ${bytes} bytes, more than ${bytesMax}: ${
        request.labels?.retryOf === undefined
          ? 'send fewer files, variables or values'
          : 'retry its elements in smaller ranges'
      }`,
    );
  if (request.array !== undefined || request.gang !== undefined) validateCopies(request, bytes);
  validateValues(request);
}

/** Checks the tasks of a schedule, which share one znode. Throws PAYLOAD_TOO_LARGE. */
export function validateJobSize(tasks: readonly object[], bytesMax: number): void {
  const bytes = measureEncrypted({ tasks });
  if (bytes > bytesMax)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `the schedule would be stored in ${bytes} bytes, more than ${bytesMax}: send fewer tasks, files or variables`,
    );
}

function validateCopies(request: TaskRequest, bytes: number): void {
  if (Object.keys(request.env).length > limits.copiedVariables)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `env: an array or a gang can have at most ${limits.copiedVariables} variables: export the others (sealedEnv)`,
    );
  if (listElementWise(request).length > limits.arrayDependencies)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `dependsOn: at most ${limits.arrayDependencies} element-wise dependencies are allowed: depend on whole arrays instead`,
    );
  if (bytes * (request.gang?.ranks ?? 1) > limits.gangBytes)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `gang: ${bytes} bytes for each rank exceed the total of ${limits.gangBytes}: put large files on a shared file system`,
    );
}

/** Throws PAYLOAD_TOO_LARGE. */
export function validateValues({
  command,
  argv = [],
  output,
  artifacts = [],
  array,
}: TaskRequest): void {
  if (array?.values === undefined) return;
  const texts = [command, ...argv, ...artifacts, output?.stdout, output?.stderr];
  const placeholders = findPlaceholders(texts.join(' ')).length;
  const longest = array.values.reduce((most, { length }) => Math.max(most, length), 0);
  if (
    placeholders > limits.placeholdersPerRequest ||
    placeholders * longest > limits.taskRequestBytes
  )
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `a value of ${longest} characters in ${placeholders} placeholders is too large: read it from $MESOZOO_VALUE`,
    );
}
