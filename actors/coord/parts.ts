/** What a coord is made of, once its data are open. */
import type { Agreement } from './agreement.ts';
import type { Confirmations } from './confirmations.ts';
import type { NatsDoor } from './door/door.ts';
import type { Door } from './doors.ts';
import type { SessionExpiry } from './expiry.ts';
import type { Inbox, Outbox } from './forwarding.ts';
import type { DigestLog } from './gateway/digest-log.ts';
import type { LeaderWatch } from './leader-watch.ts';
import type { CoordLog } from './log/log.ts';
import type { MemberSession } from './member-session.ts';
import type { Membership } from './membership/membership.ts';
import type { CoordinatorLifecycle, Paxos } from './paxos/contract.ts';
import type { Proposals } from './proposals.ts';
import type { SessionReports } from './session-reports.ts';
import type { SnapshotKeeper } from './snapshot-keeper.ts';
import type { Succession } from './succession.ts';
import type { Tempo } from './tempo.ts';
import type { WaitingPings } from './waiting-pings.ts';

export interface Parts {
  readonly chart: CoordinatorLifecycle;
  readonly paxos: Paxos;
  readonly log: CoordLog;
  readonly snapshots: SnapshotKeeper;
  readonly outbox: Outbox;
  readonly inbox: Inbox;
  readonly proposals: Proposals;
  readonly confirmations: Confirmations;
  readonly agreement: Agreement;
  readonly expiry: SessionExpiry;
  readonly reports: SessionReports;
  readonly memberSession: MemberSession;
  readonly membership: Membership;
  readonly leaderWatch: LeaderWatch;
  readonly succession: Succession;
  readonly tempo: Tempo;
  readonly pings: WaitingPings;
  readonly digests: DigestLog;
  /** All of them, that of NATS too. */
  readonly doors: readonly Door[];
  readonly nats: NatsDoor;
}
