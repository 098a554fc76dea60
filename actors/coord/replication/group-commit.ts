/**
 * Group commit: decides when the leader proposes the waiting operations as one slot
 * (docs/design/storage.md#group-commit).
 *
 * Each slot costs every member a sync and several messages, however little it holds. With few
 * writers, operations are proposed at once. Many concurrent writers, each writing again as soon as
 * it gets its reply, would fragment into small slots that wait for each other's syncs, so the
 * leader lingers briefly until most of them have written again.
 */
import { assert } from '#protocol/core/errors.ts';
import type { Ballot } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Clock, Timer } from '../../ports/actor.ts';
import type { CoordLimits } from '../config/limits.ts';
import type { CoordTiming } from '../config/timing.ts';
import type { Paxos } from '../paxos/model/contract.ts';
import { encodeFramedEntry } from '../znodes/codec/entry-codec.ts';
import type { Inbox } from './inbox.ts';

/**
 * The number of concurrent writers is the minimum of this many samples, so a single burst delays no
 * write.
 */
const SAMPLES_KEPT = 4;
/** Wait for 95 % of the recent writers: some are slow, and some have stopped writing. */
const AWAITED_WRITERS_SHARE = 0.95;

export interface GroupCommitDeps {
  readonly paxos: Pick<Paxos, 'freeSlots' | 'propose'>;
  readonly inbox: Inbox;
  readonly clock: Clock;
  readonly coordLimits: CoordLimits;
  readonly timing: CoordTiming;
}

export class GroupCommit {
  private readonly deps: GroupCommitDeps;
  /**
   * Operations in each slot in flight, oldest first. Slots proposed elsewhere only keep these
   * counted slightly longer.
   */
  private inFlightSizes: number[] = [];
  /**
   * Operations in flight, sampled when slots were decided. Queued operations are not counted: with
   * writers that pipeline, lingering would increase the number that is waited for.
   */
  private readonly writerSamples = new Array<number>(SAMPLES_KEPT).fill(0);
  private linger: Timer | 'elapsed' | undefined;

  constructor(deps: GroupCommitDeps) {
    this.deps = deps;
  }

  /** Called at the end of each turn: proposes the batches that need not wait, as entries of `ballot`. */
  propose(ballot: Ballot): void {
    const { paxos, inbox, clock, coordLimits } = this.deps;
    if (inbox.size === 0 && this.inFlightSizes.length === 0) return;
    for (let freeSlots = paxos.freeSlots(); freeSlots > 0; freeSlots = paxos.freeSlots()) {
      const slots = coordLimits.slotsInFlight - freeSlots;
      // Fewer slots are in flight than we have proposed, so some were decided since the last call.
      if (slots < this.inFlightSizes.length) this.sampleWriters(slots);
      if (inbox.size === 0 || this.shouldDelay(slots)) return;
      const waiting = inbox.size;
      const bytes = encodeFramedEntry(clock.wallMs(), inbox.shiftBatch(), ballot);
      this.inFlightSizes.push(waiting - inbox.size);
      this.cancelLinger();
      const isProposed = paxos.propose({ kind: 'entry', bytes });
      assert(isProposed, 'a proposal was rejected although a slot was free');
    }
  }

  /** Called when leadership starts or ends. */
  reset(): void {
    this.inFlightSizes = [];
    this.writerSamples.fill(0);
    this.cancelLinger();
  }

  private sampleWriters(slotsLeft: number): void {
    this.writerSamples.shift();
    this.writerSamples.push(this.inFlightSizes.reduce((sum, count) => sum + count, 0));
    this.inFlightSizes.splice(0, this.inFlightSizes.length - slotsLeft);
  }

  private shouldDelay(slotsInFlight: number): boolean {
    const { inbox, clock, coordLimits, timing } = this.deps;
    const isSmall =
      inbox.size < coordLimits.fullBatchOperations && inbox.byteLength < limits.batchBytes / 8;
    if (!isSmall) return false;
    // The batch is proposed when one of the slots in flight is decided.
    if (slotsInFlight >= coordLimits.slotsBeforeBatching) return true;
    const writers = Math.min(...this.writerSamples);
    if (writers < coordLimits.concurrentWritersMin || inbox.size >= AWAITED_WRITERS_SHARE * writers)
      return false;
    // The callback only records that the wait is over. Like any input it causes a turn, at whose
    // end `propose` runs again.
    this.linger ??= clock.after(timing.groupCommitLingerMs, () => {
      this.linger = 'elapsed';
    });
    return this.linger !== 'elapsed';
  }

  private cancelLinger(): void {
    if (this.linger !== 'elapsed') this.linger?.cancel();
    this.linger = undefined;
  }
}
