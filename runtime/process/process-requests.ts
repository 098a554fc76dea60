/** Requests to processes, not to their actors: checked once, and answered in the form of the question. */

import type { z } from 'zod';
import type { Delivery, Logger, Transport } from '../../actors/ports/actor.ts';
import { decode, encode, formOf } from '../../protocol/core/codec.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { limits } from '../../protocol/core/limits.ts';
import { problemOf } from '../../protocol/core/problem.ts';
import { isInbox } from '../../protocol/nats/subjects.ts';

/** `take` throws MesozooError for a refusal, and returns undefined where others are meant. */
export function answerRequest<Request>(
  { subject, payload, reply }: Delivery,
  { transport, log }: { readonly transport: Transport; readonly log: Logger },
  schema: z.ZodType<Request>,
  take: (request: Request) => object | undefined,
): void {
  if (reply !== undefined && !isInbox(reply)) {
    log.warn('reply subject is no inbox', { subject, reply });
    return;
  }
  const form = formOf(payload);
  try {
    if (payload.length > limits.inspectRequestBytes)
      throw new MesozooError(
        'PAYLOAD_TOO_LARGE',
        `the request has ${payload.length} bytes; the limit is ${limits.inspectRequestBytes}`,
      );
    const decoded = decode(payload);
    const checked = schema.safeParse(decoded.value);
    if (!checked.success) throw problemOf(checked.error, decoded.value);
    const answer = take(checked.data);
    if (reply !== undefined && answer !== undefined) transport.publish(reply, encode(answer, form));
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    if (reply === undefined) log.warn('request refused', { subject, code: error.code });
    else
      transport.publish(reply, encode({ error: error.toBody() }, form), { error: error.toBody() });
  }
}
