/** Which tasks may run on lent cpus (docs/design/scheduling.md#lending). */

import type { LendingFields } from '#actors/client/system/launch-host.ts';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import { findRevocableConflict } from '#protocol/tasks/task-request.ts';
import type { Task } from './task.ts';

const ATTEMPTS_WITHOUT_PAUSE = 2;
const FIRST_PAUSE_MS = 15_000;

/** Returns the fields of the task's resource request that concern lending. */
export function toLendingFields(task: Pick<Task, 'request' | 'needsOwnCpus'>): LendingFields {
  return { revocable: getOptIn(task), hasImage: task.request.image !== undefined };
}

function getOptIn({
  request,
  needsOwnCpus,
}: Pick<Task, 'request' | 'needsOwnCpus'>): LendingFields['revocable'] {
  if (request.revocable === false || needsOwnCpus) return undefined;
  if ((findRevocableConflict(request) ?? findServiceName(request)) !== undefined) return undefined;
  return request.revocable ? 'always' : 'byRole';
}

/**
 * Returns the wall time before which a task that is revoked again and again does not borrow. A loan
 * ends the task's backfill reservation, so without a growing pause it might never get cpus of its own.
 */
export function getBorrowsAfterMs({ attempt, attempts, reason }: Task): number | undefined {
  if (!attempt?.revocable || reason !== 'REASON_CONTAINER_PREEMPTED') return undefined;
  const repeats = attempts - ATTEMPTS_WITHOUT_PAUSE;
  return repeats > 0 ? attempt.endedAtMs! + repeats ** 2 * FIRST_PAUSE_MS : undefined;
}

/** Whether the task's attempt has run at idle priority, for all or a part of its time. */
export function hasBorrowed({ attempt }: Task): boolean {
  return (attempt?.revocable ?? attempt?.promotedAtMs) !== undefined;
}
