/**
 * The task requests that this master has heard, minus those that have a receipt. Requests with the
 * same digest are interchangeable, so a receipt removes the oldest copy: only their number matters.
 */
import { limits } from '../../../protocol/core/limits.ts';
import type { Delivery } from '../../ports/actor.ts';
import type { Receipt } from './receipts.ts';

export interface Retained extends Delivery {
  /** A keyed hash of subject, reply subject, `Nats-Msg-Id` and payload. For a marker: its id. */
  readonly digest: string;
  /** A marker asks for no task. Its receipt shows how far the leader has come. */
  readonly isMarker: boolean;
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

  /** Uses up a receipt that arrived before its request. Returns whether there was one. */
  takeUnheard(digest: string): boolean {
    const unheard = this.unheard.get(digest);
    if (unheard === undefined) return false;
    if (--unheard.count === 0) this.unheard.delete(digest);
    return true;
  }

  /**
   * Forgets the receipts of unheard requests that `isKept` rejects, and applies the others to the
   * requests that have arrived since.
   */
  filterUnheard(isKept: (digest: string, count: number) => boolean): void {
    for (const [digest, { count }] of this.unheard) {
      if (!isKept(digest, count)) this.unheard.delete(digest);
      while (this.has(digest) && this.takeUnheard(digest)) this.remove(this.findOldest(digest)!);
    }
  }

  expireUnheard(beforeMs: number): void {
    for (const [digest, { atMs }] of this.unheard) {
      if (atMs >= beforeMs) return;
      this.unheard.delete(digest);
    }
  }

  /** Notes that the leader has handled all that it heard before the marker. */
  markMissed(marker: Retained, nowMs: number): void {
    const counts = new Map<string, number>();
    for (const request of this.all) {
      if (request.order > marker.order) break;
      if (request.isMarker) this.remove(request);
      else counts.set(request.digest, (counts.get(request.digest) ?? 0) + 1);
    }
    for (const [digest, count] of counts) {
      const known = this.missed.get(digest) ?? { count, atMs: nowMs };
      this.missed.set(digest, { ...known, count: Math.max(count, known.count) });
    }
  }

  /** Yields a copy and the count of each request that has been missed since before `beforeMs`. */
  *listMissed(beforeMs: number): Generator<[request: Retained, count: number]> {
    for (const [digest, { count, atMs }] of this.missed)
      if (atMs < beforeMs) yield [this.findOldest(digest)!, count];
  }
}

export function countBytes({ subject, reply = '', messageId = '', payload }: Delivery): number {
  return subject.length + reply.length + messageId.length + payload.length;
}
