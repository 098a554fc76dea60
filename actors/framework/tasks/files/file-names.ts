/** Expands the file name patterns of a request for one attempt. */

import { limits } from '#protocol/core/limits.ts';
import { findPlaceholders, substituteValue } from '#protocol/tasks/arrays/array-values.ts';
import {
  fillPattern,
  findPatternLetters,
  patternValues,
} from '#protocol/tasks/spec/file-patterns.ts';
import type { OutputFiles } from '#protocol/tasks/spec/task-info.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { AttemptView } from '#protocol/tasks/task-views.ts';

/** One rank of one attempt. */
export interface RankRun {
  readonly number: number;
  readonly elementNumber?: number | undefined;
  readonly request: TaskRequest;
  readonly attempt: AttemptView;
  readonly rank: number;
}

export function resolveOutputFiles(run: RankRun): OutputFiles | undefined {
  const { output } = run.request;
  if (output === undefined) return undefined;
  const { stdout, stderr = stdout } = output;
  const file = (pattern: string) => ({
    path: expandFileName(pattern, run),
    append: shouldAppend(pattern, run),
  });
  return {
    ...(stdout !== undefined && { stdout: file(stdout) }),
    ...(stderr !== undefined && { stderr: file(stderr) }),
    ...(output.reportsEnd &&
      run.rank === 0 && {
        endReport: { number: run.elementNumber ?? run.number, hostname: run.attempt.hostname },
      }),
  };
}

export function expandFileName(
  pattern: string,
  { number, elementNumber, request, attempt, rank }: RankRun,
): string {
  const hostnames = (attempt.ranks ?? [attempt]).map(({ hostname }) => hostname);
  const { index, value } = readElement(request);
  // Truncate to just above the limit: the kernel still rejects the name, and the launch message
  // stays small.
  const truncate = (text: string) => text.slice(0, limits.pathBytes + 1);
  const name = fillPattern(
    pattern,
    patternValues({ number, elementNumber, name: request.name, index, rank, hostnames }),
  );
  return truncate(
    value === undefined ? name : substituteValue(name, truncate(value).replaceAll('%', '%%')),
  );
}

/**
 * Reads index and value from the environment, so that this also works for a single retried element.
 */
function readElement({ env }: TaskRequest): { index?: number; value?: string | undefined } {
  if (env.MESOZOO_ARRAY_ID === undefined) return {};
  return { index: Number(env.MESOZOO_INDEX), value: env.MESOZOO_VALUE };
}

/**
 * A file that several ranks or elements share is opened for appending, because truncation would
 * erase the others' output.
 */
function shouldAppend(pattern: string, { request, rank }: RankRun): boolean {
  const has = (letters: string) =>
    findPatternLetters(pattern).some((letter) => letters.includes(letter));
  const isSharedByRanks = (request.gang?.ranks ?? 1) > 1 && !has('t');
  if (isSharedByRanks && rank > 0) return true;
  const { index, value } = readElement(request);
  const isPerElement =
    index === undefined ||
    has('ajJ') ||
    (value !== undefined && findPlaceholders(pattern).some((one) => one !== '{//}'));
  return request.output?.append ?? (isSharedByRanks || !isPerElement);
}
