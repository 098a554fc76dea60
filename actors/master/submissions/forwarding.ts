/**
 * Gets the requests that only a standby has heard to the leader. The original of a copy that is older
 * than `limits.requestDelayMs` can no longer arrive. So a leader that has no such request, and has
 * handled none meanwhile, has missed those that are not in doubt.
 */
import { limits } from '#protocol/core/limits.ts';
import { HEADROOM_BYTES } from '#protocol/nats/payload-sizes.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Messages } from './messages.ts';
import type { ReceiptFollower } from './receipt-follower.ts';
import { countBytes, type Retained, type RetainedRequests } from './retained-requests.ts';

/** What a standby forwards in one tick. It is small, because the leader may only be behind. */
const FORWARDED = { requests: 500, bytes: 1024 * 1024 };

export function* listForwards(
  requests: RetainedRequests,
  { unmatched, overtaking, position = 0 }: ReceiptFollower,
  { clock, transport }: Ports,
  standby: string,
): Generator<Messages['missed']> {
  const beforeMs = clock.monotonicMs() - limits.requestDelayMs;
  const overdue: Retained[] = [];
  let bytes = 0;
  for (const request of requests.all) {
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
    // Copies in doubt follow in a later tick, when the others have their receipts.
    const certain = copies.slice(unmatched.count(digest));
    const sent = certain.length > 0 ? certain : copies;
    // Each receipt removes the oldest copy, so a copy can stand for any request since the doubt began.
    const sinceMs = overtaking.getSinceMs(digest);
    const doubt =
      sinceMs === undefined
        ? { position, standby }
        : { position, standby, ageMs: Math.ceil(clock.monotonicMs() - sinceMs) };
    const claim = certain.length > 0 ? { position } : { position: 0, doubt };
    const tally = { ...claim, count: sent.length };
    const traces = sent.map(({ trace }) => trace ?? null);
    yield { type: 'missed', ...tally, digest, subject, reply, traces, ...content };
  }
}
