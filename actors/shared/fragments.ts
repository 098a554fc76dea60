/**
 * Fragmentation of messages between replicas. A log entry or a history record cannot be refused any
 * more, although it may have been written under a higher `max_payload` than the current one.
 *
 * A fragment consists of a marker byte, its index, the number of fragments, the SHA-256 of the whole
 * message, and data.
 */

import { createHash } from 'node:crypto';
import { SENDER_HEADER_BYTES } from '#protocol/nats/payload-sizes.ts';
import type { Transport } from '../ports/actor.ts';

/** No MessagePack value, JSON text or message of the coords begins with this byte. */
const MARKER = 0xc1;
const HEADER_BYTES = 3 + 32;
/** The same under every limit, so that the fragments of a resent message replace lost ones. */
const DATA_BYTES = 64 * 1024;
const INCOMPLETE_MESSAGES_MAX = 8;

/** Publishes a payload of less than 16 MB: as it is if it fits, and otherwise in fragments. */
export function publishInFragments(
  transport: Transport,
  subject: string,
  payload: Uint8Array,
): void {
  if (payload.length + SENDER_HEADER_BYTES <= transport.maxPayloadBytes) {
    transport.publish(subject, payload);
    return;
  }
  const digest = createHash('sha256').update(payload).digest();
  const count = Math.ceil(payload.length / DATA_BYTES);
  for (let index = 0; index < count; index++) {
    const data = payload.subarray(index * DATA_BYTES, (index + 1) * DATA_BYTES);
    transport.publish(subject, Buffer.concat([Uint8Array.of(MARKER, index, count), digest, data]));
  }
}

/** Fragments may be lost, repeated or reordered. */
export class FragmentAssembler {
  /** The data of each fragment, by the digest of its message and its index. Oldest message first. */
  private readonly incomplete = new Map<string, Map<number, Uint8Array>>();

  /** Returns the message that `payload` is or completes, or undefined while fragments are missing. */
  receive(payload: Uint8Array): Uint8Array | undefined {
    if (payload[0] !== MARKER || payload.length <= HEADER_BYTES) return payload;
    const [index, count] = [payload[1]!, payload[2]!];
    const digest = Buffer.from(payload.subarray(3, HEADER_BYTES)).toString('hex');
    const parts = this.incomplete.get(digest) ?? new Map<number, Uint8Array>();
    parts.set(index, payload.subarray(HEADER_BYTES));
    if (parts.size < count) {
      this.incomplete.set(digest, parts);
      const [oldest] = this.incomplete.keys();
      if (this.incomplete.size > INCOMPLETE_MESSAGES_MAX) this.incomplete.delete(oldest!);
      return undefined;
    }
    this.incomplete.delete(digest);
    const message = Buffer.concat([...parts].sort(([a], [b]) => a - b).map(([, data]) => data));
    return createHash('sha256').update(message).digest('hex') === digest ? message : undefined;
  }
}
