/**
 * The receipts that have found no retained request. Either this master has missed the request, or
 * NATS still delays it. Nothing tells the two apart, so such a receipt cancels the next equal request
 * until `limits.requestDelayMs` has passed.
 *
 * A receipt is *settled* once a leader has announced that its request is older than that. The request
 * came over our connection before that announcement, or never will. This holds even if we read the
 * receipt late, or after a pause, and so cannot tell its age ourselves.
 */
import { limits } from '#protocol/core/limits.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Messages } from './messages.ts';

export const TICK_MS = 1_000;
/**
 * The age is counted in ticks, because a paused process runs its timers before it reads the requests
 * that have arrived meanwhile. The first tick may come at once, and the last must follow a read.
 */
const KEPT_TICKS = limits.requestDelayMs / TICK_MS + 2;

export class UnmatchedReceipts {
  private readonly clock: Clock;
  /** By digest. `tick` and `index` are those of the latest receipt. */
  private readonly receipts = new Map<string, { count: number; tick: number; index: number }>();
  /** By digest: settled receipts. They cancel no later request, but mark it as `mayBeLate`. */
  private readonly settled = new Map<string, { count: number; tick: number }>();
  /** By digest, only for reporting: cancelled requests that no receipt has followed. */
  private readonly doubted = new Map<string, { count: number; atMs: number }>();
  /** All receipts before this index are settled. */
  private settledUpTo = 0;
  /** The same by digest, where that index is higher. */
  private readonly settledByDigest = new Map<string, number>();
  private tickCount = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get isEmpty(): boolean {
    return this.receipts.size + this.settled.size + this.doubted.size === 0;
  }

  /** Whether this digest has a receipt that is not settled. */
  has(digest: string): boolean {
    this.moveIfSettled(digest);
    return this.receipts.has(digest);
  }

  settle({ from, digests, settled = 0, settledDigests = [] }: Messages['handled']): void {
    for (const digest of settledDigests) this.settledByDigest.set(digest, from + digests.length);
    if (settled <= this.settledUpTo) return;
    this.settledUpTo = settled;
    for (const [digest, upTo] of this.settledByDigest)
      if (upTo <= settled) this.settledByDigest.delete(digest);
  }

  /** Call it when the indexes of the receipts may start over. */
  forgetSettled(): void {
    this.settledUpTo = 0;
    this.settledByDigest.clear();
  }

  add(digest: string, index: number): void {
    this.moveIfSettled(digest);
    const count = (this.receipts.get(digest)?.count ?? 0) + 1;
    this.receipts.set(digest, { count, tick: this.tickCount, index });
    decrement(this.doubted, digest);
  }

  /** Uses up a settled receipt, and returns false if there is none. */
  takeSettled(digest: string): boolean {
    this.moveIfSettled(digest);
    const exists = this.settled.has(digest);
    decrement(this.settled, digest);
    return exists;
  }

  /** Uses up a receipt for a request that has arrived, and that it cancels. */
  take(digest: string): void {
    decrement(this.receipts, digest);
    this.doubt(digest);
  }

  /** Notes that a request was dropped, although it may have been a new one. */
  doubt(digest: string): void {
    const count = (this.doubted.get(digest)?.count ?? 0) + 1;
    if (count > 1 || this.doubted.size < limits.retainedRequests)
      this.doubted.set(digest, { count, atMs: this.clock.monotonicMs() });
  }

  /** Returns how many requests were cancelled since the last call, and may have no outcome. */
  takeDoubtedCount(): number {
    const total = this.doubted.values().reduce((sum, { count }) => sum + count, 0);
    this.doubted.clear();
    return total;
  }

  /** Call every `TICK_MS` unless `isEmpty`. */
  tick(): void {
    const oldestMs = this.clock.monotonicMs() - limits.retainedMs;
    this.tickCount += 1;
    for (const entries of [this.receipts, this.settled])
      for (const [digest, { tick }] of entries)
        if (this.tickCount - tick >= KEPT_TICKS) entries.delete(digest);
    for (const [digest, { atMs }] of this.doubted) if (atMs < oldestMs) this.doubted.delete(digest);
  }

  private moveIfSettled(digest: string): void {
    const entry = this.receipts.get(digest);
    if (entry === undefined) return;
    if (entry.index >= Math.max(this.settledUpTo, this.settledByDigest.get(digest) ?? 0)) return;
    const count = (this.settled.get(digest)?.count ?? 0) + entry.count;
    this.settled.set(digest, { count, tick: entry.tick });
    this.receipts.delete(digest);
  }
}

function decrement(counts: Map<string, { count: number }>, digest: string): void {
  const entry = counts.get(digest);
  if (entry === undefined) return;
  entry.count -= 1;
  if (entry.count === 0) counts.delete(digest);
}
