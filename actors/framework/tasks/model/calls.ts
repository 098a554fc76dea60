/** What only the tasks have that are calls of a function: their ids, requests and records. */

import { parseQualifiedName, toStoredName } from '#protocol/auth/owned-names.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { Run } from './run.ts';
import type { CallState, Task } from './task.ts';

export type Call = Task & { readonly call: CallState };

export function isCall(task: Task): task is Call {
  return task.call !== undefined;
}

export type RunTask = Call & { readonly run: Run };

export function isRun(task: Task): task is RunTask {
  return task.run !== undefined;
}

/** For what needs a process or a sandbox. Returns any other task, and throws BAD_REQUEST for a call. */
export function refuseForCall(task: Task): Task {
  if (!isCall(task)) return task;
  const worker = task.attempt?.worker?.split('.')[0];
  throw new MesozooError(
    'BAD_REQUEST',
    `task ${task.id} is a call, and has no process or files of its own: use those of its worker${worker ? `, task ${worker}` : ''}`,
  );
}

/**
 * The id of a call without a key has its number, so that the history needs no index of such ids.
 * Numbers are used again after a restore, and the ten hexadecimal digits of `suffix` are not.
 */
export function buildCallId(number: number, suffix: string): TaskId {
  return `call-${number}-${suffix}` as TaskId;
}

/** A command named `call-7` gets an id of this form too, so compare the id of what you find. */
export function parseCallNumber(id: string): number | undefined {
  const [, digits] = /^call-([1-9]\d{0,14})-[0-9a-f]{10}$/.exec(id) ?? [];
  return digits === undefined ? undefined : Number(digits);
}

/** Returns the name by which the cluster knows the function of a call. */
export function getFunctionKey({ request, owner }: Pick<Task, 'request' | 'owner'>): string {
  return toStoredName(request.function!, owner);
}

/** Returns the template itself for a call without keys of its own. */
export function buildCallRequest(
  template: TaskRequest,
  idempotencyKey: string | undefined,
  throttleKey: string | undefined,
): TaskRequest {
  if ((idempotencyKey ?? throttleKey) === undefined) return template;
  const { throttle } = template;
  return {
    ...template,
    idempotencyKey,
    throttle: throttleKey === undefined ? throttle : { ...throttle, key: throttleKey },
  };
}

/** Returns the request with its input, as a client could submit it again. */
export function withInput({ request, call }: Pick<Task, 'request' | 'call'>): TaskRequest {
  return call?.input === undefined ? request : { ...request, input: JSON.parse(call.input) };
}

/** Returns the name of the called function without its owner, as filters take it. */
export function getFunctionName({ function: name }: TaskRequest): string | undefined {
  return name?.includes('@') ? parseQualifiedName(name).name : name;
}
