/**
 * The write queue of a session. Writes are numbered in call order and sent within a sliding window.
 * Each is kept until it is answered, and resent with the same number after a loss or to a new
 * owner. The quorum applies only the next number and returns the cached reply for a duplicate, so
 * each write is applied exactly once.
 *
 * The numbers must have no gaps. If the owner rejects a write without applying it, the caller gets
 * that error and an empty multi is sent to consume the number. Some errors (INVALID_ACL,
 * BAD_REQUEST, BAD_PATH) can also come from the tree, which has then consumed the number already;
 * the empty multi is then a harmless duplicate that returns the cached error.
 */

import Denque from 'denque';
import { assert, type ErrorCode, isTransient, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { refuseMessage } from '#protocol/nats/payload-sizes.ts';
import type { ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { Outcome } from '../request-multiplexer.ts';
import {
  isSessionGone,
  type QueueSession,
  READS_IN_FLIGHT_MAX,
  type Settle,
  Transmission,
} from './request-queue.ts';

interface Write {
  readonly number: number;
  name: ZnodeRequestName;
  request: object;
  readonly settle: Settle;
  /** Delivered once all earlier writes are answered. */
  result: Parameters<Settle>[0] | undefined;
  /** The result is known, but an empty multi must still consume the number. */
  isFillingGap: boolean;
  payload: Uint8Array | undefined;
  readonly transmission: Transmission;
}

/**
 * Only `apply` returns these errors, so they prove that the number was consumed. Other errors do
 * not.
 */
const appliedErrors: ReadonlySet<ErrorCode> = new Set([
  'NO_NODE',
  'NO_AUTH',
  'BAD_VERSION',
  'NO_CHILDREN_FOR_EPHEMERALS',
  'NODE_EXISTS',
  'NOT_EMPTY',
  'QUOTA_EXCEEDED',
  'RUNTIME_INCONSISTENCY',
  'REPLY_EXPIRED',
]);

/** The owner's limit on outstanding requests also counts reads. */
const WRITES_IN_FLIGHT_MAX = limits.sessionOutstanding - READS_IN_FLIGHT_MAX;

/**
 * A reported gap causes all writes to be resent. One loss causes many such reports, so resends are
 * rate-limited.
 */
const GAP_RESEND_MIN_MS = 50;

export class WriteQueue {
  private readonly session: QueueSession;
  private readonly onAnswered: () => void;
  private lastNumber = 0;
  private readonly waiting = new Denque<Write>();
  /** By write number. The numbers here and then in `waiting` are consecutive, up to `lastNumber`. */
  private readonly inFlight = new Map<number, Write>();
  private gapResentAtMs = Number.NEGATIVE_INFINITY;

  /** `onAnswered` is called after each reply, because reads may be waiting for it. */
  constructor(session: QueueSession, onAnswered: () => void) {
    this.session = session;
    this.onAnswered = onAnswered;
  }

  /** Number of the last queued write. */
  get last(): number {
    return this.lastNumber;
  }

  /** All writes up to this number are answered. */
  get answeredUpTo(): number {
    const [lowest] = this.inFlight.keys();
    return (lowest ?? this.waiting.peekFront()?.number ?? this.lastNumber + 1) - 1;
  }

  get length(): number {
    return this.waiting.length + this.inFlight.size;
  }

  /** When the oldest unanswered write was first sent to the current owner. */
  get oldestSentAtMs(): number | undefined {
    const [oldest] = this.inFlight.values();
    return oldest?.transmission.sentAtMs;
  }

  add(name: ZnodeRequestName, request: object, settle: Settle): void {
    this.lastNumber += 1;
    this.waiting.push({
      number: this.lastNumber,
      name,
      request,
      settle,
      result: undefined,
      isFillingGap: false,
      payload: undefined,
      transmission: new Transmission(),
    });
    this.pump();
  }

  /** Resends all unanswered writes in order, after the session was attached. */
  handleAttached(lastWriteNumber: number): void {
    assert(
      lastWriteNumber >= this.answeredUpTo,
      `the quorum reports ${lastWriteNumber} as the session's last write, but write ${this.answeredUpTo} was already answered`,
    );
    for (const write of this.inFlight.values()) if (isPending(write)) this.send(write);
    this.pump();
  }

  /** Ignores any further replies from the previous owner. */
  handleDetached(): void {
    for (const write of this.inFlight.values()) write.transmission.end();
  }

  /** Resends writes whose retry time has passed. */
  tick(): void {
    const nowMs = this.session.nowMs();
    for (const write of this.inFlight.values())
      if (isPending(write) && write.transmission.retryAtMs <= nowMs) this.send(write);
  }

  /** Fails all writes. `error` is called for each, with whether it had been sent. */
  fail(error: (wasSent: boolean) => MesozooError): void {
    const sent = [...this.inFlight.values()];
    this.inFlight.clear();
    const waiting = this.waiting.toArray();
    this.waiting.clear();
    for (const write of sent) {
      write.transmission.end();
      write.settle(write.result ?? { ok: false, error: error(true) });
    }
    for (const write of waiting) write.settle({ ok: false, error: error(false) });
  }

  private pump(): void {
    for (;;) {
      const next = this.waiting.peekFront();
      // There is no subject while the session has no owner. `handleAttached` continues from here.
      if (next === undefined || this.session.subject(next.name) === undefined) return;
      const [lowest] = this.inFlight.keys();
      // The window is a range of numbers, because the quorum caches only that many recent replies.
      if (lowest !== undefined && next.number >= lowest + WRITES_IN_FLIGHT_MAX) return;
      assert(next.number === (lowest ?? next.number) + this.inFlight.size, 'a write is missing');
      this.waiting.shift();
      this.inFlight.set(next.number, next);
      this.send(next);
    }
  }

  private send(write: Write): void {
    const subject = this.session.subject(write.name);
    if (subject === undefined) return;
    const wasSent = write.payload !== undefined;
    write.payload ??= this.session.encode(write.name, write.request, write.number);
    const { payloadBytesMax } = this.session;
    if (write.payload.length > payloadBytesMax) {
      const error = refuseMessage('the request', write.payload.length, payloadBytesMax);
      // A copy that was sent under a higher limit may have been applied.
      this.fillGap(write, wasSent ? new MesozooError('CONNECTION_LOST', error.message) : error);
      return;
    }
    write.transmission.send(this.session, subject, write.payload, (outcome) =>
      this.receive(write, outcome),
    );
  }

  private receive(write: Write, outcome: Outcome): void {
    switch (outcome.kind) {
      case 'reply':
        this.session.onReply(outcome.value);
        this.complete(write, { ok: true, value: outcome.value });
        return;
      case 'error':
        this.receiveError(write, outcome.error, outcome.value);
        return;
      case 'noResponder':
        this.session.onOwnerLost('no responder');
        return;
      case 'timeout':
        assert(false, 'a write has no deadline');
    }
  }

  private receiveError(
    write: Write,
    error: MesozooError,
    value: Record<string, unknown> | undefined,
  ): void {
    if (appliedErrors.has(error.code)) {
      this.session.onReply(value);
      this.complete(write, { ok: false, error });
      return;
    }
    if (isSessionGone(error)) {
      this.session.onOwnerLost(error.code);
      return;
    }
    this.session.onReply();
    const nowMs = this.session.nowMs();
    // The owner has got this write, but an earlier one was lost or refused.
    if (error.code === 'SEQUENCE_GAP') {
      write.transmission.retryAtMs = nowMs + GAP_RESEND_MIN_MS;
      if (nowMs - this.gapResentAtMs < GAP_RESEND_MIN_MS) return;
      this.gapResentAtMs = nowMs;
      for (const each of this.inFlight.values()) if (isPending(each)) this.send(each);
      return;
    }
    if (isTransient(error)) {
      write.transmission.retrySoon(nowMs);
      return;
    }
    if (!write.isFillingGap) this.fillGap(write, error);
    // A fault in the owner or an undecodable reply does not show whether the number was consumed.
    else if (error.code === 'INTERNAL') write.transmission.retrySoon(nowMs);
    // An empty multi cannot fail, so this is a cached reply: the tree had rejected the original
    // write.
    else this.complete(write, { ok: false, error });
  }

  private complete(write: Write, result: Parameters<Settle>[0]): void {
    write.transmission.end();
    write.isFillingGap = false;
    // After `fillGap` the caller gets the original error, and not the result of the empty multi.
    write.result ??= result;
    // Deliver results in order: stop at the first unanswered write.
    for (const [number, next] of this.inFlight) {
      if (isPending(next) || next.result === undefined) break;
      this.inFlight.delete(number);
      next.settle(next.result);
    }
    this.pump();
    this.onAnswered();
  }

  /** Replaces a rejected write by an empty multi, in case its number was not consumed. */
  private fillGap(write: Write, error: MesozooError): void {
    this.session.log.warn('write rejected', {
      request: write.name,
      number: write.number,
      error,
    });
    write.result = { ok: false, error };
    write.isFillingGap = true;
    write.name = 'multi';
    write.request = { operations: [] };
    write.payload = undefined;
    write.transmission.end();
    this.send(write);
  }
}

function isPending(write: Write): boolean {
  return write.result === undefined || write.isFillingGap;
}
