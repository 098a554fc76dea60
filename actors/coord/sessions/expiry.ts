/**
 * Session expiry, at the leader. Only the leader's monotonic clock counts. A new leader, or one
 * that was paused, gives every session a full timeout.
 *
 * As in ZooKeeper's `ExpiryQueue`, each session is in the time bucket of its next check, so only
 * sessions that may have expired are examined.
 */
import type { SessionId, SessionIncarnation } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { SessionView, ZnodeState } from '../znodes/model/contract.ts';

/** A close that was proposed but not applied is proposed again after this long. */
const PROPOSE_AGAIN_MS = 5000;
/**
 * One tick, so that a client waiting for a session to expire, such as a standby master, is not
 * delayed.
 */
const BUCKET_MS = 25;

export type KnownSessions = Pick<ZnodeState, 'session' | 'sessions'>;

interface TrackedSession {
  lastSeenMs: number;
  bucket: number;
  /** The incarnation whose close was proposed, and when. */
  proposed: { readonly incarnation: SessionIncarnation; readonly atMs: number } | undefined;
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

  /**
   * A gap of more than `pauseThresholdMs` between two checks means that this process was paused.
   * `graceMs` is added to the timeout of ZooKeeper clients (actors/core/session-margins.ts).
   */
  constructor(pauseThresholdMs: number, graceMs: number) {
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

  /**
   * Records activity of a session. Returns whether it is guaranteed to live for its timeout from
   * `lastSeenMs`: false if its close was proposed or it has already ended.
   */
  touch(session: SessionId, lastSeenMs: number): boolean {
    const tracked = this.tracked.get(session);
    // A new leader is about to give every untracked session a full timeout.
    if (tracked === undefined) return this.needsFullScan;
    tracked.lastSeenMs = Math.max(tracked.lastSeenMs, lastSeenMs);
    return tracked.proposed === undefined;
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

  /** Returns the sessions to close now, each once. */
  collectExpired(state: KnownSessions, nowMs: number): SessionView[] {
    if (nowMs - this.checkedMs > this.pauseThresholdMs) this.reset(nowMs);
    this.checkedMs = nowMs;
    if (this.needsFullScan) this.trackAll(state, nowMs);
    const expired: SessionView[] = [];
    const currentBucket = toBucket(nowMs);
    while (this.nextBucket < currentBucket) {
      const bucket = this.nextBucket;
      const sessions = this.buckets.get(bucket) ?? [];
      this.buckets.delete(bucket);
      this.nextBucket += 1;
      for (const id of sessions) {
        const tracked = this.tracked.get(id);
        if (tracked?.bucket !== bucket) continue;
        const session = state.session(id);
        if (session === undefined || session.isMemberSession) this.tracked.delete(id);
        else if (this.isDue(tracked, session, nowMs)) expired.push(session);
      }
    }
    return expired;
  }

  /** Whether any session will expire by `atMs` unless it is touched. */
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

  private computeExpiryMs(
    { lastSeenMs }: TrackedSession,
    { timeoutMs, clientNumbered }: SessionView,
  ): number {
    return lastSeenMs + timeoutMs + (clientNumbered ? 0 : this.graceMs);
  }

  private isDue(tracked: TrackedSession, session: SessionView, nowMs: number): boolean {
    const { id, incarnation } = session;
    const endMs = this.computeExpiryMs(tracked, session);
    if (nowMs <= endMs) {
      this.schedule(id, tracked, endMs);
      return false;
    }
    const { proposed } = tracked;
    if (proposed?.incarnation === incarnation && nowMs - proposed.atMs < PROPOSE_AGAIN_MS) {
      this.schedule(id, tracked, proposed.atMs + PROPOSE_AGAIN_MS);
      return false;
    }
    tracked.proposed = { incarnation, atMs: nowMs };
    this.schedule(id, tracked, nowMs + PROPOSE_AGAIN_MS);
    return true;
  }

  private trackAll(state: KnownSessions, nowMs: number): void {
    this.needsFullScan = false;
    for (const { id, timeoutMs, isMemberSession } of state.sessions()) {
      if (!isMemberSession && !this.tracked.has(id)) this.track(id, nowMs, nowMs + timeoutMs);
    }
  }

  private track(session: SessionId, lastSeenMs: number, atMs: number): void {
    const tracked: TrackedSession = { lastSeenMs, bucket: -1, proposed: undefined };
    this.tracked.set(session, tracked);
    this.schedule(session, tracked, atMs);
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
