/**
 * The task requests that this master has heard, minus those that have a receipt. Requests with the
 * same digest are interchangeable, so a receipt removes the oldest copy: only their number matters.
 */
import { limits } from '#protocol/core/limits.ts';
import type { Delivery } from '../../ports/actor.ts';
import { addMessageId, decodeIfValid } from '../api/nats/request-checks.ts';
import type { Receipt } from './receipts.ts';

export interface Retained extends Delivery {
  /** A keyed hash of subject, reply subject, `Nats-Msg-Id` and payload. */
  readonly digest: string;
  /** For lack of memory only the first byte of the payload was kept, so it can only be refused. */
  readonly isTruncated: boolean;
  /**
   * The request arrived just after a settled receipt of an equal one. It is new, unless NATS has
   * delayed it for longer than `limits.requestDelayMs`, as when this host was frozen.
   */
  readonly mayBeLate: boolean;
  /** Monotonic. */
  readonly heardAtMs: number;
}

/** A request with its committed receipt, and the receipt's index. */
export interface Answered {
  readonly request: Retained;
  readonly receipt: Receipt;
  readonly index: number;
}

/** The room beyond `limits.retainedBytes` for the subjects and ids of truncated requests. */
const TRUNCATED_BYTES_MAX = 16 * 1024 * 1024;

export class RetainedRequests {
  /** In order of arrival. */
  readonly all = new Set<Retained>();
  /** By digest. */
  private readonly copies = new Map<string, Set<Retained>>();
  /** By digest: when the newest copy was heard, even if it has been removed before older ones. */
  private readonly lastHeardAtMs = new Map<string, number>();
  private bytes = 0;

  get isFull(): boolean {
    return this.all.size >= limits.retainedRequests || this.bytes >= limits.retainedBytes;
  }

  get hasRoomForTruncated(): boolean {
    const bytesMax = limits.retainedBytes + TRUNCATED_BYTES_MAX;
    return this.all.size < limits.retainedRequests && this.bytes < bytesMax;
  }

  /**
   * Returns a copy with `mayBeLate` only if there is no other. If a receipt cancelled the marked copy
   * first, the standby would forward the unmarked one, and its task could run twice.
   */
  findOldest(digest: string): Retained | undefined {
    const copies = this.copies.get(digest);
    return copies?.values().find(({ mayBeLate }) => !mayBeLate) ?? copies?.values().next().value;
  }

  /** Whether there are copies, and none has arrived since the monotonic time `atMs`. */
  isQuietSince(digest: string, atMs: number): boolean {
    return (this.lastHeardAtMs.get(digest) ?? Number.POSITIVE_INFINITY) <= atMs;
  }

  add(heard: Omit<Retained, 'heardAtMs'>, heardAtMs: number): Retained {
    const request = Object.assign(heard, { heardAtMs });
    this.copies.set(request.digest, (this.copies.get(request.digest) ?? new Set()).add(request));
    this.lastHeardAtMs.set(request.digest, heardAtMs);
    this.all.add(request);
    this.bytes += countBytes(request);
    return request;
  }

  remove(request: Retained): void {
    if (!this.all.delete(request)) return;
    this.bytes -= countBytes(request);
    const copies = this.copies.get(request.digest)!;
    copies.delete(request);
    if (copies.size > 0) return;
    this.copies.delete(request.digest);
    this.lastHeardAtMs.delete(request.digest);
  }

  /** Removes the copies that may be late, and were heard before the monotonic time `beforeMs`. */
  takeLate(beforeMs: number): Retained[] {
    const late: Retained[] = [];
    for (const request of this.all) {
      if (request.heardAtMs >= beforeMs) break;
      if (request.mayBeLate) late.push(request);
    }
    for (const request of late) this.remove(request);
    return late;
  }

  clear(): void {
    for (const request of this.all) this.remove(request);
  }
}

/** Whether the request has an idempotency key, in its body or as `Nats-Msg-Id`. */
export function hasKey(request: Delivery): boolean {
  return typeof addMessageId(decodeIfValid(request.payload), request).idempotencyKey === 'string';
}

export function countBytes({
  subject,
  reply = '',
  messageId = '',
  trace,
  payload,
}: Delivery): number {
  const traceBytes = (trace?.traceparent.length ?? 0) + (trace?.tracestate?.length ?? 0);
  return subject.length + reply.length + messageId.length + traceBytes + payload.length;
}
