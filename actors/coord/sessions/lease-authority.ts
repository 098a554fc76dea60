/**
 * Confirms and expires sessions under one ballot (docs/design/sessions.md#the-ballot-fence). The
 * leader creates it when it is elected, and discards it with the ballot, together with the
 * confirmations that are pending.
 *
 * Once the fence is applied, only this ballot's expiries can end a session while the ballot leads.
 * So a session that is in the tree, and whose expiry was not proposed here, lives for its timeout.
 * The timers are in expiry.ts, and may be restarted at any time.
 */
import { assert } from '#protocol/core/errors.ts';
import type { Ballot, SessionId } from '#protocol/core/ids.ts';
import type { Operation } from '#protocol/znodes/operations.ts';
import type { SessionReportMessage } from '../peers/peer-messages.ts';
import { BallotFence } from '../replication/ballot-fence.ts';
import type { SessionView, ZnodeState } from '../znodes/model/contract.ts';

type Report = Pick<SessionReportMessage, 'from' | 'id' | 'sessions'>;

export interface Confirmation {
  readonly report: Report;
  /** The reported sessions that get no lease. */
  readonly doubtful: SessionId[];
}

export class LeaseAuthority {
  readonly fence: BallotFence;
  /** Sessions whose current incarnation has a proposed expiry. */
  private readonly expiring = new Set<SessionId>();
  private readonly reports: Report[] = [];

  constructor(ballot: Ballot) {
    this.fence = new BallotFence(ballot);
  }

  /** Called when a majority has acknowledged this ballot after the report arrived. */
  onAcknowledged(report: Report): void {
    this.reports.push(report);
  }

  /** Returns the replies that may be sent now. */
  takeConfirmations(tree: ZnodeState): Confirmation[] {
    if (!this.fence.isApplied(tree)) return [];
    const isDoubtful = (id: SessionId) => this.expiring.has(id) || tree.session(id) === undefined;
    return this.reports
      .splice(0)
      .map((report) => ({ report, doubtful: report.sessions.filter(isDoubtful) }));
  }

  /** Returns the operation that this ballot must propose, unless it has done so already. */
  expire(tree: ZnodeState, { id, incarnation }: SessionView): Omit<Operation, 'tag'> | undefined {
    assert(this.fence.isApplied(tree), 'a session would expire before the fence is applied');
    if (this.expiring.has(id)) return undefined;
    this.expiring.add(id);
    const body = { kind: 'closeSession', expired: true } as const;
    return { session: id, incarnation, number: 0, identities: [], body };
  }

  /** Called when the end or the move of a session is applied. A move voids a proposed expiry. */
  onIncarnationEnded(session: SessionId): void {
    this.expiring.delete(session);
  }
}
