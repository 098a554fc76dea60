/**
 * Tracks the requests that a leader has missed while it was not listening, until it has them all.
 *
 * A standby first forwards the fewest copies that it has had left since the leader's marker. That is
 * too few if a receipt has overtaken its request meanwhile, and while equal requests keep arriving,
 * the rest never gets old enough to be noticed. So the standby counts the rest at a series of markers.
 */
import type { Clock } from '../../ports/actor.ts';
import { type Retained, type RetainedRequests, SKEW_MS } from './retained-requests.ts';

/** The markers of a series. They take about `SKEW_MS`. */
const SERIES_MARKERS = 45;
/** This many of the lowest counts are put down to receipts that have overtaken their requests. */
const OUTLIERS = 6;
/** The leader refuses forwards while it handles equal requests, which a dense stream always has. */
const SERIES_MAX = 6;

interface Estimate {
  /** The monotonic time of the receipt of the leader's marker. */
  readonly atMs: number;
  /** The monotonic time of the latest equal request since then. */
  repeatedAtMs?: number;
  /** The copies that were left at each marker of the current series. */
  surpluses?: number[] | undefined;
  /** 0 once the leader seems to have all copies. That can be wrong, which only a pause shows. */
  seriesLeft: number;
  /** Forwarded before any equal request arrived, so no receipt can have lowered the count. */
  wasCountExact?: boolean;
}

export class LeaderGapEstimator {
  private readonly requests: RetainedRequests;
  private readonly clock: Clock;
  /** By digest. */
  private readonly estimates = new Map<string, Estimate>();
  /** By digest: the results of series that have ended. */
  private readonly counts = new Map<string, number>();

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
    return (this.estimates.get(digest)?.seriesLeft ?? 0) > 0;
  }

  clear(): void {
    this.estimates.clear();
    this.counts.clear();
  }

  /** Call after a gap of this master, whose own count is then the likelier cause of a surplus. */
  forgetUncertain(): void {
    for (const digest of this.estimates.keys())
      if (!this.isCertain(digest)) this.estimates.delete(digest);
  }

  /** Call for the receipt of a leader's marker. */
  addBefore(marker: Retained): void {
    const atMs = this.clock.monotonicMs();
    for (const { digest, order, isMarker } of this.requests.all) {
      if (order > marker.order) return;
      if (!isMarker && !this.isCertain(digest))
        this.estimates.set(digest, { atMs, seriesLeft: SERIES_MAX });
    }
  }

  onRequest(digest: string): void {
    const estimate = this.estimates.get(digest);
    if (estimate?.wasCountExact && !this.requests.has(digest)) this.estimates.delete(digest);
    else if (estimate !== undefined) estimate.repeatedAtMs = this.clock.monotonicMs();
  }

  /** Call when any standby forwards the request, because earlier counts may then be too high. */
  onForwarded(digest: string): void {
    const estimate = this.estimates.get(digest);
    this.counts.delete(digest);
    if (estimate === undefined) return;
    estimate.wasCountExact = estimate.repeatedAtMs === undefined;
    if (estimate.surpluses !== undefined) estimate.surpluses = [];
  }

  /** Forgets what the leader has handled. Returns how many markers the rest needs. */
  review(): number {
    const beforeMs = this.clock.monotonicMs() - SKEW_MS;
    let markerCount = 0;
    for (const [digest, estimate] of this.estimates) {
      const { atMs, repeatedAtMs = atMs, surpluses = [] } = estimate;
      if (atMs >= beforeMs) continue;
      const isRepeated = repeatedAtMs >= beforeMs;
      const needsSeries = isRepeated && estimate.seriesLeft > 0;
      estimate.surpluses = needsSeries ? surpluses : undefined;
      if (needsSeries) markerCount = Math.max(markerCount, SERIES_MARKERS - surpluses.length);
      if (!isRepeated && !this.requests.has(digest)) this.estimates.delete(digest);
    }
    return markerCount;
  }

  /** Call when the receipts before the marker's have been applied to the requests before it. */
  vote(marker: Retained): void {
    for (const [digest, estimate] of this.estimates) {
      const { surpluses } = estimate;
      surpluses?.push(this.requests.countBefore(digest, marker.order));
      if (surpluses === undefined || surpluses.length < SERIES_MARKERS) continue;
      surpluses.sort((a, b) => a - b);
      const median = surpluses[Math.floor(SERIES_MARKERS / 2)]!;
      estimate.surpluses = undefined;
      estimate.seriesLeft = median === 0 ? 0 : estimate.seriesLeft - 1;
      // The median would also count requests that are on a slow route to the leader.
      this.counts.set(digest, surpluses[OUTLIERS]!);
    }
  }

  /** Returns the digests of which a series has found copies, and how many. */
  takeCounts(): [digest: string, count: number][] {
    const counts = Array.from(this.counts, ([digest, count]): [string, number] => [
      digest,
      Math.min(count, this.requests.count(digest)),
    ]);
    this.counts.clear();
    return counts.filter(([, count]) => count > 0);
  }
}
