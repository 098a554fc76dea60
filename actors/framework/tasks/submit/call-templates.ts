/**
 * Completes the request of a call with the defaults of its function. The result is a *template*,
 * which calls with equal settings share in memory and in their segments.
 */

import type { Caller } from '#actors/shared/auth/caller.ts';
import { requirePriority } from '#actors/shared/auth/caller.ts';
import { isMap } from '#protocol/core/checks.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { THROTTLE_KEY_CHARACTERS_MAX } from '#protocol/tasks/spec/throttle.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { shareDependencies } from '../model/shared-dependencies.ts';
import type { DeclaredFunction } from '../store/function-store.ts';

/** The latest requests of each function, which the next ones probably equal. */
const recent = new WeakMap<DeclaredFunction, { written: TaskRequest; template: TaskRequest }[]>();
const RECENT_MAX = 8;

/** Throws BAD_REQUEST, NOT_ALLOWED or PAYLOAD_TOO_LARGE. */
export function toTemplate(
  written: TaskRequest,
  declared: DeclaredFunction,
  owner: Caller,
): TaskRequest {
  // A priority orders only the calls of one function, so its owner may give any.
  if (owner.name !== declared.owner) requirePriority(owner, declared.queue, written.priority);
  const known = recent.getOrInsertComputed(declared, () => []);
  const found = known.find((one) => hasSameSettings(one.written, written));
  if (found !== undefined) return found.template;
  const template = buildTemplate(written, declared);
  if (known.unshift({ written: { ...written, input: undefined }, template }) > RECENT_MAX)
    known.pop();
  return template;
}

/** Compares by identity, which suffices for requests from `parseSubmission`. */
function hasSameSettings(a: Record<string, unknown>, b: Record<string, unknown>): boolean {
  const isSame = (name: string) =>
    a[name] === b[name] || name === 'input' || name === 'idempotencyKey';
  for (const name in a) if (!isSame(name)) return false;
  for (const name in b) if (!isSame(name)) return false;
  return true;
}

function buildTemplate(written: TaskRequest, declared: DeclaredFunction): TaskRequest {
  const { input, idempotencyKey, inheritsRetry, singleton, ...settings } = written;
  const { retry, timeoutSeconds, retentionSeconds } = declared.declaration;
  if (declared.declaration.workflow !== undefined) validateRun(written);
  const template: TaskRequest = {
    ...settings,
    queue: declared.queue,
    retry: (inheritsRetry && retry) || written.retry,
    timeoutSeconds: written.timeoutSeconds ?? timeoutSeconds,
    throttle: chooseThrottle(written, declared),
    retentionSeconds,
  };
  const bytes = Buffer.byteLength(JSON.stringify(template));
  if (bytes > limits.taskRequestBytes)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `the call has ${bytes} bytes besides its input, more than ${limits.taskRequestBytes}: give fewer labels or dependencies`,
    );
  shareDependencies(template);
  return template;
}

/** The attempts of a run are its transitions, to which these settings must not apply. */
function validateRun({ retry, timeoutSeconds, throttle, singleton }: TaskRequest): void {
  const fields = { retry: retry.attempts > 1, timeoutSeconds, throttle, singleton };
  const [field] = Object.entries(fields).find(([, value]) => value) ?? [];
  if (field !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `${field}: the run of a workflow cannot have it: give it to its steps, or use deadlineAtMs`,
    );
}

function chooseThrottle(
  { throttle, singleton, name }: TaskRequest,
  { declaration, owner }: DeclaredFunction,
): TaskRequest['throttle'] {
  // A retry repeats the request of an earlier call, with the limit that its function had then.
  const own = throttle?.owner === undefined ? throttle : undefined;
  if (singleton && own !== undefined)
    throw new MesozooError('BAD_REQUEST', 'singleton: it is a throttle, so give only one of both');
  const written = singleton ? { key: name, atOnce: 1 } : own;
  if (declaration.throttle === undefined) return written;
  if (written !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `throttle: the function "${declaration.name}" has its own, which holds for all its calls: omit this field`,
    );
  const { key = declaration.name, atOnce, perSecond } = declaration.throttle;
  return { key, atOnce, perSecond, owner };
}

/**
 * Returns the key of one call, if its function takes that from the input. Throws BAD_REQUEST,
 * because calls without the field would share one limit, or escape it.
 */
export function findThrottleKey(
  { declaration: { name, throttle } }: DeclaredFunction,
  input: unknown,
): string | undefined {
  if (throttle?.by === undefined) return undefined;
  let value = input;
  for (const field of throttle.by.split('.'))
    value = isMap(value) && Object.hasOwn(value, field) ? value[field] : undefined;
  const isKey = typeof value === 'string' || typeof value === 'number';
  if (!isKey || String(value).length > THROTTLE_KEY_CHARACTERS_MAX)
    throw new MesozooError(
      'BAD_REQUEST',
      `input.${throttle.by}: the function "${name}" is throttled by this field: give a number, or a text of at most ${THROTTLE_KEY_CHARACTERS_MAX} characters`,
    );
  return `${throttle.key ?? name}/${value}`;
}
