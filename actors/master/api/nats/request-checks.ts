/** What the dispatcher decodes and checks before it runs the handler of a request. */

import type { Delivery } from '#actors/ports/actor.ts';
import { type Caller, requirePermission } from '#actors/shared/auth/caller.ts';
import { decode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { MasterEndpoint } from '#protocol/nats/endpoints.ts';

/** `Nats-Msg-Id` is the idempotency key of a task request that has none in its body. */
export function addMessageId(input: Record<string, unknown>, { messageId }: Delivery) {
  if (messageId === undefined || input.idempotencyKey !== undefined) return input;
  return { ...input, idempotencyKey: messageId };
}

/** Returns no fields for a payload that is too large or cannot be decoded. */
export function decodeIfValid(payload: Uint8Array): Record<string, unknown> {
  try {
    return payload.length > limits.arrayRequestBytes ? {} : decode(payload).value;
  } catch (error) {
    if (error instanceof MesozooError) return {};
    throw error;
  }
}

/** Enforces the `permission` of the endpoint's row. Throws NOT_ALLOWED. */
export function authorize({ permission }: MasterEndpoint, request: unknown, caller: Caller): void {
  if (permission === 'operator' || permission === 'agent') requirePermission(caller, 'operate');
  else if (typeof permission === 'function') {
    const grant = permission(request, caller.name);
    if (grant !== undefined) requirePermission(caller, grant.right, grant.role);
  }
}

export function enforceSizeLimit(bytesMax: number, { payload }: Delivery): void {
  if (payload.length > bytesMax)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `the request has ${payload.length} bytes; the limit is ${bytesMax}`,
    );
}
