/**
 * Makes sure that no proposal of an earlier leader takes effect after this leader's first entry
 * (docs/design/sessions.md#the-ballot-fence). Paxos alone lets a third leader recover what only the
 * first had stored, such as the expiry of a session that the second has confirmed since.
 *
 * Every entry carries the ballot that first proposed it, and the state machine skips those below
 * the greatest that it has applied. So the fence is one empty entry.
 */
import { assert } from '#protocol/core/errors.ts';
import type { Ballot, Slot } from '#protocol/core/ids.ts';
import type { Paxos } from '../paxos/model/contract.ts';
import { encodeEntry } from '../znodes/codec/entry-codec.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';

export class BallotFence {
  readonly ballot: Ballot;
  private slot: Slot | undefined;

  constructor(ballot: Ballot) {
    this.ballot = ballot;
  }

  /** The leader's other entries must wait for this. */
  get isProposed(): boolean {
    return this.slot !== undefined;
  }

  /** Called in each turn before other proposals. */
  propose(paxos: Paxos, tree: ZnodeState): void {
    if (this.isProposed || paxos.freeSlots() === 0) return;
    assert(this.ballot > tree.ballot, 'the entries of a new leader would be skipped');
    paxos.propose({ kind: 'entry', bytes: encodeEntry(0, [], this.ballot) });
    this.slot = paxos.status().acceptedUpTo;
  }

  /** Whether `tree` shows every effect that proposals of earlier leaders will ever have. */
  isApplied(tree: ZnodeState): boolean {
    return this.slot !== undefined && tree.slot >= this.slot;
  }
}
