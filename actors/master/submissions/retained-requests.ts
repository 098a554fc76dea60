/**
 * The task requests that this master has heard, minus those that have a receipt. Requests with the
 * same digest are interchangeable, so a receipt removes the oldest copy: only their number matters.
 */
import { limits } from '../../../protocol/core/limits.ts';
import type { Delivery } from '../../ports/actor.ts';
import type { Receipt } from './receipts.ts';

/** How much later than another master one may hear a request, or NATS learn of a subscription. */
export const SKEW_MS = 1_000;

export interface Retained extends Delivery {
  /** A keyed hash of subject, reply subject, `Nats-Msg-Id` and payload. For a marker: its id. */
  readonly digest: string;
  /** A marker asks for no task. Its receipt shows how far the leader has come. */
  readonly isMarker: boolean;
  /** The marker of a leader that knows that it has not heard all requests. */
  readonly isLeaders?: boolean;
  /** The marker only asks whether the leader has missed a request. */
  readonly isProbe?: boolean;
  /** For lack of memory only the first byte of the payload was kept, so it can only be refused. */
  readonly isTruncated: boolean;
  /** Increases with each arrival. */
  readonly order: number;
  /** Monotonic. */
  readonly heardAtMs: number;
}

/** A request with its committed receipt, and the receipt's index. */
export interface Answered {
  readonly request: Retained;
  readonly receipt: Receipt;
  readonly index: number;
}

/** A number of equal requests, and the monotonic time at which the first was counted. */
interface Tally {
  count: number;
  readonly atMs: number;
}

/** The room beyond `limits.retainedBytes` for the subjects and ids of truncated requests. */
const TRUNCATED_BYTES_MAX = 16 * 1024 * 1024;

export class RetainedRequests {
  /** In order of arrival. */
  readonly all = new Set<Retained>();
  lastOrder = 0;
  /** By digest. */
  private readonly copies = new Map<string, Set<Retained>>();
  /** By digest: requests that preceded a marker that the leader has passed without them. */
  private readonly missed = new Map<string, Tally>();
  /** By digest: receipts of requests that were not heard. A delayed request may still arrive. */
  private readonly unheard = new Map<string, Tally>();
  private bytes = 0;

  /** Whether there is nothing that could expire. */
  get isEmpty(): boolean {
    return this.all.size + this.unheard.size === 0;
  }

  get isFull(): boolean {
    return this.all.size >= limits.retainedRequests || this.bytes >= limits.retainedBytes;
  }

  get hasRoomForTruncated(): boolean {
    const bytesMax = limits.retainedBytes + TRUNCATED_BYTES_MAX;
    return this.all.size < limits.retainedRequests && this.bytes < bytesMax;
  }

  has(digest: string): boolean {
    return this.copies.has(digest);
  }

  count(digest: string): number {
    return this.copies.get(digest)?.size ?? 0;
  }

  countBefore(digest: string, order: number): number {
    let count = 0;
    for (const copy of this.copies.get(digest) ?? []) if (copy.order < order) count += 1;
    return count;
  }

  findOldest(digest: string): Retained | undefined {
    return this.copies.get(digest)?.values().next().value;
  }

  add(heard: Omit<Retained, 'order' | 'heardAtMs'>, heardAtMs: number): Retained {
    const request = Object.assign(heard, { order: ++this.lastOrder, heardAtMs });
    this.copies.set(request.digest, (this.copies.get(request.digest) ?? new Set()).add(request));
    this.all.add(request);
    this.bytes += countBytes(request);
    return request;
  }

  remove(request: Retained): void {
    if (!this.all.delete(request)) return;
    this.bytes -= countBytes(request);
    const copies = this.copies.get(request.digest)!;
    const missed = this.missed.get(request.digest);
    copies.delete(request);
    if (missed !== undefined) missed.count = Math.min(missed.count, copies.size);
    if (copies.size > 0) return;
    this.copies.delete(request.digest);
    this.missed.delete(request.digest);
  }

  clear(): void {
    for (const request of this.all) this.remove(request);
    this.unheard.clear();
  }

  /** Applies a receipt. Returns its request, unless none arrived before the order `before`. */
  subtract(digest: string, nowMs: number, before = Number.POSITIVE_INFINITY): Retained | undefined {
    const oldest = this.findOldest(digest);
    if (oldest !== undefined && oldest.order < before) {
      this.remove(oldest);
      return oldest;
    }
    const unheard = this.unheard.get(digest);
    if (unheard !== undefined) unheard.count += 1;
    else if (this.unheard.size < limits.retainedRequests)
      this.unheard.set(digest, { count: 1, atMs: nowMs });
    return undefined;
  }

  listUnheard(): Iterable<string> {
    return this.unheard.keys();
  }

  countUnheard(digest: string): number {
    return this.unheard.get(digest)?.count ?? 0;
  }

  /** Uses up at most `countMax` receipts that arrived before their requests. Returns how many. */
  takeUnheard(digest: string, countMax = 1): number {
    const unheard = this.unheard.get(digest);
    if (unheard === undefined) return 0;
    const count = Math.min(countMax, unheard.count);
    unheard.count -= count;
    if (unheard.count === 0) this.unheard.delete(digest);
    return count;
  }

  /** Applies the receipts of unheard requests to those that have arrived since. */
  applyUnheard(): void {
    for (const digest of this.unheard.keys())
      while (this.has(digest) && this.takeUnheard(digest) > 0)
        this.remove(this.findOldest(digest)!);
  }

  expireUnheard(beforeMs: number): void {
    for (const [digest, { atMs }] of this.unheard) {
      if (atMs >= beforeMs) return;
      this.unheard.delete(digest);
    }
  }

  /**
   * Notes that the leader has handled all that it heard before the marker. Some copies may have
   * passed the marker, so all count at first, and `remove` lowers the count to the fewest that remain.
   */
  markMissed(marker: Retained, atMs: number): void {
    for (const request of this.all) {
      const { digest, order, isMarker } = request;
      if (order > marker.order) break;
      if (isMarker) {
        this.remove(request);
        continue;
      }
      const known = this.missed.get(digest);
      const count = this.count(digest);
      // An old count has had its tick to be forwarded, and must not limit what was missed later.
      if (known === undefined || (known.count < count && atMs - known.atMs > 2 * SKEW_MS))
        this.missed.set(digest, { count, atMs });
    }
  }

  /** Yields the digests that have been missed since before `beforeMs`, and how many copies. */
  *listMissed(beforeMs: number): Generator<[digest: string, count: number]> {
    for (const [digest, { count, atMs }] of this.missed) if (atMs < beforeMs) yield [digest, count];
  }
}

export function countBytes({ subject, reply = '', messageId = '', payload }: Delivery): number {
  return subject.length + reply.length + messageId.length + payload.length;
}
