/** Publishes replies whose size depends on the request or on stored data. */
import { detectFormat, encode } from '#protocol/core/codec.ts';
import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import { HEADROOM_BYTES, refuseMessage } from '#protocol/nats/payload-sizes.ts';
import type { Transport } from '../ports/actor.ts';

const SHORTENED_MESSAGE_CHARACTERS = 1000;

export interface ReplyOptions {
  /** The error that the payload reports. */
  readonly error?: ErrorBody | undefined;
  /** Whether the request may have changed something. */
  readonly isApplied?: boolean;
  /** Fields that every reply to this request must have. */
  readonly fields?: object;
}

/**
 * A reply that does not fit into a message becomes PAYLOAD_TOO_LARGE, or REPLY_EXPIRED if the
 * request was applied. An error keeps its code and loses its details.
 */
export function publishReply(
  transport: Transport,
  subject: string,
  payload: Uint8Array,
  options: ReplyOptions = {},
): void {
  const { maxPayloadBytes } = transport;
  // Only an error has headers.
  if (payload.length + (options.error ? HEADROOM_BYTES : 0) <= maxPayloadBytes) {
    transport.publish(subject, payload, options.error && { error: options.error });
    return;
  }
  const error = chooseError(refuseMessage('the reply', payload.length, maxPayloadBytes), options);
  const body = encode({ error, ...options.fields }, detectFormat(payload));
  transport.publish(subject, body, { error });
}

function chooseError(tooLarge: MesozooError, { error, isApplied }: ReplyOptions): ErrorBody {
  if (error !== undefined)
    return { ...error, message: error.message.slice(0, SHORTENED_MESSAGE_CHARACTERS) };
  if (!isApplied) return tooLarge.toBody();
  const message = `the request was applied, but ${tooLarge.message}`;
  return new MesozooError('REPLY_EXPIRED', message).toBody();
}
