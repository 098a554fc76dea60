/** Ids of tasks: derived from the idempotency key where there is one, else from the name. */
import { createHash } from 'node:crypto';
import { LOCAL_USER } from '../../../../protocol/auth/owners.ts';
import type { AttemptId, TaskId } from '../../../../protocol/core/ids.ts';
import type { TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { Random } from '../../../ports/actor.ts';
import type { Task } from '../model/task.ts';

/**
 * The same key of the same owner makes the same id, under every leader. 64 bits tell the tasks that are kept apart; two
 * keys of one id conflict.
 */
export function idOfKey(idempotencyKey: string, owner: string): TaskId {
  const key = owner === LOCAL_USER ? idempotencyKey : `${owner}\0${idempotencyKey}`;
  const hash = createHash('sha256').update(key).digest('hex');
  return `key-${hash.slice(0, 16)}` as TaskId;
}

/** The name, readable, and 40 random bits: it need not be a secret, only new. */
export function freshId(name: string, random: Random): TaskId {
  const suffix = Math.floor(random.next() * 2 ** 40)
    .toString(16)
    .padStart(10, '0');
  return `${name.replaceAll('.', '-')}-${suffix}` as TaskId;
}

/** False where it is certainly no id of a task or an element. */
export function mayBeId(text: string): boolean {
  return /-[0-9a-f]{10}/.test(text);
}

export function taskIdOf(
  { request, owner }: Pick<Task, 'request' | 'owner'>,
  random: Random,
  isTaken: (id: TaskId) => boolean,
): TaskId {
  if (request.idempotencyKey !== undefined) return idOfKey(request.idempotencyKey, owner);
  for (;;) {
    const id = freshId(request.name, random);
    if (!isTaken(id)) return id;
  }
}

/** Digits of a time in base 36, until the year 2059. */
const TIME_DIGITS = 8;

/**
 * Of the task's attempt with this number. A key's task has the same id each time, also when the one before it was
 * removed: an agent that remembers that one's attempts must not take these for them, so the submission is part of it.
 */
export function attemptIdOf(
  task: { readonly id: TaskId; readonly submittedAtMs: number; readonly order: number },
  number: number,
): AttemptId {
  const time = Math.floor(task.submittedAtMs).toString(36).padStart(TIME_DIGITS, '0');
  return `${task.id}.${time}${task.order.toString(36)}.${number}` as AttemptId;
}

/** Of one part of a gang's attempt. */
export function partIdOf(attemptId: AttemptId, rank: number): AttemptId {
  return `${attemptId}r${rank}` as AttemptId;
}

/**
 * Whether two requests, with their defaults filled in, ask for the same: the order of fields does not matter, nor does
 * what they merely take over from where and when they were made ("in two hours" is another time at each repeat).
 */
export function isSameRequest(a: TaskRequest, b: TaskRequest): boolean {
  return compared(a) === compared(b);
}

/** Of all that an idempotency key compares: the request as it was submitted, and its files. */
export function digestOf({
  request,
  changed,
  brought,
}: Pick<Task, 'request' | 'changed' | 'brought'>): string {
  const all = compared(changed?.from ?? request) + canonical(brought?.files ?? []);
  return createHash('sha256').update(all).digest('base64url').slice(0, 22);
}

function compared(request: TaskRequest): string {
  return canonical({
    ...request,
    umask: undefined,
    stdin: undefined,
    terminal: undefined,
    beginAtMs: undefined,
    deadlineAtMs: undefined,
  });
}

export function canonical(value: unknown): string {
  return JSON.stringify(value, (_, inner: unknown) =>
    typeof inner === 'object' && inner !== null && !Array.isArray(inner)
      ? Object.fromEntries(Object.entries(inner).sort(([x], [y]) => (x < y ? -1 : 1)))
      : inner,
  );
}
