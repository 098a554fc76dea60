/**
 * Forwarding of operations from the session owner (`Outbox`) to the leader (inbox.ts).
 *
 * The owner keeps each operation until it has applied it. For each new leader it starts a new
 * numbered stream with all operations in flight. The leader accepts a stream strictly in order and
 * buffers nothing: after a gap it drops the message and requests a resend. So under one leader a
 * session's writes reach the log in order, and a leader change can at most duplicate operations,
 * which the state machine detects by their numbers and tags.
 *
 * The session owner is the coord that a client's session is attached to. A tag is the number by
 * which that coord recognizes its own operation when the log applies it.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { Ballot, MemberId, SessionId, Zxid } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { ENTRY_HEADROOM_BYTES } from '#protocol/nats/payload-sizes.ts';
import { hasReserve, type Operation, type OperationResult } from '#protocol/znodes/operations.ts';
import type { Forward, Resend } from '../peers/peer-messages.ts';
import { encodeTagged } from '../znodes/codec/operation-codec.ts';
import { encodeFrames } from '../znodes/codec/operation-frames.ts';
import { InFlightTable } from './in-flight-table.ts';

/** Called once with the result, or never if the member stops first. */
export type OperationDone = (result: OperationResult, zxid: Zxid) => void;

export interface PendingOperation {
  readonly tag: number;
  readonly session: SessionId;
  readonly number: number;
  readonly bytes: Uint8Array;
  readonly done: OperationDone;
  /** Sequence number in the current stream; 0 until it is sent. */
  lastSequence: number;
}

/** Clients can keep the queue full. The cluster's servers and its operators may then exceed it. */
const RESERVE_FACTOR = 1.25;

/** The session owner's operations in flight. */
export class Outbox {
  private readonly member: MemberId;
  private readonly streamPrefix: string;
  private readonly messageBytesMax: number;
  private readonly inFlight: InFlightTable<PendingOperation>;
  private streamCount = 0;
  /** The ballot of the current stream. Undefined until this process has first known a leader. */
  private ballot: Ballot | undefined;
  private lastSequence = 0;
  private lastSequenceSent = 0;
  /** Operations not yet sent in the current stream, in order. */
  private unsent: PendingOperation[] = [];
  private bytesInFlight = 0;

  constructor(
    member: MemberId,
    runId: string,
    firstTag: number,
    messageBytesMax: number = limits.quorumMessageBytes,
  ) {
    this.member = member;
    this.messageBytesMax = messageBytesMax;
    this.streamPrefix = `${member}-${runId}`;
    this.inFlight = new InFlightTable(firstTag);
  }

  get size(): number {
    return this.inFlight.size;
  }

  has(tag: number): boolean {
    return this.inFlight.get(tag) !== undefined;
  }

  /** `factor` raises both limits. */
  isFull(factor = 1): boolean {
    return (
      this.inFlight.size >= factor * limits.operationsWaiting ||
      this.bytesInFlight >= factor * limits.waitingBytes
    );
  }

  /** Throws TOO_MANY_REQUESTS, PAYLOAD_TOO_LARGE. */
  submit(operation: Omit<Operation, 'tag'>, done: OperationDone): void {
    this.assertCapacity(operation);
    const tag = this.takeTag();
    const bytes = encodeTagged(operation, tag);
    assertSize(bytes, limits.multiBytes);
    this.addEncoded(operation, tag, bytes, done);
  }

  /**
   * Like `submit`, but splits a write that exceeds the limits of one operation into parts. Returns
   * how many write numbers it has used.
   */
  submitInParts(write: Omit<Operation, 'tag'>, done: OperationDone): number {
    this.assertCapacity(write);
    const firstTag = this.takeTag();
    const bytes = encodeTagged(write, firstTag);
    if (bytes.length <= this.operationBytesMax && !exceedsApplyLimits(write.body)) {
      this.addEncoded(write, firstTag, bytes, done);
      return 1;
    }
    assertSize(bytes, limits.largeOperationBytes);
    const partBytes = Math.floor(this.operationBytesMax / 2);
    const count = Math.ceil(bytes.length / partBytes);
    for (let index = 0; index < count; index++) {
      const isLast = index === count - 1;
      const piece = bytes.subarray(index * partBytes, (index + 1) * partBytes);
      const body = { kind: 'part', bytes: piece, isLast } as const;
      const part = { ...write, number: write.number + index, identities: [], body };
      const tag = this.takeTag();
      // Whatever makes one part fail, such as the end of the session, makes the last one fail too.
      this.addEncoded(part, tag, encodeTagged(part, tag), isLast ? done : () => undefined);
    }
    return count;
  }

  private get operationBytesMax(): number {
    return Math.min(limits.multiBytes, this.messageBytesMax - ENTRY_HEADROOM_BYTES);
  }

  private assertCapacity({ identities }: Pick<Operation, 'identities'>): void {
    if (!this.isFull()) return;
    // `hasReserve` holds for the identities of the cluster's servers and of operators.
    if (identities.some(hasReserve) && !this.isFull(RESERVE_FACTOR)) return;
    throw new MesozooError(
      'TOO_MANY_REQUESTS',
      `${this.size} operations are already waiting for the quorum at this member; retry later`,
    );
  }

  private addEncoded(
    { session, number }: Omit<Operation, 'tag'>,
    tag: number,
    bytes: Uint8Array,
    done: OperationDone,
  ): void {
    this.add({ tag, session, number, bytes, done, lastSequence: 0 });
  }

  /** Returns a tag that no operation in flight has. */
  takeTag(): number {
    return this.inFlight.takeTag();
  }

  add(pending: PendingOperation): void {
    this.inFlight.add(pending);
    this.bytesInFlight += pending.bytes.length;
    this.unsent.push(pending);
  }

  /**
   * Removes an applied operation. Returns undefined if it is another member's or was already
   * completed.
   */
  complete(tag: number, session: SessionId, number: number): PendingOperation | undefined {
    const pending = this.inFlight.get(tag);
    if (pending === undefined || pending.session !== session || pending.number !== number) {
      return undefined;
    }
    this.inFlight.delete(pending);
    this.bytesInFlight -= pending.bytes.length;
    return pending;
  }

  /** Whether an earlier write of the same session is also in flight. */
  hasEarlier(tag: number): boolean {
    const pending = this.inFlight.get(tag);
    if (pending === undefined) return false;
    return this.inFlight.someOlder(pending, ({ session }) => session === pending.session);
  }

  /**
   * Starts a new stream, after a leader change or a snapshot install. All operations in flight are
   * resent in order.
   */
  beginStream(ballot: Ballot): void {
    this.ballot = ballot;
    this.streamCount += 1;
    this.lastSequence = 0;
    this.lastSequenceSent = 0;
    this.unsent = this.inFlight.oldestFirst();
    for (const pending of this.unsent) pending.lastSequence = 0;
  }

  get unsentCount(): number {
    return this.unsent.length;
  }

  /** Returns the unsent operations as messages within the size limit. */
  takeForwards(): Forward[] {
    const batch = this.unsent;
    this.unsent = [];
    // After a leader change, the new leader may have recovered an operation from the old one, and
    // we may have applied it since it was queued for resending.
    const live = batch.filter((pending) => this.inFlight.get(pending.tag) === pending);
    for (const pending of live) {
      this.lastSequence += 1;
      pending.lastSequence = this.lastSequence;
    }
    return this.splitIntoMessages(live, this.lastSequenceSent);
  }

  /** Returns the operations that the leader has not received. */
  resend(request: Resend): Forward[] {
    // The request is about an earlier stream. The current one has started with all operations.
    if (request.stream !== this.stream) return [];
    const missing = this.inFlight
      .oldestFirst()
      .filter(({ lastSequence: sequence }) => sequence > request.receivedUpTo);
    return this.splitIntoMessages(missing, request.receivedUpTo);
  }

  /**
   * Returns an empty forward, which makes the leader request a resend if it is missing the end of
   * the stream.
   */
  probe(): Forward | undefined {
    if (this.inFlight.size === 0 || this.ballot === undefined) return undefined;
    return this.forward(this.lastSequenceSent, []);
  }

  private get stream(): string {
    return `${this.streamPrefix}-${this.streamCount}`;
  }

  private splitIntoMessages(operations: readonly PendingOperation[], after: number): Forward[] {
    const messages: Forward[] = [];
    let before = after;
    let group: PendingOperation[] = [];
    let bytes = 0;
    const close = () => {
      const last = group[group.length - 1];
      if (last === undefined) return;
      messages.push(this.forward(before, group));
      before = last.lastSequence;
      group = [];
      bytes = 0;
    };
    for (const pending of operations) {
      const size = pending.bytes.length + FRAMING_BYTES;
      if (bytes + size > this.messageBytesMax || group.length >= limits.batchOperations) {
        close();
      }
      group.push(pending);
      bytes += size;
    }
    close();
    if (before > this.lastSequenceSent) this.lastSequenceSent = before;
    return messages;
  }

  private forward(after: number, group: readonly PendingOperation[]): Forward {
    return {
      type: 'forward',
      from: this.member,
      stream: this.stream,
      ballot: this.ballot!,
      after,
      runs: encodeRuns(group),
      operations: encodeFrames(group.map(({ bytes }) => bytes)),
    };
  }
}

function assertSize({ length }: Uint8Array, bytesMax: number): void {
  if (length <= bytesMax) return;
  throw new MesozooError(
    'PAYLOAD_TOO_LARGE',
    `the operation has ${length} bytes; the limit is ${bytesMax}`,
  );
}

/** Whether the state machine accepts the write only in parts, although it may fit into a message. */
function exceedsApplyLimits(body: Operation['body']): boolean {
  if (body.kind !== 'multi')
    return 'data' in body && (body.data?.length ?? 0) > limits.znodeDataBytes;
  return (
    body.operations.length > limits.tcpMultiOperations || body.operations.some(exceedsApplyLimits)
  );
}

/** Encodes sequence numbers as pairs of first number and count. */
function encodeRuns(group: readonly PendingOperation[]): number[] {
  const runs: number[] = [];
  let next = 0;
  for (const { lastSequence: sequence } of group) {
    if (sequence !== next || runs.length === 0) runs.push(sequence, 0);
    runs[runs.length - 1]! += 1;
    next = sequence + 1;
  }
  return runs;
}

/** Overhead of one operation in a message: sequence number and length. */
const FRAMING_BYTES = 16;
