/**
 * The client's connection to the session owner, the coord that the session is attached to. Opens
 * the session, pings the owner, and attaches the session to another coord when the owner fails.
 * Only the quorum can declare a session expired, so the client keeps trying until it does.
 *
 * Each attach is a write of the quorum, and starts a new incarnation of the session, after which
 * the writes sent to earlier ones fail. The lease is the time for which the session cannot expire,
 * counted from `confirmedMs`. An extension is a later expiry, which a master requests while its
 * host pauses it.
 */
import { readKeyring } from '#protocol/auth/keyring.ts';
import { pack } from '#protocol/core/codec.ts';
import { isTransient, type MesozooError } from '#protocol/core/errors.ts';
import type { MemberId, SessionId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { SessionReplies } from '#protocol/znodes/znode-api.ts';
import { msUntilAlignedTick } from '../../core/timer-coalescing.ts';
import type { ClientTiming } from '../contract.ts';
import type { Outcome } from '../request-multiplexer.ts';
import { createServiceSelector, type ServerSelector } from '../server-selector.ts';
import { parseOpenReply, toError, undecodableReply } from './decode.ts';
import { SessionExtension } from './extension.ts';
import { InterimPinger } from './lease.ts';
import type { Attachment, OwnerConnectionDeps } from './owner-contract.ts';
import { backoffMs, isSessionGone } from './request-queue.ts';
import { computeTiming } from './timing.ts';

/**
 * Timers fire slightly early or late. A ping due within this time is sent without setting another
 * timer.
 */
const TIMER_SLACK_MS = 2;
/**
 * An idle (quiescent) quorum answers a ping only after a majority has confirmed it, which may take
 * this long. Only the time beyond it counts as a pause that calls for an extension.
 */
const NORMAL_PONG_MS = 100;

export class OwnerConnection {
  /**
   * Undefined until the session is open, and after it has ended. While we look for a new owner,
   * only its `ownerSubject` is undefined.
   */
  attachment: Attachment | undefined;
  /** When a majority last confirmed the session, on this client's monotonic clock. */
  confirmedMs = Number.NEGATIVE_INFINITY;
  /** The zxid in the last ping reply. */
  zxid = 0;
  timeoutMs: number;
  timing: ClientTiming;
  /** Why the last attempt to open or attach failed. Reported by callers that stop waiting. */
  lastError: MesozooError | undefined;
  private readonly deps: OwnerConnectionDeps;
  private readonly extension: SessionExtension | undefined;
  private readonly selector: ServerSelector;
  private readonly interimPinger: InterimPinger;
  private lastReplyAtMs = 0;
  private pingSentAtMs = 0;
  private pingAtMs = 0;
  /** Send time of the first ping since the owner last replied. */
  private unansweredPingAtMs: number | undefined;
  private attachAttempts = 0;
  private attachAtMs = 0;
  private unansweredAttaches = 0;
  /** How long the last attach took. It is a write, so other writes may take as long. */
  private attachDurationMs = 0;
  /** Number of the last event received in this attachment. */
  private eventsSeen = 0;

  constructor(deps: OwnerConnectionDeps) {
    this.deps = deps;
    this.selector = createServiceSelector(deps.ports, 'mesozoo-sessions');
    this.interimPinger = new InterimPinger(deps, this);
    const { timeoutMs, timing } = deps.options;
    this.timeoutMs = timeoutMs;
    this.timing = computeTiming(timeoutMs, undefined, timing);
    if (deps.options.isExtensible) this.extension = new SessionExtension(deps.ports, deps.subjects);
  }

  get extensionMs(): number {
    return this.extension?.requestedMs ?? 0;
  }

  get session(): SessionId | undefined {
    return this.attachment?.session;
  }

  /**
   * The time of the next ping, before which no tick is needed. Undefined while a reply is
   * outstanding.
   */
  get idleUntilMs(): number | undefined {
    const isWaiting = this.deps.state() !== 'connected' || this.unansweredPingAtMs !== undefined;
    return isWaiting ? undefined : this.pingAtMs;
  }

  /**
   * Returns the subject for a request in the session, or undefined while the session is not
   * attached.
   */
  subject(name: Parameters<Subjects['atSessionOwner']>[1]): string | undefined {
    const ownerSubject = this.attachment?.ownerSubject;
    return ownerSubject === undefined
      ? undefined
      : this.deps.subjects.atSessionOwner(ownerSubject, name);
  }

  startAttaching(): void {
    this.selector.checkAfter(this.timing.attachRetryMs);
    this.attachAttempts = 0;
    this.interimPinger.restart();
    this.tryToAttach();
  }

  handleConnectionChange(connected: boolean): void {
    // The client is closed, but the transport still tells it of every change.
    if (this.deps.requests() === undefined) return;
    // Events published during a disconnect are lost. Attaching again triggers the check for missed
    // events.
    if (!connected) this.handleOwnerLost('disconnected');
    else if (this.isAttaching()) this.startAttaching();
  }

  renewLease(atMs: number): void {
    this.confirmedMs = Math.max(this.confirmedMs, atMs);
  }

  /**
   * Records that the owner is alive. This does not renew the lease, because the owner may be
   * partitioned.
   */
  recordReply(): void {
    this.lastReplyAtMs = this.nowMs();
    this.unansweredPingAtMs = undefined;
  }

  /** Abandons the current owner and starts attaching to another. */
  handleOwnerLost(reason: string): void {
    // Many requests can report the same loss, and only the first counts. After we have sent a
    // close, the owner drops the session, which is no loss either.
    if (!this.deps.canSuspend() || this.attachment === undefined) return;
    this.deps.log.info('session suspended', { session: this.attachment.session, reason });
    this.attachment = { ...this.attachment, ownerSubject: undefined };
    this.interimPinger.restart();
    this.deps.onLost();
    // An attach of ours is still unanswered, and has probably moved the session. Another one would
    // only move it again, so we first wait for that reply.
    if (reason === 'SESSION_MOVED' && this.unansweredAttaches > 0)
      this.attachAtMs = this.nowMs() + this.timing.attachRetryMs;
    else this.startAttaching();
  }

  /** Forgets the session after it has ended. */
  forget(): void {
    this.selector.stop();
    this.attachment = undefined;
    this.extension?.withdraw();
  }

  /**
   * Checks `events` in a reply, the number of the last event that the owner has published, for
   * missed events.
   */
  checkEventCount(events: unknown): void {
    if (typeof events !== 'number' || events === this.eventsSeen) return;
    const missed = events > this.eventsSeen;
    this.eventsSeen = events;
    if (missed) this.deps.onEventMissed();
  }

  /** Records the number of a received event. Returns true if an earlier event was missed. */
  recordEvent(number: number | undefined): boolean {
    if (number === undefined) return false;
    const missed = number > this.eventsSeen + 1;
    this.eventsSeen = Math.max(this.eventsSeen, number);
    return missed;
  }

  ping(): void {
    const { attachment } = this;
    const requests = this.deps.requests();
    if (attachment?.ownerSubject === undefined || requests === undefined) return;
    const sentAtMs = this.nowMs();
    this.pingSentAtMs = sentAtMs;
    this.pingAtMs = sentAtMs + this.timing.pingIntervalMs;
    this.unansweredPingAtMs ??= sentAtMs;
    requests.request(
      this.deps.subjects.atSessionOwner(attachment.ownerSubject, 'ping'),
      pack({ sessionId: attachment.session }),
      limits.requestDeadlineMs,
      (outcome) => {
        // The reply of an owner that we have left since says nothing about the current one.
        if (this.attachment === attachment) this.receivePong(outcome, sentAtMs);
      },
    );
    this.deps.onPing();
  }

  tick(latenessMs: number): void {
    const nowMs = this.nowMs();
    if (this.session !== undefined) this.extension?.update(this.session, latenessMs);
    // This tick is late because our process was paused, so the reply may be waiting in the socket.
    // We do not count the pause as the owner's silence.
    if (this.unansweredPingAtMs !== undefined) this.unansweredPingAtMs += latenessMs;
    if (this.deps.state() === 'connected') {
      const unansweredMs = nowMs - (this.unansweredPingAtMs ?? nowMs);
      // Attaching again adds to the load of a busy quorum, and an extended session can wait.
      const allowanceMs = this.extensionMs / 4;
      // With slow disks, every write takes as long as the last attach did. If we gave up sooner,
      // each new attach would invalidate the writes in flight, and none would ever complete.
      const stuckMs = this.timing.stuckMs + 2 * this.attachDurationMs;
      if (unansweredMs > this.timing.silenceMs + allowanceMs) this.handleOwnerLost('silent');
      else if (nowMs - this.deps.oldestSentAtMs() > stuckMs + allowanceMs + latenessMs)
        this.handleOwnerLost('stuck');
      else if (this.shouldPing(nowMs)) this.ping();
    } else this.interimPinger.tick();
    // `hearsNothing` means that nothing has answered for a whole timeout. We may be able only to
    // send, and our attaches would then keep the session and its locks alive for good. So we stop
    // them.
    if (this.isAttaching() && nowMs >= this.attachAtMs && !this.interimPinger.hearsNothing)
      this.tryToAttach();
  }

  private isAttaching(): boolean {
    const state = this.deps.state();
    return state === 'connecting' || state === 'suspended';
  }

  /**
   * Sends a request to open or attach the session. Earlier attempts stay valid: the quorum may
   * apply any of them, and the last one applied wins.
   */
  private tryToAttach(): void {
    const { ports, options, subjects } = this.deps;
    const requests = this.deps.requests();
    if (requests === undefined || !ports.transport.isConnected()) {
      this.attachAtMs = this.nowMs() + this.timing.attachRetryMs;
      return;
    }
    this.attachAttempts += 1;
    const jitter = 0.75 + ports.random.next() / 2;
    this.attachAtMs = this.nowMs() + (this.attachDelayMs() + this.extensionMs / 8) * jitter;
    const { attachment } = this;
    const sentAtMs = this.nowMs();
    const request = {
      timeoutMs: options.timeoutMs,
      eventsTo: this.deps.eventsTo(),
      numbered: true,
      ...(options.digest !== undefined && {
        auth: [{ scheme: 'digest', auth: readKeyring(options.digest).current }],
      }),
      ...(attachment !== undefined && {
        sessionId: attachment.session,
        password: attachment.password,
      }),
    };
    this.unansweredAttaches += 1;
    requests.request(subjects.session('open'), pack(request), limits.requestDeadlineMs, (outcome) =>
      this.receiveOpen(outcome, attachment?.session, sentAtMs),
    );
  }

  /**
   * NATS may route an attempt to a coord that has lost power but is not yet disconnected. While the
   * session may still be alive, the delay is capped so that several attempts fit in before it
   * expires.
   */
  private attachDelayMs(): number {
    const { attachRetryMs } = this.timing;
    const delayMs = backoffMs(attachRetryMs, this.attachAttempts);
    const mayLive = this.nowMs() - this.confirmedMs < 2 * this.timeoutMs;
    return mayLive ? Math.min(delayMs, Math.max(attachRetryMs, this.timeoutMs / 8)) : delayMs;
  }

  private receiveOpen(received: Outcome, session: SessionId | undefined, sentAtMs: number): void {
    this.unansweredAttaches -= 1;
    const opened = received.kind === 'reply' ? parseOpenReply(received.value) : undefined;
    if (opened !== undefined) {
      this.receiveOpened(opened, session, sentAtMs);
      return;
    }
    const outcome = received.kind === 'reply' ? undecodableReply() : received;
    // The failure is stale: another attempt has succeeded, or this one was for an earlier session.
    if (!this.isAttaching() || session !== this.session) return;
    if (
      outcome.kind === 'error' &&
      outcome.error.code === 'SESSION_EXPIRED' &&
      session !== undefined
    ) {
      this.deps.onExpired();
      return;
    }
    this.lastError = toError(outcome);
    if (outcome.kind === 'error' && !isTransient(outcome.error))
      this.deps.log.error('quorum rejected the session request', { error: outcome.error });
    // Retry sooner after an error reply than after a timeout, but not immediately.
    if (outcome.kind !== 'timeout')
      this.attachAtMs = Math.min(this.attachAtMs, this.nowMs() + this.timing.attachRetryMs);
  }

  private receiveOpened(
    opened: SessionReplies['open'],
    requestedSession: SessionId | undefined,
    sentAtMs: number,
  ): void {
    const { attachment } = this;
    if (
      requestedSession === undefined &&
      (attachment !== undefined || this.deps.state() !== 'connecting')
    ) {
      this.closeOrphan(opened);
      return;
    }
    // Replies can arrive late and out of order. We ignore one for a session that has ended since,
    // and one whose attach a later attach has replaced.
    if (requestedSession !== attachment?.session) return;
    if (attachment !== undefined && opened.incarnation <= attachment.incarnation) return;
    this.attachment = {
      session: opened.sessionId as SessionId,
      password: opened.password,
      incarnation: opened.incarnation,
      ownerSubject: opened.ownerSubject,
      member: opened.member as MemberId,
    };
    this.timeoutMs = opened.timeoutMs;
    this.timing = computeTiming(
      opened.timeoutMs,
      opened.reportIntervalMs,
      this.deps.options.timing,
    );
    this.eventsSeen = opened.events ?? 0;
    this.lastError = undefined;
    this.selector.stop();
    // A majority committed the attach after `sentAtMs`, so the lease starts there.
    this.recordReply();
    this.renewLease(sentAtMs);
    this.pingSentAtMs = this.nowMs();
    this.pingAtMs = sentAtMs + this.timing.pingIntervalMs;
    this.attachDurationMs = this.nowMs() - sentAtMs;
    this.deps.log.info('session attached', {
      session: opened.sessionId,
      member: opened.member,
      incarnation: opened.incarnation,
    });
    this.deps.onAttached(opened.number);
  }

  /**
   * Two attempts to open can both succeed. Closes the extra session instead of leaving it to
   * expire.
   */
  private closeOrphan(opened: SessionReplies['open']): void {
    if (opened.sessionId === this.session) return;
    const { ports, subjects } = this.deps;
    const { sessionId, password } = opened;
    ports.transport.publish(subjects.session('close'), pack({ sessionId, password }));
  }

  private receivePong(outcome: Outcome, sentAtMs: number): void {
    if (outcome.kind === 'noResponder') this.handleOwnerLost('no responder');
    else if (outcome.kind === 'error') {
      // UNAVAILABLE means that the owner is alive but partitioned from the quorum. Another coord
      // may not be.
      if (isSessionGone(outcome.error) || isTransient(outcome.error))
        this.handleOwnerLost(outcome.error.code);
      else this.recordReply();
    } else if (outcome.kind === 'reply') {
      this.recordReply();
      this.extension?.update(this.session!, this.nowMs() - sentAtMs - NORMAL_PONG_MS);
      const { confirmedAgoMs, events, zxid } = outcome.value;
      if (typeof zxid === 'number') this.zxid = zxid;
      if (typeof confirmedAgoMs === 'number') this.renewLease(sentAtMs - confirmedAgoMs);
      // 0 means that the quorum is quiescent and has confirmed this very ping. The lease is then
      // longer than usual, so the next ping can wait, unless we have sent it already.
      if (confirmedAgoMs === 0 && sentAtMs === this.pingSentAtMs) this.scheduleIdlePing();
      this.checkEventCount(events);
      this.deps.onPing();
    }
  }

  /**
   * Aligns the next ping with the coalesced timers, at most one interval after the last ping was
   * sent.
   */
  private scheduleIdlePing(): void {
    const { idlePingIntervalMs } = this.timing;
    const beatMs = this.nowMs() + msUntilAlignedTick(this.deps.ports.clock, idlePingIntervalMs);
    this.pingAtMs = Math.min(beatMs, this.pingSentAtMs + idlePingIntervalMs + TIMER_SLACK_MS);
  }

  private shouldPing(nowMs: number): boolean {
    const sincePingMs = nowMs - this.pingSentAtMs;
    if (nowMs >= this.pingAtMs - TIMER_SLACK_MS) return true;
    // A request is overdue and the owner has been silent, so we ping early to learn whether it is
    // alive.
    const { probeAfterMs } = this.timing;
    return (
      nowMs - this.deps.oldestSentAtMs() >= probeAfterMs &&
      nowMs - this.lastReplyAtMs >= probeAfterMs &&
      sincePingMs >= probeAfterMs
    );
  }

  private nowMs(): number {
    return this.deps.ports.clock.monotonicMs();
  }
}
