/**
 * The ticker: a member's single periodic timer. It drives the Paxos core, in pause-adjusted time,
 * and the housekeeping. An active member ticks twice per heartbeat interval; quiescence.ts
 * schedules the ticks of an idle one.
 *
 * Pause-adjusted time omits the pauses of this process, so a member that could not read its
 * messages does not conclude that its peers have failed. Quiescence is the idle mode, with rare
 * heartbeats.
 */
import { LocalHealth } from '../../core/local-health.ts';
import type { Clock, Timer } from '../../ports/actor.ts';
import type { CoordTiming } from '../config/timing.ts';
import { ALLOWANCE_TIMEOUTS_MAX, type Paxos } from '../paxos/model/contract.ts';
import { PauseAdjustedTime } from './pause-adjusted-time.ts';

/**
 * A late tick shows that a busy host has paused this process. It probably pauses the leader too,
 * and for longer, because a leader has more work. To avoid a needless election, we tolerate silence
 * for about this many times our own lateness.
 */
const ALLOWANCE_FACTOR = 4;

export interface PeriodicWork {
  /** Runs after each tick of the Paxos core, except during quiescence. */
  tick(nowMs: number): void;
  /** Runs every `housekeepingMs`, or once per round of quiescence. */
  housekeep(nowMs: number): void;
}

export interface TickerDeps {
  readonly clock: Clock;
  readonly timing: CoordTiming;
  readonly paxos: Paxos;
  readonly work: PeriodicWork;
}

export class Ticker {
  readonly time: PauseAdjustedTime;
  private readonly deps: TickerDeps;
  private readonly health: LocalHealth;
  private onTimer: (() => void) | undefined;
  private timer: Timer | undefined;
  private dueMs = 0;
  private lastHousekeepingMs: number;
  /** When a leader was last known, in pause-adjusted time. */
  private lastLeaderContactMs: number;

  constructor(deps: TickerDeps, nowMs: number) {
    this.deps = deps;
    this.health = new LocalHealth({
      factor: ALLOWANCE_FACTOR,
      allowanceMaxMs: ALLOWANCE_TIMEOUTS_MAX * deps.timing.electionTimeoutMs,
    });
    this.time = new PauseAdjustedTime(nowMs);
    this.lastHousekeepingMs = nowMs;
    this.lastLeaderContactMs = nowMs;
  }

  /** How long no leader has been known, in pause-adjusted time. */
  get withoutLeaderMs(): number {
    return this.time.nowMs - this.lastLeaderContactMs;
  }

  /** How much longer than usual peers may be silent, given how late the recent ticks were. */
  get allowanceMs(): number {
    return this.health.getAllowanceMs(this.deps.clock.monotonicMs());
  }

  /** `onTimer` is called whenever a tick is due, and must see to it that the next is scheduled. */
  start(onTimer: () => void): void {
    this.onTimer = onTimer;
    this.scheduleRegularTick();
  }

  stop(): void {
    this.timer?.cancel();
  }

  /** Runs one tick of an active member and schedules the next. */
  runRegularTick(nowMs: number): void {
    const { timing, work } = this.deps;
    this.tickPaxos(2 * timing.heartbeatMs);
    work.tick(nowMs);
    if (nowMs - this.lastHousekeepingMs >= timing.housekeepingMs) this.housekeep(nowMs);
    this.scheduleRegularTick();
  }

  /** Advances the time of the Paxos core, by at most `stepMaxMs`. */
  tickPaxos(stepMaxMs: number): void {
    const { clock, paxos } = this.deps;
    this.time.advance(clock.monotonicMs(), stepMaxMs);
    paxos.tick(this.time.nowMs, this.allowanceMs);
    if (paxos.status().leader !== undefined) this.lastLeaderContactMs = this.time.nowMs;
  }

  housekeep(nowMs: number): void {
    this.lastHousekeepingMs = nowMs;
    this.deps.work.housekeep(nowMs);
  }

  /** Makes the next regular tick run the housekeeping. */
  housekeepSoon(): void {
    this.lastHousekeepingMs = Number.NEGATIVE_INFINITY;
  }

  scheduleRegularTick(): void {
    this.scheduleTick(this.deps.clock.monotonicMs() + this.deps.timing.heartbeatMs / 2);
  }

  /** Replaces the scheduled tick. */
  scheduleTick(dueMs: number): void {
    if (this.timer !== undefined && dueMs === this.dueMs) return;
    const { clock } = this.deps;
    this.timer?.cancel();
    this.dueMs = dueMs;
    const scheduledMs = clock.monotonicMs();
    this.timer = clock.after(Math.max(0, dueMs - scheduledMs), () => {
      const nowMs = clock.monotonicMs();
      // A tick that was already overdue when it was scheduled is not late by the host's fault.
      this.health.record(nowMs - Math.max(dueMs, scheduledMs), nowMs);
      this.timer = undefined;
      this.onTimer?.();
    });
  }
}
