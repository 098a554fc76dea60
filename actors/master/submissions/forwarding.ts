/**
 * Gets the requests that only a standby has heard to the leader. A request has been missed if it has
 * no receipt although a later marker has one.
 */
import { limits } from '../../../protocol/core/limits.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Messages } from './messages.ts';
import type { ReceiptFollower } from './receipt-follower.ts';
import { countBytes, type RetainedRequests } from './retained-requests.ts';

/** What a standby forwards to the leader at once. */
export const FORWARDED = { requests: 2_000, bytes: 4 * 1024 * 1024 };

/** Returns the messages that forward the given number of copies of each request. */
export function* listForwards(
  counts: Iterable<[digest: string, count: number]>,
  requests: RetainedRequests,
  follower: ReceiptFollower,
  maxPayloadBytes: number,
): Generator<Messages['missed']> {
  const position = follower.position!;
  const room = { ...FORWARDED };
  for (const [digest, count] of counts) {
    const request = requests.findOldest(digest)!;
    const { subject, reply, payload, messageId, isTruncated } = request;
    const isCertain = follower.leaderGap.isCertain(digest);
    if (!isCertain && follower.gap.mayHaveSurplus(digest)) continue;
    // Such a request is far above the size limit, and would not fit with the other fields.
    const content =
      countBytes(request) > maxPayloadBytes / 2
        ? { payload: payload.subarray(0, 1), isTruncated: true }
        : { payload, messageId, isTruncated };
    yield { type: 'missed', position, count, isCertain, digest, subject, reply, ...content };
    room.bytes -= content.payload.length;
    if (--room.requests === 0 || room.bytes <= 0) return;
  }
}

/**
 * The forwarded requests whose originals may still arrive, because a route has only delayed them.
 * The leader ignores as many equal requests. If those were new ones, a standby forwards them too,
 * and the leader then expects no originals for them.
 */
export class ExpectedOriginals {
  private readonly clock: Clock;
  /** By digest, oldest first. */
  private readonly entries = new Map<string, { expected: number; ignored: number; atMs: number }>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  add(digest: string): void {
    this.expire();
    const atMs = this.clock.monotonicMs();
    const entry = this.entries.get(digest) ?? { expected: 0, ignored: 0, atMs };
    if (entry.ignored > 0) entry.ignored -= 1;
    else entry.expected += 1;
    if (this.entries.size < limits.retainedRequests) this.entries.set(digest, entry);
  }

  /** Returns whether a request that has arrived must be ignored. */
  take(digest: string): boolean {
    if (this.entries.size === 0) return false;
    this.expire();
    const entry = this.entries.get(digest);
    if (entry === undefined || entry.expected === 0) return false;
    entry.expected -= 1;
    entry.ignored += 1;
    return true;
  }

  private expire(): void {
    const oldestMs = this.clock.monotonicMs() - limits.retainedMs;
    for (const [digest, { atMs }] of this.entries) {
      if (atMs >= oldestMs) return;
      this.entries.delete(digest);
    }
  }
}
