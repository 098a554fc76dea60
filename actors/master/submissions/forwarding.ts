/**
 * Gets the requests that only a standby has heard to the leader. A standby never retains too many
 * copies, and the original of a copy that is older than `limits.requestDelayMs` can no longer arrive.
 * So a leader that has no such request, and has handled none meanwhile, has missed them.
 */
import { limits } from '#protocol/core/limits.ts';
import { HEADROOM_BYTES } from '#protocol/nats/payload-sizes.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Messages } from './messages.ts';
import { countBytes, type Retained } from './retained-requests.ts';

/** What a standby forwards in one tick. It is small, because the leader may only be behind. */
const FORWARDED = { requests: 500, bytes: 1024 * 1024 };

/** `requests` are in order of arrival, and lack those with a receipt before `position`. */
export function* listForwards(
  requests: Iterable<Retained>,
  position: number,
  { clock, transport }: Ports,
): Generator<Messages['missed']> {
  const beforeMs = clock.monotonicMs() - limits.requestDelayMs;
  const overdue: Retained[] = [];
  let bytes = 0;
  for (const request of requests) {
    const isFull = overdue.length >= FORWARDED.requests || bytes >= FORWARDED.bytes;
    if (isFull || request.heardAtMs >= beforeMs) break;
    overdue.push(request);
    bytes += countBytes(request);
  }
  for (const [digest, copies] of Map.groupBy(overdue, ({ digest }) => digest)) {
    const { subject, reply, payload, messageId, isTruncated } = copies[0]!;
    // Such a request is above the size limit, and would not fit with the other fields.
    const content =
      countBytes(copies[0]!) > transport.maxPayloadBytes - 2 * HEADROOM_BYTES
        ? { payload: payload.subarray(0, 1), isTruncated: true }
        : { payload, messageId, isTruncated };
    // A late request has a receipt before our position. With position 0 the leader refuses it, and
    // sends the announcement on which we remove it.
    const mayBeLate = copies.some((copy) => copy.mayBeLate);
    const tally = { position: mayBeLate ? 0 : position, count: copies.length };
    const traces = copies.map(({ trace }) => trace ?? null);
    yield { type: 'missed', ...tally, digest, subject, reply, traces, ...content };
  }
}
