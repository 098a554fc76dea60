/**
 * When the leader makes a slot of the operations that wait (group commit, decision 56).
 *
 * A slot costs every member a sync and some messages, however little it holds. A few writers get theirs at once all the
 * same. But a crowd of them, each of which writes again when it is answered, falls apart into many small slots that wait
 * for each other's syncs: there the leader waits a moment, until most of the crowd is back.
 */
import { assert } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Clock, Timer } from '../../ports/actor.ts';
import type { CoordBounds, CoordTiming } from '../options.ts';
import type { Paxos } from '../paxos/contract.ts';
import { encodeFramedEntry } from '../znodes/codec/entry-codec.ts';
import type { Inbox } from './forwarding.ts';

/** The smallest of the last so many counts is the crowd's size: one burst makes nobody wait. */
const COUNTS_KEPT = 4;
/** Not all: some are late, and some have done. */
const CROWD_SHARE = 0.95;

export interface ProposalsOptions {
  readonly paxos: Pick<Paxos, 'room' | 'propose'>;
  readonly inbox: Inbox;
  readonly clock: Clock;
  readonly bounds: CoordBounds;
  readonly timing: CoordTiming;
}

export class Proposals {
  private readonly options: ProposalsOptions;
  /** Operations in each slot that is under way, the oldest first. Slots that others have proposed only make them count a little longer. */
  private underWay: number[] = [];
  /**
   * Of operations under way, taken when slots were decided. Not of those that wait: where writers do not wait for their
   * answers, waiting would make the crowd grow that is waited for.
   */
  private readonly counts = new Array<number>(COUNTS_KEPT).fill(0);
  private patience: Timer | 'over' | undefined;

  constructor(options: ProposalsOptions) {
    this.options = options;
  }

  /** At the end of each turn: proposes what is not to wait. */
  propose(): void {
    const { paxos, inbox, clock, bounds } = this.options;
    if (inbox.size === 0 && this.underWay.length === 0) return;
    for (let room = paxos.room(); room > 0; room = paxos.room()) {
      const slots = bounds.slotsInFlight - room;
      if (slots < this.underWay.length) this.countCrowd(slots);
      if (inbox.size === 0 || this.waits(slots)) return;
      const waiting = inbox.size;
      const bytes = encodeFramedEntry(clock.wallMs(), inbox.shiftBatch());
      this.underWay.push(waiting - inbox.size);
      this.endPatience();
      const taken = paxos.propose({ kind: 'entry', bytes });
      assert(taken, 'a value was refused although there was room');
    }
  }

  /** Leadership has begun or ended: no crowd is known, and nobody waited for. */
  reset(): void {
    this.underWay = [];
    this.counts.fill(0);
    this.endPatience();
  }

  private countCrowd(slotsLeft: number): void {
    this.counts.shift();
    this.counts.push(this.underWay.reduce((sum, count) => sum + count, 0));
    this.underWay.splice(0, this.underWay.length - slotsLeft);
  }

  private waits(slotsUnderWay: number): boolean {
    const { inbox, clock, bounds, timing } = this.options;
    const isSmall =
      inbox.size < bounds.gatheredOperations && inbox.byteLength < limits.batchBytes / 8;
    if (!isSmall) return false;
    // What waits leaves when one of them is decided.
    if (slotsUnderWay >= bounds.slotsBeforeGathering) return true;
    const crowd = Math.min(...this.counts);
    if (crowd < bounds.crowdOperations || inbox.size >= CROWD_SHARE * crowd) return false;
    this.patience ??= clock.after(timing.crowdPatienceMs, () => {
      this.patience = 'over';
    });
    return this.patience !== 'over';
  }

  private endPatience(): void {
    if (this.patience !== 'over') this.patience?.cancel();
    this.patience = undefined;
  }
}
