/**
 * Group commit for the leading master: the changes of each turn become one multi (or several, if
 * they exceed the limits). Multis are sent in order and pipelined.
 *
 * Each multi includes a check of the candidate znode. This fences the leader: nothing is written
 * after its session has ended. External effects (replies, events, agent messages) are registered
 * with `afterCommit` and run once all earlier changes are committed. A failed or uncertain write
 * ends the leadership: `onFailure` is called once, and no further effect runs.
 *
 * Each multi also increments the version of one znode, and expects the version that its predecessor
 * leaves. So whoever rejects a multi, and for whatever reason, the one behind it fails too.
 */

import type { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { BATCHED_MULTI_BYTES } from '#protocol/nats/payload-sizes.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { CoordClient } from '../../client/contract.ts';
import type { DependentWriter, Write, WriteGroup } from '../../client/system/bundled-framework.ts';
import { Durations } from '../../shared/durations.ts';

interface InFlightMulti {
  readonly effects: (() => void)[];
  isCommitted: boolean;
}

interface Batch {
  readonly multis: Iterator<Write[]>;
  readonly effects: (() => void)[];
}

/**
 * Pipeline depth: one multi is being committed while the other is in transit. Further changes
 * accumulate into fewer, larger multis. In `npm run bench -- general --only tasks` on a busy host,
 * a depth of eight gave no more throughput and a higher median latency.
 */
const IN_FLIGHT_MAX = 2;
/**
 * A batch with fewer effects waits for the multi in flight, because a small multi costs the quorum
 * almost as much as a full one.
 */
const PIPELINING_EFFECTS_MIN = 200;
/** Estimated size of an operation's framing and ACL, in addition to its path and data. */
const OPERATION_OVERHEAD_BYTES = 256;
/** Its version chains the multis. Every release has this znode, and none reads or watches its data. */
const CHAIN_PATH = treePaths.frameworks;
/** The check of the candidate, and the write to `CHAIN_PATH`. */
const GUARD_OPERATIONS = 2;

export class WriteBatcher {
  private readonly client: CoordClient;
  private readonly candidate: string;
  private readonly onFailure: (error: MesozooError) => void;
  /** Multis in flight, in the order of sending. */
  private readonly inFlight: InFlightMulti[] = [];
  /** Batches whose multis have not all been sent. */
  private readonly batches: Batch[] = [];
  /** Effects of the batch that is being collected. */
  private pendingEffects: (() => void)[] = [];
  private readonly dependentWriters: DependentWriter[] = [];
  private hasFailed = false;
  /**
   * The version of `CHAIN_PATH` after the multis in flight. It is negative before the first reply
   * and after an overflow. No request can expect such a version, so multis are then not pipelined.
   */
  private chainVersion = -1;
  /** Committed multis and operations. */
  readonly counts = { multis: 0, operations: 0 };
  /** Commit latencies. */
  readonly durations = new Durations();
  private readonly nowMs: () => number;
  private readonly operationsMax: number;

  constructor(
    client: CoordClient,
    candidate: string,
    onFailure: (error: MesozooError) => void,
    nowMs = () => 0,
    operationsMax: number = limits.multiOperations,
  ) {
    this.operationsMax = operationsMax;
    this.nowMs = nowMs;
    this.client = client;
    this.candidate = candidate;
    this.onFailure = onFailure;
  }

  /**
   * Runs the effect once all earlier changes are committed; never, if the leadership ends first.
   */
  afterCommit(effect: () => void): void {
    this.pendingEffects.push(effect);
  }

  /** Calls `writer` when the last multi of a batch has been sent, without waiting for its commit. */
  afterSend(writer: DependentWriter): void {
    this.dependentWriters.push(writer);
  }

  /** Whether a batch can be sent now. If not, changes continue to accumulate. */
  canSend(): boolean {
    const inFlightMax = this.pendingEffects.length < PIPELINING_EFFECTS_MIN ? 1 : this.depth;
    return this.batches.length === 0 && this.inFlight.length < inFlightMax;
  }

  /** Returns the number of waiting effects, which is used for backpressure on requests. */
  backlog(): number {
    let count = this.pendingEffects.length;
    for (const batch of this.batches) count += batch.effects.length;
    for (const multi of this.inFlight) count += multi.effects.length;
    return count;
  }

  /**
   * Sends a turn's changes. The effects collected so far run after the last group is committed.
   * Groups are serialized lazily, so a znode may include later changes whose own effects run later.
   */
  send(groups: Iterable<WriteGroup>): void {
    this.batches.push({
      multis: splitIntoMultis(groups, this.operationsMax),
      effects: this.pendingEffects,
    });
    this.pendingEffects = [];
    this.sendPending();
  }

  private get depth(): number {
    return this.chainVersion < 0 ? 1 : IN_FLIGHT_MAX;
  }

  private sendPending(): void {
    while (this.batches.length > 0 && this.inFlight.length < this.depth) {
      const { multis, effects } = this.batches[0]!;
      const next = multis.next();
      if (!next.done) {
        this.sendMulti(next.value);
        continue;
      }
      this.batches.shift();
      const last = this.inFlight.at(-1);
      // Nothing is in flight if the turn has changed nothing, or its multis are committed already.
      if (last === undefined) run(effects);
      else for (const effect of effects) last.effects.push(effect);
      for (const writer of this.dependentWriters.splice(0)) writer(this.buildGuards('check'));
    }
  }

  private buildGuards(op: 'check' | 'set'): Write[] {
    return [
      { op: 'check', path: this.candidate, version: -1 },
      { op, path: CHAIN_PATH, version: Math.max(-1, this.chainVersion) },
    ];
  }

  private sendMulti(operations: readonly Write[]): void {
    const multi: InFlightMulti = { effects: [], isCommitted: false };
    this.inFlight.push(multi);
    const guards = this.buildGuards('set');
    const version = this.chainVersion;
    if (version >= 0) this.chainVersion = (version + 1) | 0;
    const sentMs = this.nowMs();
    this.client.request('multi', { operations: [...guards, ...operations] }, (answer) => {
      if (this.hasFailed) return;
      if (!answer.ok) {
        this.hasFailed = true;
        this.onFailure(answer.error);
        return;
      }
      multi.isCommitted = true;
      const [, linked] = answer.value.results;
      if (version < 0 && linked?.op === 'set') this.chainVersion = linked.stat.version;
      this.durations.add(this.nowMs() - sentMs);
      this.counts.multis += 1;
      this.counts.operations += operations.length;
      this.runCommittedEffects();
    });
  }

  /** Runs effects in the order of the writes, even if replies arrive out of order. */
  private runCommittedEffects(): void {
    while (this.inFlight[0]?.isCommitted === true) run(this.inFlight.shift()!.effects);
    this.sendPending();
  }
}

function run(effects: readonly (() => void)[]): void {
  for (const effect of effects) effect();
}

/**
 * Splits writes into multis within the size limits, never inside a group. Leaves room for the
 * guard operations, and for `reserved`. `weigh` says for how many operations a group counts.
 */
export function* splitIntoMultis(
  groups: Iterable<WriteGroup>,
  multiOperationsMax: number = limits.multiOperations,
  reserved = { operations: 0, bytes: 0 },
  weigh = (group: WriteGroup) => group.length,
): Generator<Write[]> {
  const operationsMax = multiOperationsMax - GUARD_OPERATIONS - reserved.operations;
  let operations: Write[] = [];
  let bytes = 0;
  let count = 0;
  for (const group of groups) {
    const size = group.reduce((sum, write) => sum + estimateSize(write), 0);
    const weight = weigh(group);
    const tooMany = count + weight > operationsMax;
    if (operations.length > 0 && (tooMany || bytes + size > BATCHED_MULTI_BYTES - reserved.bytes)) {
      yield operations;
      operations = [];
      bytes = count = 0;
    }
    operations.push(...group);
    bytes += size;
    count += weight;
  }
  if (operations.length > 0) yield operations;
}

function estimateSize(write: Write): number {
  const data = 'data' in write ? Buffer.byteLength(write.data ?? '') : 0;
  return Buffer.byteLength(write.path) + data + OPERATION_OVERHEAD_BYTES;
}
