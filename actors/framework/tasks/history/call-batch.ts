/** Selects the ended calls to archive next, and encodes them as blocks. */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import { getTrustedClock } from '#actors/core/retention-clock.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import {
  BLOCK_CALLS,
  type EncodedBlock,
  encodeBlock,
  getRetentionMs,
} from '../blocks/block-codec.ts';
import type { Call } from '../model/calls.ts';
import { canArchive } from './retention.ts';

/** Removing this many from the tree takes one short turn. */
const BATCH_CALLS_MAX = 16 * BLOCK_CALLS;
/** In characters, before compression. */
const BATCH_LENGTH_MAX = 16 * 1024 * 1024;
/** A step takes about 5 ms. With less, the turns of a busy leader would end more calls than that. */
const STEP_LENGTH = 1024 * 1024;
const BLOCK_LENGTH_MIN = 16 * 1024;
/**
 * A block costs about as much as 30 calls, and a sync on every master. So fewer calls than this
 * wait for others, except in one batch for each interval, of which a few can be saved up.
 */
const WORTHWHILE_CALLS = 128;
const SMALL_BLOCKS_BURST = 5;

export interface DueCalls {
  /** Each has the calls of one owner and retention. */
  readonly groups: readonly (readonly Call[])[];
  readonly more: boolean;
}

export class CallSelector {
  /** The `endedLength` of the calls that were pinned at the last selection. */
  pinnedLength = 0;
  /** The monotonic time at which the whole burst is available again. */
  private restedAtMs = Number.NEGATIVE_INFINITY;

  select(ended: Iterable<Call>, nowMs: number, intervalMs: number): DueCalls {
    const byKey = new Map<string, Call[]>();
    let group: Call[] = [];
    let count = 0;
    this.pinnedLength = 0;
    for (const task of ended) {
      if (!canArchive(task)) {
        this.pinnedLength += task.call.endedLength ?? 0;
        continue;
      }
      const [first] = group;
      if (first?.owner !== task.owner || getRetentionMs(first) !== getRetentionMs(task))
        group = byKey.getOrInsertComputed(`${getRetentionMs(task)}/${task.owner}`, () => []);
      group.push(task);
      if (++count === BATCH_CALLS_MAX) break;
    }
    const all = [...byKey.values()];
    const large = all.filter(({ length }) => length >= WORTHWHILE_CALLS);
    const more = count === BATCH_CALLS_MAX;
    if (large.length === all.length) return { groups: all, more };
    if (this.restedAtMs - nowMs <= (SMALL_BLOCKS_BURST - 1) * intervalMs) {
      this.restedAtMs = Math.max(this.restedAtMs, nowMs) + intervalMs;
      return { groups: all, more };
    }
    // The small groups of many users must not take the room of the large ones.
    const isCrowded = more && large.reduce((sum, { length }) => sum + length, 0) < count / 2;
    return { groups: isCrowded ? all : large, more };
  }
}

/**
 * Encodes the blocks in steps, without the calls that are `excluded` by then. Stops early if the
 * calls are large, and then returns `more`.
 */
export function* encodeBlocks(
  { seal, ports }: Pick<BundledDeps, 'seal' | 'ports'>,
  groups: DueCalls['groups'],
  excluded: ReadonlySet<unknown>,
): Steps<{ readonly blocks: EncodedBlock[]; readonly more: boolean }> {
  const context = { seal, random: ports.random, nowMs: getTrustedClock(ports).stampMs() };
  const blocks: EncodedBlock[] = [];
  let [length, yieldAt] = [0, STEP_LENGTH];
  for (const group of groups) {
    let rest = group.toSorted((a, b) => a.order - b.order);
    for (;;) {
      if (excluded.size > 0) rest = rest.filter((task) => !excluded.has(task));
      if (rest.length === 0) break;
      if (length >= BATCH_LENGTH_MAX) return { blocks, more: true };
      const block = encodeBlock(rest, context);
      blocks.push(block);
      rest = rest.slice(block.calls.length);
      // A block takes time however small it is.
      length += Math.max(block.length, BLOCK_LENGTH_MIN);
      if (length < yieldAt) continue;
      yieldAt = length + STEP_LENGTH;
      yield;
    }
  }
  return { blocks, more: false };
}
