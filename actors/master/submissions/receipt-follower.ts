/**
 * Applies the leaders' receipts to the retained requests, each once and in order.
 *
 * After a gap, some receipts are for requests that this master has not heard. They must not cancel
 * equal requests that arrive later. So the master aligns itself: a receipt that precedes the receipt
 * of a marker applies only to requests that preceded that marker, and gap-estimator.ts decides about
 * the receipts that are left.
 */
import { limits } from '../../../protocol/core/limits.ts';
import type { Clock } from '../../ports/actor.ts';
import { GapEstimator } from './gap-estimator.ts';
import { LeaderGapEstimator } from './leader-gap-estimator.ts';
import type { Receipt } from './receipts.ts';
import type { Answered, Retained, RetainedRequests } from './retained-requests.ts';

/** If receipts arrive for this long without the marker's, the leader has not heard the marker. */
const MARKER_TIMEOUT_MS = 5_000;
const EARLY_ANNOUNCEMENTS_MAX = 1_000;

interface Alignment {
  /** Markers that arrived up to this order may precede the gap. */
  readonly afterOrder: number;
  /** Receipts that wait for the marker's, with their indexes. */
  readonly deferred: [Receipt, number][];
  deferredAtMs?: number;
}

export class ReceiptFollower {
  /** The index of the next receipt. Undefined while leaders write none. */
  position: number | undefined;
  /** Handled requests whose answers no announcement has confirmed, oldest first. */
  unconfirmed: Answered[] = [];
  readonly gap: GapEstimator;
  readonly leaderGap: LeaderGapEstimator;
  private readonly requests: RetainedRequests;
  private readonly clock: Clock;
  private readonly onAligned: () => void;
  /** The answers to all receipts before this index have reached NATS. */
  private confirmedUpTo = 0;
  /** Announcements beyond `position`, which wait until the tree has been read. */
  private early: (readonly [from: number, digests: readonly string[]])[] = [];
  private alignment: Alignment | undefined;
  /** Whether the connection was broken since the tree was last read. */
  private wasDisconnected = false;

  constructor(requests: RetainedRequests, clock: Clock, onAligned: () => void) {
    this.leaderGap = new LeaderGapEstimator(requests, clock);
    this.gap = new GapEstimator(requests, this.leaderGap, clock);
    this.requests = requests;
    this.clock = clock;
    this.onAligned = onAligned;
  }

  get isMarkerOverdue(): boolean {
    const nowMs = this.clock.monotonicMs();
    return nowMs - (this.alignment?.deferredAtMs ?? nowMs) > MARKER_TIMEOUT_MS;
  }

  /** Skips all receipts before `position`. */
  startAt(position: number | undefined): void {
    this.position = position;
    this.confirmedUpTo = position ?? 0;
    this.unconfirmed = [];
    this.alignment = undefined;
    this.gap.begin();
    this.leaderGap.clear();
    this.wasDisconnected = true;
  }

  onReconnected(): void {
    this.wasDisconnected = true;
  }

  /** Whether the request's receipt has arrived before it. That receipt is then used up. */
  takeEarlyReceipt(digest: string): boolean {
    const isAligned = this.alignment === undefined;
    if (isAligned) this.gap.settle(digest);
    this.gap.onRequest(digest);
    this.leaderGap.onRequest(digest);
    return isAligned && this.requests.takeUnheard(digest) > 0;
  }

  /** Returns false if receipts are missing before these. */
  applyAnnounced(from: number, digests: readonly string[]): boolean {
    if (from <= this.position!) {
      this.applyAll(from, digests.map(toReceipt));
      return true;
    }
    if (this.early.push([from, digests]) > EARLY_ANNOUNCEMENTS_MAX) this.early.shift();
    return false;
  }

  applyStored(from: number, receipts: readonly Receipt[]): void {
    this.applyAll(from, receipts);
    for (const [first, digests] of this.early.splice(0))
      if (first <= this.position!) this.applyAll(first, digests.map(toReceipt));
  }

  /** Notes the leader's own receipts. Returns the index of the first. */
  addOwn(handled: readonly Omit<Answered, 'index'>[]): number {
    const from = this.position!;
    for (const { request, receipt } of handled) {
      this.awaitConfirmation({ request, receipt, index: this.position!++ });
      // This master still led after it had reconnected, so no successor's receipts lie in that gap.
      if (request.isLeaders) this.wasDisconnected = false;
    }
    return from;
  }

  confirm(upTo: number): void {
    this.confirmedUpTo = Math.max(this.confirmedUpTo, upTo);
    if (this.unconfirmed.length > 0)
      this.unconfirmed = this.unconfirmed.filter(({ index }) => index >= upTo);
  }

  expire(beforeMs: number): void {
    this.requests.expireUnheard(beforeMs);
    if (this.alignment === undefined) this.gap.settleAll();
    this.gap.recount(this.leaderGap.review());
    this.unconfirmed = this.unconfirmed.filter(({ request }) => request.heardAtMs >= beforeMs);
  }

  beginGap(): void {
    this.endAlignment();
    this.gap.begin();
    this.leaderGap.forgetUncertain();
  }

  /** Call when the receipts of the gap have been read from the tree. */
  endGap(): void {
    this.gap.onRead(this.wasDisconnected);
    this.wasDisconnected = false;
  }

  /** Call before a marker is published. */
  beginAlignment(): void {
    this.alignment = { afterOrder: this.requests.lastOrder, deferred: [] };
  }

  /** Call when this master has read the last receipts of its predecessor. */
  endFollowing(): void {
    this.endAlignment();
    this.leaderGap.clear();
    if (this.wasDisconnected) this.endGap();
  }

  /** Applies the deferred receipts to the requests before the marker, or else to all. */
  private endAlignment(marker?: Retained): void {
    const { alignment } = this;
    this.alignment = undefined;
    if (alignment === undefined) return;
    for (const [receipt, index] of alignment.deferred) this.subtract(receipt, index, marker?.order);
    this.gap.vote(marker);
    if (marker !== undefined) this.leaderGap.vote(marker);
    this.requests.applyUnheard();
  }

  private applyAll(from: number, receipts: readonly Receipt[]): void {
    for (const receipt of receipts.slice(this.position! - from))
      this.apply(receipt, this.position!++);
  }

  private apply(receipt: Receipt, index: number): void {
    const { alignment } = this;
    const [digest] = receipt;
    const request = this.requests.findOldest(digest);
    if (request?.isMarker !== true) this.gap.onReceipt(digest);
    if (alignment === undefined) this.subtract(receipt, index);
    else if (request?.isMarker && request.order > alignment.afterOrder) {
      this.endAlignment(request);
      this.subtract(receipt, index);
      this.onAligned();
    } else {
      alignment.deferred.push([receipt, index]);
      alignment.deferredAtMs ??= this.clock.monotonicMs();
    }
  }

  private subtract(receipt: Receipt, index: number, before?: number): void {
    const nowMs = this.clock.monotonicMs();
    const [digest] = receipt;
    const request = this.requests.subtract(digest, nowMs, before);
    if (request?.isMarker) {
      if (request.isLeaders) this.leaderGap.addBefore(request);
      this.gap.settleBefore(request);
      this.requests.markMissed(request, nowMs);
    } else if (request !== undefined) this.awaitConfirmation({ request, receipt, index });
  }

  private awaitConfirmation(answered: Answered): void {
    if (answered.receipt[1] === undefined || answered.index < this.confirmedUpTo) return;
    if (this.unconfirmed.length < limits.retainedRequests) this.unconfirmed.push(answered);
  }
}

function toReceipt(digest: string): Receipt {
  return [digest];
}
