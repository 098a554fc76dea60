/**
 * Probes a leader that has missed heartbeats. If its process is dead, NATS answers "no responders"
 * at once, and the election need not wait for the full timeout, which exists for slow leaders. This
 * only speeds up detection: the pre-vote and a majority decide as usual.
 */
import type { Ballot, MemberId } from '#protocol/core/ids.ts';
import type { Delivery, Subscription, Transport } from '../../ports/actor.ts';
import type { PaxosStatus } from '../paxos/model/contract.ts';

const NO_RESPONDERS = 503;
/**
 * Heartbeat intervals of silence before the leader is probed; a single late heartbeat is normal.
 */
const SILENT_HEARTBEATS = 2.5;
/** The same while a write waits: the leader would have proposed it. This is the second tick. */
const SILENT_HEARTBEATS_WITH_WRITES = 0.75;

export interface LeaderProbeDeps {
  readonly transport: Transport;
  readonly heartbeatMs: number;
  readonly probe: (leader: MemberId, reply: string) => void;
  /** Called when the leader of this ballot has no subscription on NATS any more. */
  readonly onLeaderGone: (ballot: Ballot) => void;
}

export class LeaderProbe {
  private readonly deps: LeaderProbeDeps;
  private readonly prefix: string;
  private readonly subscription: Subscription;

  constructor(deps: LeaderProbeDeps) {
    this.deps = deps;
    this.prefix = `${deps.transport.inbox}.leader.`;
    this.subscription = deps.transport.subscribe(`${this.prefix}*`, (delivery) =>
      this.onReply(delivery),
    );
  }

  /** Called on every tick. */
  probeIfSilent(status: PaxosStatus, nowMs: number, hasPendingWrites: boolean): void {
    const heartbeats = hasPendingWrites ? SILENT_HEARTBEATS_WITH_WRITES : SILENT_HEARTBEATS;
    if (nowMs - status.leaderContactMs >= heartbeats * this.deps.heartbeatMs) this.probe(status);
  }

  probe({ role, leader, leaderBallot }: PaxosStatus): void {
    if (role === 'following' && leader !== undefined)
      this.deps.probe(leader, `${this.prefix}${leaderBallot}`);
  }

  stop(): void {
    this.subscription.unsubscribe();
  }

  private onReply({ subject, status }: Delivery): void {
    if (status !== NO_RESPONDERS) return;
    this.deps.onLeaderGone(Number(subject.slice(this.prefix.length)) as Ballot);
  }
}
