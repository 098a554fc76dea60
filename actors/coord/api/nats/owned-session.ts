/**
 * A session that this coord owns. Its requests are executed in FIFO order: writes are pipelined to
 * the quorum, and a read waits for earlier writes and blocks later ones.
 *
 * If the client numbers its writes, a write that arrives out of order waits briefly for the missing
 * ones. A duplicate number is submitted again, and `apply` returns the cached reply.
 *
 * A read index is the leader's confirmation of how much of the log this coord must have applied.
 * The scheduler postpones a read while the tree is locked, or the turn's time is used up.
 */
import type { PayloadFormat } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { SessionId, SessionIncarnation, Zxid } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Identity, OperationResult, WriteOperation } from '#protocol/znodes/operations.ts';
import type { Quorum } from '../quorum.ts';
import type { PendingRequest } from './pending-request.ts';

export interface SessionTask {
  readonly request: PendingRequest;
  /** Set for a write. `number` is the client's write number, if the client numbers its writes. */
  readonly write?: { readonly operation: WriteOperation; readonly number: number | undefined };
  /** Closes the session. */
  readonly isClose?: boolean;
  /** The read waits for a read index from the leader first. */
  readonly linearizable?: boolean;
  /** Executes a read and replies to it. Returns false if it must wait for the scheduler. */
  readonly read?: () => boolean;
  /** Replies to a write. */
  readonly onApplied?: (result: OperationResult, zxid: Zxid) => void;
}

export interface OwnedSessionOptions {
  readonly id: SessionId;
  readonly password: string;
  /**
   * The secret last token of the owner subject, which the client learns from the reply to `open`.
   */
  readonly token: string;
  /** Whether the client attached with a secret or a privilege that has been revoked since. */
  readonly hasRevokedSecret: () => boolean;
  readonly incarnation: SessionIncarnation;
  readonly clientNumbered: boolean;
  /** Number of the last applied write. */
  readonly number: number;
  readonly identities: readonly Identity[];
  readonly events: { readonly subject: string; readonly format: PayloadFormat } | undefined;
}

/** How long an out-of-order write waits for its predecessors. */
const GAP_TIMEOUT_MS = 1000;
const SNAPSHOT_INSTALLED =
  'the coord installed a snapshot before it could reply; attach again and resend the request';

export class OwnedSession {
  readonly id: SessionId;
  readonly options: OwnedSessionOptions;
  /** Number of events published so far. */
  eventNumber = 0;
  private readonly quorum: Quorum;
  private queue: SessionTask[] = [];
  /** Requests that arrived after a gap in the write numbers, in order of arrival. */
  private outOfOrder: { readonly task: SessionTask; readonly sinceMs: number }[] = [];
  private readonly submitted = new Map<number, PendingRequest>();
  private outstanding = 0;
  private nextNumber: number;
  /**
   * The highest write number submitted by this coord. It is the basis for the next one if the
   * client does not number its writes.
   */
  private lastNumber = 0;
  /** The read that is waiting for its read index or for the scheduler. */
  private waitingRead: PendingRequest | undefined;
  private ended = false;
  private hasMissedEvents = false;

  constructor(quorum: Quorum, options: OwnedSessionOptions) {
    this.quorum = quorum;
    this.options = options;
    this.id = options.id;
    this.nextNumber = options.number + 1;
  }

  get isEnded(): boolean {
    return this.ended;
  }

  /** Throws BAD_REQUEST, TOO_MANY_REQUESTS. */
  add(task: SessionTask, nowMs: number): void {
    const number = task.write?.number;
    if (task.write !== undefined) this.checkNumber(number);
    if (
      this.outstanding + this.queue.length + this.outOfOrder.length >=
      limits.sessionOutstanding
    ) {
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `the session already has ${limits.sessionOutstanding} pending requests`,
      );
    }
    if (this.isOutOfOrder(number)) {
      this.outOfOrder.push({ task, sinceMs: nowMs });
      return;
    }
    this.enqueue(task);
    this.releaseOutOfOrder();
    this.advance();
  }

  /** Returns the in-flight write with this number, so that a duplicate can share its reply. */
  findInFlight(number: number | undefined): PendingRequest | undefined {
    const earlier = number === undefined ? undefined : this.submitted.get(number);
    return earlier?.isAnswered === false ? earlier : undefined;
  }

  /** Drops expired requests, and fails writes that have waited too long for a gap to close. */
  sweep(nowMs: number): void {
    // The read has timed out, for example without a leader. It must not block the session any
    // longer.
    if (this.waitingRead?.isAnswered === true) this.waitingRead = undefined;
    const waiting = this.outOfOrder;
    if (waiting.length === 0) {
      this.advance();
      return;
    }
    this.outOfOrder = [];
    for (const entry of waiting) {
      if (entry.task.request.isAnswered) continue;
      if (entry.task.write !== undefined && entry.sinceMs + GAP_TIMEOUT_MS <= nowMs) {
        entry.task.request.fail(
          new MesozooError(
            'SEQUENCE_GAP',
            `received write ${entry.task.write.number} before write ${this.nextNumber}; send that one first`,
          ),
        );
      } else {
        this.outOfOrder.push(entry);
      }
    }
    this.releaseOutOfOrder();
    this.advance();
  }

  /**
   * Fails all requests that have not been submitted, because this coord no longer owns the session.
   */
  end(error: MesozooError): void {
    this.ended = true;
    for (const { request } of this.queue) request.fail(error);
    for (const { task } of this.outOfOrder) task.request.fail(error);
    this.waitingRead?.fail(error);
    this.waitingRead = undefined;
    this.queue = [];
    this.outOfOrder = [];
  }

  /**
   * Records that watches may have missed events. In-flight writes then fail, because their replies
   * could show a change before its event. The client gets the cached replies when it resends the
   * writes after attaching again.
   */
  markEventsMissed(): void {
    this.hasMissedEvents = true;
  }

  private checkNumber(number: number | undefined): void {
    if (this.options.clientNumbered && number === undefined) {
      throw new MesozooError(
        'BAD_REQUEST',
        'the field "number" is missing; every write needs one in a session that was opened with numbered',
      );
    }
    if (!this.options.clientNumbered && number !== undefined) {
      throw new MesozooError(
        'BAD_REQUEST',
        'the field "number" is only allowed in a session that was opened with numbered',
      );
    }
  }

  /**
   * A request without a number, such as a read, must not overtake a write that arrived before it.
   * So it waits whenever any request does.
   */
  private isOutOfOrder(number: number | undefined): boolean {
    if (number !== undefined) return number > this.nextNumber;
    return this.outOfOrder.length > 0;
  }

  private enqueue(task: SessionTask): void {
    this.queue.push(task);
    if (task.write?.number === this.nextNumber) this.nextNumber += 1;
  }

  private releaseOutOfOrder(): void {
    for (let found = true; found;) {
      const index = this.outOfOrder.findIndex(({ task }, position) =>
        task.write?.number === undefined ? position === 0 : task.write.number <= this.nextNumber,
      );
      found = index !== -1;
      if (found) this.enqueue(this.outOfOrder.splice(index, 1)[0]!.task);
    }
  }

  /** Executes queued requests as far as the ordering rules allow. */
  private advance(): void {
    while (!this.ended && this.waitingRead === undefined) {
      const task = this.queue[0];
      if (task === undefined) return;
      // The request has reached its deadline while it waited in the queue.
      if (task.request.isAnswered) {
        this.queue.shift();
        this.handleSkipped(task, 'it timed out');
        continue;
      }
      const isWrite = task.write !== undefined || task.isClose === true;
      if (!isWrite && this.outstanding > 0) return;
      this.queue.shift();
      if (isWrite) this.submit(task);
      else if (task.linearizable === true) this.awaitReadIndex(task);
      else this.executeRead(task);
    }
  }

  private awaitReadIndex(task: SessionTask): void {
    this.waitingRead = task.request;
    this.quorum.readIndex(() => this.resumeRead(task));
  }

  private executeRead(task: SessionTask): void {
    if (task.read?.() !== false) return;
    this.waitingRead = task.request;
    this.quorum.scheduler.whenAvailable(() => this.resumeRead(task));
  }

  private resumeRead(task: SessionTask): void {
    // The read has timed out or the session has ended, and another read may be waiting by now.
    if (this.waitingRead !== task.request) return;
    this.waitingRead = undefined;
    if (!task.request.isAnswered) this.executeRead(task);
    this.advance();
  }

  private submit(task: SessionTask): void {
    const { id, incarnation, identities } = this.options;
    const number = this.assignNumber(task);
    const body = task.write?.operation ?? ({ kind: 'closeSession', expired: false } as const);
    try {
      this.quorum.submit({ session: id, incarnation, number, identities, body }, (result, zxid) => {
        this.outstanding -= 1;
        if (this.submitted.get(number) === task.request) this.submitted.delete(number);
        if (this.hasMissedEvents)
          task.request.fail(new MesozooError('CONNECTION_LOST', SNAPSHOT_INSTALLED));
        else task.onApplied?.(result, zxid);
        this.advance();
      });
    } catch (error) {
      // The quorum has refused to take the write, for example because too many are waiting.
      if (!(error instanceof MesozooError)) throw error;
      task.request.fail(error);
      this.handleSkipped(task, error.code);
      return;
    }
    this.lastNumber = Math.max(this.lastNumber, number);
    this.outstanding += 1;
    task.request.isSubmitted = true;
    if (number > 0) this.submitted.set(number, task.request);
  }
  private assignNumber(task: SessionTask): number {
    // A close has no write number.
    if (task.write === undefined) return 0;
    return task.write.number ?? this.lastNumber + 1;
  }

  /**
   * Handles a numbered write that was not submitted. The client has to resend it, so later writes
   * must not overtake it.
   */
  private handleSkipped(task: SessionTask, reason: string): void {
    const number = task.write?.number;
    if (number === undefined || number >= this.nextNumber || task.request.isSubmitted) return;
    // A duplicate of a write that this or an earlier owner has submitted.
    if (number <= Math.max(this.lastNumber, this.options.number)) return;
    // We expect this number again. The writes that are queued behind it fail, and the client
    // resends them in order.
    this.nextNumber = number;
    const behind = this.queue.filter((later) => (later.write?.number ?? 0) > number);
    this.queue = this.queue.filter((later) => !behind.includes(later));
    for (const { request } of behind) {
      request.fail(
        new MesozooError('SEQUENCE_GAP', `the earlier write ${number} was not applied: ${reason}`),
      );
    }
  }
}
