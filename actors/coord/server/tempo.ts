/**
 * When a member ticks (decision 53). While anything is asked of the quorum: twice in a heartbeat. In a lull the leader
 * sends one round of heartbeats when sessions were reported, or else after a time that it names; the others sleep until
 * the next round is overdue. Whoever is asked for anything, or misses an answer, wakes all.
 *
 * For the core a lull is time in which its process stood still: a round of it counts as one heartbeat. Nothing that is
 * decided or confirmed depends on the core's time.
 */
import type { Ballot, MemberId } from '../../../protocol/core/ids.ts';
import type { Clock, Timer } from '../../ports/actor.ts';
import type { CoordTiming } from '../options.ts';
import type { Paxos } from '../paxos/contract.ts';
import type { LeaderWatch } from '../peers/leader-watch.ts';
import type { MemberMail } from '../peers/member-mail.ts';
import type { Lull as LullMessage } from '../peers/member-messages.ts';
import type { Confirmations } from '../replication/confirmations.ts';
import type { SessionReports } from '../sessions/session-reports.ts';

/** What a member does by the clock. */
export interface TimedWork {
  /** After the core's tick, outside of lulls. */
  tick(nowMs: number): void;
  /** Each `housekeepingMs`, or with each round of a lull. */
  housekeep(nowMs: number): void;
  /** Nothing is under way here, and nothing falls due in the next `lullMs`. */
  isSettled(nowMs: number): boolean;
  /** At the leader: the next housekeeping may come as late as this. */
  rests(untilMs: number): void;
  /** A lull is over. */
  woken(): void;
}

export interface TempoOptions {
  readonly member: MemberId;
  readonly clock: Clock;
  readonly timing: CoordTiming;
  readonly paxos: Paxos;
  readonly mail: Pick<MemberMail, 'send'>;
  readonly confirmations: Confirmations;
  readonly reports: SessionReports;
  readonly leaderWatch: LeaderWatch;
  readonly work: TimedWork;
}

/** One round of a lull. */
interface Round {
  readonly ballot: Ballot;
  readonly isLeading: boolean;
  readonly beganMs: number;
  readonly forMs: number;
  /** When the next one is due at the leader, or overdue at the others. */
  untilMs: number;
  /** The leader's own: no majority has answered it yet, and the others have not been told of the lull. */
  isUnconfirmed: boolean;
  isUntold: boolean;
}

export class Tempo {
  /** Time in which this process ran and listened: what it did not hear while it stood still is nobody's fault. */
  attentiveMs: number;
  private readonly options: TempoOptions;
  private round: Round | undefined;
  private timer: Timer | undefined;
  private dueMs = 0;
  private tickedMs: number;
  private housekeptMs: number;
  /** When a leader was last known, in attentive time. */
  private contactMs: number;
  private stirredMs: number;
  private wokenMs = Number.NEGATIVE_INFINITY;
  /** At the leader: the last two moments at which sessions were reported, the later one first. */
  private reportedMs: [number, number] = [Number.NEGATIVE_INFINITY, Number.NEGATIVE_INFINITY];
  /** Since the last tick: to read the clock for each request would cost. */
  private isStirred = false;

  constructor(options: TempoOptions, nowMs: number) {
    this.options = options;
    this.attentiveMs = nowMs;
    this.tickedMs = nowMs;
    this.housekeptMs = nowMs;
    this.contactMs = nowMs;
    this.stirredMs = nowMs;
  }

  get isLull(): boolean {
    return this.round !== undefined;
  }

  /** In a lull, and for a round after it: clients have pinged seldom, and know of nothing later than their last ping. */
  get hasQuietClients(): boolean {
    return this.isLull || this.nowMs - this.wokenMs < this.options.timing.lullMs;
  }

  /** By how much the next housekeeping is later than outside of a lull. */
  get restMs(): number {
    return this.round === undefined ? 0 : this.round.forMs - this.options.timing.housekeepingMs;
  }

  /** How long no leader was known, of the attentive time. */
  get withoutLeaderMs(): number {
    return this.attentiveMs - this.contactMs;
  }

  start(): void {
    this.tickAt(this.nowMs + this.options.timing.heartbeatMs / 2);
  }

  stop(): void {
    this.timer?.cancel();
    this.round = undefined;
  }

  housekeepSoon(): void {
    this.housekeptMs = Number.NEGATIVE_INFINITY;
  }

  /** Something is asked of the quorum, or said in it, that a lull has no place for. */
  stir(): void {
    this.isStirred = true;
    if (this.round !== undefined) this.wakeAll();
  }

  /** Another member is awake. Only the leader counts that as a stir: members must not keep each other awake for ever. */
  probed(): void {
    if (this.options.paxos.status().role === 'leading') this.isStirred = true;
    if (this.round !== undefined) this.wake();
  }

  /** At the leader: sessions wait for the next round. Clients of one machine ping at the same moments, and share it. */
  reported(): void {
    const { round, nowMs } = this;
    const { heartbeatMs, gatherMs } = this.options.timing;
    const [lastMs] = this.reportedMs;
    if (nowMs - lastMs > 2 * heartbeatMs) this.reportedMs = [nowMs, lastMs];
    if (round === undefined) return;
    const soonMs = Math.max(nowMs + gatherMs, round.beganMs + heartbeatMs);
    round.untilMs = Math.min(round.untilMs, soonMs);
  }

  /** Before the core gets it. The lull is over unless its leader says otherwise right behind. */
  heartbeatHeard(): void {
    const { round } = this;
    if (round === undefined) return;
    if (round.isLeading) this.stir();
    else {
      this.passTime();
      round.untilMs = this.nowMs + this.options.timing.heartbeatMs / 2;
    }
  }

  lullHeard({ from, ballot, forMs }: LullMessage): void {
    const { paxos, timing } = this.options;
    const { role, leader, leaderBallot } = paxos.status();
    if (leader !== from || leaderBallot !== ballot) return;
    const { nowMs } = this;
    // Half the time: what has stirred all has stirred this one a moment later than the leader.
    const mayRest = role === 'following' || role === 'observing';
    if (mayRest && this.isCalm(nowMs, timing.calmMs / 2)) {
      const untilMs = nowMs + forMs + timing.heartbeatMs;
      this.round = {
        ballot,
        isLeading: false,
        beganMs: nowMs,
        forMs,
        untilMs,
        isUnconfirmed: false,
        isUntold: false,
      };
      this.housekeep(nowMs);
    } else this.wakeAll();
  }

  /** When the core's messages have left. */
  endTurn(): void {
    const { round } = this;
    if (round === undefined) return;
    const { member: from, paxos, mail, reports, timing } = this.options;
    const { leader, leaderBallot } = paxos.status();
    if (leader === undefined || leaderBallot !== round.ballot) {
      this.stir();
      return;
    }
    if (round.isUntold)
      mail.send('all', { type: 'lull', from, ballot: round.ballot, forMs: round.forMs });
    round.isUntold = false;
    if (round.isUnconfirmed) this.tickAt(round.beganMs + timing.resendMs);
    else this.tickAt(Math.min(round.untilMs, reports.unansweredSinceMs + timing.resendMs));
  }

  private tick(): void {
    const { paxos, timing, work } = this.options;
    const { round, nowMs } = this;
    this.timer = undefined;
    const isMissed = round !== undefined && (!round.isLeading || round.isUnconfirmed);
    if (!isMissed && paxos.status().role === 'leading' && this.isCalm(nowMs, timing.calmMs)) {
      this.housekeep(nowMs);
      // That may have found work.
      if (this.isCalm(nowMs, timing.calmMs)) {
        this.beginRound(nowMs);
        return;
      }
    }
    // As it would have by now outside of a lull, a member that has waited in vain has used some of its patience.
    if (round?.isLeading === false) this.attentiveMs += 2 * timing.heartbeatMs;
    if (this.round !== undefined) this.stir();
    this.noteStir(nowMs);
    this.passTime();
    work.tick(nowMs);
    if (nowMs - this.housekeptMs >= timing.housekeepingMs) this.housekeep(nowMs);
    this.tickAt(this.nowMs + timing.heartbeatMs / 2);
  }

  private beginRound(nowMs: number): void {
    const { paxos, confirmations, timing, work } = this.options;
    const isPingedOften = nowMs - this.reportedMs[1] < timing.lullMs - 2 * timing.heartbeatMs;
    const forMs = isPingedOften ? timing.shortLullMs : timing.lullMs;
    work.rests(nowMs + forMs);
    const round: Round = {
      ballot: paxos.status().leaderBallot,
      isLeading: true,
      beganMs: nowMs,
      forMs,
      untilMs: nowMs + forMs,
      isUnconfirmed: true,
      isUntold: true,
    };
    // Before the core's tick, whose heartbeat then serves for it.
    confirmations.whenConfirmed(() => {
      round.isUnconfirmed = false;
    }, 'now');
    this.passTime();
    this.round = round;
  }

  private isCalm(nowMs: number, forMs: number): boolean {
    this.noteStir(nowMs);
    return nowMs - this.stirredMs >= forMs && this.options.work.isSettled(nowMs);
  }

  private noteStir(nowMs: number): void {
    if (this.isStirred) this.stirredMs = nowMs;
    this.isStirred = false;
  }

  private wakeAll(): void {
    const { member: from, mail } = this.options;
    mail.send('all', { type: 'probe', from });
    if (this.round !== undefined) this.wake();
  }

  /** May be called in the middle of anything: the core is left alone until the tick. */
  private wake(): void {
    const { paxos, leaderWatch, timing, work } = this.options;
    this.countTime();
    this.round = undefined;
    this.wokenMs = this.nowMs;
    // One that was killed in the lull is found out at once.
    leaderWatch.ask(paxos.status());
    this.tickAt(this.nowMs + timing.heartbeatMs / 2);
    work.woken();
  }

  private passTime(): void {
    const { paxos } = this.options;
    this.countTime();
    paxos.tick(this.attentiveMs);
    if (paxos.status().leader !== undefined) this.contactMs = this.attentiveMs;
  }

  private countTime(): void {
    const { nowMs } = this;
    const heartbeats = this.round === undefined ? 2 : 1;
    this.attentiveMs += Math.min(
      nowMs - this.tickedMs,
      heartbeats * this.options.timing.heartbeatMs,
    );
    this.tickedMs = nowMs;
  }

  private housekeep(nowMs: number): void {
    this.housekeptMs = nowMs;
    this.options.work.housekeep(nowMs);
  }

  private tickAt(dueMs: number): void {
    if (this.timer !== undefined && dueMs === this.dueMs) return;
    this.timer?.cancel();
    this.dueMs = dueMs;
    this.timer = this.options.clock.after(Math.max(0, dueMs - this.nowMs), () => this.tick());
  }

  private get nowMs(): number {
    return this.options.clock.monotonicMs();
  }
}
