/**
 * Quiescence: an idle quorum sends heartbeats rarely (docs/design/actors.md#quiescence). Runs the
 * statechart in machines/quorum/quiescence.ts, which owns the state, and schedules the ticker
 * accordingly.
 *
 * A quiescent leader starts a round of heartbeats when sessions were reported, or else after the
 * interval that it announced. A member that gets a request, or misses a reply, wakes all members.
 *
 * To the Paxos core quiescence is a pause of the process: a round counts as one heartbeat interval.
 * No decision and no read index depends on the core's time.
 */
import {
  type QuiescenceContext,
  quiescenceMachine,
  type Round,
} from '#machines/quorum/quiescence.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import type { CoordTiming } from '../config/timing.ts';
import type { Paxos } from '../paxos/model/contract.ts';
import type { LeaderProbe } from '../peers/leader-probe.ts';
import type { Quiesce } from '../peers/peer-messages.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { ReadIndex } from '../replication/read-index.ts';
import type { SessionReporter } from '../sessions/session-reporter.ts';
import { IdleTimer } from './idle-timer.ts';
import type { Ticker } from './ticker.ts';

export interface QuiescenceHooks {
  /** Whether nothing is in progress at this member, and nothing is due within the next round. */
  canQuiesce(nowMs: number): boolean;
  /** At the leader: a round starts, and the next housekeeping may be as late as `untilMs`. */
  onRoundStarted(untilMs: number): void;
  onWoken(): void;
}

export interface QuiescenceDeps {
  readonly member: MemberId;
  readonly clock: Clock;
  readonly inspection: Inspection | undefined;
  readonly timing: CoordTiming;
  readonly paxos: Paxos;
  readonly ticker: Ticker;
  readonly peers: Pick<PeerTransport, 'send'>;
  readonly readIndex: ReadIndex;
  readonly reports: SessionReporter;
  readonly leaderProbe: LeaderProbe;
  readonly hooks: QuiescenceHooks;
}

export class Quiescence {
  private readonly deps: QuiescenceDeps;
  private readonly chart: Lifecycle<typeof quiescenceMachine>;
  private readonly idleTimer: IdleTimer;
  /** At the leader: when the last two groups of session reports arrived, the latest first. */
  private reportTimesMs: [number, number] = [Number.NEGATIVE_INFINITY, Number.NEGATIVE_INFINITY];

  constructor(deps: QuiescenceDeps, nowMs: number) {
    const { member, clock, inspection } = deps;
    this.deps = deps;
    this.idleTimer = new IdleTimer(nowMs);
    this.chart = new Lifecycle(quiescenceMachine, {
      id: `quiescence.${member}`,
      clock,
      inspection,
    });
  }

  get isQuiescent(): boolean {
    return this.round !== undefined;
  }

  /** True during quiescence and for one round after it, while clients still ping rarely. */
  get wasRecentlyQuiescent(): boolean {
    const { round, wokenMs = Number.NEGATIVE_INFINITY } = this.context;
    return round !== undefined || this.nowMs - wokenMs < this.deps.timing.quiescentIntervalMs;
  }

  /** How much later than usual the next housekeeping will run. */
  get housekeepingDelayMs(): number {
    const { round } = this;
    return round === undefined ? 0 : round.intervalMs - this.deps.timing.housekeepingMs;
  }

  start(): void {
    this.deps.ticker.start(() => this.onTick());
  }

  stop(): void {
    this.deps.ticker.stop();
    this.chart.send({ type: 'STOPPED' });
  }

  /**
   * Records a request or a peer message, and wakes the quorum if it is quiescent. This is on the
   * hot path: an active member only sets a flag.
   */
  unquiesce(): void {
    this.idleTimer.recordActivity();
    if (this.isQuiescent) this.wakeAll();
  }

  /**
   * Another member is awake. Only the leader counts that as activity; otherwise members would keep
   * each other awake forever.
   */
  onProbe(): void {
    if (this.deps.paxos.status().role === 'leading') this.idleTimer.recordActivity();
    if (this.isQuiescent) this.wake();
  }

  /**
   * At the leader: a session report needs a round to be confirmed. The round is delayed briefly,
   * because clients on one host ping at the same moments and can share it.
   */
  onSessionReport(): void {
    const { round, nowMs } = this;
    const { heartbeatMs, reportLingerMs } = this.deps.timing;
    const [lastMs] = this.reportTimesMs;
    // Reports that arrive close together count as one group of pings.
    if (nowMs - lastMs > 2 * heartbeatMs) this.reportTimesMs = [nowMs, lastMs];
    if (round === undefined) return;
    const deadlineMs = Math.max(nowMs + reportLingerMs, round.startedMs + heartbeatMs);
    if (deadlineMs < round.deadlineMs) this.chart.send({ type: 'DEADLINE_MOVED', deadlineMs });
  }

  /** Called before the Paxos core gets a heartbeat. Quiescence ends unless `quiesce` follows it. */
  onHeartbeat(): void {
    if (!this.isQuiescent) return;
    // We are a quiescent leader, and another member sends heartbeats: one of us has been deposed.
    if (!this.chart.matches('quiescent.following')) {
      this.unquiesce();
      return;
    }
    const { ticker, timing } = this.deps;
    ticker.tickPaxos(timing.heartbeatMs);
    // An idle leader sends `quiesce` right after its heartbeat. If none comes by this deadline, the
    // leader is active again, and our tick wakes us.
    this.chart.send({ type: 'DEADLINE_MOVED', deadlineMs: this.nowMs + timing.heartbeatMs / 2 });
  }

  onQuiesce({ from, ballot, intervalMs }: Quiesce): void {
    const { paxos, ticker, timing } = this.deps;
    const { role, leader, leaderBallot } = paxos.status();
    // The message is from a leader that we do not follow, for example one that has been deposed.
    if (leader !== from || leaderBallot !== ballot) return;
    const { nowMs } = this;
    const isFollower = role === 'following' || role === 'observing';
    // We have work, or cannot follow, so the others must not sleep either. Followers use half the
    // idle threshold, because they see each request slightly later than the leader.
    if (!isFollower || !this.isIdle(nowMs, timing.quiesceAfterMs / 2)) {
      this.wakeAll();
      return;
    }
    const deadlineMs = nowMs + intervalMs + timing.heartbeatMs;
    const round = { ballot, startedMs: nowMs, intervalMs, deadlineMs };
    this.chart.send({ type: 'QUIESCE_RECEIVED', round });
    ticker.housekeep(nowMs);
  }

  /** Called after the Paxos core's messages were sent, so that `quiesce` follows the heartbeat. */
  endTurn(): void {
    const { round } = this;
    if (round === undefined) return;
    const { member: from, paxos, peers, reports, ticker, timing } = this.deps;
    const { leader, leaderBallot: ballot } = paxos.status();
    // The leader of this round is gone or replaced, and an election needs regular ticks.
    if (leader === undefined || ballot !== round.ballot) {
      this.unquiesce();
      return;
    }
    if (this.chart.matches('quiescent.starting') || this.chart.matches('quiescent.announcing')) {
      peers.send('all', { type: 'quiesce', from, ballot, intervalMs: round.intervalMs });
      this.chart.send({ type: 'ROUND_ANNOUNCED' });
    }
    // We sleep until the next round, unless a reply is outstanding: the majority's acknowledgement
    // of the round, or the leader's of a session report. A tick at its resend time wakes the
    // quorum.
    ticker.scheduleTick(
      this.chart.matches('quiescent.confirming')
        ? round.startedMs + timing.resendMs
        : Math.min(round.deadlineMs, reports.unansweredSinceMs + timing.resendMs),
    );
  }

  private onTick(): void {
    const { ticker, timing } = this.deps;
    const { nowMs } = this;
    if (this.mayStartRound(nowMs)) {
      ticker.housekeep(nowMs);
      // Housekeeping may have found work.
      if (this.isIdle(nowMs, timing.quiesceAfterMs)) {
        this.startRound(nowMs);
        return;
      }
    }
    if (this.isQuiescent) {
      // The leader's round is overdue. Count part of the election timeout as used, as an active
      // follower would have by now.
      if (this.chart.matches('quiescent.following')) ticker.time.add(2 * timing.heartbeatMs);
      this.unquiesce();
    }
    this.idleTimer.sample(nowMs);
    ticker.runRegularTick(nowMs);
  }

  /** In every quiescent state except `leading`, a tick means that an expected message is missing. */
  private mayStartRound(nowMs: number): boolean {
    const { paxos, timing } = this.deps;
    if (this.isQuiescent && !this.chart.matches('quiescent.leading')) return false;
    return paxos.status().role === 'leading' && this.isIdle(nowMs, timing.quiesceAfterMs);
  }

  private startRound(nowMs: number): void {
    const { paxos, readIndex, ticker, timing, hooks } = this.deps;
    // Two groups of pings within less than one long interval mean that some client has a short
    // session. It could run out before a failed leader is noticed, so the rounds get shorter.
    const isPingedOften =
      nowMs - this.reportTimesMs[1] < timing.quiescentIntervalMs - 2 * timing.heartbeatMs;
    const intervalMs = isPingedOften ? timing.shortQuiescentIntervalMs : timing.quiescentIntervalMs;
    const deadlineMs = nowMs + intervalMs;
    const round = { ballot: paxos.status().leaderBallot, startedMs: nowMs, intervalMs, deadlineMs };
    hooks.onRoundStarted(deadlineMs);
    // Requested before the core's tick, so that the tick's heartbeat serves as the confirmation.
    readIndex.whenConfirmed(() => {
      // A confirmation that arrives after its round has ended says nothing about a later round.
      if (this.round?.startedMs === nowMs) this.chart.trySend({ type: 'ROUND_CONFIRMED' });
    });
    // A whole round counts as one heartbeat interval. The first follows a regular tick, and so has
    // that tick's limit of two.
    ticker.tickPaxos((this.isQuiescent ? 1 : 2) * timing.heartbeatMs);
    this.chart.send({ type: 'ROUND_STARTED', round });
  }

  private isIdle(nowMs: number, thresholdMs: number): boolean {
    return this.idleTimer.sample(nowMs) >= thresholdMs && this.deps.hooks.canQuiesce(nowMs);
  }

  private wakeAll(): void {
    const { member: from, peers } = this.deps;
    peers.send('all', { type: 'probe', from });
    if (this.isQuiescent) this.wake();
  }

  /** Safe to call from any handler: the Paxos core is not touched until the next tick. */
  private wake(): void {
    const { paxos, leaderProbe, ticker, timing, hooks } = this.deps;
    const { nowMs } = this;
    ticker.time.advance(nowMs, timing.heartbeatMs);
    this.chart.send({ type: 'WOKEN', nowMs });
    // Detects at once a leader that was killed during quiescence.
    leaderProbe.probe(paxos.status());
    ticker.scheduleRegularTick();
    hooks.onWoken();
  }

  private get context(): QuiescenceContext {
    return this.chart.snapshot().context;
  }

  private get round(): Round | undefined {
    return this.context.round;
  }

  private get nowMs(): number {
    return this.deps.clock.monotonicMs();
  }
}
