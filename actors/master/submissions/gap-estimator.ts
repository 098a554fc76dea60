/**
 * Estimates, for each digest, how many receipts belong to requests that this master did not hear
 * because it was starting or cut off, and keeps those from cancelling equal requests.
 *
 * At a marker, that number is the difference between the receipts and the requests before it. But a
 * request can pass the marker on its way to one master, because NATS orders only the messages of one
 * publisher. So several markers vote, until the equal requests pause: then none is on its way, and
 * the difference is exact.
 */
import { limits } from '../../../protocol/core/limits.ts';
import type { Clock } from '../../ports/actor.ts';
import type { LeaderGapEstimator } from './leader-gap-estimator.ts';
import { type Retained, type RetainedRequests, SKEW_MS } from './retained-requests.ts';

/** The markers that vote, in addition to the first. */
const RECOUNTS = 14;
/** How long a route may delay a request. NATS closes a route that is blocked for 10 s. */
const ROUTE_DELAY_MAX_MS = 15_000;

interface Estimate {
  /** The number of receipts since the gap. */
  receipts: number;
  /** How many of them have cancelled no request. */
  skipped: number;
  /** By value of `skipped`: the number of markers that have shown it. */
  readonly votes: Map<number, number>;
  /** The monotonic time of the latest request or receipt. */
  seenAtMs: number;
  /** The first receipt followed the first marker's, so its request is probably only delayed. */
  readonly followsMarker: boolean;
  /** Its only receipt has been skipped, and it remains in case that request still arrives. */
  isAwaitingRequest?: boolean;
  /** `seenAtMs` has been advanced for a stall since the latest request or receipt. */
  isExtended?: boolean;
}

export class GapEstimator {
  /** The number of markers that should still vote. */
  recountsLeft = 0;
  private readonly requests: RetainedRequests;
  private readonly leaderGap: LeaderGapEstimator;
  private readonly clock: Clock;
  /** By digest, until its requests have paused and none can be delayed. */
  private readonly estimates = new Map<string, Estimate>();
  /** When the first marker after the gap was handled. Undefined until then. */
  private alignedAtMs: number | undefined;
  /** Whether NATS has certainly discarded the requests of the gap. Otherwise they may be delayed. */
  private wasDisconnected = false;

  constructor(requests: RetainedRequests, leaderGap: LeaderGapEstimator, clock: Clock) {
    this.requests = requests;
    this.leaderGap = leaderGap;
    this.clock = clock;
  }

  begin(): void {
    this.alignedAtMs = undefined;
    for (const { votes } of this.estimates.values()) votes.clear();
  }

  recount(markerCount = RECOUNTS): void {
    this.recountsLeft = Math.max(this.recountsLeft, markerCount);
  }

  /** Call when this process has stalled. The requests may have gone on meanwhile. */
  onStalled(): void {
    for (const estimate of this.estimates.values()) {
      // Only once, or a host whose timers are always late would never see a pause.
      if (!estimate.isExtended) estimate.seenAtMs = this.clock.monotonicMs();
      estimate.isExtended = true;
    }
  }

  /** Call when the receipts of the gap have been read. */
  onRead(wasDisconnected: boolean): void {
    this.wasDisconnected = wasDisconnected;
    if (!wasDisconnected) return;
    // The only request of its kind may have been published just now, and still be on its way.
    for (const digest of this.requests.listUnheard())
      if (this.estimates.get(digest)?.receipts !== 1) this.skip(digest);
  }

  /** Whether copies of this request may be left over although the leader has handled all. */
  mayHaveSurplus(digest: string): boolean {
    return (this.estimates.get(digest)?.skipped ?? 0) > 0;
  }

  onRequest(digest: string): void {
    const estimate = this.estimates.get(digest);
    if (estimate === undefined) return;
    estimate.seenAtMs = this.clock.monotonicMs();
    estimate.isExtended = false;
  }

  onReceipt(digest: string): void {
    const { estimates, alignedAtMs } = this;
    const nowMs = this.clock.monotonicMs();
    // This receipt is for a new request, which has nothing to do with the gap.
    if (estimates.get(digest)?.isAwaitingRequest) estimates.delete(digest);
    const known = estimates.get(digest);
    if (known !== undefined) {
      known.receipts += 1;
      known.seenAtMs = nowMs;
      known.isExtended = false;
      if (known.receipts === 2 || alignedAtMs === undefined) this.recount();
    } else if (
      nowMs - (alignedAtMs ?? nowMs) < SKEW_MS &&
      estimates.size < limits.retainedRequests
    ) {
      const followsMarker = alignedAtMs !== undefined;
      const votes = new Map(followsMarker ? [[0, 1]] : []);
      estimates.set(digest, { receipts: 1, skipped: 0, votes, seenAtMs: nowMs, followsMarker });
    }
  }

  /**
   * Call when the receipts before the marker's have been applied to the requests before the marker.
   * Without a marker they have been applied to all: losing an equal request is preferred to
   * repeating one.
   */
  vote(marker: Retained | undefined): void {
    const { requests } = this;
    const isRecount = this.alignedAtMs !== undefined;
    if (marker === undefined && isRecount) return;
    if (isRecount) this.recountsLeft -= 1;
    this.alignedAtMs ??= this.clock.monotonicMs();
    for (const [digest, estimate] of this.estimates) {
      const { votes, skipped } = estimate;
      const surplus = requests.countBefore(digest, marker?.order ?? 0);
      // A surplus may then be the leader's gap. Votes for deficits alone would bias the estimate.
      const isMissed = marker?.isLeaders || this.leaderGap.isCertain(digest);
      if (isMissed && (surplus > 0 || isRecount)) continue;
      const value = Math.max(0, skipped + requests.countUnheard(digest) - surplus);
      votes.set(value, (votes.get(value) ?? 0) + 1);
      // The only request of its kind may just be late, and must never be repeated.
      if (estimate.receipts === 1) continue;
      let best = skipped;
      for (const [each, count] of votes) if (count > (votes.get(best) ?? 0)) best = each;
      if (best > skipped) this.skip(digest, best - skipped);
      else this.unskip(digest, estimate, skipped - best);
    }
  }

  /**
   * Call for the receipt of each marker. Ends the estimates of requests that paused before it: the
   * leader has handled those, unless it has missed them.
   */
  settleBefore(marker: Retained): void {
    for (const [digest, estimate] of this.estimates) {
      if (marker.heardAtMs - estimate.seenAtMs < SKEW_MS) continue;
      const surplus = this.leaderGap.has(digest) ? 0 : this.requests.count(digest);
      this.unskip(digest, estimate, Math.min(surplus, estimate.skipped));
      this.finish(digest, estimate);
    }
  }

  /** Finishes the estimate if the requests have paused, unless copies are left: these need a marker. */
  settle(digest: string): void {
    const estimate = this.estimates.get(digest);
    if (estimate === undefined || this.clock.monotonicMs() - estimate.seenAtMs < SKEW_MS) return;
    if (estimate.skipped === 0 || !this.requests.has(digest)) this.finish(digest, estimate);
  }

  settleAll(): void {
    for (const digest of this.estimates.keys()) this.settle(digest);
  }

  /** Ends the estimate after a pause, or later if its only request may be on a slow route. */
  private finish(digest: string, estimate: Estimate): void {
    const { receipts, followsMarker, seenAtMs } = estimate;
    const mayArrive =
      receipts === 1 &&
      estimate.skipped + this.requests.countUnheard(digest) > 0 &&
      this.clock.monotonicMs() - seenAtMs < ROUTE_DELAY_MAX_MS;
    if (mayArrive && followsMarker) return;
    if (receipts > 1 || this.wasDisconnected) this.skip(digest);
    if (mayArrive && estimate.skipped > 0) estimate.isAwaitingRequest = true;
    else this.estimates.delete(digest);
  }

  /** Forgets up to `count` receipts that have found no request. */
  private skip(digest: string, count = Number.POSITIVE_INFINITY): void {
    const taken = this.requests.takeUnheard(digest, count);
    const estimate = this.estimates.get(digest);
    if (estimate !== undefined) estimate.skipped += taken;
  }

  private unskip(digest: string, estimate: Estimate, count: number): void {
    estimate.skipped -= count;
    for (let left = count; left > 0; left--)
      this.requests.subtract(digest, this.clock.monotonicMs());
  }
}
