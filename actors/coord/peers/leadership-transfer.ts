/**
 * Leadership transfer away from a slow leader (docs/design/consensus.md#leadership-transfer).
 * Followers compare its latency with each other's and complain to it. When a majority has
 * complained, the leader resigns, as it would on shutdown, and stays out of elections for a while.
 * This only triggers an election earlier; safety rests on Paxos alone.
 */
import type { Ballot, MemberId } from '#protocol/core/ids.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Paxos, PaxosStatus } from '../paxos/model/contract.ts';
import { reachedByMajority } from '../paxos/model/quorum.ts';
import { LatencyTracker } from './latency-tracker.ts';
import type { LatencyProbe, LatencyReply, LeaderSlow } from './peer-messages.ts';
import type { PeerTransport } from './peer-transport.ts';

export type LeadershipTransferMessage = LatencyProbe | LatencyReply | LeaderSlow;

export interface LeadershipTransferDeps extends Pick<Ports, 'clock' | 'log' | 'random'> {
  readonly member: MemberId;
  readonly paxos: Paxos;
  readonly peers: Pick<PeerTransport, 'send'>;
}

/** Randomized, so that probes do not run in step with a leader that stalls periodically. */
const PROBE_INTERVAL_MS = { min: 100, max: 300 } as const;
/**
 * How long a complaint counts. A slow leader may read the complaints of its followers far apart.
 */
const COMPLAINT_VALID_MS = 2000;
/**
 * Minimum time as leader before a transfer. It doubles with each transfer, so that members that are
 * slow in turn do not pass leadership around, and is reset after `TENURE_RESET_MS` without a
 * transfer.
 */
const TENURE_MS = { first: 5000, max: 320_000 } as const;
const TENURE_RESET_MS = 900_000;
/** After a transfer the former leader backs off from elections for this many tenures. */
const BACKOFF_TENURES = 4;

export class LeadershipTransfer {
  private readonly deps: LeadershipTransferDeps;
  private readonly latency: LatencyTracker;
  private nextProbeMs = Number.NEGATIVE_INFINITY;
  /** The ballot under which this member leads; undefined if it does not. */
  private ballot: Ballot | undefined;
  private leadingSinceMs = 0;
  private readonly complaintMs = new Map<MemberId, number>();
  private tenureMs: number = TENURE_MS.first;
  private lastTransferMs = Number.NEGATIVE_INFINITY;
  /** The ballot that was given up in this turn, until the peers are notified. */
  private unannouncedBallot: Ballot | undefined;

  constructor(deps: LeadershipTransferDeps) {
    this.deps = deps;
    this.latency = new LatencyTracker(deps.member, Math.floor(deps.random.next() * 2 ** 48));
  }

  receive(message: LeadershipTransferMessage): void {
    const { member, paxos, clock, peers } = this.deps;
    switch (message.type) {
      case 'latencyProbe': {
        // A member without a vote cannot be part of a majority that replaces the leader.
        const { role } = paxos.status();
        if (role === 'recovering' || role === 'catchingUp' || role === 'observing') return;
        peers.send(message.from, { type: 'latencyReply', from: member, round: message.round });
        return;
      }
      case 'latencyReply':
        this.latency.recordReply(message.from, message.round, clock.monotonicMs());
        return;
      case 'leaderSlow':
        if (message.ballot === this.ballot) this.complaintMs.set(message.from, clock.monotonicMs());
        return;
      default:
        message satisfies never;
    }
  }

  /** Called after the Paxos core's tick. */
  tick(nowMs: number): void {
    const status = this.deps.paxos.status();
    if (status.role === 'following') this.measure(status, nowMs);
    if (status.role === 'leading') this.transferIfSlow(status, nowMs);
    else this.ballot = undefined;
  }

  /**
   * Announces the resignation after the core's messages were sent: a later heartbeat would undo it
   * at the followers.
   */
  endTurn(): void {
    if (this.unannouncedBallot === undefined) return;
    const { member, peers } = this.deps;
    peers.send('all', { type: 'leaving', from: member, ballot: this.unannouncedBallot });
    this.unannouncedBallot = undefined;
  }

  private measure({ leader, leaderBallot, configuration }: PaxosStatus, nowMs: number): void {
    // A follower knows no leader after its start, and during an election.
    if (leader === undefined || nowMs < this.nextProbeMs) return;
    const { member, random, peers } = this.deps;
    this.nextProbeMs =
      nowMs +
      PROBE_INTERVAL_MS.min +
      random.next() * (PROBE_INTERVAL_MS.max - PROBE_INTERVAL_MS.min);
    const leaderInfo = { leader, ballot: leaderBallot, configuration };
    if (this.latency.isLeaderSlow(leaderInfo, nowMs))
      peers.send(leader, { type: 'leaderSlow', from: member, ballot: leaderBallot });
    const round = this.latency.startRound(leaderBallot, nowMs);
    peers.send('all', { type: 'latencyProbe', from: member, round });
  }

  private transferIfSlow({ leaderBallot, configuration }: PaxosStatus, nowMs: number): void {
    if (leaderBallot !== this.ballot) {
      this.ballot = leaderBallot;
      this.leadingSinceMs = nowMs;
      this.complaintMs.clear();
    }
    if (nowMs - this.lastTransferMs >= TENURE_RESET_MS) this.tenureMs = TENURE_MS.first;
    // A majority of the members has complained at this time or later. One follower's complaint is
    // not enough, because its own link to us may be the slow one.
    const complaintMs = reachedByMajority(configuration, this.complaintMs);
    if (nowMs - complaintMs < COMPLAINT_VALID_MS && nowMs - this.leadingSinceMs >= this.tenureMs)
      this.transfer(nowMs);
  }

  private transfer(nowMs: number): void {
    const { paxos, log } = this.deps;
    log.warn('leadership transferred', {
      ballot: this.ballot,
      reportedSlowBy: [...this.complaintMs.keys()],
    });
    this.unannouncedBallot = this.ballot;
    this.ballot = undefined;
    this.lastTransferMs = nowMs;
    paxos.transferLeadership(BACKOFF_TENURES * this.tenureMs);
    this.tenureMs = Math.min(2 * this.tenureMs, TENURE_MS.max);
  }
}
