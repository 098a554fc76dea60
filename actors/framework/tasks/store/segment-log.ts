/**
 * Stores the calls in the tree, as a log of *segments*: numbered znodes, each with the rows of many
 * calls (docs/design/calls.md#segments). A later row replaces an earlier one.
 *
 * Only the oldest segment is ever deleted, so a row is gone before the removal that cancels it.
 */

import type { Write, WriteGroup } from '#actors/client/system/bundled-framework.ts';
import type { Random } from '#actors/ports/actor.ts';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { limits } from '#protocol/core/limits.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { CallEncoder } from '../model/call-codec.ts';
import type { Call } from '../model/calls.ts';
import type { Segment, Task } from '../model/task.ts';

/** A segment ends after this many characters. With the largest row, it still fits into a message. */
const SEGMENT_LENGTH = 128 * 1024;
/** A znode costs every coord, and a new leader, about as much as this many characters of rows. */
const SEGMENT_OVERHEAD_LENGTH = 4096;
/** What a call may take besides its full row, before the log counts as wasteful. */
const CALL_ALLOWANCE_LENGTH = 1500;
const FULL_ROW_ALLOWANCE = 1.5;
const DELETIONS_PER_TURN = 2000;

export interface SegmentLogDeps {
  readonly seal: Seal;
  readonly random: Random;
  /** More than a segment's overhead, or the rewriting would never end. */
  readonly wasteLengthMax: number;
  readonly getByNumber: (number: number) => Task | undefined;
}

export class SegmentLog {
  /** The sum of the calls' `endedLength`. */
  endedLength = 0;
  private readonly deps: SegmentLogDeps;
  /** Oldest first. */
  private readonly segments: Segment[] = [];
  private nextSerial = 0;
  private firstSerialOfTurn = 0;
  private hasRoot = false;
  /** The sum of the segments' lengths. */
  private length = 0;
  /** What the stored calls are allowed of it. */
  private allowedLength = 0;
  /** The characters written since the last cleaning, which must keep up with them. */
  private writtenLength = 0;

  constructor(deps: SegmentLogDeps) {
    this.deps = deps;
  }

  /** Call once, with the segments of the tree in their order, and with all their calls placed. */
  restore(segments: readonly Segment[], nextSerial: number | undefined): void {
    for (const segment of segments) this.append(segment);
    this.hasRoot = nextSerial !== undefined;
    this.nextSerial = nextSerial ?? 0;
  }

  /** Records that this segment has the latest full row of the call. */
  place(task: Call, segment: Segment, storedLength: number): void {
    this.release(task);
    task.call.segment = segment;
    task.call.storedLength = storedLength;
    segment.numbers.push(task.order);
    segment.neededRows += 1;
    this.allowedLength += getAllowance(task);
    this.countEnded(task, storedLength);
  }

  /** Encodes the calls now, in this order. The result must be written in the order of the calls. */
  write(tasks: readonly Call[], acl: AclEntry[], isFull = false): WriteGroup[] {
    const groups: WriteGroup[] = [];
    for (let next = 0; next < tasks.length;) {
      const segment = createSegment(this.nextSerial);
      const encoder = new CallEncoder();
      for (let rows = 0; next < tasks.length; next++, rows++) {
        const task = tasks[next]!;
        const isFilled = encoder.length >= SEGMENT_LENGTH || rows >= limits.callsPerRequest;
        if (isFilled && !(task.call.continuesRequest && task.call.segment === undefined)) break;
        if (!isFull && task.call.segment !== undefined)
          this.countEnded(task, encoder.addRow(task, false) + (task.call.input?.length ?? 0));
        else this.place(task, segment, encoder.addRow(task, true));
      }
      groups.push(this.finish(segment, encoder, acl));
    }
    return groups;
  }

  /** Returns the writes that remove archived calls. Commit them together with their accounting. */
  remove(tasks: readonly Call[], acl: AclEntry[]): Write[] {
    if (tasks.length === 0) return [];
    for (const task of tasks) this.release(task);
    const encoder = new CallEncoder();
    encoder.addRemoval(tasks.map(({ order }) => order));
    return this.finish(createSegment(this.nextSerial), encoder, acl);
  }

  /**
   * Deletes the segments that no call needs. While the log is wasteful, it first rewrites the calls
   * of the oldest: one that waits for a year would keep them all. Call it after a turn's `write`s
   * and `remove`s.
   */
  clean(acl: AclEntry[]): WriteGroup[] {
    const survivors: Call[] = [];
    let budget = SEGMENT_LENGTH + 2 * this.writtenLength;
    let count = 0;
    for (const segment of this.segments) {
      if (count === DELETIONS_PER_TURN) break;
      if (segment.neededRows > 0) {
        const isWasteful = this.length > this.allowedLength + this.deps.wasteLengthMax;
        // A receipt is committed with the segment that has its call at the end of this turn.
        if (!isWasteful || budget <= 0 || segment.serial >= this.firstSerialOfTurn) break;
        for (const task of this.listNeeded(segment)) {
          survivors.push(task);
          budget -= task.call.storedLength;
        }
      }
      this.length -= segment.length + SEGMENT_OVERHEAD_LENGTH;
      count += 1;
    }
    const deleted = this.segments.splice(0, count);
    const rewritten = this.write(survivors, acl, true);
    this.writtenLength = 0;
    this.firstSerialOfTurn = this.nextSerial;
    const deletions = deleted.map(
      ({ serial }): WriteGroup => [{ op: 'delete', path: treePaths.callSegment(serial) }],
    );
    return [...rewritten, ...deletions];
  }

  private *listNeeded(segment: Segment): Generator<Call> {
    for (const number of segment.numbers) {
      const task = this.deps.getByNumber(number);
      if (task?.call?.segment === segment) yield task as Call;
    }
  }

  private release(task: Call): void {
    const { segment } = task.call;
    if (segment === undefined) return;
    segment.neededRows -= 1;
    task.call.segment = undefined;
    this.allowedLength -= getAllowance(task);
    this.countEnded(task, 0);
  }

  private countEnded({ call, chart }: Call, length: number): void {
    const endedLength = chart.isFinal ? length : 0;
    this.endedLength += endedLength - (call.endedLength ?? 0);
    call.endedLength = endedLength;
  }

  private finish(segment: Segment, encoder: CallEncoder, acl: AclEntry[]): Write[] {
    const { seal, random } = this.deps;
    const writes: Write[] = [];
    if (!this.hasRoot) writes.push({ op: 'create', path: treePaths.calls, data: '', acl });
    this.hasRoot = true;
    this.nextSerial += 1;
    segment.length = encoder.length;
    this.writtenLength += encoder.length;
    this.append(segment);
    const path = treePaths.callSegment(segment.serial);
    writes.push({ op: 'create', path, data: encoder.finish(seal, random), acl });
    return writes;
  }

  private append(segment: Segment): void {
    this.segments.push(segment);
    this.length += segment.length + SEGMENT_OVERHEAD_LENGTH;
  }
}

export function createSegment(serial: number): Segment {
  return { serial, length: 0, numbers: [], neededRows: 0 };
}

/** It exceeds what a rewritten call takes, so the rewriting ends. */
function getAllowance({ call }: Call): number {
  return Math.ceil(FULL_ROW_ALLOWANCE * call.storedLength) + CALL_ALLOWANCE_LENGTH;
}
