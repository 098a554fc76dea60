/** The idempotency keys by which the tasks of runs and steps are found. */

import { AUTOMATIC_KEY_PREFIX } from '#protocol/tasks/history-api.ts';
import type { Task } from './task.ts';

const RUN_PREFIX = 'workflow/';
const STEP_PREFIX = `${AUTOMATIC_KEY_PREFIX}step/`;

/** `functionKey` is the qualified name, in which a slash can only be part of a user's. */
export function buildRunKey(functionKey: string, id: string): string {
  return `${RUN_PREFIX}${encodeURIComponent(functionKey)}/${id}`;
}

/** Returns undefined for a run that was submitted as a task. */
export function parseRunId(key: string | undefined): string | undefined {
  return key?.startsWith(RUN_PREFIX)
    ? key.slice(key.indexOf('/', RUN_PREFIX.length) + 1)
    : undefined;
}

/** With the time, a run whose number is used again after a restore gets other keys. */
export function buildStepKey({ order, submittedAtMs }: Task, serial: number): string {
  return `${STEP_PREFIX}${order}/${Math.floor(submittedAtMs)}/${serial}`;
}

export function isStep({ request }: Task): boolean {
  return request.idempotencyKey?.startsWith(STEP_PREFIX) === true;
}
