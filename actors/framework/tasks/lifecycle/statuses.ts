/** Maps the master's status updates to events of the task statechart. */

import type { Clock } from '#actors/ports/actor.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { HEALTH_REASON } from '#protocol/tasks/check-results.ts';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import { agentLossReasons, refusalReasons, type TaskState } from '#protocol/tasks/task-states.ts';
import { withMemoryKill } from '#protocol/tasks/text/format-result.ts';
import type { TaskChart, TaskEventType } from '../model/chart.ts';
import {
  type Attempt,
  type FailureOrigin,
  getSubmittedTask,
  isNonRetryable,
  type Task,
  type TransitionDetails,
} from '../model/task.ts';

export const PAST_DEADLINE = {
  reason: 'REASON_DEADLINE_REACHED',
  message: 'its deadline has passed',
} as const;

const eventsByState: Readonly<Partial<Record<TaskState, TaskEventType>>> = {
  TASK_STAGING: 'ATTEMPT_STAGING',
  TASK_STARTING: 'ATTEMPT_STARTING',
  TASK_RUNNING: 'ATTEMPT_RUNNING',
  /** An unreachable attempt has returned, and is still being killed. */
  TASK_KILLING: 'ATTEMPT_RUNNING',
  TASK_UNREACHABLE: 'AGENT_UNREACHABLE',
  TASK_FINISHED: 'ATTEMPT_FINISHED',
  TASK_FAILED: 'ATTEMPT_FAILED',
  TASK_KILLED: 'ATTEMPT_KILLED',
  TASK_ERROR: 'ATTEMPT_FAILED',
  TASK_LOST: 'ATTEMPT_LOST',
};

export function toTaskEvent({ request, holdCause }: Task, status: TaskStatus): TaskEventType {
  const { state, reason, exit_code: exitCode } = status;
  const mayRequeue = request.requeue !== false;
  // The attempt's result was lost with the restore. The task is held, whatever retries it has.
  if (state === 'TASK_LOST' && holdCause !== undefined) return 'AGENT_LOST';
  if (isKilledForHostMemory(status) && mayRequeue) return 'AGENT_LOST';
  if (state === 'TASK_FAILED' && isNonRetryable(request, exitCode))
    return 'ATTEMPT_FAILED_PERMANENTLY';
  const isRejected = reason !== undefined && refusalReasons.includes(reason);
  // TASK_UNKNOWN: a new leader has found no launch for the attempt.
  if (state === 'TASK_LOST' && (isRejected || reason === 'REASON_TASK_UNKNOWN'))
    return 'ATTEMPT_REFUSED';
  const isEvicted = reason === 'REASON_AGENT_DRAINING' || reason === 'REASON_CONTAINER_PREEMPTED';
  if (state === 'TASK_KILLED' && isEvicted && mayRequeue) return 'ATTEMPT_DRAINED';
  // Mesos reports a failed health check as TASK_KILLED. Treat it as a failure, so that the task can
  // be retried.
  if (state === 'TASK_KILLED' && reason === HEALTH_REASON) return 'ATTEMPT_FAILED';
  if (isLostWithAgent({ state, reason }) && mayRequeue) return 'AGENT_LOST';
  return eventsByState[state]!;
}

export function isLostWithAgent({ state, reason }: Pick<TaskStatus, 'state' | 'reason'>): boolean {
  return state === 'TASK_LOST' && reason !== undefined && agentLossReasons.includes(reason);
}

/** Whether the kernel has killed the attempt within its allocation, for memory that others used. */
export function isKilledForHostMemory({ reason, failed_with_host }: TaskStatus): boolean {
  return reason === 'REASON_CONTAINER_LIMITATION_MEMORY' && failed_with_host === true;
}

/** Builds a status that does not come from a launch. */
export function buildMasterStatus(
  { attemptId }: { readonly attemptId: string },
  atMs: number,
  fields: Pick<TaskStatus, 'state' | 'reason' | 'message'>,
): TaskStatus {
  return {
    task_id: { value: attemptId },
    source: 'SOURCE_MASTER',
    timestamp: atMs / 1000,
    ...fields,
  };
}

export function toDetails({
  timestamp,
  reason,
  message,
  exit_code,
  signal,
  killed_after_seconds: killedAfterSeconds,
  memory_kill: memoryKill,
}: TaskStatus): TransitionDetails {
  return {
    atMs: timestamp * 1000,
    reason,
    message,
    exitCode: exit_code,
    signal,
    killedAfterSeconds,
    memoryKill,
  };
}

/** The agent's advice names the option of `submit`, which a service does not have. */
export function adaptAdvice({ request }: Task, details: TransitionDetails): TransitionDetails {
  if (findServiceName(request) === undefined) return details;
  const adapt = (text: string | undefined) => text?.replace('with --mem', 'with resources.mem');
  return { ...details, message: adapt(details.message), memoryKill: adapt(details.memoryKill) };
}

export function toOrigin({ hostname }: { hostname: string }, status: TaskStatus): FailureOrigin {
  return { hostname, failedWithHost: status.failed_with_host, notExecuted: status.not_executed };
}

export function recordReport(attempt: Attempt, status: TaskStatus): void {
  const { report, report_truncated: reportTruncated, report_altered: reportAltered } = status;
  if (report !== undefined) Object.assign(attempt, { report, reportTruncated, reportAltered });
}

/** The agent reports only that it killed the attempt; this adds the reason for the kill. */
export function withCause(
  task: Task,
  before: TaskChart,
  details: TransitionDetails,
  clock: Clock,
): TransitionDetails {
  if (before.value === 'requeueing') return { atMs: details.atMs, reason: 'REASON_REQUEUED' };
  const { value } = task.chart;
  if (value !== 'killed' && value !== 'killing') return details;
  const { leaseEnd } = getSubmittedTask(task);
  if (leaseEnd !== undefined)
    return {
      ...details,
      reason: 'REASON_LEASE_ENDED',
      message: withMemoryKill(leaseEnd, details.memoryKill),
    };
  const isLate = (task.request.deadlineAtMs ?? Number.POSITIVE_INFINITY) <= clock.wallMs();
  if (value !== 'killed' || !isLate) return details;
  // An eviction can end the attempt before the tick that enforces the deadline.
  if (before.isActive && !task.chart.context.killRequested) return details;
  return {
    ...details,
    ...PAST_DEADLINE,
    message: withMemoryKill(PAST_DEADLINE.message, details.memoryKill),
  };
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
