/** What a member says to the others and hears from them: each message goes to the part whose business it is. */
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { MemberId } from '../../../protocol/core/ids.ts';
import type { CoordPorts } from '../options.ts';
import { decodeQuorumMessage, type QuorumMessage } from '../paxos/messages.ts';
import type { Leadership } from '../replication/leadership.ts';
import type { Components } from '../server/components.ts';
import type { MemberMail } from './member-mail.ts';
import {
  decodeMemberMessage,
  type Forward,
  isMemberMessage,
  type MemberMessage,
  type Resend,
  type Touched,
} from './member-messages.ts';

/** What members say to each other although nothing is asked of them. */
const OF_LULLS: ReadonlySet<MemberMessage['type']> = new Set([
  ...(['lull', 'probe', 'announced', 'touched', 'touchedConfirmed'] as const),
  ...(['paceAsked', 'paceTold'] as const),
]);

export interface ExchangeOptions {
  readonly ports: Pick<CoordPorts, 'clock' | 'log'>;
  readonly member: MemberId;
  readonly mail: MemberMail;
  readonly leadership: Leadership;
}

export class Exchange {
  private readonly deps: Components;
  private readonly ports: ExchangeOptions['ports'];
  private readonly member: MemberId;
  private readonly mail: MemberMail;
  private readonly leadership: Leadership;

  constructor(deps: Components, { ports, member, mail, leadership }: ExchangeOptions) {
    this.deps = deps;
    this.ports = ports;
    this.member = member;
    this.mail = mail;
    this.leadership = leadership;
  }

  /** To this member itself too. */
  sendTo(to: MemberId, message: MemberMessage): void {
    if (to === this.member) this.takeMemberMessage(message);
    else this.mail.send(to, message);
  }

  /** What is new among this member's operations, to the leader. */
  forward(): void {
    if (!this.deps.outbox.hasUnsent()) return;
    const { leader, leaderBallot } = this.deps.paxos.status();
    if (leader === undefined || leaderBallot !== this.leadership.streamBallot) return;
    for (const forward of this.deps.outbox.takeForwards()) this.sendTo(leader, forward);
  }

  /** What cannot be read is logged, and changes nothing. */
  receive(payload: Uint8Array): void {
    try {
      if (isMemberMessage(payload)) this.receiveMemberMessage(decodeMemberMessage(payload));
      else this.receiveQuorumMessage(decodeQuorumMessage(payload));
    } catch (error) {
      if (!(error instanceof MesozooError && error.code === 'BAD_REQUEST')) throw error;
      this.ports.log.warn('message of a member not readable', { reason: error.message });
    }
  }

  private receiveQuorumMessage(message: QuorumMessage): void {
    const { tempo, paxos, membership } = this.deps;
    if (message.from === this.member) return;
    if (message.type === 'heartbeat') tempo.heartbeatHeard();
    else if (message.type !== 'heartbeatAcknowledged') tempo.stir();
    else if (tempo.isLull) membership.answeredRound(message.from, tempo.restMs);
    paxos.receive(message);
  }

  private receiveMemberMessage(message: MemberMessage): void {
    if (message.from === this.member) return;
    if (!OF_LULLS.has(message.type)) this.deps.tempo.stir();
    this.takeMemberMessage(message);
  }

  private takeMemberMessage(message: MemberMessage): void {
    const { deps } = this;
    switch (message.type) {
      case 'forward':
        this.receiveForward(message);
        return;
      case 'resend':
        this.receiveResend(message);
        return;
      case 'touched':
        this.receiveTouched(message);
        return;
      case 'touchedConfirmed':
        deps.reports.answered(message.id, message.doubtful);
        deps.pings.answerIfConfirmed();
        return;
      case 'readIndex':
        deps.confirmations.askedBy(message.from, message.id);
        return;
      case 'readIndexAnswer':
        deps.confirmations.answered(message.id, message.slot);
        return;
      case 'snapshotRead':
        deps.snapshots.serve(message);
        return;
      case 'snapshotPiece':
        deps.snapshots.receivePiece(message);
        return;
      case 'probe':
        deps.tempo.probed();
        return;
      case 'lull':
        deps.tempo.lullHeard(message);
        if (deps.tempo.isLull) deps.membership.lullGoesOn(deps.tempo.restMs);
        return;
      case 'ballast':
        return;
      case 'leaving':
        deps.paxos.leaderLeaves(message.ballot);
        return;
      case 'paceAsked':
      case 'paceTold':
      case 'foundSlow':
        deps.succession.receive(message);
        return;
      case 'clusterAsked':
        this.tellCluster(message.from);
        return;
      case 'digestTold':
        deps.agreement.heard(message);
        return;
      case 'clusterTold':
        if (deps.log.identity.clusterId === '') deps.log.learnCluster(message.clusterId);
        return;
      case 'announced':
        deps.membership.heard(message, deps.tempo.restMs);
        return;
      case 'reconfigAsked':
        deps.membership.receiveAsked(message);
        return;
      case 'reconfigRefused':
        deps.membership.receiveRefused(message);
        return;
      default:
        message satisfies never;
    }
  }

  private receiveTouched({ from, id, agoMs, sessions }: Touched): void {
    if (!this.leadership.isLeading) return;
    const heardMs = this.ports.clock.monotonicMs() - agoMs;
    const doubtful = sessions.filter((session) => !this.deps.expiry.touched(session, heardMs));
    this.deps.confirmations.whenConfirmed(
      () => this.sendTo(from, { type: 'touchedConfirmed', from: this.member, id, doubtful }),
      'withNextHeartbeat',
    );
    this.deps.tempo.reported();
  }

  private receiveForward(forward: Forward): void {
    const { role, leaderBallot } = this.deps.paxos.status();
    if (role !== 'leading' || forward.ballot !== leaderBallot) return;
    // The core may have been elected within this turn, before anybody looked.
    this.leadership.follow();
    const taken = this.deps.inbox.take(forward);
    if (taken === undefined) return;
    this.sendTo(forward.from, { type: 'resend', from: this.member, stream: forward.stream, taken });
  }

  private receiveResend(resend: Resend): void {
    const { leader } = this.deps.paxos.status();
    if (leader === undefined) return;
    for (const forward of this.deps.outbox.resend(resend)) this.sendTo(leader, forward);
  }

  private tellCluster(to: MemberId): void {
    const { clusterId } = this.deps.log.identity;
    if (clusterId !== '') this.mail.send(to, { type: 'clusterTold', from: this.member, clusterId });
  }
}
