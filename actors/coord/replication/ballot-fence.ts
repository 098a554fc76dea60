/**
 * Makes sure that no proposal of an earlier leader takes effect after this leader's first entry
 * (decision 21). Paxos alone lets a third leader recover what only the first had stored, such as
 * the expiry of a session that the second has confirmed since.
 *
 * Every entry carries the ballot that first proposed it, and the state machine skips those below
 * the greatest that it has applied. So the fence is one empty entry. Release 1.1 reads no such
 * entries: until an upgrade from it is finalized, the fence is a window of no-ops, which overwrites
 * all that an earlier leader can have proposed.
 */
import { assert } from '#protocol/core/errors.ts';
import { type Ballot, NO_BALLOT, type Slot } from '#protocol/core/ids.ts';
import type { Paxos } from '../paxos/model/contract.ts';
import { NOOP } from '../paxos/model/log-view.ts';
import { encodeEntry } from '../znodes/codec/entry-codec.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';

export class BallotFence {
  readonly ballot: Ballot;
  /** What this leader's entries carry. Undefined until the fence is proposed: they must wait. */
  entryBallot: Ballot | undefined;
  private lastSlot: Slot | undefined;

  constructor(ballot: Ballot) {
    this.ballot = ballot;
  }

  /** Called in each turn before other proposals. `isFinalized` reads the cluster version. */
  propose(paxos: Paxos, tree: ZnodeState, isFinalized: () => boolean): void {
    if (this.entryBallot === this.ballot || paxos.freeSlots() === 0) return;
    // The recovered slots may finalize the upgrade.
    const isRecovered = this.lastSlot !== undefined || tree.slot >= paxos.status().acceptedUpTo;
    if (tree.ballot !== NO_BALLOT || (isRecovered && tree.isBetweenSlots && isFinalized())) {
      assert(this.ballot > tree.ballot, 'the entries of a new leader would be skipped');
      paxos.propose({ kind: 'entry', bytes: encodeEntry(0, [], this.ballot) });
      this.entryBallot = this.ballot;
    } else if (isRecovered && this.lastSlot === undefined) {
      while (paxos.freeSlots() > 0) paxos.propose(NOOP);
      this.entryBallot = NO_BALLOT;
    } else return;
    this.lastSlot ??= paxos.status().acceptedUpTo;
  }

  /** Whether `tree` shows every effect that proposals of earlier leaders will ever have. */
  isApplied(tree: ZnodeState): boolean {
    return this.lastSlot !== undefined && tree.slot >= this.lastSlot;
  }
}
