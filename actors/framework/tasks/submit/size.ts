/**
 * A request that fits a message may grow: by sealing, by the escapes of JSON, by a value in many places, by the indices
 * of a retry. A write that the tree refuses ends the leadership, so what is kept is measured, not what was sent.
 */

import { MesozooError } from '../../../../protocol/core/errors.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { placeholdersIn } from '../../../../protocol/tasks/arrays/array-values.ts';
import type { TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import { dependenciesOfElement } from '../model/dependencies.ts';
import type { Submission } from './submit.ts';

/** Throws PAYLOAD_TOO_LARGE. */
export function checkSize(submission: Submission): void {
  const { request } = submission;
  // What was made before shares its znode with a state that grows.
  const bytes = bytesOf(submission) + bytesOf(submission.made ?? {});
  if (bytes > limits.keptTaskBytes)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `the task would be kept in ${bytes} bytes, more than ${limits.keptTaskBytes}: ${
        request.labels?.retryOf === undefined
          ? 'send fewer files, variables or values along'
          : 'run its elements again range by range'
      }`,
    );
  if (request.array !== undefined || request.gang !== undefined) checkCopies(request, bytes);
  checkValues(request);
}

function checkCopies(request: TaskRequest, bytes: number): void {
  if (Object.keys(request.env).length > limits.copiedVariables)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `env: an array or a gang has ${limits.copiedVariables} variables at most: export the others (sealedEnv)`,
    );
  if (dependenciesOfElement(request, 0).length > limits.arraysFollowed)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `dependsOn: ${limits.arraysFollowed} arrays at most are waited for element by element: name whole ones`,
    );
  if (bytes * (request.gang?.parts ?? 1) > limits.gangBytes)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `gang: ${bytes} bytes for each part are more than ${limits.gangBytes}: put large files where agents see them`,
    );
}

function checkValues({ command, argv = [], output, makes = [], array }: TaskRequest): void {
  if (array?.values === undefined) return;
  const words = [command, ...argv, ...makes, output?.stdout, output?.stderr];
  const places = placeholdersIn(words.join(' ')).length;
  const longest = array.values.reduce((most, { length }) => Math.max(most, length), 0);
  if (places > limits.placesOfValue || places * longest > limits.taskRequestBytes)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `a value of ${longest} characters in ${places} places is too much: read it from $MESOZOO_VALUE`,
    );
}

function bytesOf(value: object): number {
  return Buffer.byteLength(JSON.stringify(value));
}
