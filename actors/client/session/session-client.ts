/**
 * The client of a quorum session (see contract.ts). The statechart machines/quorum/session.ts owns the session's state.
 *
 * Requests go to the subject of the session owner, the coord that the session is attached to. If the owner fails or no
 * longer owns the session, the client attaches to another coord (owner-connection.ts). It then resends its unanswered
 * writes with their original numbers, repeats its unanswered reads and re-registers its watches.
 */
import {
  initialSession,
  type SessionChartEvent,
  type SessionContext,
  type SessionEffect,
  type SessionState,
  sessionEffects,
  sessionMachine,
} from '#machines/quorum/session.ts';
import { IndefiniteError, MesozooError } from '#protocol/core/errors.ts';
import type { MemberId, SessionId } from '#protocol/core/ids.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import type {
  SessionEvent,
  ZnodeReplies,
  ZnodeRequest,
  ZnodeRequestName,
} from '#protocol/znodes/znode-api.ts';
import { ChartRunner } from '../../core/chart-runner.ts';
import { SharedChart } from '../../core/shared-chart.ts';
import type { Delivery, Logger, Ports, Subscription } from '../../ports/actor.ts';
import type {
  ClientTiming,
  CoordClient,
  CoordClientOptions,
  FollowOptions,
  FollowResult,
  Result,
  SessionCredentials,
} from '../contract.ts';
import { RequestMultiplexer, randomToken } from '../request-multiplexer.ts';
import { Follower } from '../watches/follower.ts';
import type { WatchKind } from '../watches/watch-table.ts';
import { decodeSessionEvent } from './decode.ts';
import { GracefulClose } from './graceful-close.ts';
import { OwnerConnection } from './owner-connection.ts';
import { RequestPipeline } from './request-pipeline.ts';
import type { Settle } from './request-queue.ts';
import { Ticker } from './ticker.ts';
import { validateRequest } from './validation.ts';

const sessionChart = new SharedChart<
  SessionState,
  SessionContext,
  undefined,
  SessionChartEvent,
  SessionEffect
>(sessionMachine, sessionEffects, () => undefined);

export class SessionClient implements CoordClient {
  private readonly ports: Ports;
  private readonly options: CoordClientOptions;
  private readonly log: Logger;
  private readonly subjects: Subjects;
  private readonly stateHandlers = new Set<(state: SessionState) => void>();
  private readonly pipeline: RequestPipeline;
  private readonly ticker: Ticker;
  private readonly gracefulClose: GracefulClose;
  private readonly closeCallbacks: (() => void)[] = [];
  private readonly owner: OwnerConnection;
  /** This and `events` are undefined while the client is closed. Both outlast an expiry. */
  private requests: RequestMultiplexer | undefined;
  private events: Subscription | undefined;
  private eventsTo = '';
  /** Undefined until the first `open`. Each `open` of a closed client starts a new chart. */
  private chart:
    | ChartRunner<SessionState, SessionContext, SessionChartEvent, SessionEffect>
    | undefined;

  constructor(ports: Ports, options: CoordClientOptions) {
    this.ports = ports;
    this.options = options;
    this.log = ports.log.child({ part: 'session' });
    this.subjects = createSubjects(options.cluster);
    this.owner = this.createOwnerConnection();
    this.pipeline = new RequestPipeline({
      ports,
      log: this.log,
      owner: this.owner,
      requests: () => this.requests!,
      readUrgently: (kind, request, done) => this.readWithoutDeadline(kind, request, done, true),
    });
    this.ticker = new Ticker({
      clock: ports.clock,
      intervalMs: () => this.timing.tickMs,
      nextPingAtMs: () => this.owner.idleUntilMs,
      isBusy: () => this.pipeline.length > 0 || this.isClosing,
      onTick: (latenessMs) => this.tick(latenessMs),
    });
    this.gracefulClose = new GracefulClose({
      clock: ports.clock,
      owner: this.owner,
      subject: this.subjects.session('close'),
      requests: () => this.requests,
      hasPendingWrites: () => this.pipeline.writes.length > 0,
      onSent: () => this.send('CLOSE_SENT'),
      onFinished: () => this.finishClosing(),
    });
    ports.transport.onConnection((connected) => this.owner.handleConnectionChange(connected));
  }

  get state(): SessionState {
    return this.chart?.state ?? 'closed';
  }

  get session(): SessionId | undefined {
    return this.owner.session;
  }

  /** Undefined while there is no session. */
  get credentials(): SessionCredentials | undefined {
    const { attachment } = this.owner;
    return attachment && { sessionId: attachment.session, password: attachment.password };
  }

  /** The session owner, or undefined while the session is not attached. */
  get member(): MemberId | undefined {
    const { attachment } = this.owner;
    return attachment?.ownerSubject === undefined ? undefined : attachment.member;
  }

  get confirmedMs(): number {
    return this.owner.confirmedMs;
  }

  /** The zxid in the last ping reply. */
  get pingedZxid(): number {
    return this.owner.zxid;
  }

  get timeoutMs(): number {
    return this.owner.timeoutMs;
  }

  /** How much later than its timeout the session should expire (`isExtensible`). */
  get extensionMs(): number {
    return this.owner.extensionMs;
  }

  get timing(): ClientTiming {
    return this.owner.timing;
  }

  /** Why the last attempt to open or attach failed. */
  get lastError(): MesozooError | undefined {
    return this.owner.lastError;
  }

  open(): void {
    if (this.state !== 'closed' && this.state !== 'expired') return;
    this.requests ??= new RequestMultiplexer(this.ports);
    if (this.events === undefined) {
      this.eventsTo = `${this.ports.transport.inbox}.${randomToken(this.ports.random.bytes(8))}`;
      this.events = this.ports.transport.subscribe(this.eventsTo, (delivery) =>
        this.receiveEvent(delivery),
      );
    }
    this.ticker.start();
    if (this.state === 'expired') this.send('REOPENED');
    else this.startChart();
    this.owner.startAttaching();
  }

  close(done?: () => void): void {
    if (this.state === 'closed') {
      if (done !== undefined) this.later(done);
      return;
    }
    if (done !== undefined) this.closeCallbacks.push(done);
    if (!this.isClosing) this.send('CLOSE_REQUESTED');
  }

  onState(handler: (state: SessionState) => void): { stop(): void } {
    // Wrapped, so that the same handler can be registered twice.
    const listener = (state: SessionState) => handler(state);
    this.stateHandlers.add(listener);
    return { stop: () => this.stateHandlers.delete(listener) };
  }

  onEvent(handler: Parameters<CoordClient['onEvent']>[0]): void {
    this.pipeline.watches.onEvent(handler);
  }

  request<Name extends ZnodeRequestName>(
    name: Name,
    request: ZnodeRequest<Name>,
    done: (result: Result<ZnodeReplies[Name]>) => void,
  ): void {
    const rejection = this.checkRequest(name, request);
    if (rejection !== undefined) {
      this.later(() => done({ ok: false, error: rejection }));
      return;
    }
    this.ticker.wake();
    this.pipeline.add(name, request, done as unknown as Settle);
  }

  follow(
    kind: 'get' | 'exists' | 'children',
    path: string,
    handler: (result: Result<FollowResult>) => void,
    options?: FollowOptions,
  ): { stop(): void } {
    const follower = new Follower(
      kind,
      path,
      handler,
      (name, request, done) => this.readWithoutDeadline(name, request, done),
      options,
    );
    this.later(() => follower.refresh());
    return this.pipeline.watches.follow(follower);
  }

  // ── Requests ──────────────────────────────────────────────────────────────────────────────────────────────

  private checkRequest<Name extends ZnodeRequestName>(
    name: Name,
    request: ZnodeRequest<Name>,
  ): MesozooError | undefined {
    if (this.state === 'closed' || this.isClosing) return notOpenError();
    if (this.state === 'expired') return new MesozooError('SESSION_EXPIRED');
    return validateRequest(name, request) ?? this.pipeline.checkLimits(request);
  }

  /** A read without a deadline, for followers and watches. */
  private readWithoutDeadline(
    name: WatchKind,
    request: { path: string; watch: boolean },
    done: (result: Result<Record<string, unknown>>) => void,
    urgent = false,
  ): void {
    if (this.state === 'closed' || this.state === 'expired') {
      const error = this.state === 'closed' ? notOpenError() : new MesozooError('SESSION_EXPIRED');
      this.later(() => done({ ok: false, error }));
      return;
    }
    this.ticker.wake();
    const { reads, writes } = this.pipeline;
    reads.add(name, request, (result) => done(result), { after: writes.last, urgent });
  }

  // ── The statechart ────────────────────────────────────────────────────────────────────────────────────────

  private startChart(): void {
    this.chart = new ChartRunner(sessionChart, initialSession, {
      clock: this.ports.clock,
      inspection: this.ports.inspection,
      inspectionId: this.options.inspectionId,
      runEffect: (effect) => this[effect](),
    });
    this.notifyListeners();
  }

  private send(event: SessionChartEvent): void {
    this.chart!.send(event);
  }

  private get isClosing(): boolean {
    return this.state !== 'closed' && this.chart!.context.closing !== 'no';
  }

  private notifyListeners(): void {
    // A listener may change the state. The remaining listeners are still notified of this one.
    const { state } = this;
    for (const handler of [...this.stateHandlers]) handler(state);
  }

  // ── The session owner ─────────────────────────────────────────────────────────────────────────────────────

  private createOwnerConnection(): OwnerConnection {
    return new OwnerConnection({
      ports: this.ports,
      options: this.options,
      subjects: this.subjects,
      log: this.log,
      requests: () => this.requests,
      eventsTo: () => this.eventsTo,
      state: () => this.state,
      canSuspend: () => this.chart?.can('OWNER_LOST') === true,
      oldestSentAtMs: () => this.pipeline.oldestSentAtMs,
      onAttached: (lastWriteNumber) => this.handleAttached(lastWriteNumber),
      onLost: () => {
        this.ticker.wake();
        this.send('OWNER_LOST');
      },
      onExpired: () => this.expire(),
      onEventMissed: () => this.pipeline.watches.resync(),
      onPing: () => this.ticker.reschedule(),
    });
  }

  private handleAttached(lastWriteNumber: number): void {
    // Several attach attempts can be in flight, and the last one applied wins. So a slow one can
    // move a session that is already connected. The requests at the former owner must then be sent
    // again.
    const wasConnected = this.state === 'connected';
    if (wasConnected) this.detachQueues();
    this.pipeline.handleAttached(lastWriteNumber);
    if (!wasConnected) this.send('ATTACHED');
  }

  private detachQueues(): void {
    this.pipeline.handleDetached();
  }

  private tick(latenessMs: number): void {
    this.owner.tick(latenessMs);
    if (this.state === 'connected') this.pipeline.writes.tick();
    this.pipeline.reads.tick();
    this.continueClosing();
  }

  // ── Events ────────────────────────────────────────────────────────────────────────────────────

  private receiveEvent(delivery: Delivery): void {
    let event: SessionEvent;
    try {
      event = decodeSessionEvent(delivery.payload);
    } catch (error) {
      this.log.warn('cannot decode session event', { error });
      return;
    }
    // The inbox outlives a session, so this may be a late event of the previous one.
    if (event.sessionId !== this.session) return;
    if (event.event === 'expired') {
      this.owner.handleOwnerLost('expiry event'); // the next attach confirms or refutes it
      return;
    }
    if (!('path' in event)) {
      this.owner.ping(); // `moved` may refer to this client's own attach: ask the owner
      return;
    }
    const missed = this.owner.recordEvent(event.number);
    this.pipeline.reads.recordEvent(event);
    this.pipeline.watches.receive(event);
    if (missed) this.pipeline.watches.resync();
  }

  // ── Expiry and close──────────────────────────────────────────────────────────────────────────────────────

  private expire(): void {
    this.log.warn('session expired', { session: this.session });
    this.owner.forget();
    // The queues are replaced before any callback learns of the expiry, because a callback may open
    // the next session and make requests in it.
    const { writes, reads } = this.pipeline.reset();
    this.send('EXPIRED');
    writes.fail((wasSent) =>
      wasSent
        ? new IndefiniteError('SESSION_EXPIRED', 'the session expired before the reply arrived')
        : new MesozooError('SESSION_EXPIRED'),
    );
    reads.fail(() => new MesozooError('SESSION_EXPIRED'));
    this.pipeline.watches.notifyFollowersExpired(new MesozooError('SESSION_EXPIRED'));
    if (this.isClosing) this.finishClosing();
    // One of the callbacks above may have reopened or closed the client already.
    else if (this.options.reopen && this.state === 'expired') {
      this.open();
      this.pipeline.watches.refreshFollowers();
    }
  }

  private startClosing(): void {
    this.gracefulClose.start();
    this.later(() => this.continueClosing());
    this.ticker.wake();
  }

  private continueClosing(): void {
    if (this.isClosing) this.gracefulClose.advance();
  }

  private finishClosing(): void {
    if (!this.isClosing) return;
    const { requests } = this;
    this.owner.forget();
    const { writes, reads } = this.pipeline.reset();
    const callbacks = this.closeCallbacks.splice(0);
    this.ticker.stop();
    this.events?.unsubscribe();
    this.events = undefined;
    this.requests = undefined;
    this.send('CLOSED');
    writes.fail((wasSent) => new MesozooError(wasSent ? 'CONNECTION_LOST' : 'UNAVAILABLE'));
    reads.fail(notOpenError);
    requests?.close();
    for (const done of callbacks) done();
  }

  private later(run: () => void): void {
    this.ports.clock.after(0, run);
  }
}

function notOpenError(): MesozooError {
  return new MesozooError('UNAVAILABLE', 'the session is not open');
}
