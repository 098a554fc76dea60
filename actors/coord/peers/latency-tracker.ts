/**
 * Latency tracker: measures how fast the other members reply, to detect a leader that is much
 * slower than a majority without it.
 *
 * Only relative latency counts. On an overloaded host all members are late, including the one that
 * measures, and another leader would be no better. So each probe goes to all members at once, and a
 * delay that affects all replies counts against none.
 */
import type { Ballot, MemberId } from '#protocol/core/ids.ts';
import type { Configuration } from '#protocol/znodes/operations.ts';
import { reachedByMajority } from '../paxos/model/quorum.ts';

/**
 * Complete rounds that are compared. They span a few seconds, longer than a garbage collection or a
 * load spike.
 */
const ROUNDS_COMPARED = 16;
/** The leader must be slow in this many of the compared rounds. */
const SLOW_ROUNDS_MIN = 11;
/**
 * The leader is slow in a round if it takes this many times as long as the others, and at least
 * `SLOW_LATENCY_MIN_MS`.
 */
const SLOW_FACTOR = 8;
const SLOW_LATENCY_MIN_MS = 20;
/** This much longer is also slow: beside busy or distant peers, no latency reaches the factor. */
const SLOW_EXCESS_MS = 200;
/** A missing reply counts as this latency. */
const REPLY_TIMEOUT_MS = 1000;
/** More than the open and the compared rounds together. */
const ROUNDS_KEPT = 32;

interface Round {
  readonly round: number;
  readonly sentMs: number;
  readonly latencyMs: Map<MemberId, number>;
}

export interface LeaderInfo {
  readonly leader: MemberId;
  readonly ballot: Ballot;
  readonly configuration: Configuration;
}

export class LatencyTracker {
  private readonly member: MemberId;
  private ballot: Ballot | undefined;
  private rounds: Round[] = [];
  private lastRound: number;

  /**
   * `firstRound` must differ between restarts, so that a late reply to an earlier process does not
   * match.
   */
  constructor(member: MemberId, firstRound: number) {
    this.member = member;
    this.lastRound = firstRound;
  }

  /** Starts a round and returns its number. Discards measurements made under another leader. */
  startRound(ballot: Ballot, nowMs: number): number {
    if (ballot !== this.ballot) {
      this.ballot = ballot;
      this.rounds = [];
    }
    this.lastRound += 1;
    this.rounds.push({ round: this.lastRound, sentMs: nowMs, latencyMs: new Map() });
    if (this.rounds.length > ROUNDS_KEPT) this.rounds.shift();
    return this.lastRound;
  }

  recordReply(from: MemberId, round: number, nowMs: number): void {
    const probed = this.rounds.find((one) => one.round === round);
    // The reply is a duplicate, or so late that its round was dropped, as after a leader change.
    if (probed === undefined || probed.latencyMs.has(from)) return;
    probed.latencyMs.set(from, Math.min(nowMs - probed.sentMs, REPLY_TIMEOUT_MS));
  }

  /**
   * Whether a majority that includes this member and excludes the leader replies much faster than
   * the leader.
   */
  isLeaderSlow(leaderInfo: LeaderInfo, nowMs: number): boolean {
    if (leaderInfo.ballot !== this.ballot) return false;
    const others = leaderInfo.configuration.members.length - 1;
    const complete = this.rounds.filter(
      ({ sentMs, latencyMs }) => latencyMs.size >= others || nowMs - sentMs >= REPLY_TIMEOUT_MS,
    );
    const compared = complete.slice(-ROUNDS_COMPARED);
    return (
      compared.filter((round) => this.isSlowInRound(round, leaderInfo)).length >= SLOW_ROUNDS_MIN
    );
  }

  private isSlowInRound({ latencyMs }: Round, { leader, configuration }: LeaderInfo): boolean {
    // `reachedByMajority` returns the highest value that a majority has reached. With negated
    // latencies that is the time within which a majority has replied, ourselves included.
    const withoutLeader = new Map<MemberId, number>([[this.member, 0]]);
    for (const [member, ms] of latencyMs) if (member !== leader) withoutLeader.set(member, -ms);
    const othersMs = -reachedByMajority(configuration, withoutLeader);
    const leaderMs = latencyMs.get(leader) ?? REPLY_TIMEOUT_MS;
    const thresholdMs = Math.min(SLOW_FACTOR * othersMs, othersMs + SLOW_EXCESS_MS);
    return leaderMs >= Math.max(SLOW_LATENCY_MIN_MS, thresholdMs);
  }
}
