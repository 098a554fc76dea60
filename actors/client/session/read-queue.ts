/**
 * The read queue of a session. A read is sent once all earlier writes are answered, which gives
 * read-your-writes consistency. Unanswered reads are resent, also to a new owner, until their
 * deadline. `reconfig` has no write number and so waits here too, but it is sent only once.
 */

import Denque from 'denque';
import { isTransient, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { refuseMessage } from '#protocol/nats/payload-sizes.ts';
import type { ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { Outcome } from '../request-multiplexer.ts';
import type { NodeEvent } from '../watches/watch-table.ts';
import {
  isSessionGone,
  type QueueSession,
  READS_IN_FLIGHT_MAX,
  type Settle,
  Transmission,
} from './request-queue.ts';

interface Read {
  readonly name: ZnodeRequestName;
  readonly request: object & { readonly path?: string };
  readonly settle: (result: Parameters<Settle>[0], overtakenBy: readonly NodeEvent[]) => void;
  /** The read waits until all writes up to this number are answered. */
  readonly after: number;
  deadlineAtMs: number;
  payload: Uint8Array | undefined;
  readonly transmission: Transmission;
  lastError: MesozooError | undefined;
  /** Events for the read's path that arrived while it was in flight. */
  overtakenBy: NodeEvent[];
}

export class ReadQueue {
  private readonly session: QueueSession;
  private readonly writesAnsweredUpTo: () => number;
  private readonly waiting = new Denque<Read>();
  /** Sent before the reads in `waiting`. */
  private readonly urgent = new Denque<Read>();
  private readonly inFlight = new Set<Read>();

  constructor(session: QueueSession, writesAnsweredUpTo: () => number) {
    this.session = session;
    this.writesAnsweredUpTo = writesAnsweredUpTo;
  }

  get length(): number {
    return this.urgent.length + this.waiting.length + this.inFlight.size;
  }

  get oldestSentAtMs(): number | undefined {
    // A `reconfig` may take long at a healthy owner, which must not count as stuck for that.
    for (const read of this.inFlight) if (!mayTakeEffect(read)) return read.transmission.sentAtMs;
    return undefined;
  }

  /**
   * Without `deadlineMs`, the read waits as long as the session lives. An urgent read does not wait
   * for writes.
   */
  add(
    name: ZnodeRequestName,
    request: Read['request'],
    settle: Read['settle'],
    options: { after: number; deadlineMs?: number; urgent?: boolean },
  ): void {
    const queue = options.urgent === true ? this.urgent : this.waiting;
    queue.push({
      name,
      request,
      settle,
      after: options.after,
      deadlineAtMs:
        options.deadlineMs === undefined
          ? Number.POSITIVE_INFINITY
          : this.session.nowMs() + options.deadlineMs,
      payload: undefined,
      transmission: new Transmission(),
      lastError: undefined,
      overtakenBy: [],
    });
    this.pump();
  }

  pump(): void {
    for (;;) {
      const queue = this.urgent.length > 0 ? this.urgent : this.waiting;
      const next = queue.peekFront();
      if (next === undefined || this.inFlight.size >= READS_IN_FLIGHT_MAX) return;
      if (queue === this.waiting && next.after > this.writesAnsweredUpTo()) return;
      // There is no subject while the session has no owner. `handleAttached` continues from here.
      if (this.session.subject(next.name) === undefined) return;
      queue.shift();
      this.inFlight.add(next);
      this.send(next);
    }
  }

  handleAttached(): void {
    for (const read of this.inFlight) this.send(read);
    this.pump();
  }

  handleDetached(): void {
    for (const read of this.inFlight) read.transmission.end();
  }

  tick(): void {
    const nowMs = this.session.nowMs();
    const expired: Read[] = [];
    // One full rotation of the queue drops the expired reads and keeps the order of the others.
    for (let count = this.waiting.length; count > 0; count--) {
      const read = this.waiting.shift()!;
      if (read.deadlineAtMs <= nowMs) expired.push(read);
      else this.waiting.push(read);
    }
    for (const read of this.inFlight) {
      if (read.deadlineAtMs <= nowMs) expired.push(read);
      else if (read.transmission.retryAtMs <= nowMs) this.send(read);
    }
    for (const read of expired) {
      const error =
        read.lastError ??
        new MesozooError('TIMEOUT', `no reply within ${limits.requestDeadlineMs} ms`);
      this.finish(read, { ok: false, error });
    }
  }

  /**
   * Attaches the event to in-flight reads of its path, because their replies may be older than the
   * event. Such a reply sets its watch only after the event has passed, so the event is replayed
   * then.
   */
  recordEvent(event: NodeEvent): void {
    for (const read of this.inFlight)
      if (read.request.path === event.path) read.overtakenBy.push(event);
  }

  fail(error: () => MesozooError): void {
    const all = [...this.inFlight, ...this.urgent.toArray(), ...this.waiting.toArray()];
    this.urgent.clear();
    this.waiting.clear();
    this.inFlight.clear();
    for (const read of all) {
      read.transmission.end();
      // A `reconfig` that was sent may still be applied, so its error must be an indefinite one.
      const failure = mayTakeEffect(read) ? new MesozooError('CONNECTION_LOST') : error();
      read.settle({ ok: false, error: failure }, []);
    }
  }

  private send(read: Read): void {
    const subject = this.session.subject(read.name);
    if (subject === undefined || mayTakeEffect(read)) return;
    const nowMs = this.session.nowMs();
    read.payload ??= this.session.encode(read.name, read.request);
    const { payloadBytesMax } = this.session;
    if (read.payload.length > payloadBytesMax) {
      // The next tick fails the read, because a result is never delivered within its request.
      read.lastError = refuseMessage('the request', read.payload.length, payloadBytesMax);
      read.transmission.sentAtMs = nowMs;
      read.deadlineAtMs = nowMs;
      return;
    }
    read.transmission.send(this.session, subject, read.payload, (outcome) =>
      this.receive(read, outcome),
    );
  }

  private receive(read: Read, outcome: Outcome): void {
    if (outcome.kind === 'noResponder') {
      this.session.onOwnerLost('no responder');
      return;
    }
    if (outcome.kind === 'reply') {
      this.session.onReply(outcome.value);
      this.finish(read, { ok: true, value: outcome.value });
      return;
    }
    if (outcome.kind === 'timeout') return; // the queue enforces its own deadlines
    const { error } = outcome;
    if (isSessionGone(error)) {
      this.session.onOwnerLost(error.code);
      return;
    }
    this.session.onReply(outcome.value);
    // The owner is overloaded or has no quorum at present. `tick` sends the read again, and reports
    // this error if the deadline passes first.
    if (isTransient(error) && !mayTakeEffect(read)) {
      read.lastError = error;
      read.transmission.retrySoon(this.session.nowMs());
      return;
    }
    this.finish(read, { ok: false, error });
  }

  private finish(read: Read, result: Parameters<Settle>[0]): void {
    read.transmission.end();
    this.inFlight.delete(read);
    read.settle(result, read.overtakenBy);
    this.pump();
  }
}

/** A copy of a sent `reconfig` could be refused because of the original, or undo a later change. */
function mayTakeEffect({ name, payload }: Read): boolean {
  return name === 'reconfig' && payload !== undefined;
}
