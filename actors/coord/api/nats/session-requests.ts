/**
 * Handles the requests that open, attach, ping and close sessions.
 *
 * A session is attached to one coord, its owner, and each attachment is a new incarnation.
 * Quiescence is the quorum's idle mode. A read index makes this coord catch up with the leader.
 */

import type { Ports } from '#actors/ports/actor.ts';
import { isRetired, type SecretSource } from '#protocol/auth/keyring.ts';
import { LOCAL_USER, parseInboxOwner } from '#protocol/auth/owners.ts';
import type { PayloadFormat } from '#protocol/core/codec.ts';
import { assert, type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import type { SessionId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { isInbox } from '#protocol/nats/subjects.ts';
import type { OperationResult } from '#protocol/znodes/operations.ts';
import { ownerPing, type SessionReplies, sessionRequests } from '#protocol/znodes/znode-api.ts';
import { ANONYMOUS } from '../access/identities.ts';
import type { Proof } from '../access/logins.ts';
import type { SessionHolder } from '../access/session-shares.ts';
import type { Quorum } from '../quorum.ts';
import { OwnedSession } from './owned-session.ts';
import type { PendingRequest } from './pending-request.ts';
import type { SessionTable } from './session-table.ts';
import { parseBody, type SessionBody } from './validation.ts';

const SESSION_ID_BYTES = 8;
const PASSWORD_BYTES = 16;
const TOKEN_BYTES = 16;

export interface SessionRequestHandlerOptions {
  readonly quorum: Quorum;
  readonly ports: Ports;
  /** Builds the subject prefix for requests in a session that this coord owns. */
  readonly ownerSubject: (token: string) => string;
  readonly sessions: SessionTable;
  readonly systemDigest: SecretSource;
}

export class SessionRequestHandler {
  private readonly quorum: Quorum;
  private readonly ports: Ports;
  private readonly ownerSubject: (token: string) => string;
  private readonly sessions: SessionTable;
  private readonly systemDigest: SecretSource;

  constructor({
    quorum,
    ports,
    ownerSubject,
    sessions,
    systemDigest,
  }: SessionRequestHandlerOptions) {
    this.quorum = quorum;
    this.ports = ports;
    this.ownerSubject = ownerSubject;
    this.sessions = sessions;
    this.systemDigest = systemDigest;
  }

  open(request: PendingRequest, value: Record<string, unknown>, format: PayloadFormat): void {
    const body = parseBody(sessionRequests.open, value);
    if (
      body.eventsTo !== undefined &&
      !isInbox(body.eventsTo, this.ports.transport.replyPrefixes)
    ) {
      throw new MesozooError(
        'BAD_REQUEST',
        'the field "eventsTo" must be an inbox of the caller, for example _INBOX.abc',
      );
    }
    if ((body.sessionId === undefined) !== (body.password === undefined)) {
      throw new MesozooError('BAD_REQUEST', 'pass both sessionId and password, or neither');
    }
    const { identities, proof } = this.quorum.access.logins.identify(body.auth);
    const attaching = body.sessionId !== undefined;
    const id = (body.sessionId ?? this.randomHex(SESSION_ID_BYTES)) as SessionId;
    const common = {
      password: Buffer.from(body.password ?? this.randomHex(PASSWORD_BYTES), 'hex'),
      timeoutMs: clampTimeout(body.timeoutMs),
      owner: this.quorum.member,
    };
    const start = attaching
      ? ({ kind: 'attachSession', ...common } as const)
      : ({ kind: 'openSession', ...common, clientNumbered: body.numbered } as const);
    this.quorum.startSession(id, start, this.findHolder(request, proof), (result) => {
      if (result.kind === 'error') {
        request.failWith(result.error);
        return;
      }
      assert(result.kind === 'session', `opening a session returned ${result.kind}`);
      const token = this.randomHex(TOKEN_BYTES);
      const password = common.password.toString('hex');
      // A session can outlive the credentials that opened it, after a rotation or a user's removal.
      // Each of its requests checks this, and is refused from then on.
      const hasRevokedSecret = () =>
        body.auth?.some(({ auth }) => isRetired(this.systemDigest, auth)) === true ||
        (proof !== undefined && this.quorum.access.logins.isRevoked(proof));
      this.register(id, { password, token, identities, hasRevokedSecret }, body, format, result);
      request.answer({
        sessionId: id,
        password,
        timeoutMs: result.timeoutMs,
        ownerSubject: this.ownerSubject(token),
        member: this.quorum.member,
        incarnation: result.incarnation,
        number: result.number,
        events: this.sessions.find(id)?.eventNumber ?? 0,
        reportIntervalMs: this.quorum.reportIntervalMs,
      } satisfies SessionReplies['open']);
    });
    request.isSubmitted = true;
  }

  /**
   * NATS does not say who has sent a request. Without a password we go by the reply subject. A user
   * cannot read a reply in another's inbox, but can ask for one, so an inbox never opens the reserve.
   */
  private findHolder({ replySubject = '' }: PendingRequest, proof?: Proof): SessionHolder {
    if (proof !== undefined) return { ...proof.login, evidence: 'login' };
    const user = this.quorum.access.logins.findUser(parseInboxOwner(replySubject) ?? LOCAL_USER);
    const allowance = user === undefined || user.allowance === 'share' ? 'share' : 'unreserved';
    return { name: user?.name ?? 'an unknown user', allowance, evidence: 'inbox' };
  }

  private register(
    id: SessionId,
    secrets: Pick<
      OwnedSession['options'],
      'password' | 'token' | 'identities' | 'hasRevokedSecret'
    >,
    body: SessionBody<'open'>,
    format: PayloadFormat,
    result: Extract<OperationResult, { kind: 'session' }>,
  ): void {
    const view = this.quorum.state().session(id);
    // A later operation in the same log entry may already have moved or ended the session.
    if (view === undefined || view.incarnation !== result.incarnation) return;
    this.sessions.add(
      new OwnedSession(this.quorum, {
        id,
        ...secrets,
        incarnation: result.incarnation,
        clientNumbered: view.clientNumbered,
        number: result.number,
        events: body.eventsTo === undefined ? undefined : { subject: body.eventsTo, format },
      }),
    );
    this.quorum.touch(id);
  }

  /** A ping through the queue group. Any coord can report the session as alive to the leader. */
  ping(request: PendingRequest, value: Record<string, unknown>): void {
    const { sessionId, password } = parseBody(sessionRequests.ping, value);
    this.checkContact();
    const id = sessionId as SessionId;
    this.ifSessionExists(id, request, () => {
      if (!this.quorum.state().isPassword(id, Buffer.from(password, 'hex'))) {
        request.fail(new MesozooError('SESSION_EXPIRED'));
        return;
      }
      this.answerPing(request, id);
    });
  }

  pingOwner(request: PendingRequest, value: Record<string, unknown>, token: string): void {
    const { sessionId } = parseBody(ownerPing, value);
    this.checkContact();
    const id = sessionId as SessionId;
    if (this.sessions.findWithToken(id, token) === undefined) {
      this.rejectNotOwned(request, id);
      return;
    }
    this.answerPing(request, id);
  }

  private answerPing(request: PendingRequest, id: SessionId): void {
    const receivedMs = this.ports.clock.monotonicMs();
    this.quorum.recordPing(id, (isQuiescent) =>
      request.answer(this.buildPingReply(id, receivedMs, isQuiescent)),
    );
  }

  /** A successful ping means that the session stays alive, which requires a leader. */
  private checkContact(): void {
    if (this.quorum.isInContact()) return;
    throw new MesozooError(
      'UNAVAILABLE',
      'this coord has no leader or is far behind it; attach to another coord',
    );
  }

  close(request: PendingRequest, value: Record<string, unknown>): void {
    const { sessionId, password } = parseBody(sessionRequests.close, value);
    const id = sessionId as SessionId;
    const owned = this.sessions.find(id);
    // A close comes through the queue group, so it usually reaches another coord than the owner.
    // Only the current incarnation can close a session, so we attach it here first.
    if (owned === undefined) {
      this.ifSessionExists(id, request, () =>
        submitOrFail(request, () => this.attachAndClose(request, id, password)),
      );
      return;
    }
    if (owned.options.password !== password) throw new MesozooError('SESSION_EXPIRED');
    const onApplied = (result: OperationResult) => answerClosed(request, result);
    owned.add({ request, isClose: true, onApplied }, this.ports.clock.monotonicMs());
  }

  /**
   * Attaching first verifies the password, and fences off writes that the previous owner still has
   * in flight. An attach also sets the timeout, on which leases rely, so the session must be known.
   */
  private attachAndClose(request: PendingRequest, id: SessionId, password: string): void {
    // The caller may have been told at the deadline that nothing was changed.
    if (request.isAnswered) return;
    const { timeoutMs } = this.quorum.state().session(id)!;
    const operation = { session: id, number: 0, identities: ANONYMOUS };
    const body = {
      kind: 'attachSession',
      password: Buffer.from(password, 'hex'),
      timeoutMs,
      owner: this.quorum.member,
    } as const;
    this.quorum.startSession(id, body, this.findHolder(request), (attached) => {
      if (attached.kind === 'error') {
        request.failWith(attached.error);
        return;
      }
      assert(attached.kind === 'session', `attaching a session returned ${attached.kind}`);
      submitOrFail(request, () =>
        this.quorum.submit(
          {
            ...operation,
            incarnation: attached.incarnation,
            body: { kind: 'closeSession', expired: false },
          },
          (result) => answerClosed(request, result),
        ),
      );
    });
    request.isSubmitted = true;
  }

  /**
   * Rejects a request for a session that this coord does not own, or with a wrong token. The local
   * state may lag, so a read index precedes any SESSION_EXPIRED.
   */
  rejectNotOwned(request: PendingRequest, id: SessionId): void {
    this.ifSessionExists(id, request, () => request.fail(new MesozooError('SESSION_MOVED')));
  }

  private ifSessionExists(id: SessionId, request: PendingRequest, known: () => void): void {
    const isKnown = () => {
      const view = this.quorum.state().session(id);
      // Each coord has a session of its own, through which clients without a session write. No
      // client may ping or close that one, so we treat it as unknown.
      return view !== undefined && !view.isMemberSession;
    };
    if (isKnown()) {
      known();
      return;
    }
    // Another coord may have just opened the session, and we may not have applied that yet.
    // SESSION_EXPIRED would make the client give up a live session, so we catch up first.
    this.quorum.readIndex(() => {
      if (isKnown()) known();
      else request.fail(new MesozooError('SESSION_EXPIRED'));
    });
  }

  private buildPingReply(
    id: SessionId,
    receivedMs: number,
    isQuiescent: boolean,
  ): SessionReplies['ping'] {
    const { zxid } = this.quorum.state();
    const owned = this.sessions.find(id);
    // Undefined until a majority has confirmed a report of this session by this coord, for example
    // at the first ping that reaches this coord.
    const confirmedMs = this.quorum.confirmedMs(id);
    return {
      zxid,
      ...(owned !== undefined && { events: owned.eventNumber }),
      ...(confirmedMs !== undefined && {
        // 0 is reserved: it tells the client that the quorum is quiescent and that it may ping less
        // often.
        confirmedAgoMs: Math.max(isQuiescent ? 0 : 1, Math.ceil(receivedMs - confirmedMs)),
      }),
    };
  }

  private randomHex(bytes: number): string {
    return Buffer.from(this.ports.random.bytes(bytes)).toString('hex');
  }
}

/** For callbacks, in which no caller would turn a refused submission into a reply. */
function submitOrFail(request: PendingRequest, submit: () => void): void {
  try {
    submit();
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    request.fail(error);
  }
}

function answerClosed(request: PendingRequest, result: OperationResult): void {
  const error: ErrorBody | undefined = result.kind === 'error' ? result.error : undefined;
  if (error === undefined) request.answer({} satisfies SessionReplies['close']);
  else request.failWith(error);
}

function clampTimeout(timeoutMs: number): number {
  return Math.min(limits.sessionTimeoutMaxMs, Math.max(limits.sessionTimeoutMinMs, timeoutMs));
}
