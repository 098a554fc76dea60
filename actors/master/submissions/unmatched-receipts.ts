/**
 * The receipts that have found no retained request. Either this master has missed the request, or
 * NATS still delays it. Nothing tells the two apart, so such a receipt cancels the next equal request
 * until `limits.requestDelayMs` has passed: by this master's count, or by the leader's.
 */
import { limits } from '#protocol/core/limits.ts';
import type { Clock } from '../../ports/actor.ts';

export const TICK_MS = 1_000;
/**
 * The age is counted in ticks, because a paused process runs its timers before it reads the requests
 * that have arrived meanwhile. The first tick may come at once, and the last must follow a read.
 */
const KEPT_TICKS = limits.requestDelayMs / TICK_MS + 2;

export class UnmatchedReceipts {
  /**
   * A leader has announced that the receipts before this index are older than NATS may delay a
   * request. Their requests came over our connection before that announcement, or never will. This
   * holds even if our process was paused, so that we cannot tell the age of a receipt ourselves.
   */
  settledUpTo = 0;
  private readonly clock: Clock;
  /** By digest. `tick` and `index` are those of the latest receipt. */
  private readonly receipts = new Map<string, { count: number; tick: number; index: number }>();
  /** By digest, only for reporting: cancelled requests that no receipt has followed. */
  private readonly doubted = new Map<string, { count: number; atMs: number }>();
  private tickCount = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get isEmpty(): boolean {
    return this.receipts.size + this.doubted.size === 0;
  }

  has(digest: string): boolean {
    return this.receipts.has(digest);
  }

  /** Whether this digest has unmatched receipts, and all of them are before `settledUpTo`. */
  isSettled(digest: string): boolean {
    return (this.receipts.get(digest)?.index ?? Number.POSITIVE_INFINITY) < this.settledUpTo;
  }

  add(digest: string, index: number): void {
    if (this.isSettled(digest)) this.receipts.delete(digest);
    const count = (this.receipts.get(digest)?.count ?? 0) + 1;
    this.receipts.set(digest, { count, tick: this.tickCount, index });
    decrement(this.doubted, digest);
  }

  /** Uses up a receipt for a request that has arrived. */
  take(digest: string): void {
    decrement(this.receipts, digest);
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
    for (const [digest, { tick }] of this.receipts)
      if (this.tickCount - tick >= KEPT_TICKS) this.receipts.delete(digest);
    for (const [digest, { atMs }] of this.doubted) if (atMs < oldestMs) this.doubted.delete(digest);
  }
}

function decrement(counts: Map<string, { count: number }>, digest: string): void {
  const entry = counts.get(digest);
  if (entry === undefined) return;
  entry.count -= 1;
  if (entry.count === 0) counts.delete(digest);
}
