/**
 * Periodic work of a member: deadlines, resends, session reports and expiry, system znodes,
 * snapshots, and the readiness of the client APIs.
 *
 * A member writes through its own session, `memberSession`. Opening that session is an entry in the
 * log, so an open one also shows that the member has caught up since its start.
 */

import type { SecretSource } from '#protocol/auth/keyring.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Ports } from '../../ports/actor.ts';
import { ANONYMOUS, superIdentity } from '../api/access/identities.ts';
import type { Readiness } from '../api/client-api.ts';
import type { CoordTiming } from '../config/timing.ts';
import type { PaxosStatus } from '../paxos/model/contract.ts';
import type { PeerMessage } from '../peers/peer-messages.ts';
import { encodeTagged } from '../znodes/codec/operation-codec.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import { costsUs, type Steps } from '../znodes/model/steps.ts';
import type { Components } from './components.ts';
import type { LeaderTracker } from './leader-tracker.ts';
import { planSystemTree, readClusterVersion } from './system-tree.ts';

export interface HousekeeperDeps {
  readonly ports: Ports;
  readonly member: MemberId;
  readonly systemDigest: SecretSource;
  readonly timing: CoordTiming;
  readonly initialClusterVersion: string;
  readonly components: Components;
  readonly leaderTracker: LeaderTracker;
  readonly tree: () => ZnodeState;
  /** Also delivers to this member itself. */
  readonly send: (to: MemberId, message: PeerMessage) => void;
  /** Asks the peers for the id of the cluster that this member has joined. */
  readonly requestClusterId: () => void;
}

/** Most stale nodes removed in one check; the next check continues. */
const STALE_PER_CHECK = 2000;
/** Stale nodes per multi. This many fit even with the longest paths. */
const STALE_PER_WRITE = 100;

export class Housekeeper {
  private readonly deps: HousekeeperDeps;
  private isCreatingSystemTree = false;
  /** The last zxid at which all system znodes were found to exist. */
  private systemTreeCheckedZxid: number | undefined;
  private isPublishingSettings = false;
  private settingsReadZxid: number | undefined;
  private staleCheckedMs = Number.NEGATIVE_INFINITY;

  constructor(deps: HousekeeperDeps) {
    this.deps = deps;
  }

  /** `isCurrent`: all decided slots are applied, and no snapshot is being fetched. */
  run(nowMs: number, isCurrent: boolean): void {
    const { components, send, requestClusterId } = this.deps;
    const status = components.paxos.status();
    const { leader, role } = status;
    components.log.flushLazily();
    components.readIndex.resend(nowMs);
    components.membership.housekeep(nowMs, components.quiescence.isQuiescent);
    this.deps.leaderTracker.recorder.observeMembers(status);
    const mayWrite = leader !== undefined && role !== 'catchingUp' && !components.outbox.isFull();
    if (mayWrite) components.memberSession.ensureOpen();
    // If our last forward to the leader was lost, no later one shows the gap. This empty forward
    // does, and makes the leader ask for a resend.
    if (leader !== undefined) {
      const probe = components.outbox.probe();
      if (probe !== undefined) send(leader, probe);
    }
    this.reportSessions();
    if (role === 'leading') {
      this.expireSessions(nowMs);
      if (mayWrite) {
        this.createSystemTree();
        this.checkStale(nowMs);
      }
    }
    // A member that has joined with an empty disk learns the id from its peers.
    if (components.log.identity.clusterId === '') requestClusterId();
    // While a long multi is half applied, the tree shows changes that may still be rolled back. We
    // must not store a cluster version or adopt settings from that state.
    if (!components.scheduler.isWriting) {
      components.log.raiseClusterVersion(readClusterVersion(this.deps.tree()));
      this.refreshAccess(mayWrite && isCurrent);
    }
    const readiness = this.readiness(status, isCurrent);
    for (const api of components.clientApis) api.sweep(readiness);
    components.snapshots.snapshotIfDue(this.deps.tree());
  }

  reportSessions(): void {
    const { member, components, send } = this.deps;
    const { leader, leaderBallot } = components.paxos.status();
    if (leader === undefined) return;
    for (const report of components.reports.takeReports(leaderBallot))
      send(leader, { type: 'sessionReport', from: member, ...report });
  }

  /**
   * Whether this member has nothing to do before the next round of quiescence. Quiescence is the
   * idle mode, in which this housekeeping runs only about once per second.
   */
  canQuiesce(nowMs: number, isCurrent: boolean): boolean {
    const { components, timing } = this.deps;
    const status = components.paxos.status();
    return (
      this.readiness(status, isCurrent) === 'ready' &&
      status.storedUpTo >= status.acceptedUpTo &&
      components.outbox.size + components.inbox.size === 0 &&
      nowMs - components.reports.unansweredSinceMs < timing.resendMs &&
      !(status.role === 'leading' && this.isAnyOverdueSoon(nowMs))
    );
  }

  /** At the leader: whether a session is about to expire, or a member has missed a round. */
  private isAnyOverdueSoon(nowMs: number): boolean {
    const { components, tree, timing } = this.deps;
    return (
      components.expiry.isAnyDueBy(tree(), nowMs + timing.quiescentIntervalMs) ||
      components.membership.isAnyQuietSince(nowMs - timing.quiescentIntervalMs - timing.resendMs)
    );
  }

  /** At the leader: proposes to close the sessions that have timed out. */
  expireSessions(nowMs: number): void {
    const { components, ports, tree, leaderTracker } = this.deps;
    const { leases } = leaderTracker;
    // The fence is a new leader's first entry. Until it is applied, entries of earlier leaders may
    // still change the sessions, so our tree is no basis for an expiry.
    if (leases === undefined || !leases.fence.isApplied(tree())) return;
    for (const session of components.expiry.collectExpired(tree(), nowMs)) {
      const operation = leases.expire(tree(), session);
      // This leader has proposed the session's expiry already, and it is not applied yet.
      if (operation === undefined) continue;
      ports.log.info('session expired', { session: session.id });
      components.inbox.push(encodeTagged(operation, components.outbox.takeTag()));
    }
  }

  private createSystemTree(): void {
    const { components, ports, tree, systemDigest } = this.deps;
    if (this.isCreatingSystemTree || !components.memberSession.isOpen) return;
    if (components.scheduler.isWriting) return;
    // Looking up hundreds of paths would cost more than everything else that an idle leader does.
    if (tree().zxid === this.systemTreeCheckedZxid) return;
    const operations = planSystemTree(tree(), systemDigest, this.deps.initialClusterVersion);
    if (operations.length === 0) {
      this.systemTreeCheckedZxid = tree().zxid;
      return;
    }
    this.isCreatingSystemTree = true;
    // The root of an imported tree may have any ACL.
    const identities = [superIdentity];
    components.memberSession.write({ kind: 'multi', operations }, identities, (result) => {
      this.isCreatingSystemTree = false;
      if (result.kind === 'error')
        ports.log.warn('failed to create system znodes', { error: result.error });
      else ports.log.info('system znodes created', { nodes: operations.length });
    });
  }

  /** Reads the settings of all coords, and publishes this coord's own if they have changed. */
  private refreshAccess(mayWrite: boolean): void {
    const { components, tree } = this.deps;
    const { access, memberSession, log } = components;
    access.logins.clearCache();
    if (tree().zxid === this.settingsReadZxid) return;
    const { clusterId } = log.identity;
    access.settings.refresh(tree(), clusterId);
    // The member's session opens once it has applied all earlier slots, so the tree is complete.
    if (!mayWrite || !memberSession.isOpen || this.isPublishingSettings || clusterId === '') return;
    this.settingsReadZxid = tree().zxid;
    const write = access.settings.planRecord(tree(), clusterId, access.data.usedBytes);
    if (write === undefined) return;
    this.isPublishingSettings = true;
    // A write that fails changes the zxid too, and so is tried again.
    memberSession.write(write, [superIdentity], () => {
      this.isPublishingSettings = false;
    });
  }

  private checkStale(nowMs: number): void {
    const { components, timing } = this.deps;
    if (nowMs - this.staleCheckedMs < timing.containerCheckIntervalMs) return;
    if (!components.memberSession.isOpen) return;
    // No other check starts before this one has ended.
    this.staleCheckedMs = Number.POSITIVE_INFINITY;
    components.scheduler.runInBackground(this.removeStale(nowMs));
  }

  /**
   * Deletes empty containers and expired TTL nodes. Each is checked again when the write is
   * applied.
   */
  private *removeStale(nowMs: number): Steps {
    const { components, ports, tree, timing } = this.deps;
    const { containerUnusedMs: unusedMs } = timing;
    const paths = yield* tree().findStale(ports.clock.wallMs(), STALE_PER_CHECK, unusedMs);
    this.staleCheckedMs = nowMs;
    for (let start = 0; start < paths.length; start += STALE_PER_WRITE) {
      if (!components.memberSession.isOpen || components.outbox.isFull()) return;
      const batch = paths.slice(start, start + STALE_PER_WRITE);
      const operations = batch.map((path) => ({ kind: 'removeStale', path, unusedMs }) as const);
      components.memberSession.write({ kind: 'multi', operations }, ANONYMOUS, (result) => {
        if (result.kind === 'error')
          ports.log.warn('failed to remove stale znodes', { error: result.error });
      });
      yield STALE_PER_WRITE * costsUs.operation;
    }
  }

  /**
   * `lagging` means that this member has a leader, but is fetching entries that it has missed, or
   * that the system znodes of a new cluster do not exist yet.
   */
  private readiness({ role, leader, isFetching }: PaxosStatus, isCurrent: boolean): Readiness {
    const { components, tree } = this.deps;
    const hasLeader =
      leader !== undefined && (role === 'leading' || role === 'following' || role === 'observing');
    if (!hasLeader || !isCurrent || !components.memberSession.isOpen) return 'unavailable';
    const isUpToDate = !isFetching && tree().exists(treePaths.root) !== undefined;
    return isUpToDate ? 'ready' : 'lagging';
  }
}
