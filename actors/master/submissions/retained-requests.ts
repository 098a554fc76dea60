/**
 * The task requests that this master has heard, minus those that have a receipt. Requests with the
 * same digest are interchangeable, so a receipt removes the oldest copy: only their number matters.
 */
import { assert } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Delivery } from '../../ports/actor.ts';
import { addMessageId, decodeIfValid } from '../api/nats/request-checks.ts';
import type { Receipt } from './receipts.ts';

export interface Retained extends Delivery {
  /** A keyed hash of subject, reply subject, `Nats-Msg-Id` and payload. */
  readonly digest: string;
  /** For lack of memory only the first byte of the payload was kept, so it can only be refused. */
  readonly isTruncated: boolean;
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
  /** The requests of `all`, each once and in the same order. No set is empty. */
  private readonly byDigest = new Map<string, Set<Retained>>();
  /** The sum of `countBytes` over `all`. */
  private bytes = 0;

  get isFull(): boolean {
    return this.all.size >= limits.retainedRequests || this.bytes >= limits.retainedBytes;
  }

  get hasRoomForTruncated(): boolean {
    const bytesMax = limits.retainedBytes + TRUNCATED_BYTES_MAX;
    return this.all.size < limits.retainedRequests && this.bytes < bytesMax;
  }

  findOldest(digest: string): Retained | undefined {
    return this.byDigest.get(digest)?.values().next().value;
  }

  countCopies(digest: string): number {
    return this.byDigest.get(digest)?.size ?? 0;
  }

  add(heard: Omit<Retained, 'heardAtMs'>, heardAtMs: number): Retained {
    const request = Object.assign(heard, { heardAtMs });
    this.byDigest.getOrInsertComputed(request.digest, () => new Set()).add(request);
    this.all.add(request);
    this.bytes += countBytes(request);
    return request;
  }

  remove(request: Retained): void {
    if (!this.all.delete(request)) return;
    this.bytes -= countBytes(request);
    const copies = this.byDigest.get(request.digest)!;
    copies.delete(request);
    if (copies.size === 0) this.byDigest.delete(request.digest);
    assert(this.all.size > 0 || this.bytes === 0, 'bytes are counted for no request');
    assert(this.all.size === 0 || this.byDigest.size > 0, 'requests are missing from the index');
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
