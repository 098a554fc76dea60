/**
 * The results of a task's health and readiness checks (spec/health.ts), as its agent reports them.
 */
import { type Checked, flag, integer, oneOf, optional, record } from '../core/checks.ts';
import { checkTypes } from './spec/check-kinds.ts';
import type { TaskReason } from './task-states.ts';

/** The reason of an update that only changes health, and of a kill by the health check. */
export const HEALTH_REASON = 'REASON_TASK_HEALTH_CHECK_STATUS_UPDATED' satisfies TaskReason;
export const READINESS_REASON = 'REASON_TASK_CHECK_STATUS_UPDATED' satisfies TaskReason;

/** Mesos' `CheckStatusInfo`. The field of its type is empty before the first result, and after a timeout. */
export const checkStatus = record({
  type: oneOf(checkTypes),
  command: optional(record({ exit_code: optional(integer()) })),
  http: optional(record({ status_code: optional(integer()) })),
  tcp: optional(record({ succeeded: optional(flag) })),
});
export type CheckStatus = Checked<typeof checkStatus>;

export const checkResults = record({
  /**
   * Consecutive failures of the health check; 0 means healthy. Undefined until a result has
   * counted.
   */
  failures: optional(integer()),
  readiness: optional(checkStatus),
  /** While checks fail: whether all of them merely time out. */
  timedOut: optional(flag),
});
export type CheckResults = Checked<typeof checkResults>;

/** The health of a running task that has checks. For a gang it covers all ranks. */
export interface HealthView {
  /** Absent until a result has counted. Stays false if the health check killed the attempt. */
  healthy?: boolean | undefined;
  ready?: boolean | undefined;
  /** Why the task is unhealthy or not ready. */
  checkMessage?: string | undefined;
  /** Whether the failing checks merely time out. Absent if unknown, and for a gang as a whole. */
  checkTimedOut?: boolean | undefined;
}

export function hasPassed(status: CheckStatus): boolean {
  return judgeAnswer(status) === true;
}

/** Whether the check has got an answer, and that was a failure. */
export function hasFailedOutright(status: CheckStatus): boolean {
  return judgeAnswer(status) === false;
}

/** Returns whether the answer is a success, or undefined if the check has got none. */
function judgeAnswer({ type, command, http, tcp }: CheckStatus): boolean | undefined {
  switch (type) {
    case 'COMMAND':
      return command?.exit_code === undefined ? undefined : command.exit_code === 0;
    case 'HTTP': {
      const code = http?.status_code;
      return code === undefined ? undefined : code >= 200 && code < 400;
    }
    case 'TCP':
      return tcp?.succeeded;
    default:
      return type satisfies never;
  }
}

/** Returns for example `healthy, not ready`. Empty if there are no results. */
export function formatHealth({ healthy, ready }: HealthView = {}): string {
  return [
    ...(healthy === undefined ? [] : [healthy ? 'healthy' : 'unhealthy']),
    ...(ready === undefined ? [] : [ready ? 'ready' : 'not ready']),
  ].join(', ');
}
