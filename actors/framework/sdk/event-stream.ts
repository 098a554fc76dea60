/**
 * Decodes the events of one subscription and checks their sequence numbers, because NATS may lose
 * or duplicate messages. The master is trusted, so only the envelope is validated.
 */
import { decode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { FrameworkEvent } from '#protocol/frameworks/framework-events.ts';

export type NumberedEvent = FrameworkEvent & { readonly sequence: number };
export type SequenceCheck = 'next' | 'repeat' | 'gap';

/**
 * Throws BAD_REQUEST if the payload is not an event. Unknown types are accepted: a newer master may
 * send them.
 */
export function readEvent(payload: Uint8Array): NumberedEvent {
  const { value } = decode(payload);
  if (typeof value.type !== 'string' || !Number.isSafeInteger(value.sequence))
    throw new MesozooError('BAD_REQUEST', 'malformed event: "type" or "sequence" is missing');
  return value as unknown as NumberedEvent;
}

export class EventStream {
  private last = 0;

  /**
   * Classifies an event by its sequence number, and advances on `next`. The first event must be
   * SUBSCRIBED.
   */
  classify({ sequence, type }: NumberedEvent): SequenceCheck {
    if (sequence <= this.last) return 'repeat';
    if (sequence !== this.last + 1 || (sequence === 1) !== (type === 'SUBSCRIBED')) return 'gap';
    this.last = sequence;
    return 'next';
  }
}
