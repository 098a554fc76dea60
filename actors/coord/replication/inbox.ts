/**
 * The leader's side of forwarding (forwarding.ts).
 *
 * Each coord sends its clients' operations to the leader as a numbered stream. A probe is a forward
 * without operations, which a coord sends periodically while it has unanswered ones.
 */
import { limits } from '#protocol/core/limits.ts';
import { ENTRY_HEADROOM_BYTES } from '#protocol/nats/payload-sizes.ts';
import type { Forward } from '../peers/peer-messages.ts';
import {
  encodeFrames,
  type OperationFrames,
  splitFrames,
} from '../znodes/codec/operation-frames.ts';

/** Most streams tracked. The oldest belong to owners that have since restarted. */
const STREAMS_MAX = 256;

/** The leader's progress in each stream, and the operations waiting to be proposed. */
export class Inbox {
  private readonly receivedUpTo = new Map<string, number>();
  /** The position from which each stream's last resend was requested. */
  private readonly resendRequestedAt = new Map<string, number>();
  private queue: OperationFrames[] = [];
  private count = 0;
  private bytes = 0;
  private readonly batchBytesMax: number;

  constructor(messageBytesMax: number = limits.quorumMessageBytes) {
    this.batchBytesMax = Math.min(limits.batchBytes, messageBytesMax - ENTRY_HEADROOM_BYTES);
  }

  get size(): number {
    return this.count;
  }

  get byteLength(): number {
    return this.bytes;
  }

  /**
   * True when the coords together have forwarded operations faster than the leader can propose
   * them. `operationsWaiting` and `waitingBytes` limit the queue of one coord, which the cluster's
   * own servers may exceed by a quarter. The inbox holds twice the limits, so that one busy coord
   * cannot fill it and have the operations of the others dropped. The exact factor is not critical:
   * it bounds the leader's memory, and a coord resends what was dropped.
   */
  isFull(): boolean {
    return this.size >= 2 * limits.operationsWaiting || this.bytes >= 2 * limits.waitingBytes;
  }

  /** Called when leadership starts or ends. */
  clear(): void {
    this.receivedUpTo.clear();
    this.resendRequestedAt.clear();
    this.queue = [];
    this.count = 0;
    this.bytes = 0;
  }

  /**
   * Queues the new operations of a forward. If there is a gap before it, returns the position from
   * which the owner must resend; this happens once per gap and once per probe.
   */
  receive(forward: Forward): number | undefined {
    // We drop the message, and ask for no resend while there is no room. Once there is, the
    // sender's next forward or probe shows the gap.
    if (this.isFull()) return undefined;
    const received = this.receivedUpTo.get(forward.stream) ?? 0;
    if (forward.after > received) {
      const isProbe = forward.operations.count === 0;
      // After one lost message, every later one shows the same gap, and each request would make the
      // sender resend everything. So we ask once, and again only at a probe, in case the request
      // was lost.
      if (!isProbe && this.resendRequestedAt.get(forward.stream) === received) return undefined;
      this.resendRequestedAt.set(forward.stream, received);
      return received;
    }
    // A resend can overlap what we have. `runs` has pairs of first sequence number and count, and
    // the operations that we have already are at the start.
    let duplicates = 0;
    let last = received;
    for (let at = 0; at < forward.runs.length; at += 2) {
      const [first, length] = [forward.runs[at]!, forward.runs[at + 1]!];
      duplicates += Math.min(length, Math.max(0, received + 1 - first));
      last = Math.max(last, first + length - 1);
    }
    const [, more] = splitFrames(forward.operations, duplicates, Number.POSITIVE_INFINITY);
    if (more.count > 0) this.add(duplicates === 0 ? forward.operations : more);
    this.recordProgress(forward.stream, last);
    return undefined;
  }

  push(operation: Uint8Array): void {
    this.add(encodeFrames([operation]));
  }

  private add(frames: OperationFrames): void {
    this.queue.push(frames);
    this.count += frames.count;
    this.bytes += frames.bytes.length;
  }

  /** Removes and returns the oldest operations, as many as fit into one slot. */
  shiftBatch(): OperationFrames[] {
    const batch: OperationFrames[] = [];
    let [count, bytes] = [0, 0];
    for (let next = this.queue[0]; next !== undefined; next = this.queue[0]) {
      const fits =
        count + next.count <= limits.batchOperations &&
        bytes + next.bytes.length <= this.batchBytesMax;
      if (!fits && count > 0) break;
      const [first, rest] = splitFrames(next, limits.batchOperations, this.batchBytesMax);
      batch.push(first);
      count += first.count;
      bytes += first.bytes.length;
      if (rest.count === 0) this.queue.shift();
      else this.queue[0] = rest;
    }
    this.count -= count;
    this.bytes -= bytes;
    return batch;
  }

  private recordProgress(stream: string, last: number): void {
    this.receivedUpTo.delete(stream);
    this.receivedUpTo.set(stream, last);
    for (const oldest of this.receivedUpTo.keys()) {
      if (this.receivedUpTo.size <= STREAMS_MAX) break;
      this.receivedUpTo.delete(oldest);
      this.resendRequestedAt.delete(oldest);
    }
  }
}
