/** The components of a coord whose data directory is open. */

import type { ClientAccess } from '../api/access/client-access.ts';
import type { ClientApi } from '../api/client-api.ts';
import type { NatsApi } from '../api/nats/nats-api.ts';
import type { DigestLog } from '../api/zookeeper/stats/digest-log.ts';
import type { CoordLog } from '../log/log.ts';
import type { MembershipManager } from '../membership/membership.ts';
import type { CoordinatorLifecycle, Paxos } from '../paxos/model/contract.ts';
import type { DigestChecker } from '../peers/digest-check.ts';
import type { LeaderProbe } from '../peers/leader-probe.ts';
import type { LeadershipTransfer } from '../peers/leadership-transfer.ts';
import type { Outbox } from '../replication/forwarding.ts';
import type { GroupCommit } from '../replication/group-commit.ts';
import type { Inbox } from '../replication/inbox.ts';
import type { ReadIndex } from '../replication/read-index.ts';
import type { SnapshotManager } from '../replication/snapshot-manager.ts';
import type { SessionExpiry } from '../sessions/expiry.ts';
import type { ExtensionProbe } from '../sessions/extension-probe.ts';
import type { MemberSession } from '../sessions/member-session.ts';
import type { PendingPings } from '../sessions/pending-pings.ts';
import type { SessionReporter } from '../sessions/session-reporter.ts';
import type { Quiescence } from '../timing/quiescence.ts';
import type { Ticker } from '../timing/ticker.ts';
import type { WorkScheduler } from '../timing/work-scheduler.ts';

export interface Components {
  readonly chart: CoordinatorLifecycle;
  readonly paxos: Paxos;
  readonly log: CoordLog;
  readonly snapshots: SnapshotManager;
  readonly outbox: Outbox;
  readonly inbox: Inbox;
  readonly groupCommit: GroupCommit;
  readonly readIndex: ReadIndex;
  readonly digestCheck: DigestChecker;
  readonly expiry: SessionExpiry;
  readonly extensionProbe: ExtensionProbe;
  readonly reports: SessionReporter;
  readonly memberSession: MemberSession;
  readonly membership: MembershipManager;
  readonly leaderProbe: LeaderProbe;
  readonly leadershipTransfer: LeadershipTransfer;
  readonly ticker: Ticker;
  readonly scheduler: WorkScheduler;
  readonly quiescence: Quiescence;
  readonly pings: PendingPings;
  readonly digests: DigestLog;
  /** All client APIs, including `nats`. */
  readonly clientApis: readonly ClientApi[];
  readonly nats: NatsApi;
  readonly access: ClientAccess;
}
