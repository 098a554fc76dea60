/**
 * The quorum's NATS API: validates, executes and answers znode and session requests.
 *
 * Requests without a session reach any coord through a queue group. Requests in a session go to the
 * session owner's own subject, which changes each time that coord starts.
 *
 * The session owner is the coord that the session is attached to. Its subject contains a token that
 * only the session's client knows. A read index is the leader's confirmation of how much of the log
 * a coord must have applied before a read is up to date.
 */

import type { Delivery, Logger, Ports, Subscription } from '#actors/ports/actor.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import { decode, detectFormat, type PayloadFormat, toJsonData } from '#protocol/core/codec.ts';
import { assert, MesozooError } from '#protocol/core/errors.ts';
import type { SessionId, Zxid } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import { hasReserve, type TreeEvent } from '#protocol/znodes/operations.ts';
import { type ZnodeRequestName, znodeRequests } from '#protocol/znodes/znode-api.ts';
import type { WatchTable } from '../../znodes/model/contract.ts';
import { createWatchTable } from '../../znodes/sessions/watches.ts';
import type { ClientApi, Readiness, ReconfigRules, SessionEnd } from '../client-api.ts';
import type { Quorum } from '../quorum.ts';
import { type PendingRequest, PendingRequestTable } from './pending-request.ts';
import { QueueSubscription } from './queue-subscription.ts';
import { estimateCostUs, prepareRead, type ReadBody, type ReadContext, read } from './reads.ts';
import { reconfigure } from './reconfig.ts';
import { SessionRequestHandler } from './session-requests.ts';
import { SessionTable } from './session-table.ts';
import { type AnyZnodeBody, isWrite, parseZnodeRequest, type ZnodeBody } from './validation.ts';
import { hasEphemeral, toOperation, toReply } from './writes.ts';

export interface NatsApiOptions {
  readonly ports: Ports;
  readonly quorum: Quorum;
  readonly subjects: Subjects;
  /** A random id, new at each start of the process. */
  readonly run: string;
  readonly reconfig: ReconfigRules;
  readonly systemDigest: SecretSource;
  readonly withdrawAfterMs: number;
}

/** Allows for the maximum number of pending writes, plus as many reads. */
const PENDING_MAX = 2 * limits.operationsWaiting;

export class NatsApi implements ClientApi {
  readonly watches: WatchTable;
  private readonly ports: Ports;
  private readonly log: Logger;
  private readonly quorum: Quorum;
  private readonly subjects: Subjects;
  private readonly run: string;
  private readonly reconfig: ReconfigRules;
  private readonly pending: PendingRequestTable;
  private readonly sessions: SessionTable;
  private readonly sessionRequests: SessionRequestHandler;
  private readonly queueSubscription: QueueSubscription;
  private ownerSubscription: Subscription | undefined;

  constructor(options: NatsApiOptions) {
    const { ports, quorum, subjects, run, reconfig, systemDigest, withdrawAfterMs } = options;
    this.ports = ports;
    this.log = ports.log;
    this.quorum = quorum;
    this.subjects = subjects;
    this.run = run;
    this.reconfig = reconfig;
    this.pending = new PendingRequestTable(ports.transport);
    this.watches = createWatchTable(
      (steps) => quorum.scheduler.runInBackground(steps),
      () => quorum.access.watchBytesMax,
    );
    this.sessions = new SessionTable(ports.transport, this.watches);
    this.sessionRequests = new SessionRequestHandler({
      quorum,
      ports,
      ownerSubject: (token) => subjects.sessionOwner(quorum.member, run, token),
      sessions: this.sessions,
      systemDigest,
    });
    this.queueSubscription = new QueueSubscription({
      ports,
      subjects,
      withdrawAfterMs,
      onZnodeRequest: (name, delivery) =>
        this.receive(name, delivery, (request, value) =>
          this.handleZnodeRequest(name, request, value, undefined),
        ),
      onSessionRequest: (name, delivery) =>
        this.receive(name, delivery, (request, value, format) =>
          this.sessionRequests[name](request, value, format),
        ),
    });
  }

  start(): void {
    const all = this.subjects.atMember(this.quorum.member, this.run);
    const prefixLength = all.length - '>'.length;
    this.ownerSubscription = this.ports.transport.subscribe(all, (delivery) => {
      const [token, ...name] = delivery.subject.slice(prefixLength).split('.');
      this.receiveAsOwner(token ?? '', name.join('.'), delivery);
    });
  }

  get isSubscribed(): boolean {
    return this.queueSubscription.isSubscribed;
  }

  get sessionCount(): number {
    return this.sessions.size;
  }

  get isDrained(): boolean {
    return this.pending.size === 0 && this.queueSubscription.isDrained;
  }

  /**
   * Tells sessions to move to another coord, where their clients resend unanswered requests.
   * Requests without a session are still answered here.
   */
  drain(): void {
    this.queueSubscription.end();
    this.sessions.drain(
      new MesozooError('SESSION_MOVED', 'the coord is shutting down; attach to another coord'),
    );
  }

  stop(): void {
    this.ownerSubscription?.unsubscribe();
    this.pending.failAll(new MesozooError('CONNECTION_LOST', 'the coord is shutting down'));
  }

  sweep(readiness: Readiness): void {
    const nowMs = this.ports.clock.monotonicMs();
    this.queueSubscription.sweep(readiness);
    this.pending.sweep(nowMs);
    for (const session of this.sessions.all()) session.sweep(nowMs);
  }

  notify(session: SessionId, event: TreeEvent, zxid: Zxid): void {
    this.sessions.notify(session, event, zxid);
  }

  handleSessionEnd(end: SessionEnd): void {
    const view = this.quorum.state().session(end.session);
    this.sessions.handleSessionEnd(end, view?.owner === this.quorum.member);
  }

  flush(): void {
    // Replies are published immediately, and the NATS connection batches them.
  }

  /** Makes the clients attach again, so that they re-register their watches. */
  handleSnapshotInstalled(): void {
    this.sessions.moveAll(
      new MesozooError('SESSION_MOVED', 'the coord has installed a snapshot; attach again'),
    );
  }

  private receiveAsOwner(token: string, name: string, delivery: Delivery): void {
    this.receive(name, delivery, (request, value) => {
      if (name === 'ping') this.sessionRequests.pingOwner(request, value, token);
      else if (Object.hasOwn(znodeRequests, name)) {
        this.handleZnodeRequest(name as ZnodeRequestName, request, value, token);
      } else {
        throw new MesozooError('BAD_REQUEST', `unknown request ${JSON.stringify(name)}`);
      }
    });
  }

  private receive(
    name: string,
    delivery: Delivery,
    handle: (
      request: PendingRequest,
      value: Record<string, unknown>,
      format: PayloadFormat,
    ) => void,
  ): void {
    const nowMs = this.ports.clock.monotonicMs();
    let request: PendingRequest | undefined;
    try {
      const { format, value } = decode(delivery.payload);
      request = this.pending.create(delivery, format, nowMs);
      if (this.pending.size >= PENDING_MAX && !this.mayUseReserve(value)) {
        throw new MesozooError(
          'TOO_MANY_REQUESTS',
          `this coord already has ${PENDING_MAX} pending requests; retry later`,
        );
      }
      handle(request, value, format);
      this.pending.track(request);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.log.debug('request rejected', { name, code: error.code, reason: error.message });
      // There is no request yet if the payload could not be decoded.
      (request ?? this.pending.create(delivery, detectFormat(delivery.payload), nowMs)).fail(error);
    }
  }

  /**
   * Whether a request that is not validated yet is from a server or an operator. One that only names
   * their session lacks its token or password, and is refused without waiting here.
   */
  private mayUseReserve({ sessionId, auth }: Record<string, unknown>): boolean {
    const session = this.sessions.find(sessionId as SessionId);
    if (session !== undefined) return session.options.identities.some(hasReserve);
    const secret = Array.isArray(auth) ? auth[0]?.auth : undefined;
    return (
      typeof secret === 'string' && this.quorum.access.logins.find(secret)?.privilege !== undefined
    );
  }

  private handleZnodeRequest(
    name: ZnodeRequestName,
    request: PendingRequest,
    value: Record<string, unknown>,
    /** The token in the owner's subject. Undefined for a request through the queue group. */
    token: string | undefined,
  ): void {
    const body = parseZnodeRequest(name, value) as AnyZnodeBody;
    if (body.sessionId !== undefined) {
      this.handleInSession(name, request, body, token);
    } else if (token !== undefined) {
      throw new MesozooError('BAD_REQUEST', 'the field "sessionId" is missing');
    } else {
      this.handleWithoutSession(name, request, body);
    }
  }

  // ── In a session ────────────────────────────────────────────────────────────────────────────────────────────

  private handleInSession(
    name: ZnodeRequestName,
    request: PendingRequest,
    body: AnyZnodeBody,
    token: string | undefined,
  ): void {
    const id = body.sessionId as SessionId;
    if (body.auth !== undefined) {
      throw new MesozooError(
        'BAD_REQUEST',
        'the field "auth" is not allowed in a session; pass it when opening the session',
      );
    }
    const session = this.sessions.findWithToken(id, token);
    // The session has moved or ended, the token is wrong, or its credentials have been revoked.
    if (session === undefined) {
      this.sessionRequests.rejectNotOwned(request, id);
      return;
    }
    this.quorum.touch(id);
    // A session that was opened without `eventsTo` gets no events, so its replies need no count.
    if (session.options.events !== undefined) request.events = () => session.eventNumber;
    const nowMs = this.ports.clock.monotonicMs();
    if (isWrite(name)) {
      // The client has resent a write that is still in the quorum. Both copies get the one reply.
      const earlier = session.findInFlight(body.number);
      if (earlier !== undefined) {
        request.mergeInto(earlier);
        return;
      }
      session.add(
        {
          request,
          write: { operation: toOperation(name, body), number: body.number },
          onApplied: (result, zxid) => replyToWrite(request, toReply(result, zxid)),
        },
        nowMs,
      );
      return;
    }
    if (wantsWatch(body) && session.options.events === undefined) {
      throw new MesozooError(
        'BAD_REQUEST',
        'a watch needs a session that was opened with eventsTo',
      );
    }
    session.add(
      {
        request,
        linearizable: isLinearizable(name, body),
        read: () =>
          this.executeRead(name, request, body, {
            state: this.quorum.state(),
            identities: session.options.identities,
            watcher: { session: id, watches: this.watches },
          }),
      },
      nowMs,
    );
  }

  // ── Without a session ───────────────────────────────────────────────────────────────────────────────────────

  private handleWithoutSession(
    name: ZnodeRequestName,
    request: PendingRequest,
    body: AnyZnodeBody,
  ): void {
    if (body.number !== undefined) {
      throw new MesozooError('BAD_REQUEST', 'the field "number" is only allowed in a session');
    }
    const { identities } = this.quorum.access.logins.identify(body.auth);
    if (isWrite(name)) {
      const operation = toOperation(name, body);
      if (hasEphemeral(operation)) {
        throw new MesozooError('BAD_REQUEST', 'an ephemeral znode needs a session; pass sessionId');
      }
      this.quorum.submitForMember(operation, identities, (result, zxid) =>
        replyToWrite(request, toReply(result, zxid)),
      );
      request.isSubmitted = true;
      return;
    }
    const execute = () => {
      const reader = { state: this.quorum.state(), identities, watcher: undefined };
      if (!this.executeRead(name, request, body, reader))
        this.quorum.scheduler.whenAvailable(execute);
    };
    if (isLinearizable(name, body)) this.quorum.readIndex(execute);
    else execute();
  }

  /**
   * Returns false if the read must wait for the scheduler. Also handles `reconfig`, which waits for
   * the session's earlier writes as a read does.
   */
  private executeRead(
    name: ZnodeRequestName,
    request: PendingRequest,
    body: AnyZnodeBody,
    reader: ReadContext,
  ): boolean {
    const { scheduler } = this.quorum;
    // The request has reached its deadline while it waited.
    if (request.isAnswered) return true;
    if (!prepareRead(name, body, reader, scheduler)) return false;
    try {
      if (name === 'reconfig') {
        const change = body as ZnodeBody<'reconfig'>;
        reconfigure(request, change, reader.identities, this.reconfig, this.quorum);
      } else {
        const reply = read(name, body, reader);
        scheduler.spend(estimateCostUs(reply));
        replyToRead(request, reply);
      }
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      request.fail(error);
    }
    return true;
  }
}

function replyToWrite(request: PendingRequest, answer: ReturnType<typeof toReply>): void {
  if ('body' in answer) request.answer(answer.body);
  else {
    request.failWith(
      answer.error,
      answer.failures === undefined ? {} : { failures: answer.failures },
    );
  }
}

function replyToRead(request: PendingRequest, body: ReadBody): void {
  if ('data' in body) {
    const { data, ...rest } = body;
    assert(data instanceof Uint8Array, 'znode data must be bytes');
    request.answerData(data, rest);
  } else if ('values' in body) {
    const { values, zxid } = body;
    request.answerPerEncoding((format) => ({
      found: values.map((data) => encodeData(format, data)),
      zxid,
    }));
  } else {
    request.answer(body);
  }
}

function encodeData(format: PayloadFormat, data: Uint8Array | undefined) {
  if (data === undefined) return null;
  if (format === 'msgpack') return data;
  const written = toJsonData(data);
  return 'data' in written ? written.data : written;
}

function wantsWatch(body: AnyZnodeBody): boolean {
  return 'watch' in body && body.watch;
}

function isLinearizable(name: ZnodeRequestName, body: AnyZnodeBody): boolean {
  // The leader validates a reconfig against its own state, so no read index is needed.
  if (name === 'reconfig') return false;
  const { linearizable } = body as Partial<ZnodeBody<'get'>>;
  // Without a session, each request may reach another coord, which may not have applied the
  // client's last write yet. So such reads are linearizable by default.
  return name === 'sync' || (linearizable ?? body.sessionId === undefined);
}
