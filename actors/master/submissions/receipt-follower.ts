/**
 * Applies the leaders' receipts to the retained requests, each once and in order.
 *
 * After a gap, some receipts are for requests that this master has not heard. They must not cancel
 * equal requests that arrive later. So the master aligns itself: a receipt that precedes the receipt
 * of a marker applies only to requests that preceded that marker.
 */
import { limits } from '../../../protocol/core/limits.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Receipt } from './receipts.ts';
import type { Answered, RetainedRequests } from './retained-requests.ts';

/** If receipts arrive for this long without the marker's, the leader has not heard the marker. */
const MARKER_TIMEOUT_MS = 5_000;
/** How much later than another master one may hear a request, or NATS learn of a subscription. */
export const SKEW_MS = 1_000;
const EARLY_ANNOUNCEMENTS_MAX = 1_000;

interface Alignment {
  /** Markers that arrived up to this order may precede the gap. */
  readonly afterOrder: number;
  readonly wasDisconnected: boolean;
  /** Receipts that wait for the marker's, with their indexes. */
  readonly deferred: [Receipt, number][];
  deferredAtMs?: number;
}

export class ReceiptFollower {
  /** The index of the next receipt. Undefined while leaders write none. */
  position: number | undefined;
  /** Handled requests whose answers no announcement has confirmed, oldest first. */
  unconfirmed: Answered[] = [];
  private readonly requests: RetainedRequests;
  private readonly clock: Clock;
  private readonly onAligned: () => void;
  /** The answers to all receipts before this index have reached NATS. */
  private confirmedUpTo = 0;
  /** Announcements beyond `position`, which wait until the tree has been read. */
  private early: (readonly [from: number, digests: readonly string[]])[] = [];
  private alignment: Alignment | undefined;
  /** How many receipts each digest has had since the gap. Undefined without a gap. */
  private counts: Map<string, number> | undefined;
  /** Whether NATS has certainly discarded the requests of the gap. Otherwise they may be delayed. */
  private wasDisconnected = false;
  /**
   * By digest, with the monotonic time of the alignment: a receipt whose request has either passed
   * the marker, or was discarded in the gap. In that case it must cancel no later request, or this
   * master would stay one short for as long as equal requests keep coming.
   */
  private readonly doubtful = new Map<string, number>();

  constructor(requests: RetainedRequests, clock: Clock, onAligned: () => void) {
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
    this.doubtful.clear();
    this.wasDisconnected = true;
  }

  onReconnected(): void {
    this.wasDisconnected = true;
  }

  /** Whether the request's receipt has arrived before it. That receipt is then used up. */
  takeEarlyReceipt(digest: string): boolean {
    if (this.alignment !== undefined || !this.requests.takeUnheard(digest)) return false;
    const sinceMs = this.doubtful.get(digest);
    if (sinceMs === undefined || this.clock.monotonicMs() - sinceMs < SKEW_MS) return true;
    this.doubtful.delete(digest);
    return false;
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
    for (const { request, receipt } of handled)
      this.awaitConfirmation({ request, receipt, index: this.position!++ });
    return from;
  }

  confirm(upTo: number): void {
    this.confirmedUpTo = Math.max(this.confirmedUpTo, upTo);
    if (this.unconfirmed.length > 0)
      this.unconfirmed = this.unconfirmed.filter(({ index }) => index >= upTo);
  }

  expire(beforeMs: number): void {
    this.requests.expireUnheard(beforeMs);
    for (const [digest, sinceMs] of this.doubtful)
      if (sinceMs < beforeMs) this.doubtful.delete(digest);
    this.unconfirmed = this.unconfirmed.filter(({ request }) => request.heardAtMs >= beforeMs);
  }

  /** Call when the tree has been read, and before the marker is published. */
  beginAlignment(): void {
    const { wasDisconnected } = this;
    this.forgetDiscarded();
    this.alignment = { afterOrder: this.requests.lastOrder, wasDisconnected, deferred: [] };
  }

  /**
   * Applies the deferred receipts to the requests before the order `before`. By default these are
   * all: without the marker's receipt, losing an equal request is preferred to repeating one.
   */
  endAlignment(before = Number.POSITIVE_INFINITY): void {
    const { alignment, counts } = this;
    this.alignment = undefined;
    this.counts = new Map();
    if (alignment === undefined) return;
    for (const [receipt, index] of alignment.deferred) this.subtract(receipt, index, before);
    // A request can pass the marker on its way here. That is recognizable only if it is unique.
    this.requests.filterUnheard((digest, count) => {
      const isUnique = (counts?.get(digest) ?? count) === 1;
      if (isUnique && alignment.wasDisconnected)
        this.doubtful.set(digest, this.clock.monotonicMs());
      return isUnique;
    });
  }

  /** Call when this master has read the last receipts of its predecessor. */
  endFollowing(): void {
    this.endAlignment();
    this.forgetDiscarded();
    this.counts = undefined;
  }

  private forgetDiscarded(): void {
    if (!this.wasDisconnected) return;
    this.requests.filterUnheard(() => false);
    this.doubtful.clear();
    this.wasDisconnected = false;
  }

  private applyAll(from: number, receipts: readonly Receipt[]): void {
    for (const receipt of receipts.slice(this.position! - from))
      this.apply(receipt, this.position!++);
  }

  private apply(receipt: Receipt, index: number): void {
    const { alignment, counts } = this;
    const [digest] = receipt;
    const request = this.requests.findOldest(digest);
    if (counts !== undefined && counts.size < limits.retainedRequests)
      counts.set(digest, (counts.get(digest) ?? 0) + 1);
    if (alignment === undefined) this.subtract(receipt, index);
    else if (request?.isMarker && request.order > alignment.afterOrder) {
      this.endAlignment(request.order);
      this.counts = undefined;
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
    if (request?.isMarker) this.requests.markMissed(request, nowMs);
    else if (request !== undefined) this.awaitConfirmation({ request, receipt, index });
    // The doubtful receipt has cancelled the request of this one.
    else if (this.doubtful.delete(digest)) this.requests.takeUnheard(digest);
  }

  private awaitConfirmation(answered: Answered): void {
    if (answered.receipt[1] === undefined || answered.index < this.confirmedUpTo) return;
    if (this.unconfirmed.length < limits.retainedRequests) this.unconfirmed.push(answered);
  }
}

function toReceipt(digest: string): Receipt {
  return [digest];
}
