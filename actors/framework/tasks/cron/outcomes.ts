/**
 * Decides whether a schedule is failing or overdue. The facts are stored with the schedule, so they
 * outlast a failover and the archiving of its tasks.
 */
import type { MetricFamily } from '#actors/shared/prometheus.ts';
import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import type { Task } from '../model/task.ts';
import type { Progress, Schedule } from './store.ts';

const GRACE_MIN_MS = 60_000;
const GRACE_MAX_MS = 3_600_000;

/**
 * Returns the wall time by which a schedule that has just been due must succeed: its next due time,
 * and a grace period. Only a due time that a leader has handled sets it, so a cluster that was off
 * or suspended for a week is not overdue when it returns.
 */
export function computeOverdueAtMs({ nextAtMs, overdueAtMs, lastSuccess }: Progress) {
  if (nextAtMs === undefined) return overdueAtMs;
  // A job that is due every minute and always takes five is meant to skip some runs.
  const usualMs = lastSuccess?.durationMs ?? 0;
  const graceMs = Math.min(GRACE_MAX_MS, GRACE_MIN_MS + 2 * usualMs);
  // The stored time is the later one if the clock has been set back.
  return Math.min(overdueAtMs ?? Number.POSITIVE_INFINITY, nextAtMs + graceMs);
}

/**
 * Returns what the end of `task` changes, if anything. `run` is the number of its run, and `tasks`
 * are those of that run which are still in memory. A new leader repeats the call for the last run.
 */
export function assessEnd(
  { failure, lastSuccess }: Progress,
  task: Task,
  run: number,
  tasks: readonly Task[],
): Partial<Progress> | undefined {
  const isAfterFailure = failure === undefined || run > failure.run;
  if (hasFailed(task)) return isAfterFailure ? { failure: { run, task: task.order } } : undefined;
  if (tasks.some((one) => !one.chart.isFinal || hasFailed(one))) return undefined;
  // The task that has failed may be archived by now, so its run succeeds only if it was requeued.
  if (!isAfterFailure && !tasks.some(({ order }) => order === failure.task)) return undefined;
  const atMs = Math.max(...tasks.map(({ endedAtMs }) => endedAtMs!));
  if (atMs === lastSuccess?.atMs) return undefined;
  const durationMs = Math.max(0, atMs - task.submittedAtMs);
  return { lastSuccess: { atMs, durationMs }, failure: undefined, overdueAtMs: undefined };
}

/** A job's handler of failures ends with REASON_DEPENDENCY_FAILED whenever all goes well. */
function hasFailed({ chart, reason }: Task): boolean {
  return chart.state !== 'TASK_FINISHED' && reason !== 'REASON_DEPENDENCY_FAILED';
}

/**
 * Returns at most one problem. `live` is a task of the last run that has not ended. Every user can
 * read the problem, so it has neither a task's message nor the reason of a refusal.
 */
export function assessSchedule(
  schedule: Schedule,
  live: Task | undefined,
  nowMs: number,
): Problem[] {
  const { paused, failure, overdueAtMs = nowMs } = schedule.progress;
  if (paused || (failure === undefined && nowMs <= overdueAtMs)) return [];
  const { name, owner } = parseQualifiedName(schedule.name);
  const id = `${name}@${owner}`;
  const number = failure?.task ?? live?.order;
  const tasks = number === undefined ? undefined : [String(number)];
  const about = { severity: 'warning', object: `schedule/${owner}/${name}`, owner, tasks } as const;
  const subject = `the schedule ${name} of ${owner}`;
  const ofRun = live ? `explain ${live.order}` : `cron show ${id}`;
  const evidence = failure?.task === undefined ? ofRun : `logs ${failure.task}`;
  const next = live
    ? `end the current run with "mesozoo kill ${live.order}" if it is stuck`
    : `try again with "mesozoo cron run ${id}"`;
  const remedy = `its owner or an operator can see "mesozoo ${evidence}", and ${next}`;
  if (failure === undefined) {
    const cause = live
      ? `task ${live.order} is still ${live.chart.isActive ? 'running' : 'waiting'}`
      : 'its runs were skipped or postponed';
    const message = `${subject} is overdue, because ${cause}`;
    return [{ code: 'SCHEDULE_OVERDUE', ...about, message, remedy }];
  }
  const isRefused = failure.task === undefined;
  const cause = isRefused ? 'its run was refused' : `task ${failure.task} did not succeed`;
  const message = `${subject} is failing, because ${cause}`;
  // If the owner was removed, every further run is refused too.
  const removal = isRefused ? `, or remove the schedule with "mesozoo cron rm ${id}"` : '';
  return [{ code: 'SCHEDULE_FAILING', ...about, message, remedy: remedy + removal }];
}

export function buildSuccessMetric(schedules: Iterable<Schedule>): MetricFamily {
  return {
    name: 'mesozoo_schedule_last_success_timestamp_seconds',
    kind: 'gauge',
    help: 'When a run of the schedule last succeeded; 0 if none has',
    samples: Array.from(schedules, ({ name, progress }) => {
      const { name: schedule, owner } = parseQualifiedName(name);
      return { value: (progress.lastSuccess?.atMs ?? 0) / 1000, labels: { schedule, owner } };
    }),
  };
}
