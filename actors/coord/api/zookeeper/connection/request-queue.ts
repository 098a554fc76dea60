/**
 * The request queue of one connection, which guarantees FIFO replies. A write is submitted to the
 * quorum as soon as it is read. A later read waits until that write is applied, and runs before the
 * next operation is applied, so it sees exactly the state that the request order implies. `sync`,
 * `reconfig` and `closeSession` are barriers that block all later requests (barriers.ts).
 *
 * A long read, such as a listing of children, runs in steps over several turns, while the tree is
 * locked. In `waiting`, a request without a `frame` is a write that the quorum has not applied yet.
 */

import Denque from 'denque';
import { costsUs, type Steps } from '#actors/coord/znodes/model/steps.ts';
import { assert, type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import type { Zxid } from '#protocol/core/ids.ts';
import type { Identity, OperationResult } from '#protocol/znodes/operations.ts';
import type { JuteReader, JuteWriter } from '../wire/jute.ts';
import { answerLongRead, isLongRead } from '../wire/long-reads.ts';
import { isTreeRead, opcodes } from '../wire/opcodes.ts';
import { answerRead, isRead, type ReadContext } from '../wire/reads.ts';
import { errorNumber, writeReply } from '../wire/replies.ts';
import {
  type Caller,
  expandMultiResult,
  isWrite,
  type ParsedWrite,
  parseMulti,
  parseWrite,
} from '../wire/requests.ts';
import { executeBarrier } from './barriers.ts';
import type { ClientConnection } from './connection.ts';
import type { ConnectionOptions } from './connection-options.ts';
import { Credentials } from './credentials.ts';
import { type FrameConsumer, PendingFrames } from './pending-frames.ts';
import {
  failure,
  isBarrier,
  isSessionError,
  NO_FRAME,
  NO_TYPES,
  NO_ZXID,
  needsQuorum,
  type QueuedRequest,
  UNKNOWN_ZXID,
} from './queued-request.ts';

/**
 * Most long reads behind a write. They must all run before the connection's next write is applied,
 * so they delay the writes of every client.
 */
const LONG_READS_WAITING_MAX = 8;

export class RequestQueue implements FrameConsumer {
  readonly frames: PendingFrames;
  /** True while this connection's steps hold the tree's lock. `out` may end within a reply then. */
  isRunningSteps = false;
  /** Number of the session's last write. */
  number = 0;
  private readonly connection: ClientConnection;
  private readonly options: ConnectionOptions;
  private readonly out: JuteWriter;
  readonly credentials: Credentials;
  private readonly waiting = new Denque<QueuedRequest>();
  private longReadsWaiting = 0;

  constructor(connection: ClientConnection) {
    this.connection = connection;
    this.options = connection.options;
    this.out = connection.out;
    this.credentials = new Credentials(connection.options);
    this.frames = new PendingFrames(connection, this);
  }

  get identities(): readonly Identity[] {
    return this.credentials.identities;
  }

  get outstanding(): number {
    return this.waiting.length + this.frames.length + Number(this.isRunningSteps);
  }

  get mayDispatch(): boolean {
    return !this.isRunningSteps && this.longReadsWaiting < LONG_READS_WAITING_MAX;
  }

  /** Discards all pending requests when the connection closes. */
  drop(): void {
    this.waiting.clear();
    this.frames.clear();
    this.credentials.dispose();
  }

  // ── Incoming requests──────────────────────────────────────────────────────────────────────────────────────────

  dispatch(frame: JuteReader): void {
    const xid = frame.int();
    const type = frame.int();
    if (type === opcodes.auth) this.authenticate(xid, frame);
    else if (type === opcodes.sasl) this.answerSasl(xid, frame);
    else if (!this.credentials.areSufficient) this.rejectUnauthenticated(xid, type);
    else if (this.connection.isReadOnly && needsQuorum(type))
      this.reject(xid, type, 'NOT_READ_ONLY');
    else if (type === opcodes.multi) this.runSteps(this.writeMulti(xid, frame));
    else if (isWrite(type)) this.write(xid, type, frame);
    else if (this.needsReadIndex(type)) this.frames.awaitReadIndex(frame);
    // Only ZooKeeper's servers send this request, to each other.
    else if (type === opcodes.deleteContainer) this.reject(xid, type, 'BAD_REQUEST');
    else if (type === opcodes.reconfig && !this.options.settings.reconfigEnabled)
      this.reject(xid, type, 'RECONFIG_DISABLED');
    else {
      if (isBarrier(type)) this.frames.block();
      this.enqueue({ xid, type, frame, types: NO_TYPES, sinceMs: this.connection.receivedMs });
    }
  }

  /** Executes the request immediately if nothing is ahead of it. */
  private enqueue(request: QueuedRequest): void {
    const { connection, waiting, options } = this;
    const isLong = isLongRead(request.type);
    if (waiting.isEmpty() && !isLong)
      options.quorum.scheduler.spend(this.execute(request, connection.receivedMs));
    else {
      if (isLong) this.longReadsWaiting += 1;
      // If requests are ahead of this one, the completion of their write or steps will reach it.
      if (waiting.push(request) === 1) this.runSteps(this.executeWaiting(connection.receivedMs));
    }
  }

  private needsReadIndex(type: number): boolean {
    return this.options.settings.linearizableReads && !this.frames.isConfirmed && isTreeRead(type);
  }

  private runSteps(steps: Steps): void {
    this.options.quorum.scheduler.read(this.runUntilClosed(steps));
  }

  private *runUntilClosed(steps: Steps): Steps {
    this.isRunningSteps = true;
    for (const costUs of steps) {
      yield costUs;
      this.connection.abortIfOverfull();
      if (this.connection.state === 'closed') return;
    }
    this.isRunningSteps = false;
    this.connection.markDirty();
  }

  private get caller(): Caller {
    const { settings, quorum } = this.options;
    return {
      identities: this.identities,
      isWithheld: this.credentials.isWithheld,
      settings,
      paths: quorum.state().paths,
    };
  }

  private write(xid: number, type: number, reader: JuteReader): void {
    try {
      this.submit(xid, type, parseWrite(type, reader, this.caller));
    } catch (error) {
      this.refuseWrite(xid, type, error);
    }
  }

  private *writeMulti(xid: number, reader: JuteReader): Steps {
    try {
      this.submit(xid, opcodes.multi, yield* parseMulti(reader, this.caller));
    } catch (error) {
      this.refuseWrite(xid, opcodes.multi, error);
    }
  }

  private submit(xid: number, type: number, { operation, types, refused }: ParsedWrite): void {
    const { session, incarnation, receivedMs } = this.connection;
    const request: QueuedRequest = { xid, type, frame: undefined, types, sinceMs: receivedMs };
    // A large write is replicated in parts, each of which takes a write number.
    this.number += this.options.quorum.submitInParts(
      {
        session,
        incarnation,
        number: this.number + 1,
        identities: this.identities,
        body: operation,
      },
      (result, zxid) =>
        this.handleApplied(request, expandMultiResult(result, types, refused), zxid),
    );
    this.waiting.push(request);
  }

  private refuseWrite(xid: number, type: number, error: unknown): void {
    if (!(error instanceof MesozooError)) throw error;
    // ZooKeeper's protocol carries only an error number, so the limit appears only in our log.
    if (error.code === 'PAYLOAD_TOO_LARGE')
      this.options.log.warn('write refused', {
        session: this.connection.session,
        reason: error.message,
      });
    this.reply(xid, type, { refused: { kind: 'error', error: error.toBody() } });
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

  private rejectUnauthenticated(xid: number, type: number): void {
    // ZooKeeper's protocol carries only an error number, so the remedy appears only in our log.
    if (this.credentials.lacksLogin)
      this.options.log.info('client rejected', {
        address: this.options.tcp.remoteAddress,
        reason:
          'it has no login: use "addauth digest USER:PASSWORD", or see --zookeeper-accounts and --zookeeper-login',
      });
    this.rejectAndClose(xid, type, 'SESSION_REQUIRES_AUTH');
  }

  /** Queues an error reply. */
  private reject(xid: number, type: number, code: ErrorCode): void {
    this.reply(xid, type, { refused: failure(code) });
  }

  /** Queues an error reply, after which the connection closes. Later requests are ignored. */
  private rejectAndClose(xid: number, type: number, code: ErrorCode): void {
    this.options.onAuthFailed();
    this.frames.block();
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
    // The connection has closed while the write was in the quorum, and `drop` has emptied the
    // queue.
    if (this.connection.state !== 'open' && this.connection.state !== 'closing') return;
    // The session has expired or moved, so none of this connection's later requests can succeed.
    if (result.kind === 'error' && isSessionError(result.error.code)) {
      this.connection.replyError(request.xid, result.error.code, zxid);
      this.connection.close();
      return;
    }
    assert(this.waiting.shift() === request, 'writes are applied in the order of their numbers');
    writeReply(this.out, request, result, zxid);
    const nowMs = this.options.turnTimeMs();
    this.recordAnswered(request, zxid, nowMs);
    this.connection.markDirty();
    if (this.waiting.peekFront()?.frame !== undefined) this.runSteps(this.executeWaiting(nowMs));
  }

  /** Executes the requests up to the next write in flight. */
  private *executeWaiting(nowMs: number): Steps {
    while (this.waiting.peekFront()?.frame !== undefined) {
      const request = this.waiting.shift()!;
      if (!isLongRead(request.type)) yield this.execute(request, nowMs);
      else {
        this.longReadsWaiting -= 1;
        yield* this.executeInSteps(request, nowMs);
      }
    }
  }

  private *executeInSteps(request: QueuedRequest, nowMs: number): Steps {
    if (!isLongRead(request.type) || request.refused !== undefined) {
      yield this.execute(request, nowMs);
      return;
    }
    yield* answerLongRead(request, request.frame!, this.out, this.readContext);
    this.recordAnswered(
      request,
      this.options.quorum.state().zxid,
      this.options.clock.monotonicMs(),
    );
  }

  private get readContext(): ReadContext {
    return {
      state: this.options.quorum.state(),
      session: this.connection.session,
      identities: this.identities,
      isWithheld: this.credentials.isWithheld,
      watches: this.options.watches,
      notify: this.notifyLate,
    };
  }

  /**
   * Returns the estimated cost in microseconds. `nowMs` is a cached time, because reading the clock
   * is a significant part of the cost of a read.
   */
  private execute(request: QueuedRequest, nowMs: number): number {
    const lengthBefore = this.out.length;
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
    } else if (isBarrier(type))
      executeBarrier(this.connection, request, () => this.endBarrier(request));
    else if (type === opcodes.auth) {
      this.out.reply(request.xid, NO_ZXID, 0);
      this.out.end();
    } else if (type === opcodes.sasl) {
      // Reply with a null token, as ZooKeeper does without a login context.
      this.out.reply(request.xid, NO_ZXID, 0);
      this.out.buffer(null);
      this.out.end();
    } else if (isRead(type)) {
      answerRead(request, frame!, this.out, this.readContext);
    } else {
      // Close, as ZooKeeper does: the rest of such a client's input cannot be trusted.
      this.connection.replyError(request.xid, 'UNIMPLEMENTED', -1);
      this.connection.close();
    }
    if (!isBarrier(type)) this.recordAnswered(request, this.options.quorum.state().zxid, nowMs);
    this.connection.markDirty();
    return costsUs.request + Math.max(0, this.out.length - lengthBefore) * costsUs.byte;
  }

  private endBarrier(request: QueuedRequest): void {
    const { quorum, clock } = this.options;
    this.recordAnswered(request, quorum.state().zxid, clock.monotonicMs());
    this.connection.markDirty();
    this.frames.unblock();
  }

  /**
   * Fires a watch that a client sets again after a reconnect, if its znode has changed meanwhile.
   */
  private readonly notifyLate = (type: number, path: string): void =>
    this.connection.notify(type, path, UNKNOWN_ZXID);

  private recordAnswered(request: QueuedRequest, zxid: number, nowMs: number): void {
    this.connection.hasUnsentReply = true;
    const latencyMs = this.connection.statistics.recordReply(request, zxid, nowMs);
    this.options.onAnswered(latencyMs, isWrite(request.type));
  }
}
