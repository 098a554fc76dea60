/** Passes a task's kill, time limit and suspension on to the launches of its current attempt. */
import type { LaunchHost } from '#actors/client/system/launch-host.ts';
import { nanoseconds } from '../../sdk/task-info.ts';
import { type Attempt, getKillGraceMs, type Rank, type Task } from '../model/task.ts';
import { isLive } from './statuses.ts';

/** Returns the task's attempt, or the ranks of a gang, unless they have ended. A call has no launch. */
export function listLaunched({ chart, attempt, call }: Task): readonly (Attempt | Rank)[] {
  if (!chart.isActive || attempt === undefined || call !== undefined) return [];
  return attempt.ranks?.filter(isLive) ?? [attempt];
}

export function killLaunches(host: LaunchHost, task: Task, launched = listLaunched(task)): void {
  const isRequeued = task.chart.value === 'requeueing';
  for (const { attemptId } of launched)
    host.kill(attemptId, Math.round(getKillGraceMs(task)), isRequeued);
}

export function amendLaunches(host: LaunchHost, task: Task): void {
  const { suspendedAtMs, suspendedMs } = task.attempt ?? {};
  const isSuspended = suspendedMs === undefined ? undefined : suspendedAtMs !== undefined;
  const seconds = isSuspended ? undefined : task.request.timeoutSeconds;
  const limit =
    seconds === undefined ? undefined : nanoseconds(seconds + (suspendedMs ?? 0) / 1000);
  for (const { attemptId } of listLaunched(task)) host.amend(attemptId, limit, isSuspended);
}
