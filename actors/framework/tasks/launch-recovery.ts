/** Recovery after a failover: gives the master the launches that the tasks' records describe. */
import { treePaths } from '#protocol/znodes/paths.ts';
import type { LaunchHost, LaunchRecovery, StoredLaunch } from '../../client/system/launch-host.ts';
import { findProducers } from './files/files.ts';
import type { AttemptController } from './lifecycle/attempts.ts';
import { amendLaunches, killLaunches, listLaunched } from './lifecycle/launches.ts';
import { buildMasterStatus, isLive } from './lifecycle/statuses.ts';
import { toTaskInfo } from './lifecycle/translation.ts';
import type { Task } from './model/task.ts';
import type { TaskStore } from './store/task-store.ts';

/**
 * Lists the launches in a task's record, one for each live rank. A new leader passes its store, to
 * look up the inputs of a task that has not started. A standby has no store yet, and so calls this
 * only for started tasks.
 */
export function* listStoredLaunches(task: Task, taskStore?: TaskStore): Generator<StoredLaunch> {
  const { attempt, storedLaunches = [], owner: user } = task;
  if (!task.chart.isActive || attempt === undefined) return;
  const { ranks, stagedAtMs, startedAtMs } = attempt;
  const path = treePaths.taskState(task.id);
  const hasInputs = () => startedAtMs === undefined && findProducers(taskStore!, task).length > 0;
  for (const [rank, launched] of (ranks ?? [attempt]).entries()) {
    const record = storedLaunches[rank];
    if (!record || ('state' in launched && !isLive(launched))) continue;
    const buildInfo = () => toTaskInfo(task, rank, hasInputs());
    yield { record, path, user, resources: launched.resources, stagedAtMs, buildInfo };
  }
}

/**
 * Ends the attempt, without counting it, if one of its launches was not recovered. Repeats a kill in
 * progress, because a launch does not store that its task is being requeued.
 */
export function resumeAttempt(
  host: LaunchHost,
  recovery: LaunchRecovery,
  attempts: AttemptController,
  task: Task,
  atMs: number,
): void {
  const backlogs = listLaunched(task).map(({ attemptId }) => recovery.findBacklog(attemptId));
  if (backlogs.some(Boolean)) {
    for (const status of backlogs.flatMap((backlog) => backlog ?? [])) attempts.onStatus(status);
    if (task.attempt?.firstFailure !== undefined) killLaunches(host, task);
    if ((task.changed ?? task.attempt?.suspendedMs) !== undefined) amendLaunches(host, task);
  }
  if (task.chart.state === 'TASK_KILLING') killLaunches(host, task);
  const message =
    task.holdCause === 'restore'
      ? 'the cluster was restored from a backup'
      : 'the new leading master has no valid record of its launch';
  const fields = { state: 'TASK_LOST', reason: 'REASON_TASK_UNKNOWN', message } as const;
  for (const launched of listLaunched(task))
    if (!host.isActive(launched.attemptId))
      attempts.onStatus(buildMasterStatus(launched, atMs, fields));
}
