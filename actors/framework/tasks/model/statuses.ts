/** What a status that the master tells means for the chart of a task. */

import { HEALTH_REASON } from '../../../../protocol/agents/check-results.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import {
  agentLossReasons,
  refusalReasons,
  type TaskState,
} from '../../../../protocol/tasks/task-states.ts';
import type { TaskEventType } from './chart.ts';
import type { Fact } from './life.ts';
import type { Task } from './task.ts';

const eventOf: Readonly<Partial<Record<TaskState, TaskEventType>>> = {
  TASK_STAGING: 'ATTEMPT_STAGING',
  TASK_STARTING: 'ATTEMPT_STARTING',
  TASK_RUNNING: 'ATTEMPT_RUNNING',
  /** Of one that was unreachable: it is back, and its kill goes on. */
  TASK_KILLING: 'ATTEMPT_RUNNING',
  TASK_UNREACHABLE: 'AGENT_UNREACHABLE',
  TASK_FINISHED: 'ATTEMPT_FINISHED',
  TASK_FAILED: 'ATTEMPT_FAILED',
  TASK_KILLED: 'ATTEMPT_KILLED',
  TASK_ERROR: 'ATTEMPT_FAILED',
  TASK_LOST: 'ATTEMPT_LOST',
};

export function eventOfStatus(
  { request, losses = 0 }: Task,
  { state, reason }: TaskStatus,
): TaskEventType {
  const isRefused = reason !== undefined && refusalReasons.includes(reason);
  // Noted, and never launched: the leadership ended in between.
  if (state === 'TASK_LOST' && (isRefused || reason === 'REASON_TASK_UNKNOWN'))
    return 'ATTEMPT_REFUSED';
  const isTakenBack = reason === 'REASON_AGENT_DRAINING' || reason === 'REASON_CONTAINER_PREEMPTED';
  if (state === 'TASK_KILLED' && isTakenBack) return 'ATTEMPT_DRAINED';
  // Mesos calls it killed. Nobody has asked for that, and another try may do better.
  if (state === 'TASK_KILLED' && reason === HEALTH_REASON) return 'ATTEMPT_FAILED';
  const isLostWithAgent =
    state === 'TASK_LOST' && reason !== undefined && agentLossReasons.includes(reason);
  if (isLostWithAgent && request.requeue !== false && losses < limits.lossesPerTask)
    return 'AGENT_LOST';
  return eventOf[state]!;
}

export function factOf({ timestamp, reason, message, exit_code, signal }: TaskStatus): Fact {
  return { atMs: timestamp * 1000, reason, message, exitCode: exit_code, signal };
}

export function isLive({ state }: Pick<TaskStatus, 'state'>): boolean {
  return (
    state === 'TASK_STAGING' ||
    state === 'TASK_STARTING' ||
    state === 'TASK_RUNNING' ||
    state === 'TASK_KILLING' ||
    state === 'TASK_UNREACHABLE'
  );
}
