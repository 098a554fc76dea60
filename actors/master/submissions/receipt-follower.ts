/** Applies the leaders' receipts to the retained requests, each once and in order. */
import { limits } from '#protocol/core/limits.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Receipt } from './receipts.ts';
import type { Answered, RetainedRequests } from './retained-requests.ts';
import { UnmatchedReceipts } from './unmatched-receipts.ts';

const EARLY_ANNOUNCEMENTS_MAX = 1_000;

/** A time in which this master has heard no requests: before its start, or a reconnection. */
interface Gap {
  /** Monotonic. */
  readonly endedAtMs: number;
  /** The receipts from this index on are newer than the gap. Infinite until that is known. */
  newerFrom: number;
}

export class ReceiptFollower {
  /** The index of the next receipt. Undefined while leaders write none. */
  position: number | undefined;
  /** Handled requests whose answers no announcement has confirmed, oldest first. */
  unconfirmed: Answered[] = [];
  gap: Gap = { endedAtMs: 0, newerFrom: 0 };
  readonly unmatched = new UnmatchedReceipts();
  /**
   * The unmatched receipts that an equal request has followed at once, or still may. Only for these
   * may a copy be discarded. They are never renewed, as the others are for as long as a flow lasts.
   */
  readonly overtaking = new UnmatchedReceipts();
  private readonly requests: RetainedRequests;
  private readonly clock: Clock;
  /** The answers to all receipts before this index have reached NATS. */
  private confirmedUpTo = 0;
  /** Announcements beyond `position`, which wait until the tree has been read. */
  private early: (readonly [from: number, digests: readonly string[]])[] = [];

  constructor(requests: RetainedRequests, clock: Clock) {
    this.requests = requests;
    this.clock = clock;
  }

  /** Skips all receipts before `position`. */
  startAt(position: number | undefined): void {
    this.position = position;
    this.confirmedUpTo = position ?? 0;
    this.unconfirmed = [];
  }

  /** Extends the last gap instead if its receipts have not been applied yet. */
  addGap(nowMs: number): void {
    const isOpen = this.position !== undefined && this.position < this.gap.newerFrom;
    const endedAtMs = isOpen ? this.gap.endedAtMs : nowMs;
    this.gap = { endedAtMs, newerFrom: Number.POSITIVE_INFINITY };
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
    this.unconfirmed = this.unconfirmed.filter(({ request }) => request.heardAtMs >= beforeMs);
  }

  private applyAll(from: number, receipts: readonly Receipt[]): void {
    for (const receipt of receipts.slice(this.position! - from))
      this.apply(receipt, this.position!++);
  }

  private apply(receipt: Receipt, index: number): void {
    const [digest] = receipt;
    const request = this.requests.findOldest(digest);
    const { endedAtMs, newerFrom } = this.gap;
    // A receipt from the gap probably belongs to a request that we have missed. If it removed one
    // that we have heard since, and the leader has failed, that request would be lost.
    if (request === undefined || (index < newerFrom && request.heardAtMs >= endedAtMs)) {
      this.unmatched.add(digest);
      this.overtaking.add(digest, request?.heardAtMs ?? this.clock.monotonicMs());
    } else {
      this.unmatched.renew(digest);
      this.requests.remove(request);
      this.awaitConfirmation({ request, receipt, index });
    }
  }

  private awaitConfirmation(answered: Answered): void {
    if (answered.receipt[1] === undefined || answered.index < this.confirmedUpTo) return;
    if (this.unconfirmed.length < limits.retainedRequests) this.unconfirmed.push(answered);
  }
}

function toReceipt(digest: string): Receipt {
  return [digest];
}
