/**
 * The leader's timers of sessions. Only its monotonic clock counts. A new leader gives every session
 * a full timeout. So does a leader that was paused, up to `PAUSES_MAX` times for a silent session.
 *
 * As in ZooKeeper's `ExpiryQueue`, each session is in the time bucket of its next check, so only
 * sessions that may have expired are examined.
 *
 * Shortly before a session of our own client expires, the leader grants it one more step of
 * extension, and takes that back if the probe shows that the client has not asked for it
 * (extension-probe.ts). Expiring late is always safe.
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
 * This many pauses restart the timeout of a session that stays silent. Without a limit, a leader
 * that keeps pausing would never expire one.
 */
const PAUSES_MAX = 3;

type KnownSessions = Pick<ZnodeState, 'session' | 'sessions'>;

interface TrackedSession {
  lastSeenMs: number;
  bucket: number;
  /** The steps of extension granted since `lastSeenMs`, and the most that the client may want. */
  steps: number;
  stepsMax: number;
  /** The pauses of this process since the session's last activity. */
  pauses: number;
}

export class SessionExpiry {
  private readonly tracked = new Map<SessionId, TrackedSession>();
  private readonly buckets = new Map<number, SessionId[]>();
  private nextBucket = 0;
  private checkedMs = 0;
  /** True from a reset until all sessions in the tree are tracked. */
  private needsFullScan = true;
  private readonly pauseThresholdMs: number;
  private readonly graceMs: number;
  private readonly probe: (session: SessionId, step: number) => void;

  /**
   * A gap of more than `pauseThresholdMs` between two checks means that this process was paused.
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
    this.checkedMs = nowMs;
    this.needsFullScan = true;
  }

  /** Called when a session was opened or attached; its timeout may have changed. */
  onSessionStarted(session: SessionId, nowMs: number): void {
    this.track(session, nowMs, nowMs + limits.sessionTimeoutMinMs);
  }

  /** Records activity of a session. */
  touch(session: SessionId, lastSeenMs: number): void {
    const tracked = this.tracked.get(session);
    if (tracked === undefined) return;
    tracked.pauses = 0;
    if (lastSeenMs > tracked.lastSeenMs) restartTimeout(tracked, lastSeenMs);
  }

  onExtensionDeclined(session: SessionId, step: number): void {
    const tracked = this.tracked.get(session);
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
    this.checkedMs = untilMs;
  }

  /** Returns and forgets the timed-out sessions. If very many are due, later calls return the rest. */
  collectExpired(state: KnownSessions, nowMs: number): SessionView[] {
    if (nowMs - this.checkedMs > this.pauseThresholdMs) this.resumeAfterPause(state, nowMs);
    this.checkedMs = nowMs;
    if (this.needsFullScan) this.trackAll(state, nowMs);
    const expired: SessionView[] = [];
    const currentBucket = toBucket(nowMs);
    for (let checksLeft = CHECKS_MAX; checksLeft > 0 && this.nextBucket < currentBucket; ) {
      const bucket = this.nextBucket;
      const sessions = this.buckets.get(bucket) ?? [];
      this.buckets.delete(bucket);
      this.nextBucket += 1;
      const rest = sessions.splice(checksLeft);
      checksLeft -= sessions.length;
      for (const id of sessions) {
        const tracked = this.tracked.get(id);
        if (tracked?.bucket !== bucket) continue;
        const session = state.session(id);
        if (session === undefined || session.isMemberSession) this.tracked.delete(id);
        else if (this.isDue(tracked, session, nowMs)) expired.push(session);
      }
      if (rest.length === 0) continue;
      this.buckets.set(bucket, rest);
      this.nextBucket = bucket;
    }
    return expired;
  }

  /** Whether any session will time out by `atMs` unless it is touched. */
  isAnyDueBy(state: KnownSessions, atMs: number): boolean {
    if (this.needsFullScan) return true;
    for (let bucket = this.nextBucket; bucket <= toBucket(atMs); bucket++)
      for (const id of this.buckets.get(bucket) ?? []) {
        const [tracked, session] = [this.tracked.get(id), state.session(id)];
        if (tracked === undefined || session === undefined || session.isMemberSession) continue;
        if (this.computeExpiryMs(tracked, session) <= atMs) return true;
      }
    return false;
  }

  /**
   * A session that had timed out before the pause is examined at once, since the next pause may
   * come before the next check. The others wait for the reports that have queued up.
   */
  private resumeAfterPause(state: KnownSessions, nowMs: number): void {
    const sessions = [...this.tracked];
    const pausedAtMs = this.checkedMs;
    this.reset(nowMs - BUCKET_MS);
    for (const [id, tracked] of sessions) {
      if (++tracked.pauses <= PAUSES_MAX) restartTimeout(tracked, nowMs);
      const session = state.session(id);
      const wasDue = session !== undefined && this.computeEndMs(tracked, session) < pausedAtMs;
      this.tracked.set(id, tracked);
      this.schedule(id, tracked, wasDue ? 0 : nowMs);
    }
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

  private isDue(tracked: TrackedSession, session: SessionView, nowMs: number): boolean {
    const { id } = session;
    const endMs = this.computeEndMs(tracked, session);
    if (session.clientNumbered && tracked.steps < tracked.stepsMax) {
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
      pauses: 0,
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

function restartTimeout(tracked: TrackedSession, fromMs: number): void {
  tracked.lastSeenMs = fromMs;
  tracked.steps = 0;
  tracked.stepsMax = sessionExtension.stepsMax;
}

function toBucket(atMs: number): number {
  return Math.floor(atMs / BUCKET_MS);
}
