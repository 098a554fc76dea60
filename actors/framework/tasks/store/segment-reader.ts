/** Rebuilds the calls from the segments that earlier leaders have written. */

import type { TreeReader } from '#actors/client/tree-reader.ts';
import type { Seal } from '#actors/shared/auth/seal.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { SEGMENT_NAME, treePaths } from '#protocol/znodes/paths.ts';
import { type DecodedCalls, decodeCalls, restoreCall } from '../model/call-codec.ts';
import type { Call } from '../model/calls.ts';
import { holdAfterRestore } from '../model/held-state.ts';
import type { Segment } from '../model/task.ts';
import type { TaskStateNode } from '../model/task-codec.ts';
import { createSegment, type SegmentLog } from './segment-log.ts';

/** The latest state of a call whose full row has not been read yet. */
interface Latest {
  readonly state: TaskStateNode;
  /** A later row may have been lost. */
  readonly isInDoubt: boolean;
}

export class SegmentReader {
  private readonly seal: Seal;
  private readonly log: SegmentLog;
  private readonly stored: { readonly serial: number; readonly data: Uint8Array }[] = [];
  private skip: TreeReader['skip'] = () => undefined;
  private hasRoot = false;

  constructor(seal: Seal, log: SegmentLog) {
    this.seal = seal;
    this.log = log;
  }

  recover(reader: TreeReader): void {
    this.skip = (...args) => reader.skip(...args);
    const read = (name: string) => {
      const path = `${treePaths.calls}/${name}`;
      if (!SEGMENT_NAME.test(name)) reader.skip(path, 'its name is not that of a segment');
      else reader.get(path, (data) => data && this.stored.push({ serial: Number(name), data }));
    };
    reader.get(treePaths.calls, (data) => {
      this.hasRoot = data !== undefined;
      if (this.hasRoot) reader.children(treePaths.calls, read);
    });
  }

  /**
   * Returns the calls, in no order, and gives the log its segments. It reads the newest segment
   * first, so that it builds no call twice.
   */
  *replay(nowMs: number): Steps<Call[]> {
    const stored = this.stored.splice(0).sort((a, b) => a.serial - b.serial);
    const nextSerial = (stored.at(-1)?.serial ?? -1) + 1;
    const calls: Call[] = [];
    const segments: Segment[] = [];
    const latest = new Map<number, Latest>();
    /** The calls that are built or removed, whose earlier rows do not count. */
    const decided = new Set<number>();
    let isInDoubt = false;
    for (let next = stored.pop(); next !== undefined; next = stored.pop()) {
      yield;
      const segment = createSegment(next.serial);
      // A restore leaves an empty segment in place of those that it has lost.
      const decoded = next.data.length === 0 ? undefined : this.decode(next.serial, next.data);
      // A damaged segment stays in the tree, for repair.
      if (decoded !== undefined || next.data.length === 0) segments.push(segment);
      if (decoded === undefined) {
        isInDoubt = true;
        continue;
      }
      for (const number of decoded.removed) decided.add(number);
      for (const [index, row] of decoded.rows.entries()) {
        const { number } = row;
        const length = decoded.lengths[index]!;
        segment.length += length;
        if (decided.has(number)) continue;
        const found = latest.get(number) ?? { state: row.state, isInDoubt };
        if (row.origin === undefined) {
          latest.set(number, found);
          continue;
        }
        latest.delete(number);
        decided.add(number);
        let call = restoreCall(decoded, row, found.state);
        const mayHaveRun = found.isInDoubt && !call.chart.isFinal;
        const held = mayHaveRun ? holdAfterRestore(call, found.state, nowMs) : undefined;
        if (held !== undefined) call = restoreCall(decoded, row, held);
        this.log.place(call, segment, length);
        calls.push(call);
      }
    }
    this.log.restore(segments.reverse(), this.hasRoot ? nextSerial : undefined);
    return calls;
  }

  private decode(serial: number, data: Uint8Array): DecodedCalls | undefined {
    try {
      return decodeCalls(data, this.seal);
    } catch (error) {
      this.skip(treePaths.callSegment(serial), error);
      return undefined;
    }
  }
}
