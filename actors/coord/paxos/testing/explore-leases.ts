/**
 * Session leases in the model checker (explore.ts). Each member runs the real fence, lease authority
 * and state machine on top of its Paxos core. There is one session. At any moment, one leader may
 * receive a report of it, one may propose its expiry, and each may apply the slots that it has decided.
 *
 * Only the timers are abstract. A leader that has received the report, or whose timers started after
 * it, expires the session when the lease is over, which is harmless and not explored.
 */

import { type Ballot, type MemberId, makeBallot, type Slot } from '#protocol/core/ids.ts';
import { LeaseAuthority } from '../../sessions/lease-authority.ts';
import { encodeEntry } from '../../znodes/codec/entry-codec.ts';
import { encodeTagged } from '../../znodes/codec/operation-codec.ts';
import type { ZnodeState } from '../../znodes/model/contract.ts';
import { fromImage, toImage } from '../../znodes/state-machine.ts';
import { Driver } from '../../znodes/testing/driver.ts';
import type { PaxosCore } from '../core.ts';
import type { Paxos, PaxosOutput, Value } from '../model/contract.ts';

const SESSION = new Driver().open().id;
const REPORT = { from: 1 as MemberId, id: 1, sessions: [SESSION] };
const FIRST_BALLOT = makeBallot(1, 1 as MemberId);

/** What has happened to the session on the way to a global state. */
export interface LeaseHistory {
  readonly isReported: boolean;
  /** The leaders whose timers were running when another one received the report. */
  readonly unawareBallots: readonly Ballot[];
  readonly isExpiryProposed: boolean;
  readonly isGranted: boolean;
  readonly hasEnded: boolean;
}

export const NO_LEASE: LeaseHistory = {
  isReported: false,
  unawareBallots: [],
  isExpiryProposed: false,
  isGranted: false,
  hasEnded: false,
};

/** One member's handling of sessions, in the order of `CoordActor.endTurn`. It holds only data. */
export class SessionLayer {
  leases: LeaseAuthority | undefined;
  /** This leader's ballot, once its timers run. */
  timedBallot: Ballot | undefined;
  hasFreeSlot = false;
  isConfirming = false;
  hasGranted = false;
  /** Whether the decided slots end the session, which any member may have applied. */
  hasEnded = false;
  private readonly decided: Value[] = [];
  private appliedSlots = 0;

  /** Followers apply nothing, so a new leader's tree is as old as it can be. */
  get mayApply(): boolean {
    return this.leases !== undefined && this.appliedSlots < this.decided.length;
  }

  get mayWrite(): boolean {
    return this.timedBallot === FIRST_BALLOT;
  }

  /** `verb` is `propose`, or one of the inputs of `listLeaseSteps`. */
  handle(paxos: PaxosCore, verb: string): void {
    if (verb === 'apply') this.appliedSlots = this.decided.length;
    else if (verb === 'report') {
      this.isConfirming = true;
      paxos.confirmLeadership(REPORT.id, 'lease');
      paxos.forceHeartbeat();
    } else {
      const { tree, leases } = this;
      const expiry = verb === 'expire' && leases!.expire(tree, tree.session(SESSION)!);
      const operations = expiry ? [encodeTagged(expiry, 0)] : [];
      paxos.propose({
        kind: 'entry',
        bytes: encodeEntry(0, operations, leases!.fence.ballot),
      });
    }
  }

  startTurn(paxos: Paxos): void {
    const { role, leaderBallot } = paxos.status();
    if (role !== 'leading') {
      this.leases = undefined;
      this.isConfirming = false;
      this.appliedSlots = 0;
      return;
    }
    this.leases ??= new LeaseAuthority(leaderBallot);
    this.leases.fence.propose(paxos, this.tree);
  }

  endTurn(paxos: Paxos, { decided, confirmed }: PaxosOutput): void {
    const { leases, tree } = this;
    for (const { value } of decided) this.decided.push(value);
    if (confirmed.length > 0) leases?.onAcknowledged(REPORT);
    for (const { doubtful } of leases?.takeConfirmations(tree) ?? []) {
      this.isConfirming = false;
      this.hasGranted = doubtful.length === 0;
    }
    this.hasEnded = replay(this.decided).session(SESSION) === undefined;
    this.hasFreeSlot = paxos.freeSlots() > 0;
    this.timedBallot = leases?.fence.isApplied(tree) ? leases.fence.ballot : undefined;
  }

  private get tree(): ZnodeState {
    return replay(this.decided.slice(0, this.appliedSlots));
  }
}

const trees = new Map<string, ZnodeState>();

/** Applies the values to a tree that has the session. The result is shared, and must not change. */
function replay(values: readonly Value[]): ZnodeState {
  const key = values.map((value) => (value.kind === 'entry' ? value.bytes : value.kind)).join(';');
  const known = trees.get(key);
  if (known !== undefined) return known;
  const driver = new Driver();
  driver.open();
  const tree = fromImage({ ...toImage(driver.state), slot: 0 as Slot });
  for (const value of values) {
    const slot = (tree.slot + 1) as Slot;
    if (value.kind === 'entry') tree.apply(slot, value.bytes);
    else tree.applyOther(slot);
  }
  trees.set(key, tree);
  return tree;
}

/** Yields the inputs that one member can get now, each with the history after it. */
export function* listLeaseSteps(
  member: SessionLayer,
  all: readonly SessionLayer[],
  history: LeaseHistory,
): Generator<[string, LeaseHistory]> {
  if (member.leases === undefined) return;
  if (member.mayApply) yield ['apply', history];
  if (!history.isReported) {
    const others = history.isExpiryProposed ? [] : all.filter((other) => other !== member);
    const unawareBallots = others.flatMap(({ timedBallot }) => timedBallot ?? []);
    // Otherwise no expiry can be proposed during the lease.
    if (history.isExpiryProposed || unawareBallots.length > 0)
      yield ['report', { ...history, isReported: true, unawareBallots }];
  }
  if (member.timedBallot === undefined || !member.hasFreeSlot || history.isExpiryProposed) return;
  if (!history.isReported || history.unawareBallots.includes(member.timedBallot))
    yield ['expire', { ...history, isExpiryProposed: true, unawareBallots: [] }];
}

export function advanceLease(
  history: LeaseHistory,
  member: SessionLayer | undefined,
): LeaseHistory {
  if (member === undefined) return history;
  return {
    ...history,
    isGranted: history.isGranted || member.hasGranted,
    hasEnded: history.hasEnded || member.hasEnded,
  };
}

/** Whether a member's step has ended the report without a lease, which leaves nothing to check. */
export function isReportLost(
  history: LeaseHistory,
  before: SessionLayer | undefined,
  after: SessionLayer | undefined,
): boolean {
  return !history.isGranted && before?.isConfirming === true && after?.isConfirming === false;
}
