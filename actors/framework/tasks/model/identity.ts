/**
 * Task ids, attempt ids and request digests. A task id is derived from the idempotency key if there
 * is one, otherwise from the name.
 */

import { createHash, hash } from 'node:crypto';
import type { Random } from '#actors/ports/actor.ts';
import { toCanonicalJson } from '#actors/shared/canonical-json.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { AttemptId, TaskId } from '#protocol/core/ids.ts';
import { AUTOMATIC_KEY_PREFIX } from '#protocol/tasks/history-api.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { withInput } from './calls.ts';
import type { Task } from './task.ts';

/** Matches a task's number or id, and an optional index of an element. */
export const TASK_REFERENCE = /^(\d+|.+-[0-9a-f]{10}|key-[0-9a-f]{16})(?:_(\d+))?$/;

let lastDerived: { readonly key?: string; readonly id?: string } = {};

/**
 * Derives a task id from owner and key, deterministically on every leader. 64 bits suffice for the
 * retained tasks; a collision is reported as an idempotency conflict.
 */
export function deriveTaskId(idempotencyKey: string, owner: string): TaskId {
  const key = owner === LOCAL_USER ? idempotencyKey : `${owner}\0${idempotencyKey}`;
  // A submission asks for its id several times.
  if (key !== lastDerived.key) lastDerived = { key, id: `key-${hash('sha256', key).slice(0, 16)}` };
  return lastDerived.id as TaskId;
}

type Retried = Pick<Task, 'id' | 'order' | 'owner'>;

/** Returns the idempotency key of the task's successor, or of its further retry `number`. */
export function buildRetryKey({ id, order }: Retried, number?: number): string {
  return `${AUTOMATIC_KEY_PREFIX}retry${number ?? ''}-${order}-${id}`;
}

export function deriveRetryId(task: Retried, number?: number): TaskId {
  return deriveTaskId(buildRetryKey(task, number), task.owner);
}

/** Generates an id from the name and 40 random bits. It must be unique, but need not be secret. */
export function generateId(name: string, random: Pick<Random, 'next'>): TaskId {
  const suffix = Math.floor(random.next() * 2 ** 40)
    .toString(16)
    .padStart(10, '0');
  return `${name.replaceAll('.', '-')}-${suffix}` as TaskId;
}

export function assignTaskId(
  { request, owner }: Pick<Task, 'request' | 'owner'>,
  random: Random,
  isTaken: (id: TaskId) => boolean,
): TaskId {
  if (request.idempotencyKey !== undefined) return deriveTaskId(request.idempotencyKey, owner);
  for (;;) {
    const id = generateId(request.name, random);
    if (!isTaken(id)) return id;
  }
}

/** A base-36 timestamp has this many digits until the year 2059. */
const TIME_DIGITS = 8;

/**
 * Builds the id of a task's attempt. It includes the submission time and task number: reusing an
 * idempotency key reproduces the task id, and agents may still remember the earlier task's
 * attempts.
 */
export function buildAttemptId(
  task: { readonly id: TaskId; readonly submittedAtMs: number; readonly order: number },
  number: number,
): AttemptId {
  const time = Math.floor(task.submittedAtMs).toString(36).padStart(TIME_DIGITS, '0');
  // Unlike a template, `join` gives a flat string, without which JSON.stringify takes its slow path.
  return [task.id, time + task.order.toString(36), number].join('.') as AttemptId;
}

/** Builds the id of one rank of a gang's attempt. */
export function buildRankId(attemptId: AttemptId, rank: number): AttemptId {
  return `${attemptId}r${rank}` as AttemptId;
}

/** Hashes everything that an idempotency key compares: the request as submitted, and its files. */
export function hashRequest({
  request,
  changed,
  payload,
  call,
}: Pick<Task, 'request' | 'changed' | 'payload' | 'call'>): string {
  // The other fields of a call may come from its function, and change with a deployment.
  const all =
    request.function === undefined
      ? serializeComparable(changed?.from ?? request) + toCanonicalJson(payload?.files ?? [])
      : toCanonicalJson({ function: request.function, input: withInput({ request, call }).input });
  return createHash('sha256').update(all).digest('base64url').slice(0, 22);
}

/**
 * Ignores the order of fields, and the fields that depend on where and when a request was made ("in
 * two hours" differs on each repetition).
 */
function serializeComparable(request: TaskRequest): string {
  return toCanonicalJson({
    ...request,
    // The digests in the history include this value.
    timeoutWarning: request.timeoutWarning && { to: 'all', ...request.timeoutWarning },
    // A deployment changes the source between two deliveries, and another instance may repeat one.
    ...(request.sourceOf && { sourceOf: true, source: undefined, install: undefined }),
    umask: undefined,
    stdin: undefined,
    terminal: undefined,
    beginAtMs: undefined,
    deadlineAtMs: undefined,
  });
}

/** Whether the key was chosen by a user, who relies on it for the whole retention period. */
export function isUserKey(key: string | undefined): boolean {
  return key !== undefined && !key.startsWith(AUTOMATIC_KEY_PREFIX);
}
