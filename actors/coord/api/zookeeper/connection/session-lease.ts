/**
 * The session lease of a ZooKeeper client, which its coord keeps for it
 * (docs/design/sessions.md#leases-of-zookeepers-clients).
 *
 * Any bytes make such a client trust its session for another two thirds of the timeout, and the
 * close of its connection may never reach it. A leader expires the session no earlier than one
 * timeout after the last activity that a majority has confirmed. So the coord sends bytes only in
 * the first third of the timeout after that activity, whatever they are.
 *
 * An idle client pings after a third of the timeout, so in a healthy cluster no reply waits.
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

  /** Whether bytes may be sent to the client at `atMs`. */
  maySend(atMs: number): boolean {
    const { timeoutMs, reportIntervalMs } = this.options;
    return this.isConfirmedWithin(localReplyWindowMs(timeoutMs, reportIntervalMs), atMs);
  }

  /**
   * Called periodically, with the time of the client's last message and the time since which a
   * reply has been held. True if the connection should be closed, so that the client moves its
   * session to another coord while there is time.
   */
  isExpiring(receivedMs: number, heldSinceMs: number | undefined, nowMs: number): boolean {
    const readTimeoutMs = zookeeperReadTimeoutMs(this.options.timeoutMs);
    // If the client has been silent since the last confirmation, there is nothing to confirm.
    const isConfirmed =
      this.isConfirmedWithin(readTimeoutMs, nowMs) || receivedMs <= this.lastConfirmedMs;
    const isReplyOverdue = heldSinceMs !== undefined && nowMs - heldSinceMs > readTimeoutMs;
    this.failedChecks = isConfirmed && !isReplyOverdue ? 0 : this.failedChecks + 1;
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
