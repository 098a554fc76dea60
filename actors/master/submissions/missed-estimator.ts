/**
 * Tracks the requests that a leader has missed while it was not listening, until it has them all.
 *
 * A standby first forwards the fewest copies that it has had left since the leader's marker. That is
 * too few if a receipt has overtaken its request meanwhile, and while equal requests keep arriving,
 * the rest never gets old enough to be noticed. So the standby counts the rest at a series of markers.
 */
import type { Clock } from '../../ports/actor.ts';
import { type Retained, type RetainedRequests, SKEW_MS } from './retained-requests.ts';

/** The markers whose median is taken. */
const VOTES = 13;

interface Estimate {
  /** The monotonic time of the receipt of the leader's marker. */
  readonly atMs: number;
  /** The monotonic time of the latest equal request since then. */
  repeatedAtMs?: number;
  /** The copies that were left at each marker of the current series. */
  surpluses?: number[] | undefined;
  /** A series has found no copy. It can be wrong, which only a pause shows. */
  seemsComplete?: boolean;
}

export class MissedEstimator {
  private readonly requests: RetainedRequests;
  private readonly clock: Clock;
  /** By digest. */
  private readonly estimates = new Map<string, Estimate>();

  constructor(requests: RetainedRequests, clock: Clock) {
    this.requests = requests;
    this.clock = clock;
  }

  get isEmpty(): boolean {
    return this.estimates.size === 0;
  }

  /** Whether the leader may still lack copies that it has missed. */
  has(digest: string): boolean {
    return this.estimates.has(digest);
  }

  /** Whether the copies that are left will never reach the leader by themselves. */
  isCertain(digest: string): boolean {
    return this.has(digest) && !this.estimates.get(digest)!.seemsComplete;
  }

  clear(): void {
    this.estimates.clear();
  }

  /** Call after a gap of this master, whose own count is then the likelier cause of a surplus. */
  forgetComplete(): void {
    for (const [digest, { seemsComplete }] of this.estimates)
      if (seemsComplete) this.estimates.delete(digest);
  }

  /** Call for the receipt of a leader's marker. */
  addBefore(marker: Retained): void {
    const atMs = this.clock.monotonicMs();
    for (const { digest, order, isMarker } of this.requests.all) {
      if (order > marker.order) return;
      if (!isMarker && !this.isCertain(digest)) this.estimates.set(digest, { atMs });
    }
  }

  onRequest(digest: string): void {
    const estimate = this.estimates.get(digest);
    if (estimate !== undefined) estimate.repeatedAtMs = this.clock.monotonicMs();
  }

  /** Call when any standby forwards the request, because earlier counts may then be too high. */
  onForwarded(digest: string): void {
    const estimate = this.estimates.get(digest);
    if (estimate?.surpluses !== undefined) estimate.surpluses = [];
  }

  /** Forgets what the leader has handled. Returns whether the rest needs a series of markers. */
  review(): boolean {
    const beforeMs = this.clock.monotonicMs() - SKEW_MS;
    let needsMarkers = false;
    for (const [digest, estimate] of this.estimates) {
      const { atMs, repeatedAtMs = atMs } = estimate;
      if (atMs >= beforeMs) continue;
      const isRepeated = repeatedAtMs >= beforeMs;
      const needsCount = isRepeated && !estimate.seemsComplete;
      estimate.surpluses = needsCount ? (estimate.surpluses ?? []) : undefined;
      needsMarkers ||= needsCount;
      if (!isRepeated && !this.requests.has(digest)) this.estimates.delete(digest);
    }
    return needsMarkers;
  }

  /** Call when the receipts before the marker's have been applied to the requests before it. */
  vote(marker: Retained): void {
    for (const [digest, { surpluses }] of this.estimates)
      surpluses?.push(this.requests.countBefore(digest, marker.order));
  }

  /** Ends each series that is complete. Yields the digests of which copies are left, and how many. */
  *takeCounts(): Generator<[digest: string, count: number]> {
    for (const [digest, estimate] of this.estimates) {
      const { surpluses = [] } = estimate;
      if (surpluses.length < VOTES) continue;
      const median = surpluses.sort((a, b) => a - b)[Math.floor(surpluses.length / 2)]!;
      estimate.surpluses = undefined;
      if (median === 0) estimate.seemsComplete = true;
      else if (this.requests.has(digest))
        yield [digest, Math.min(median, this.requests.count(digest))];
    }
  }
}
