/**
 * The server-side session lease of a ZooKeeper client, which keeps locks safe when its coord is
 * partitioned.
 *
 * A client gives up its locks when its connection closes, or when it has received nothing for two
 * thirds of the session timeout. The next contender acquires once a leader has expired the session,
 * which is at least one timeout after a majority last confirmed it. Counting from that
 * confirmation:
 *
 * - Requests that arrive in the first third of the timeout are answered. Later ones wait for a new
 *   confirmation, because each reply lets the client trust its session for another two thirds.
 * - Watch events and late replies have the same effect, so after the first third they wait too,
 *   until the client's last message is confirmed or its next request may be answered.
 * - After two thirds the connection is closed, which leaves the client time to move its session to
 *   another coord.
 *
 * An idle client pings after a third of the timeout, so in a healthy cluster nothing waits and
 * nothing is closed.
 */
import { localReplyWindowMs, zookeeperReadTimeoutMs } from '#actors/core/session-margins.ts';

export interface SessionLeaseOptions {
  readonly timeoutMs: number;
  /** When the ConnectRequest arrived. */
  readonly startedMs: number;
  readonly reportIntervalMs: number;
  /** Returns the time of the session's latest activity that a majority has confirmed. */
  readonly confirmedMs: () => number | undefined;
}

/**
 * Consecutive failed checks before closing. After a pause of this process, the first check fails
 * only because there has been no time to send a report.
 */
const FAILED_CHECKS_MAX = 2;

export class SessionLease {
  private readonly options: SessionLeaseOptions;
  private lastConfirmedMs: number;
  private failedChecks = 0;

  constructor(options: SessionLeaseOptions) {
    this.options = options;
    this.lastConfirmedMs = options.startedMs;
  }

  /** Whether a request that arrived at `receivedMs` may be answered. */
  mayAnswer(receivedMs: number): boolean {
    const { timeoutMs, reportIntervalMs } = this.options;
    return this.isConfirmedWithin(localReplyWindowMs(timeoutMs, reportIntervalMs), receivedMs);
  }

  /**
   * Whether output may be sent to a client that was last active at `activeMs`. If that activity is
   * confirmed, nothing is left to wait for: output itself must not renew the session, or watch
   * events would keep the session of a dead client alive.
   */
  maySend(activeMs: number, nowMs: number): boolean {
    return this.mayAnswer(nowMs) || activeMs <= this.lastConfirmedMs;
  }

  /**
   * Called periodically, with the time of the client's last message. True if the connection must be
   * closed.
   */
  isExpiring(receivedMs: number, nowMs: number): boolean {
    const isConfirmed = this.isConfirmedWithin(
      zookeeperReadTimeoutMs(this.options.timeoutMs),
      nowMs,
    );
    // If the client has been silent since the last confirmation, there is nothing to confirm.
    this.failedChecks =
      isConfirmed || receivedMs <= this.lastConfirmedMs ? 0 : this.failedChecks + 1;
    return this.failedChecks >= FAILED_CHECKS_MAX;
  }

  private isConfirmedWithin(periodMs: number, atMs: number): boolean {
    if (atMs - this.lastConfirmedMs <= periodMs) return true;
    this.lastConfirmedMs = Math.max(
      this.lastConfirmedMs,
      this.options.confirmedMs() ?? this.lastConfirmedMs,
    );
    return atMs - this.lastConfirmedMs <= periodMs;
  }
}
