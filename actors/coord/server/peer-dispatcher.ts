/**
 * Decodes messages from peers and dispatches each to the component that handles it.
 *
 * Quiescence is the quorum's idle mode, in which the leader sends about one round of heartbeats per
 * second. The leader tracker resets the components when the leader or its ballot changes.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import type { Delivery } from '../../ports/actor.ts';
import type { ClusterFilter } from '../../shared/cluster-filter.ts';
import { FragmentAssembler } from '../../shared/fragments.ts';
import { decodeQuorumMessage, type QuorumMessage } from '../paxos/model/messages.ts';
import {
  decodePeerMessage,
  type Forward,
  isPeerMessage,
  type PeerMessage,
  type Resend,
  type SessionReportMessage,
} from '../peers/peer-messages.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import type { Components } from './components.ts';
import type { LeaderTracker } from './leader-tracker.ts';
import type { CoordPorts } from './options.ts';

/** Messages that an idle quorum exchanges. Any other message ends quiescence. */
const ALLOWED_WHILE_QUIESCENT: ReadonlySet<PeerMessage['type']> = new Set([
  ...(['quiesce', 'probe', 'announcement', 'sessionReport', 'sessionReportConfirmed'] as const),
  ...(['latencyProbe', 'latencyReply'] as const),
]);

export interface PeerDispatcherDeps {
  readonly ports: Pick<CoordPorts, 'clock' | 'log'>;
  readonly member: MemberId;
  readonly peers: PeerTransport;
  readonly filter: ClusterFilter;
  readonly leaderTracker: LeaderTracker;
  readonly tree: () => ZnodeState;
}

export class PeerDispatcher {
  private readonly components: Components;
  private readonly ports: PeerDispatcherDeps['ports'];
  private readonly member: MemberId;
  private readonly peers: PeerTransport;
  private readonly filter: ClusterFilter;
  private readonly leaderTracker: LeaderTracker;
  private readonly tree: PeerDispatcherDeps['tree'];
  private readonly fragments = new FragmentAssembler();
  private hasIgnoredUnnamedPeer = false;

  constructor(
    components: Components,
    { ports, member, peers, filter, leaderTracker, tree }: PeerDispatcherDeps,
  ) {
    this.components = components;
    this.ports = ports;
    this.member = member;
    this.peers = peers;
    this.filter = filter;
    this.leaderTracker = leaderTracker;
    this.tree = tree;
  }

  /** Also delivers to this member itself. */
  sendTo(to: MemberId, message: PeerMessage): void {
    if (to === this.member) this.dispatch(message);
    else this.peers.send(to, message);
  }

  /** Forwards this member's unsent operations to the leader. */
  forward(): void {
    if (this.components.outbox.unsentCount === 0) return;
    const { leader, leaderBallot } = this.components.paxos.status();
    // Each ballot gets a new stream of operations. Until the tracker has started it, the leader
    // would drop our messages, because they carry the old ballot.
    if (leader === undefined || leaderBallot !== this.leaderTracker.streamBallot) return;
    for (const forward of this.components.outbox.takeForwards()) this.sendTo(leader, forward);
  }

  /** At the leader: replies to the session reports that it can confirm now. */
  confirmSessions(): void {
    const { leases } = this.leaderTracker;
    if (leases === undefined) return;
    for (const { report, doubtful } of leases.takeConfirmations(this.tree())) {
      const { from, id } = report;
      this.sendTo(from, { type: 'sessionReportConfirmed', from: this.member, id, doubtful });
    }
  }

  /** A malformed message, or one of another protocol version, is logged and dropped. */
  receive(delivery: Delivery): void {
    if (delivery.sender === undefined) {
      this.ignoreUnnamedPeer();
      return;
    }
    const payload = this.fragments.receive(delivery.payload);
    // A message above NATS' size limit comes in fragments, and this was not the last.
    if (payload === undefined) return;
    try {
      if (isPeerMessage(payload)) this.receivePeerMessage(decodePeerMessage(payload));
      else this.receiveQuorumMessage(decodeQuorumMessage(payload));
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      if (error.code !== 'BAD_REQUEST' && error.code !== 'UNSUPPORTED_FORMAT') throw error;
      this.ports.log.warn('dropped unreadable peer message', { reason: error.message });
    }
  }

  /**
   * Every member names its cluster (docs/design/consensus.md#a-second-cluster). A coord that does
   * not is of release 1.2 or older, and may belong to a second cluster in this NATS account, whose
   * votes would destroy this quorum.
   */
  private ignoreUnnamedPeer(): void {
    if (!this.hasIgnoredUnnamedPeer) this.ports.log.warn('ignoring a coord of an earlier release');
    this.hasIgnoredUnnamedPeer = true;
  }

  private receiveQuorumMessage(message: QuorumMessage): void {
    const { quiescence, paxos, membership, leaderProbe } = this.components;
    if (message.from === this.member) return;
    // Heartbeats and their acknowledgements are all that an idle quorum's Paxos sends. Idle voters
    // do not announce themselves, so the acknowledgement is what shows that a member is alive.
    if (message.type === 'heartbeat') quiescence.onHeartbeat();
    else if (message.type !== 'heartbeatAcknowledged') quiescence.unquiesce();
    else if (quiescence.isQuiescent)
      membership.onRoundAcknowledged(message.from, quiescence.housekeepingDelayMs);
    paxos.receive(message);
    // The candidate may have noticed first that the leader is gone. We refuse pre-votes while we
    // believe in the leader, so we probe it now instead of waiting for our own timeout.
    if (message.type === 'preVote') leaderProbe.probe(paxos.status());
  }

  private receivePeerMessage(message: PeerMessage): void {
    if (message.from === this.member) return;
    if (!ALLOWED_WHILE_QUIESCENT.has(message.type)) this.components.quiescence.unquiesce();
    this.dispatch(message);
  }

  private dispatch(message: PeerMessage): void {
    const { components } = this;
    switch (message.type) {
      case 'forward':
        this.receiveForward(message);
        return;
      case 'resend':
        this.receiveResend(message);
        return;
      case 'sessionReport':
        this.receiveSessionReport(message);
        return;
      case 'sessionReportConfirmed':
        components.reports.onConfirmed(message.id, message.doubtful);
        components.pings.replyIfConfirmed();
        return;
      case 'readIndex':
        components.readIndex.onRequest(message.from, message.id);
        return;
      case 'readIndexReply':
        components.readIndex.onReply(message.id, message.slot);
        return;
      case 'snapshotRead':
        components.snapshots.serve(message);
        return;
      case 'snapshotPiece':
        components.snapshots.receivePiece(message);
        return;
      case 'probe':
        components.quiescence.onProbe();
        return;
      case 'quiesce':
        components.quiescence.onQuiesce(message);
        if (components.quiescence.isQuiescent)
          components.membership.onQuiescenceContinued(components.quiescence.housekeepingDelayMs);
        return;
      // The leader sends these to fill the socket of a member that hangs, so that NATS disconnects
      // it.
      case 'padding':
        return;
      case 'leaving':
        components.paxos.onLeaderResigned(message.ballot);
        return;
      case 'latencyProbe':
      case 'latencyReply':
      case 'leaderSlow':
        components.leadershipTransfer.receive(message);
        return;
      case 'clusterIdRequest':
        this.sendClusterId(message.from);
        return;
      case 'digestReport':
        components.digestCheck.onReport(message);
        return;
      case 'clusterIdReply':
        // The id is empty only on a disk that has joined the cluster. We ask all peers for it, and
        // take the first reply.
        if (components.log.identity.clusterId !== '') return;
        components.log.setClusterId(message.clusterId);
        this.filter.setClusterId(message.clusterId);
        return;
      case 'announcement':
        components.membership.onAnnouncement(message, components.quiescence.housekeepingDelayMs);
        return;
      case 'reconfigRequest':
        components.membership.onReconfigRequest(message);
        return;
      case 'reconfigRejected':
        components.membership.onReconfigRejected(message);
        return;
      default:
        message satisfies never;
    }
  }

  private receiveSessionReport(report: SessionReportMessage): void {
    this.leaderTracker.refresh();
    const { leases } = this.leaderTracker;
    // We do not lead, although the sender thinks so. It sends the report again to the next leader.
    if (leases === undefined) return;
    const nowMs = this.ports.clock.monotonicMs();
    const { expiry, readIndex, quiescence } = this.components;
    for (const session of report.sessions) expiry.touch(session, nowMs, report.agoMs);
    readIndex.whenConfirmed(() => leases.onAcknowledged(report), 'lease');
    quiescence.onSessionReport();
  }

  private receiveForward(forward: Forward): void {
    const { role, leaderBallot } = this.components.paxos.status();
    // The sender keeps its operations, and sends them again once it knows the current ballot.
    if (role !== 'leading' || forward.ballot !== leaderBallot) return;
    // The core may have been elected in this turn, before the leader tracker noticed. The tracker
    // then clears the inbox, which must happen before we add these operations.
    this.leaderTracker.refresh();
    const receivedUpTo = this.components.inbox.receive(forward);
    // The inbox returns a position only if it wants a resend, because an earlier forward was lost.
    if (receivedUpTo === undefined) return;
    this.sendTo(forward.from, {
      type: 'resend',
      from: this.member,
      stream: forward.stream,
      receivedUpTo,
    });
  }

  private receiveResend(resend: Resend): void {
    const { leader } = this.components.paxos.status();
    // An election has begun since the request was sent. The next leader gets all our operations.
    if (leader === undefined) return;
    for (const forward of this.components.outbox.resend(resend)) this.sendTo(leader, forward);
  }

  private sendClusterId(to: MemberId): void {
    const { clusterId } = this.components.log.identity;
    if (clusterId !== '')
      this.peers.send(to, { type: 'clusterIdReply', from: this.member, clusterId });
  }
}
