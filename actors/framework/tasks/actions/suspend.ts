/** Suspends and resumes running tasks. A suspended task keeps its resources. */

import { requirePermission } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Task } from '../model/task.ts';
import type { ChangeDeps } from './change.ts';

/** Keeps the znode small. */
const SUSPENSIONS_MAX = 16;

/**
 * Idempotent. For an array, applies to its running elements. Throws NOT_ALLOWED unless the caller
 * manages the role, because a suspension extends the time limit; TASK_ENDED, NOT_RUNNING, or
 * BAD_REQUEST for a task with a health check.
 */
export function suspendTask(deps: ChangeDeps, task: Task, isSuspended: boolean): Task {
  const { id, chart, request, array } = task;
  if (chart.isFinal) throw new MesozooError('TASK_ENDED', `task ${id} has ended as ${chart.state}`);
  const running = [...(array?.live.values() ?? [task])].filter(
    ({ chart: { value } }) => value === 'running' || (value === 'unreachable' && !isSuspended),
  );
  for (const each of [task, ...running])
    requirePermission(deps.caller, 'manage', each.request.queue);
  if (running.length === 0) throw new MesozooError('NOT_RUNNING', `task ${id} is not running`);
  if (request.healthCheck !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${id} would fail its health check: requeue it instead`,
    );
  const nowMs = deps.clock.wallMs();
  for (const each of running) {
    const attempt = each.attempt!;
    const { suspendedAtMs, suspendedMs = 0, suspensions = [] } = attempt;
    if (isSuspended === (suspendedAtMs !== undefined)) continue;
    attempt.suspendedMs = suspendedMs + Math.max(0, nowMs - (suspendedAtMs ?? nowMs));
    if (suspendedAtMs !== undefined)
      attempt.suspensions = [...suspensions.slice(1 - SUSPENSIONS_MAX), [suspendedAtMs, nowMs]];
    attempt.suspendedAtMs = isSuspended ? nowMs : undefined;
    deps.taskStore.changed(each, each.chart.state);
    deps.lifecycle.amend(each);
  }
  return task;
}
