/**
 * Handles requests that address a process rather than its actor: validates them, and replies in the
 * encoding of the request.
 */

import type { z } from 'zod';
import type { Delivery, Logger, Transport } from '#actors/ports/actor.ts';
import { decode, detectFormat, encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { toValidationError } from '#protocol/core/validation.ts';
import { isReplySubject } from '#protocol/nats/subjects.ts';

/**
 * `handle` throws MesozooError to reject the request, and returns undefined if the request is for
 * another process.
 */
export function handleProcessRequest<Request>(
  { subject, payload, reply }: Delivery,
  { transport, log }: { readonly transport: Transport; readonly log: Logger },
  schema: z.ZodType<Request>,
  handle: (request: Request) => object | undefined,
): void {
  if (reply !== undefined && !isReplySubject(reply, transport.replyPrefixes)) {
    log.warn('reply subject is not an inbox', { subject, reply });
    return;
  }
  const format = detectFormat(payload);
  try {
    if (payload.length > limits.inspectRequestBytes)
      throw new MesozooError(
        'PAYLOAD_TOO_LARGE',
        `the request has ${payload.length} bytes; the limit is ${limits.inspectRequestBytes}`,
      );
    const decoded = decode(payload);
    const parsed = schema.safeParse(decoded.value);
    if (!parsed.success) throw toValidationError(parsed.error, decoded.value);
    const response = handle(parsed.data);
    if (reply !== undefined && response !== undefined)
      transport.publish(reply, encode(response, format));
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    if (reply === undefined) log.warn('request rejected', { subject, code: error.code });
    else
      transport.publish(reply, encode({ error: error.toBody() }, format), {
        error: error.toBody(),
      });
  }
}
