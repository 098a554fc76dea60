/** What the checks of a task (health.ts) have found, as its agent tells it. */
import { type Checked, flag, oneOf, optional, record, whole } from '../core/checks.ts';
import type { TaskReason } from '../tasks/task-states.ts';

/** Of an update in which nothing but health is new, and of the end that a health check has brought about. */
export const HEALTH_REASON = 'REASON_TASK_HEALTH_CHECK_STATUS_UPDATED' satisfies TaskReason;
export const READINESS_REASON = 'REASON_TASK_CHECK_STATUS_UPDATED' satisfies TaskReason;

/** Mesos' `CheckStatusInfo`. The field of its type is empty before the first result, and after a timeout. */
export const checkStatus = record({
  type: oneOf(['COMMAND', 'HTTP', 'TCP']),
  command: optional(record({ exit_code: optional(whole()) })),
  http: optional(record({ status_code: optional(whole()) })),
  tcp: optional(record({ succeeded: optional(flag) })),
});
export type CheckStatus = Checked<typeof checkStatus>;

export const checkResults = record({
  /** Of the health check, in a row: 0 is healthy. Undefined until one has counted. */
  failures: optional(whole()),
  readiness: optional(checkStatus),
});
export type CheckResults = Checked<typeof checkResults>;

/** Of a task that runs and has such a check; of a gang, for all its parts together. */
export interface HealthView {
  /** Missing until a check has counted; stays false where the attempt was killed for it. */
  healthy?: boolean | undefined;
  ready?: boolean | undefined;
  /** Why it is not healthy, or not ready. */
  checkMessage?: string | undefined;
}

export function hasPassed({ command, http, tcp }: CheckStatus): boolean {
  const code = http?.status_code ?? 0;
  return command?.exit_code === 0 || tcp?.succeeded === true || (code >= 200 && code < 400);
}

/** `healthy, not ready`; empty where nothing is known. */
export function healthInWords({ healthy, ready }: HealthView = {}): string {
  return [
    ...(healthy === undefined ? [] : [healthy ? 'healthy' : 'unhealthy']),
    ...(ready === undefined ? [] : [ready ? 'ready' : 'not ready']),
  ].join(', ');
}
