/**
 * What a member does now and then: deadlines, what was sent and not answered, sessions that were heard of or not, and
 * whether it takes a share of the requests.
 */
import type { MemberId } from '../../../protocol/core/ids.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Standing } from '../api/doors.ts';
import { digestIdentity, NOBODY } from '../api/nats/credentials.ts';
import type { CoordTiming } from '../options.ts';
import type { PaxosStatus } from '../paxos/contract.ts';
import type { MemberMessage } from '../peers/member-messages.ts';
import { encodeOperation } from '../znodes/codec/operation-codec.ts';
import type { ZnodeState } from '../znodes/contract.ts';
import type { Components } from './components.ts';
import { missingSystemNodes } from './system-tree.ts';

export interface HousekeepingOptions {
  readonly ports: Ports;
  readonly member: MemberId;
  readonly systemDigest: string;
  readonly timing: CoordTiming;
  readonly deps: Components;
  readonly tree: () => ZnodeState;
  /** To this member itself as well. */
  readonly send: (to: MemberId, message: MemberMessage) => void;
  /** The member does not know which cluster it has joined. */
  readonly askCluster: () => void;
}

/** Removed in one check: the next one goes on. */
const STALE_PER_CHECK = 2000;
/** However long their paths are, one write can hold so many. */
const STALE_PER_WRITE = 100;

export class Housekeeping {
  private readonly options: HousekeepingOptions;
  private makingSystemTree = false;
  /** The last state that was found to have all of it. */
  private wholeAtZxid: number | undefined;
  private staleCheckedMs = Number.NEGATIVE_INFINITY;

  constructor(options: HousekeepingOptions) {
    this.options = options;
  }

  /** `isCurrent`: everything decided is applied, and no snapshot is needed. */
  run(nowMs: number, isCurrent: boolean): void {
    const { deps, send, askCluster } = this.options;
    const status = deps.paxos.status();
    const { leader, role } = status;
    deps.log.flushLazily();
    deps.confirmations.resend(nowMs);
    deps.membership.housekeep(nowMs, deps.tempo.isLull);
    const mayWrite = leader !== undefined && role !== 'catchingUp' && !deps.outbox.isFull();
    if (mayWrite) deps.memberSession.ensure();
    if (leader !== undefined) {
      const probe = deps.outbox.probe();
      if (probe !== undefined) send(leader, probe);
    }
    this.reportSessions();
    if (role === 'leading') {
      this.expireSessions(nowMs);
      if (mayWrite) {
        this.makeSystemTree();
        this.removeStale(nowMs);
      }
    }
    if (deps.log.identity.clusterId === '') askCluster();
    const standing = this.standing(status, isCurrent);
    for (const door of deps.doors) door.sweep(standing);
    deps.snapshots.consider(this.options.tree());
  }

  reportSessions(): void {
    const { member, deps, send } = this.options;
    const { leader, leaderBallot } = deps.paxos.status();
    if (leader === undefined) return;
    for (const report of deps.reports.take(leaderBallot))
      send(leader, { type: 'touched', from: member, ...report });
  }

  /** Whether nothing is left to do here before the next round of a lull. */
  isSettled(nowMs: number, isCurrent: boolean): boolean {
    const { deps, timing } = this.options;
    const status = deps.paxos.status();
    return (
      this.standing(status, isCurrent) === 'ready' &&
      status.storedUpTo >= status.acceptedUpTo &&
      deps.outbox.size + deps.inbox.size === 0 &&
      nowMs - deps.reports.unansweredSinceMs < timing.resendMs &&
      !(status.role === 'leading' && this.isAnyOverdueSoon(nowMs))
    );
  }

  /** At the leader: a session, or a member that has missed a round. */
  private isAnyOverdueSoon(nowMs: number): boolean {
    const { deps, tree, timing } = this.options;
    return (
      deps.expiry.isAnyDueBy(tree(), nowMs + timing.lullMs) ||
      deps.membership.isAnyQuietSince(nowMs - timing.lullMs - timing.resendMs)
    );
  }

  /** At the leader. */
  expireSessions(nowMs: number): void {
    const { deps, ports, tree } = this.options;
    for (const { id, incarnation } of deps.expiry.due(tree(), nowMs)) {
      ports.log.info('session expired', { session: id });
      deps.inbox.push(
        encodeOperation({
          session: id,
          incarnation,
          number: 0,
          tag: deps.outbox.takeTag(),
          identities: [],
          body: { kind: 'closeSession', expired: true },
        }),
      );
    }
  }

  private makeSystemTree(): void {
    const { deps, ports, tree, systemDigest } = this.options;
    if (this.makingSystemTree || !deps.memberSession.isOpen) return;
    // Hundreds of paths: more than all else that an idle leader does.
    if (tree().zxid === this.wholeAtZxid) return;
    const operations = missingSystemNodes(tree(), systemDigest);
    if (operations.length === 0) {
      this.wholeAtZxid = tree().zxid;
      return;
    }
    this.makingSystemTree = true;
    const identities = [digestIdentity(systemDigest)];
    deps.memberSession.write({ kind: 'multi', operations }, identities, (result) => {
      this.makingSystemTree = false;
      if (result.kind === 'error') ports.log.warn('system tree not made', { error: result.error });
      else ports.log.info('system tree made', { nodes: operations.length });
    });
  }

  /** Whether a node still is not needed is found again when the write is applied. */
  private removeStale(nowMs: number): void {
    const { deps, ports, tree, timing } = this.options;
    if (nowMs - this.staleCheckedMs < timing.containerCheckIntervalMs) return;
    if (!deps.memberSession.isOpen) return;
    this.staleCheckedMs = nowMs;
    const { containerUnusedMs: unusedMs } = timing;
    const paths = tree().stale(ports.clock.wallMs(), STALE_PER_CHECK, unusedMs);
    for (let start = 0; start < paths.length; start += STALE_PER_WRITE) {
      const some = paths.slice(start, start + STALE_PER_WRITE);
      const operations = some.map((path) => ({ kind: 'removeStale', path, unusedMs }) as const);
      deps.memberSession.write({ kind: 'multi', operations }, NOBODY, (result) => {
        if (result.kind === 'error')
          ports.log.warn('unneeded nodes not removed', { error: result.error });
      });
    }
  }

  private standing({ role, leader, isFetching }: PaxosStatus, isCurrent: boolean): Standing {
    const { deps, tree } = this.options;
    const isLed =
      leader !== undefined && (role === 'leading' || role === 'following' || role === 'observing');
    if (!isLed || !isCurrent || !deps.memberSession.isOpen) return 'useless';
    const isWhole = !isFetching && tree().exists(treePaths.root) !== undefined;
    return isWhole ? 'ready' : 'lagging';
  }
}
