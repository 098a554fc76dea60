/**
 * Release 1.0 writes a task and its launches separately, so after a failover either may be ahead of
 * the other. This file reconciles them.
 */
import type { LaunchBacklog, LaunchHost, LaunchRecovery } from '../../client/system/launch-host.ts';
import type { AttemptController } from './lifecycle/attempts.ts';
import { amendLaunches, killLaunches, listLaunched } from './lifecycle/launches.ts';
import { buildMasterStatus, isLive } from './lifecycle/statuses.ts';
import type { Task } from './model/task.ts';

/** By the id of the attempt or rank. */
export type Backlogs = ReadonlyMap<string, LaunchBacklog | undefined>;

export function addLaunchZnodes(recovery: LaunchRecovery, task: Task): Backlogs {
  return new Map(
    listLaunched(task).map(({ attemptId }) => [attemptId, recovery.addFromZnode(attemptId)]),
  );
}

export function reconcileLaunchZnodes(
  host: LaunchHost,
  attempts: AttemptController,
  task: Task,
  backlogs: Backlogs,
  atMs: number,
): void {
  for (const launched of listLaunched(task)) {
    const { pending = [], state } = backlogs.get(launched.attemptId) ?? {};
    for (const status of pending) attempts.onStatus(status);
    const known = 'state' in launched ? launched.state : task.chart.state;
    // The agent would not report a return that its launch has never missed.
    if (known === 'TASK_UNREACHABLE' && state !== undefined && state !== known && isLive({ state }))
      attempts.onStatus(
        buildMasterStatus(launched, atMs, { state, reason: 'REASON_RECONCILIATION' }),
      );
  }
  const { attempt, changed } = task;
  if (attempt?.firstFailure !== undefined) killLaunches(host, task);
  if ((changed ?? attempt?.suspendedMs) !== undefined) amendLaunches(host, task);
}
