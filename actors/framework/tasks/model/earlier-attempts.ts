/** Records the earlier attempts of a task: their agents, their results and their total usage. */
import { MesozooError } from '#protocol/core/errors.ts';
import { pluralize } from '#protocol/core/format.ts';
import { limits } from '#protocol/core/limits.ts';
import { addUsageRecords, type Spent } from '#protocol/tasks/history-api.ts';
import type { AttemptView } from '#protocol/tasks/task-views.ts';
import { isReportTruncated } from '#protocol/tasks/text/task-results.ts';
import type { Attempt, Task } from './task.ts';

/**
 * Keeps the znode small. Each rank of a gang counts as one; the most recent earlier attempt is
 * always kept.
 */
const EARLIER_ATTEMPTS_MAX = 100;

/** Must be called before the task starts its next attempt. */
export function recordEarlierAttempt(task: Task): void {
  const { attempt, earlier } = task;
  if (attempt === undefined) return;
  const limit = Math.ceil(EARLIER_ATTEMPTS_MAX / (attempt.ranks?.length ?? 1));
  const older = earlier?.attempts.map(withoutCallOutcome) ?? [];
  const { result, ...last } = toAttemptView(attempt);
  const attempts = [...older, last].slice(-limit);
  task.earlier = { attempts: dropOldReports(attempts), spent: sumSpent(task) };
}

/** The task's `history` still has the beginning of the error's message. */
function withoutCallOutcome({ error, progress, ...attempt }: AttemptView): AttemptView {
  return attempt;
}

/** Keeps the most recent reports that together take no more space than one report may. */
function dropOldReports(attempts: readonly AttemptView[]): AttemptView[] {
  let bytes = 0;
  const trim = (attempt: AttemptView) => {
    const { report, ...rest } = attempt;
    if (report === undefined) return attempt;
    bytes += Buffer.byteLength(JSON.stringify(report));
    return bytes <= limits.reportBytes ? attempt : { ...rest, reportTruncated: true };
  };
  return attempts.toReversed().map(trim).reverse();
}

/**
 * Returns an attempt by its 1-based number. Throws BAD_REQUEST if it does not exist, and NO_OUTPUT
 * if it was dropped.
 */
export function getAttempt({ id, attempts, attempt, earlier }: Task, number: number): AttemptView {
  if (number > attempts)
    throw new MesozooError(
      'BAD_REQUEST',
      `attempt: task ${id} has had ${pluralize(attempts, 'attempt')}, counted from 1`,
    );
  const found = number === attempts ? attempt : earlier?.attempts.at(number - attempts);
  if (found === undefined)
    throw new MesozooError('NO_OUTPUT', `attempt ${number} of task ${id} is no longer kept`);
  return found;
}

/** Returns the total usage of the task's ended attempts. */
export function sumSpent({ attempt, earlier }: Pick<Task, 'attempt' | 'earlier'>): Spent {
  const { startedAtMs, endedAtMs = 0, used, resources } = attempt ?? {};
  const wallSeconds = Math.max(0, endedAtMs - (startedAtMs ?? endedAtMs)) / 1000;
  return addUsageRecords(earlier?.spent, {
    wallSeconds,
    cpuSeconds: used?.cpuSeconds ?? 0,
    allocatedCpuSeconds: wallSeconds * (resources?.cpus ?? 0),
    allocatedMemMiBSeconds: wallSeconds * (resources?.mem ?? 0),
    allocatedGpuSeconds: wallSeconds * (resources?.gpus ?? 0),
  });
}

export function toAttemptView(attempt: Attempt): AttemptView {
  const { killGraceMs, firstFailure, loss, series, sequence, retryAfterMs, ...view } = attempt;
  return view.report === undefined ? view : { ...view, reportTruncated: isReportTruncated(view) };
}
