/**
 * The leader's timers of sessions. A new leader gives every session a full timeout. The timers use
 * running time: the leader's monotonic clock without its pauses, in which it could hear no client
 * (but see `REPEATED_PAUSE`). Public methods take monotonic times, and private ones running times.
 *
 * As in ZooKeeper's `ExpiryQueue`, each session is in the time bucket of its next check, so only
 * sessions that may have expired are examined.
 *
 * Shortly before a session of our own client expires, the leader grants it one more step of
 * extension, and takes that back if the probe shows that the client has not asked for it
 * (extension-probe.ts). Expiring late is always safe.
 *
 * "Our own client" is one that numbers its writes (`clientNumbered`), unlike a ZooKeeper client. A
 * master asks for an extension while its host pauses it, so that it does not lose its leadership.
 */
import type { SessionId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { sessionExtension } from '../../core/session-margins.ts';
import type { SessionView, ZnodeState } from '../znodes/model/contract.ts';

/**
 * One tick, so that a client waiting for a session to expire, such as a standby master, is not
 * delayed.
 */
const BUCKET_MS = 25;
/** The probe is sent this long before the expiry, so that its round trip does not delay that. */
const PROBE_LEAD_MS = 400;
/** Most sessions examined in one call; all of them can time out together. */
const CHECKS_MAX = 1000;
/**
 * Busy followers tolerate a leader that keeps pausing for up to `lengthMaxMs`. Its sessions must
 * still expire, so a share of each pause that follows another `withinMs` counts as running time.
 */
const REPEATED_PAUSE = { withinMs: 1000, lengthMaxMs: 2000, countedShare: 0.25 } as const;

type KnownSessions = Pick<ZnodeState, 'session' | 'sessions'>;

interface TrackedSession {
  lastSeenMs: number;
  bucket: number;
  /** The steps of extension granted since `lastSeenMs`, and the most that the client may want. */
  steps: number;
  stepsMax: number;
}

export class SessionExpiry {
  private readonly tracked = new Map<SessionId, TrackedSession>();
  private readonly buckets = new Map<number, SessionId[]>();
  private nextBucket = 0;
  /** Monotonic time beyond this counts as a pause, until the next check. */
  private checkDueMs = 0;
  private pausedTotalMs = 0;
  /** The running time of the last pause. */
  private lastPauseMs = Number.NEGATIVE_INFINITY;
  /** True from a reset until all sessions in the tree are tracked. */
  private needsFullScan = true;
  private readonly pauseThresholdMs: number;
  private readonly graceMs: number;
  private readonly probe: (session: SessionId, step: number) => void;

  /**
   * What exceeds `pauseThresholdMs` of a gap between two checks is a pause of this process.
   * `graceMs` is added to the timeout of ZooKeeper clients (actors/core/session-margins.ts).
   * `probe` leads to a later call of `onExtensionDeclined`, unless the client wants that step.
   */
  constructor(
    pauseThresholdMs: number,
    graceMs: number,
    probe: (session: SessionId, step: number) => void,
  ) {
    this.probe = probe;
    this.pauseThresholdMs = pauseThresholdMs;
    this.graceMs = graceMs;
  }

  get size(): number {
    return this.tracked.size;
  }

  /** Gives every session a full timeout. Called when leadership starts. */
  reset(nowMs: number): void {
    this.tracked.clear();
    this.buckets.clear();
    this.nextBucket = toBucket(nowMs);
    this.deferNextCheck(nowMs);
    this.pausedTotalMs = 0;
    this.lastPauseMs = Number.NEGATIVE_INFINITY;
    this.needsFullScan = true;
  }

  /** Called when a session was opened or attached; its timeout may have changed. */
  onSessionStarted(session: SessionId, nowMs: number): void {
    const runningMs = this.readRunningTime(nowMs);
    // We do not know the timeout here, so the first check comes after the shortest possible one.
    this.track(session, runningMs, runningMs + limits.sessionTimeoutMinMs);
  }

  /** Records that a session was active `agoMs` before now. */
  touch(session: SessionId, nowMs: number, agoMs = 0): void {
    const tracked = this.tracked.get(session);
    // The session has ended, or its expiry is being proposed. Or we have just been elected, and
    // `trackAll` will give it a full timeout.
    if (tracked === undefined) return;
    const runningMs = this.readRunningTime(nowMs);
    // `agoMs` is real time, and may include our last pause, which running time omits. Subtracting
    // all of it would date the activity too early, and expire the session too soon.
    const lastSeenMs = Math.max(runningMs - agoMs, this.lastPauseMs);
    if (lastSeenMs <= tracked.lastSeenMs) return;
    tracked.lastSeenMs = lastSeenMs;
    tracked.steps = 0;
    tracked.stepsMax = sessionExtension.stepsMax;
  }

  onExtensionDeclined(session: SessionId, step: number): void {
    const tracked = this.tracked.get(session);
    // With fewer steps, the answer is stale: the client has been heard since we sent the probe.
    if (tracked === undefined || tracked.steps < step) return;
    tracked.steps = step - 1;
    tracked.stepsMax = step - 1;
    this.schedule(session, tracked, 0);
  }

  onSessionEnded(session: SessionId): void {
    this.tracked.delete(session);
  }

  /**
   * Announces that the next check may be as late as `untilMs`, so that the gap is not taken for a
   * pause.
   */
  deferNextCheck(untilMs: number): void {
    this.checkDueMs = untilMs + this.pauseThresholdMs;
  }

  /** Returns and forgets the timed-out sessions. If very many are due, later calls return the rest. */
  collectExpired(state: KnownSessions, nowMs: number): SessionView[] {
    const runningMs = this.readRunningTime(nowMs);
    this.deferNextCheck(nowMs);
    if (this.needsFullScan) this.trackAll(state, runningMs);
    const expired: SessionView[] = [];
    const currentBucket = toBucket(runningMs);
    for (let checksLeft = CHECKS_MAX; checksLeft > 0 && this.nextBucket < currentBucket;) {
      const bucket = this.nextBucket;
      const sessions = this.buckets.get(bucket) ?? [];
      this.buckets.delete(bucket);
      this.nextBucket += 1;
      const rest = sessions.splice(checksLeft);
      checksLeft -= sessions.length;
      for (const id of sessions) {
        const tracked = this.tracked.get(id);
        // A session that is rescheduled or has ended is not removed from its old bucket.
        if (tracked?.bucket !== bucket) continue;
        const session = state.session(id);
        if (session === undefined || session.isMemberSession) this.tracked.delete(id);
        else if (this.isDue(tracked, session, runningMs)) expired.push(session);
      }
      // If the limit of checks was reached within this bucket, the next call continues with it.
      if (rest.length === 0) continue;
      this.buckets.set(bucket, rest);
      this.nextBucket = bucket;
    }
    return expired;
  }

  /** Whether any session will time out by `atMs` unless it is touched. */
  isAnyDueBy(state: KnownSessions, atMs: number): boolean {
    if (this.needsFullScan) return true;
    const runningMs = atMs - this.pausedTotalMs;
    for (let bucket = this.nextBucket; bucket <= toBucket(runningMs); bucket++)
      for (const id of this.buckets.get(bucket) ?? []) {
        const [tracked, session] = [this.tracked.get(id), state.session(id)];
        if (tracked === undefined || session === undefined || session.isMemberSession) continue;
        if (this.computeExpiryMs(tracked, session) <= runningMs) return true;
      }
    return false;
  }

  /** Converts the current monotonic time. A report may be the first input after a pause. */
  private readRunningTime(nowMs: number): number {
    if (nowMs > this.checkDueMs) {
      const { withinMs, lengthMaxMs, countedShare } = REPEATED_PAUSE;
      const pauseMs = nowMs - this.checkDueMs;
      const isRepeated = this.checkDueMs - this.pausedTotalMs - this.lastPauseMs < withinMs;
      const countedMs = isRepeated && pauseMs <= lengthMaxMs ? countedShare * pauseMs : 0;
      this.pausedTotalMs += pauseMs - countedMs;
      this.checkDueMs = nowMs;
      this.lastPauseMs = nowMs - this.pausedTotalMs;
    }
    return nowMs - this.pausedTotalMs;
  }

  /** Includes the steps of extension that were granted. */
  private computeEndMs(tracked: TrackedSession, session: SessionView): number {
    return this.computeExpiryMs(tracked, session) + tracked.steps * sessionExtension.stepMs;
  }

  private computeExpiryMs(
    { lastSeenMs }: TrackedSession,
    { timeoutMs, clientNumbered }: SessionView,
  ): number {
    return lastSeenMs + timeoutMs + (clientNumbered ? 0 : this.graceMs);
  }

  /**
   * Returns true, and forgets the session, if it has expired. Otherwise schedules its next check.
   */
  private isDue(tracked: TrackedSession, session: SessionView, nowMs: number): boolean {
    const { id } = session;
    const endMs = this.computeEndMs(tracked, session);
    if (session.clientNumbered && tracked.steps < tracked.stepsMax) {
      // We grant the step before the probe is answered, because only a refusal gets an answer.
      const isProbeDue = nowMs >= endMs - PROBE_LEAD_MS;
      if (isProbeDue) this.probe(id, ++tracked.steps);
      this.schedule(
        id,
        tracked,
        endMs - PROBE_LEAD_MS + (isProbeDue ? sessionExtension.stepMs : 0),
      );
      return false;
    }
    if (nowMs <= endMs) {
      this.schedule(id, tracked, endMs);
      return false;
    }
    this.tracked.delete(id);
    return true;
  }

  private trackAll(state: KnownSessions, nowMs: number): void {
    this.needsFullScan = false;
    for (const { id, timeoutMs, isMemberSession } of state.sessions()) {
      if (!isMemberSession && !this.tracked.has(id)) this.track(id, nowMs, nowMs + timeoutMs);
    }
  }

  private track(session: SessionId, lastSeenMs: number, atMs: number): void {
    const tracked: TrackedSession = {
      lastSeenMs,
      bucket: -1,
      steps: 0,
      stepsMax: sessionExtension.stepsMax,
    };
    this.tracked.set(session, tracked);
    this.schedule(session, tracked, atMs - PROBE_LEAD_MS);
  }

  private schedule(session: SessionId, tracked: TrackedSession, atMs: number): void {
    tracked.bucket = Math.max(toBucket(atMs), this.nextBucket);
    const bucket = this.buckets.get(tracked.bucket);
    if (bucket === undefined) this.buckets.set(tracked.bucket, [session]);
    else bucket.push(session);
  }
}

function toBucket(atMs: number): number {
  return Math.floor(atMs / BUCKET_MS);
}
