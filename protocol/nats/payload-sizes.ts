/**
 * The sizes that follow from the `max_payload` that a NATS server announces
 * (docs/design/actors.md#message-sizes). What mesozoo batches or pages itself fits the minimum,
 * because the receiver's server, or the sender's next one, may have a lower limit. What a user
 * sends in one piece follows the current limit.
 */

import { MesozooError } from '../core/errors.ts';
import { limits } from '../core/limits.ts';

/** The lowest `max_payload` on which the servers run: NATS' default of 1 MB, however it is written. */
export const PAYLOAD_BYTES_MIN = 1_000_000;
/** The `max_payload` of the NATS servers that mesozoo configures. It lowers none of the `limits`. */
export const OWN_PAYLOAD_BYTES = 2 * 1024 * 1024;
/** Space reserved in a message for its headers, and for the fields around its data. */
export const HEADROOM_BYTES = 4096;
/** Space reserved for the header in which a server names its cluster. */
export const SENDER_HEADER_BYTES = 256;
/** Overhead of a log entry around its operations. */
export const ENTRY_HEADROOM_BYTES = 64;
/** A multi of this size is accepted by every coord. */
export const BATCHED_MULTI_BYTES = computeMessageBytesMax(PAYLOAD_BYTES_MIN) - HEADROOM_BYTES;

/** Returns the refusal, UNAVAILABLE, of a limit that is too low for coords, masters and agents. */
export function checkPayloadLimit(maxPayloadBytes: number): MesozooError | undefined {
  if (maxPayloadBytes >= PAYLOAD_BYTES_MIN) return undefined;
  return new MesozooError(
    'UNAVAILABLE',
    `the NATS server's max_payload is ${maxPayloadBytes} bytes, but mesozoo needs at least ${PAYLOAD_BYTES_MIN}: set "max_payload: 1MB" or more on every NATS server, and raise any payload limit of the account or user`,
  );
}

/** Returns the size up to which coords fill their entries, forwards and chunks. */
export function computeMessageBytesMax(maxPayloadBytes: number): number {
  return Math.min(limits.quorumMessageBytes, Math.floor(maxPayloadBytes * 0.75));
}

/**
 * Returns the size limit of a stored task, schedule or service version. It leaves room for the
 * state and the receipt that are written in the same multi.
 */
export function computeRecordBytesMax(maxPayloadBytes: number): number {
  const missingBytes = Math.max(0, limits.multiBytes + HEADROOM_BYTES - maxPayloadBytes);
  return limits.storedTaskBytes - missingBytes;
}

/** Returns PAYLOAD_TOO_LARGE for a message that does not fit. `what` is, for example, "the request". */
export function refuseMessage(what: string, bytes: number, maxPayloadBytes: number): MesozooError {
  return new MesozooError(
    'PAYLOAD_TOO_LARGE',
    `${what} has ${bytes} bytes, too many for the NATS server's max_payload of ${maxPayloadBytes}: use less data, or raise that setting`,
  );
}
