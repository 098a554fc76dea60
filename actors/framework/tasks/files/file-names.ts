/** Expands the file name patterns of a request for one attempt. */

import { limits } from '../../../../protocol/core/limits.ts';
import { placeholdersIn, withValue } from '../../../../protocol/tasks/arrays/array-values.ts';
import {
  fillPattern,
  lettersOf,
  patternValues,
} from '../../../../protocol/tasks/spec/file-patterns.ts';
import type { OutputFiles } from '../../../../protocol/tasks/spec/task-info.ts';
import type { AttemptView } from '../../../../protocol/tasks/task-api.ts';
import type { TaskRequest } from '../../../../protocol/tasks/task-request.ts';

/** One rank of one attempt. */
export interface Run {
  readonly number: number;
  readonly request: TaskRequest;
  readonly attempt: AttemptView;
  readonly rank: number;
}

export function outputFilesOf(run: Run): OutputFiles | undefined {
  const { output } = run.request;
  if (output === undefined) return undefined;
  const { stdout, stderr = stdout } = output;
  const file = (pattern: string) => ({
    path: fileNameOf(pattern, run),
    append: appends(pattern, run),
  });
  return {
    ...(stdout !== undefined && { stdout: file(stdout) }),
    ...(stderr !== undefined && { stderr: file(stderr) }),
  };
}

export function fileNameOf(pattern: string, { number, request, attempt, rank }: Run): string {
  const hostnames = (attempt.parts ?? [attempt]).map(({ hostname }) => hostname);
  const { index, value } = elementOf(request);
  // Truncate to just above the limit: the kernel still rejects the name, and the launch message
  // stays small.
  const cut = (text: string) => text.slice(0, limits.pathBytes + 1);
  const name = fillPattern(
    pattern,
    patternValues({ number, name: request.name, index, rank, hostnames }),
  );
  return cut(value === undefined ? name : withValue(name, cut(value).replaceAll('%', '%%')));
}

/**
 * Reads index and value from the environment, so that this also works for a single retried element.
 */
function elementOf({ env }: TaskRequest): { index?: number; value?: string | undefined } {
  if (env.MESOZOO_ARRAY_ID === undefined) return {};
  return { index: Number(env.MESOZOO_INDEX), value: env.MESOZOO_VALUE };
}

/**
 * A file that several ranks or elements share is opened for appending, because truncation would
 * erase the others' output.
 */
function appends(pattern: string, { request, rank }: Run): boolean {
  const has = (letters: string) => lettersOf(pattern).some((letter) => letters.includes(letter));
  const isOfAllParts = (request.gang?.parts ?? 1) > 1 && !has('t');
  if (isOfAllParts && rank > 0) return true;
  const { index, value } = elementOf(request);
  const isOwn =
    index === undefined ||
    has('ajJ') ||
    (value !== undefined && placeholdersIn(pattern).some((one) => one !== '{//}'));
  return request.output?.append ?? (isOfAllParts || !isOwn);
}
