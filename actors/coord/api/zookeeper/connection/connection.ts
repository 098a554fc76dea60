/**
 * One TCP connection of a ZooKeeper client: framing, flow control, handshake and shutdown. Its
 * requests are ordered by request-queue.ts.
 *
 * A ZooKeeper client takes any bytes as proof that its session is alive. A partitioned coord that
 * kept replying would thus let it hold a lock after the leader has expired the session. So we send
 * only for a short time after a majority has confirmed the session: the "session lease".
 * `touchSession` asks for the next confirmation.
 *
 * A connection is "dirty" if the gateway must flush it at the end of the turn (a batch of inputs).
 */

import type { TcpHandlers } from '#actors/ports/actor.ts';
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import type { SessionId } from '#protocol/core/ids.ts';
import type { Identity } from '#protocol/znodes/operations.ts';
import { ConnectionStatistics } from '../stats/connection-statistics.ts';
import { encodeText } from '../stats/text-output.ts';
import { FrameDecoder } from '../wire/framing.ts';
import { type JuteReader, JuteWriter } from '../wire/jute.ts';
import { SYNC_CONNECTED, specialXids } from '../wire/opcodes.ts';
import { errorNumber } from '../wire/replies.ts';
import type { ConnectionOptions } from './connection-options.ts';
import { type EstablishedSession, Handshake, NO_INCARNATION } from './handshake.ts';
import { RequestQueue } from './request-queue.ts';
import { SessionLease } from './session-lease.ts';

/** The connection stops reading at this many unanswered requests. */
const OUTSTANDING_MAX = 4096;
/**
 * Backpressure limits on unsent bytes: the first pauses reading, the second aborts the connection.
 */
const UNSENT_PAUSE_BYTES = 4 * 1024 * 1024;
const UNSENT_MAX_BYTES = 128 * 1024 * 1024;

export class ClientConnection implements TcpHandlers {
  readonly options: ConnectionOptions;
  readonly out = new JuteWriter();
  session = '' as SessionId;
  incarnation = NO_INCARNATION;
  timeoutMs = 0;
  /** True for a read-only session on a coord without a quorum. */
  isReadOnly = false;
  /**
   * `opening`: the ConnectRequest waits for the quorum. `closing`: the client has asked to close
   * its session, or has sent a four-letter word, and only the answer is left to send.
   */
  state: 'handshaking' | 'opening' | 'open' | 'closing' | 'closed' = 'handshaking';
  isDirty = false;
  /** Whether `out` has a reply, and not only watch events. */
  hasUnsentReply = false;
  readonly acceptedMs: number;
  readonly statistics = new ConnectionStatistics();
  /** When the bytes that are being processed arrived. */
  receivedMs = 0;
  private readonly framing = new FrameDecoder();
  private readonly requests: RequestQueue;
  /** When the ConnectRequest arrived. */
  private connectRequestMs = 0;
  /** Undefined during the handshake, and for a read-only session. Output is never held then. */
  private lease: SessionLease | undefined;
  /** When the session lease first held back a reply that is still unsent. */
  private replyHeldSinceMs: number | undefined;
  private isPaused = false;
  private isDraining = false;

  constructor(options: ConnectionOptions) {
    this.options = options;
    this.acceptedMs = options.clock.monotonicMs();
    this.requests = new RequestQueue(this);
  }

  get identities(): readonly Identity[] {
    return this.requests.identities;
  }

  get outstanding(): number {
    return this.requests.outstanding;
  }

  // ── The socket ──────────────────────────────────────────────────────────────────────────────────────────────

  data(bytes: Uint8Array): void {
    if (this.state === 'closed' || this.state === 'closing') return;
    this.framing.push(bytes);
    this.receivedMs = this.options.clock.monotonicMs();
    if (this.state === 'open') this.touchSession();
    this.processInput();
  }

  drained(): void {
    this.processInput();
  }

  closed(): void {
    this.finish();
  }

  /** Processes buffered frames until a limit is reached. */
  processInput(): void {
    this.requests.frames.advance();
    if (this.isDraining) return;
    while (this.state === 'handshaking' || this.state === 'open') {
      if (this.state === 'open' && !this.hasCapacity()) {
        this.pause();
        return;
      }
      if (this.state === 'handshaking' && this.handleFourLetterWord()) return;
      const frame = this.framing.next(this.options.settings.maxFrameBytes);
      if (frame === undefined) break;
      if (frame === 'bad') {
        this.options.log.debug('frame too large', { address: this.options.tcp.remoteAddress });
        this.close();
        return;
      }
      this.closeOnError(() =>
        this.state === 'handshaking' ? this.startHandshake(frame) : this.receive(frame),
      );
    }
    if (this.isPaused) {
      this.isPaused = false;
      this.options.tcp.resume();
    }
  }

  /** Called when the scheduler lets a waiting request continue. */
  resumeAfterWait(): void {
    if (this.state !== 'open') return;
    this.touchSession();
    this.processInput();
  }

  /** Called at the end of each turn in which the connection is dirty, before any `flush`. */
  endTurn(): void {
    this.requests.frames.endTurn();
  }

  /** Whether there is output, and the session lease allows it to be sent. */
  hasSendableOutput(nowMs: number): boolean {
    return this.out.length > 0 && this.lease?.maySend(nowMs) !== false;
  }

  flush(nowMs: number): void {
    this.isDirty = false;
    // A long read is still writing its reply, so `out` may end within a frame. The read marks the
    // connection dirty again when it is done.
    if (this.requests.isRunningSteps || this.state === 'closed') return;
    this.sendOutput(nowMs);
    if (this.out.length > 0) this.holdOutput(nowMs);
    this.abortIfOverfull();
    if (this.isPaused || this.requests.frames.length > 0) this.processInput();
    if (this.isDraining) this.closeIfDrained();
  }

  /** The only place where a session's bytes reach the socket. */
  private sendOutput(nowMs: number): void {
    if (!this.hasSendableOutput(nowMs)) return;
    this.hasUnsentReply = false;
    this.replyHeldSinceMs = undefined;
    this.options.onFlush(this.out.length);
    this.options.tcp.write(this.out.take());
  }

  /**
   * Retries in the next turn. A held reply asks for a new confirmation. Watch events wait for the
   * client's next message instead, or they would keep the session of a dead client alive.
   */
  private holdOutput(nowMs: number): void {
    this.markDirty();
    // We have stopped reading, so we cannot hear the client's pings, and the lease would never be
    // renewed. A client that has taken all our bytes counts as alive instead.
    if (this.isPaused && this.options.tcp.waitingBytes === 0) this.touchSession();
    if (!this.hasUnsentReply) return;
    this.replyHeldSinceMs ??= nowMs;
    this.touchSession();
  }

  abortIfOverfull(): void {
    const { tcp, log } = this.options;
    if (this.state === 'closed' || tcp.waitingBytes + this.out.length <= UNSENT_MAX_BYTES) return;
    log.warn('connection closed: too many unsent replies', {
      address: tcp.remoteAddress,
      bytesMax: UNSENT_MAX_BYTES,
    });
    this.abort();
  }

  /** Stops reading, answers the requests already read, and then closes. */
  drain(): void {
    this.isDraining = true;
    this.options.tcp.pause();
    this.closeIfDrained();
  }

  /**
   * A connection that is opening or closing its session stays open until that has been answered.
   */
  private closeIfDrained(): void {
    const isAnswered = this.outstanding === 0 && !this.hasUnsentReply;
    if (this.state === 'handshaking' || (this.state === 'open' && isAnswered)) this.close();
  }

  /** Sends the pending output if the session lease allows it, and closes the connection. */
  close(): void {
    if (this.state === 'closed') return;
    // A reply may be half written, and the client could not parse it.
    this.out.drop();
    this.sendOutput(this.options.clock.monotonicMs());
    this.options.tcp.end();
    this.finish();
  }

  abort(): void {
    this.options.tcp.destroy();
    this.finish();
  }

  private finish(): void {
    if (this.state === 'closed') return;
    this.state = 'closed';
    this.requests.drop();
    this.options.onClosed(this);
  }

  /**
   * Called periodically. True if the session lease is running out, so that the connection must be
   * closed.
   */
  isLeaseExpiring(nowMs: number): boolean {
    // While a request waits for the scheduler or runs in steps, we do not read the client's pings.
    // That delay is ours, so we report the session as active in the client's place.
    const { requests } = this;
    if (requests.frames.isWaitingForScheduler || requests.isRunningSteps) this.touchSession();
    if (this.state !== 'open' || this.lease === undefined) return false;
    return this.lease.isExpiring(this.receivedMs, this.replyHeldSinceMs, nowMs);
  }

  /** Whether the session lease, the unsent replies and the quorum allow another request. */
  mayAnswer(): boolean {
    return (
      this.leaseAllowsReply() &&
      this.options.tcp.waitingBytes + this.out.length < UNSENT_PAUSE_BYTES &&
      this.options.quorum.hasCapacity()
    );
  }

  private hasCapacity(): boolean {
    return (
      this.mayAnswer() &&
      this.outstanding < OUTSTANDING_MAX &&
      !this.requests.frames.isFull &&
      // A connection without outstanding requests may always send one.
      (this.outstanding === 0 || this.options.hasCapacity())
    );
  }

  /** A request whose reply would be held is not executed yet, so that the reply is not stale. */
  private leaseAllowsReply(): boolean {
    if (this.lease?.maySend(this.receivedMs) !== false) return true;
    // Report the session again, because unacknowledged reports are dropped after a while.
    this.touchSession();
    return false;
  }

  private pause(): void {
    if (!this.isPaused) this.options.tcp.pause();
    this.isPaused = true;
    this.markDirty();
  }

  /** Runs `handle`. A MesozooError, typically from malformed input, closes only this connection. */
  closeOnError(handle: () => void): void {
    try {
      handle();
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.options.log.debug('connection closed', { reason: error.message });
      this.close();
    }
  }

  // ── Handshake ───────────────────────────────────────────────────────────────────────────────────────────────

  private handleFourLetterWord(): boolean {
    const first = this.framing.peek();
    if (first === undefined) return false;
    const answer = this.options.handleFourLetterWord(first);
    if (answer === undefined) return false;
    const { tcp, quorum } = this.options;
    this.state = 'closing';
    // A four-letter word is one of ZooKeeper's admin commands. With `echo dump | nc`, the client
    // shuts down its side before a long answer is ready, which must not close ours.
    tcp.allowHalfOpen?.();
    encodeText(answer, quorum.scheduler, (chunks) => {
      tcp.write(Buffer.concat(chunks));
      this.close();
    });
    return true;
  }

  private startHandshake(frame: JuteReader): void {
    const { options } = this;
    this.connectRequestMs = this.receivedMs;
    const { quorum, settings, random, log, admits, tcp } = options;
    this.state = 'opening';
    const handshake = new Handshake({
      quorum,
      settings,
      random,
      admits,
      holder: this.requests.credentials.holder,
      out: this.out,
      isAborted: () => this.state !== 'opening',
      established: (established) => this.established(established),
      onResponseWritten: (isAccepted) => {
        this.hasUnsentReply = true;
        this.markDirty();
        if (isAccepted) this.processInput();
        else this.close();
      },
      reject: (reason) => {
        log.info('client rejected', { address: tcp.remoteAddress, reason });
        this.close();
      },
    });
    handshake.read(frame);
  }

  private established({
    session,
    incarnation,
    number,
    timeoutMs,
    isReadOnly,
  }: EstablishedSession): void {
    this.session = session;
    this.incarnation = incarnation;
    this.requests.number = number;
    this.timeoutMs = timeoutMs;
    this.isReadOnly = isReadOnly;
    this.state = 'open';
    this.statistics.establishedMs = this.options.clock.monotonicMs();
    // A read-only session is local to this coord and has no lease.
    if (!isReadOnly) this.lease = this.createLease(session);
    this.options.onSessionEstablished(this);
    this.touchSession();
  }

  private createLease(session: SessionId): SessionLease {
    const { quorum } = this.options;
    return new SessionLease({
      timeoutMs: this.timeoutMs,
      startedMs: this.connectRequestMs,
      reportIntervalMs: quorum.reportIntervalMs,
      confirmedMs: () => quorum.confirmedMs(session),
    });
  }

  /** Reports activity to the leader, unless the session is local and read-only. */
  private touchSession(): void {
    if (!this.isReadOnly) this.options.quorum.touch(this.session);
  }

  private receive(frame: JuteReader): void {
    this.statistics.received += 1;
    this.options.onRequest();
    this.requests.frames.receive(frame);
  }

  // ── Output ──────────────────────────────────────────────────────────────────────────────────────────────────

  notify(type: number, path: string, zxid: number): void {
    if (this.requests.credentials.isWithheld(path, 'read')) return;
    const { out } = this;
    out.reply(specialXids.notification, zxid, 0);
    out.int(type);
    out.int(SYNC_CONNECTED);
    out.string(path);
    out.end();
    this.markDirty();
  }

  replyError(xid: number, code: ErrorCode, zxid: number = this.options.quorum.state().zxid): void {
    this.out.reply(xid, zxid, errorNumber(code));
    this.out.end();
    this.markDirty();
  }

  /** Schedules a flush at the end of the turn. */
  markDirty(): void {
    if (this.isDirty) return;
    this.isDirty = true;
    this.options.onDirty(this);
  }
}
