/**
 * The request queue of one connection, which guarantees FIFO replies. A write is submitted to the
 * quorum as soon as it is read. A later read waits until that write is applied, and runs before the
 * next operation is applied, so it sees exactly the state that the request order implies. `sync`,
 * `reconfig` and `closeSession` are barriers that block all later requests.
 */

import Denque from 'denque';
import { assert, type ErrorCode, MesozooError } from '../../../../../protocol/core/errors.ts';
import type { Zxid } from '../../../../../protocol/core/ids.ts';
import type { Identity, OperationResult } from '../../../../../protocol/znodes/operations.ts';
import { ANONYMOUS } from '../../identities.ts';
import type { JuteReader, JuteWriter } from '../wire/jute.ts';
import { isTreeRead, opcodes } from '../wire/opcodes.ts';
import { answerRead, isRead } from '../wire/reads.ts';
import { isDefinite, readReconfig, writeConfiguration } from '../wire/reconfig.ts';
import { errorNumber, writeReply } from '../wire/replies.ts';
import { expandMultiResult, isWrite, parseWrite } from '../wire/requests.ts';
import type { ClientConnection } from './connection.ts';
import type { ConnectionOptions } from './connection-options.ts';
import { Credentials } from './credentials.ts';
import {
  failure,
  HEADER_BYTES,
  isBarrier,
  isSessionError,
  NO_FRAME,
  NO_TYPES,
  NO_ZXID,
  needsQuorum,
  type QueuedRequest,
  readSyncPath,
  UNKNOWN_ZXID,
} from './queued-request.ts';

export class RequestQueue {
  /** Number of the session's last write. */
  number = 0;
  private readonly connection: ClientConnection;
  private readonly options: ConnectionOptions;
  private readonly out: JuteWriter;
  readonly credentials: Credentials;
  private readonly waiting = new Denque<QueuedRequest>();
  /** True while a barrier or a read index is pending. Later frames wait in `blockedFrames`. */
  private isBlocked = false;
  private blockedFrames: JuteReader[] = [];
  /**
   * How many blocked frames the pending read index covers. Undefined until its request has been
   * sent.
   */
  private confirmedCount: number | undefined;
  private isConfirmed = false;

  constructor(connection: ClientConnection) {
    this.connection = connection;
    this.options = connection.options;
    this.out = connection.out;
    this.credentials = new Credentials(connection.options);
  }

  get identities(): readonly Identity[] {
    return this.credentials.identities;
  }

  get outstanding(): number {
    return this.waiting.length + this.blockedFrames.length;
  }

  /**
   * The read index request is sent at the end of the turn, and covers all reads received until
   * then.
   */
  endTurn(): void {
    this.confirmedCount ??= this.blockedFrames.length;
  }

  /** Discards all pending requests when the connection closes. */
  drop(): void {
    this.waiting.clear();
    this.blockedFrames = [];
    this.credentials.dispose();
  }

  // ── Incoming requests──────────────────────────────────────────────────────────────────────────────────────────

  /** Must be called in order of arrival. */
  receive(frame: JuteReader): void {
    if (this.isBlocked) this.blockedFrames.push(frame);
    else this.dispatch(frame);
  }

  private dispatch(frame: JuteReader): void {
    const xid = frame.int();
    const type = frame.int();
    if (type === opcodes.auth) this.authenticate(xid, frame);
    else if (type === opcodes.sasl) this.answerSasl(xid, frame);
    else if (!this.credentials.areSufficient)
      this.rejectAndClose(xid, type, 'SESSION_REQUIRES_AUTH');
    else if (this.connection.isReadOnly && needsQuorum(type))
      this.reject(xid, type, 'NOT_READ_ONLY');
    else if (isWrite(type)) this.write(xid, type, frame);
    else if (this.needsReadIndex(type)) this.awaitReadIndex(frame);
    else if (type === opcodes.deleteContainer) this.reject(xid, type, 'BAD_REQUEST');
    else if (type === opcodes.reconfig && !this.options.settings.reconfigEnabled)
      this.reject(xid, type, 'RECONFIG_DISABLED');
    else {
      if (isBarrier(type)) this.isBlocked = true;
      this.enqueue({ xid, type, frame, types: NO_TYPES, sinceMs: this.connection.receivedMs });
    }
  }

  /** Executes the request immediately if nothing is ahead of it. */
  private enqueue(request: QueuedRequest): void {
    if (this.waiting.length === 0 || this.options.injectedBugs?.has('read-overtakes-write'))
      this.execute(request, this.connection.receivedMs);
    else this.waiting.push(request);
  }

  private needsReadIndex(type: number): boolean {
    return this.options.settings.linearizableReads && !this.isConfirmed && isTreeRead(type);
  }

  /**
   * Blocks the queue until the read index for a linearizable read is applied. The same read index
   * serves all reads that arrive in this turn.
   */
  private awaitReadIndex(frame: JuteReader): void {
    this.isBlocked = true;
    frame.unread(HEADER_BYTES);
    this.blockedFrames.push(frame);
    this.confirmedCount = undefined;
    this.connection.markDirty();
    this.options.quorum.readIndex(() => this.unblock(this.confirmedCount));
  }

  private write(xid: number, type: number, reader: JuteReader): void {
    const { quorum } = this.options;
    try {
      const { operation, types, refused } = parseWrite(type, reader, {
        identities: this.identities,
        isWithheld: this.credentials.isWithheld,
        settings: this.options.settings,
        paths: quorum.state().paths,
      });
      const request: QueuedRequest = {
        xid,
        type,
        frame: undefined,
        types,
        sinceMs: this.connection.receivedMs,
      };
      quorum.submit(
        {
          session: this.connection.session,
          incarnation: this.connection.incarnation,
          number: this.number + 1,
          identities: this.identities,
          body: operation,
        },
        (result, zxid) =>
          this.handleApplied(request, expandMultiResult(result, types, refused), zxid),
      );
      this.number += 1;
      this.waiting.push(request);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.reply(xid, type, { refused: { kind: 'error', error: error.toBody() } });
    }
  }

  private authenticate(xid: number, reader: JuteReader): void {
    reader.int();
    const scheme = reader.string();
    const outcome = this.credentials.addAuth(scheme, reader.copyBuffer());
    if (outcome === 'wrongEnsemble') this.connection.close();
    else if (outcome === 'rejected') this.rejectAndClose(xid, opcodes.auth, 'AUTH_FAILED');
    else this.reply(xid, opcodes.auth);
  }

  private answerSasl(xid: number, reader: JuteReader): void {
    const outcome = this.credentials.answerSasl(reader.copyBuffer());
    if ('refused' in outcome) this.rejectAndClose(xid, opcodes.sasl, outcome.refused);
    else this.reply(xid, opcodes.sasl, outcome);
  }

  /** Queues an error reply. */
  private reject(xid: number, type: number, code: ErrorCode): void {
    this.reply(xid, type, { refused: failure(code) });
  }

  /** Queues an error reply, after which the connection closes. Later requests are ignored. */
  private rejectAndClose(xid: number, type: number, code: ErrorCode): void {
    this.options.onAuthFailed();
    this.isBlocked = true;
    this.reply(xid, type, { refused: failure(code), isLast: true });
  }

  /** Queues a reply that is already determined. */
  private reply(
    xid: number,
    type: number,
    more: Pick<QueuedRequest, 'refused' | 'isLast' | 'token'> = {},
  ): void {
    this.enqueue({
      xid,
      type,
      frame: NO_FRAME,
      types: NO_TYPES,
      sinceMs: this.connection.receivedMs,
      ...more,
    });
  }

  private handleApplied(request: QueuedRequest, result: OperationResult, zxid: Zxid): void {
    if (this.connection.state !== 'open' && this.connection.state !== 'closing') return;
    if (result.kind === 'error' && isSessionError(result.error.code)) {
      this.replyError(request, result.error.code, zxid);
      this.connection.close();
      return;
    }
    assert(this.waiting.shift() === request, 'writes are applied in the order of their numbers');
    writeReply(this.out, request, result, zxid);
    const nowMs = this.options.turnTimeMs();
    this.recordAnswered(request, zxid, nowMs);
    this.connection.markDirty();
    this.executeWaiting(nowMs);
  }

  private executeWaiting(nowMs: number): void {
    for (
      let next = this.waiting.peekFront();
      next?.frame !== undefined &&
      (this.connection.state === 'open' || this.connection.state === 'closing');
      next = this.waiting.peekFront()
    ) {
      this.waiting.shift();
      this.execute(next, nowMs);
    }
  }

  /**
   * `nowMs` is a cached time, because reading the clock is a significant part of the cost of a
   * read.
   */
  private execute(request: QueuedRequest, nowMs: number): void {
    const { type, frame, refused } = request;
    if (refused !== undefined) {
      const { zxid } = this.options.quorum.state();
      if (request.isLast === true) {
        this.out.reply(request.xid, NO_ZXID, errorNumber(refused.error.code));
        // The Java client reads a token even from an error reply.
        if (type === opcodes.sasl) this.out.buffer(null);
        this.out.end();
        this.connection.close();
      } else writeReply(this.out, request, refused, zxid);
    } else if (request.token !== undefined) {
      this.out.reply(request.xid, NO_ZXID, 0);
      this.out.buffer(request.token);
      this.out.end();
    } else if (type === opcodes.sync) this.sync(request);
    else if (type === opcodes.closeSession) this.closeSession(request);
    else if (type === opcodes.reconfig) this.reconfigure(request);
    else if (type === opcodes.auth) {
      this.out.reply(request.xid, NO_ZXID, 0);
      this.out.end();
    } else if (type === opcodes.sasl) {
      // Reply with a null token, as ZooKeeper does without a login context.
      this.out.reply(request.xid, NO_ZXID, 0);
      this.out.buffer(null);
      this.out.end();
    } else if (isRead(type)) {
      const state = this.options.quorum.state();
      answerRead(request, frame!, this.out, {
        state,
        session: this.connection.session,
        identities: this.identities,
        isWithheld: this.credentials.isWithheld,
        watches: this.options.watches,
        notify: this.notifyLate,
      });
    } else {
      // Close, as ZooKeeper does: the rest of such a client's input cannot be trusted.
      this.replyError(request, 'UNIMPLEMENTED', -1);
      this.connection.close();
    }
    if (!isBarrier(type)) this.recordAnswered(request, this.options.quorum.state().zxid, nowMs);
    this.connection.markDirty();
  }

  private readonly notifyLate = (type: number, path: string): void =>
    this.connection.notify(type, path, UNKNOWN_ZXID);

  private recordAnswered(request: QueuedRequest, zxid: number, nowMs: number): void {
    const latencyMs = this.connection.statistics.recordReply(request, zxid, nowMs);
    this.options.onAnswered(latencyMs, isWrite(request.type));
  }

  private sync(request: QueuedRequest): void {
    const path = readSyncPath(request.frame!);
    if (path === undefined) {
      this.replyError(request, 'MARSHALLING_ERROR');
      this.unblock();
      return;
    }
    this.options.quorum.readIndex(() => {
      if (this.connection.state !== 'open') return;
      const { zxid } = this.options.quorum.state();
      this.out.reply(request.xid, zxid, 0);
      this.out.string(path);
      this.out.end();
      this.recordAnswered(request, zxid, this.options.clock.monotonicMs());
      this.connection.markDirty();
      this.unblock();
    });
  }

  private reconfigure(request: QueuedRequest): void {
    const { quorum, settings, clock } = this.options;
    try {
      const change = readReconfig(request.frame!, this.identities, settings);
      quorum.reconfigure(change, (error) => {
        if (this.connection.state !== 'open') return;
        if (error !== undefined && !isDefinite(error)) {
          this.connection.close();
          return;
        }
        const state = quorum.state();
        if (error !== undefined) this.replyError(request, error.code);
        else writeConfiguration(this.out, request.xid, state);
        this.recordAnswered(request, state.zxid, clock.monotonicMs());
        this.connection.markDirty();
        this.unblock();
      });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.replyError(request, error.code);
      this.unblock();
    }
  }

  /**
   * Processes the blocked frames. Reads among the first `confirmedCount` are covered by the
   * completed read index.
   */
  private unblock(confirmedCount = 0): void {
    if (this.connection.state !== 'open') return;
    this.isBlocked = false;
    const frames = this.blockedFrames;
    this.blockedFrames = [];
    for (const [index, frame] of frames.entries()) {
      this.isConfirmed = index < confirmedCount;
      if (this.isBlocked) this.blockedFrames.push(frame);
      else if (this.isOpen()) this.connection.closeOnError(() => this.dispatch(frame));
    }
    this.isConfirmed = false;
  }

  private isOpen(): boolean {
    return this.connection.state === 'open';
  }

  private closeSession(request: QueuedRequest): void {
    this.connection.state = 'closing';
    if (this.connection.isReadOnly) {
      this.replyToClose(request, this.options.quorum.state().zxid);
      return;
    }
    const operation = {
      session: this.connection.session,
      incarnation: this.connection.incarnation,
      number: 0,
      identities: ANONYMOUS,
      body: { kind: 'closeSession', expired: false },
    } as const;
    this.connection.closeOnError(() =>
      this.options.quorum.submit(operation, (_result, zxid) => {
        if (this.connection.state === 'closing') this.replyToClose(request, zxid);
      }),
    );
  }

  private replyToClose({ xid }: QueuedRequest, zxid: Zxid): void {
    this.out.reply(xid, zxid, 0);
    this.out.end();
    this.connection.close();
  }

  private replyError(
    { xid }: QueuedRequest,
    code: MesozooError['code'],
    zxid: number = this.options.quorum.state().zxid,
  ): void {
    this.out.reply(xid, zxid, errorNumber(code));
    this.out.end();
    this.connection.markDirty();
  }
}
