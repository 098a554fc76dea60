/** What a coord is made of, once its data are open. */

import type { Door } from '../api/doors.ts';
import type { NatsDoor } from '../api/nats/door.ts';
import type { DigestLog } from '../api/zookeeper/stats/digest-log.ts';
import type { CoordLog } from '../log/log.ts';
import type { Membership } from '../membership/membership.ts';
import type { CoordinatorLifecycle, Paxos } from '../paxos/contract.ts';
import type { Agreement } from '../peers/agreement.ts';
import type { LeaderWatch } from '../peers/leader-watch.ts';
import type { Succession } from '../peers/succession.ts';
import type { Confirmations } from '../replication/confirmations.ts';
import type { Inbox, Outbox } from '../replication/forwarding.ts';
import type { Proposals } from '../replication/proposals.ts';
import type { SnapshotKeeper } from '../replication/snapshot-keeper.ts';
import type { SessionExpiry } from '../sessions/expiry.ts';
import type { MemberSession } from '../sessions/member-session.ts';
import type { SessionReports } from '../sessions/session-reports.ts';
import type { WaitingPings } from '../sessions/waiting-pings.ts';
import type { Tempo } from './tempo.ts';

export interface Components {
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
