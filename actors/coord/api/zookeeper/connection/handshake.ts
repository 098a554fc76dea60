/**
 * The connection handshake: handles ZooKeeper's ConnectRequest, which opens or resumes a session. A
 * coord without a quorum can give a read-only session to a client that accepts one. Such a session
 * is local to the coord and ends when the quorum is back.
 */

import type { SessionStart } from '#actors/coord/sessions/member-session.ts';
import type { Random } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MemberId, SessionId, SessionIncarnation } from '#protocol/core/ids.ts';
import type { OperationResult } from '#protocol/znodes/operations.ts';
import type { SessionHolder } from '../../access/session-shares.ts';
import type { Quorum } from '../../quorum.ts';
import type { GatewaySettings } from '../config/settings.ts';
import type { JuteReader, JuteWriter } from '../wire/jute.ts';

export interface EstablishedSession {
  readonly session: SessionId;
  readonly incarnation: SessionIncarnation;
  /** Number of the session's last write. */
  readonly number: number;
  readonly timeoutMs: number;
  readonly isReadOnly: boolean;
}

export interface HandshakeOptions {
  readonly quorum: Quorum;
  readonly settings: GatewaySettings;
  readonly random: Random;
  /** Whether the connection throttle admits a new or resumed session. */
  readonly admits: (isRenewal: boolean) => boolean;
  readonly holder: SessionHolder;
  readonly out: JuteWriter;
  /** True if the connection was closed during the handshake. */
  readonly isAborted: () => boolean;
  /** Called before the ConnectResponse is written. */
  readonly established: (established: EstablishedSession) => void;
  /**
   * Called after the ConnectResponse is written. `isAccepted` is false if it reports an expired
   * session.
   */
  readonly onResponseWritten: (isAccepted: boolean) => void;
  /** Closes the connection without a response, so that the client tries another server. */
  readonly reject: (reason: string) => void;
}

interface ConnectRequest {
  readonly requestedTimeoutMs: number;
  /** Id of the session to resume, or zero for a new one. */
  readonly sessionToResume: string;
  readonly password: Buffer;
  readonly mayBeReadOnly: boolean;
}

const PASSWORD_BYTES = 16;
const NO_PASSWORD = Buffer.alloc(PASSWORD_BYTES);
export const NO_INCARNATION = 0 as SessionIncarnation;
const NO_SESSION = '0000000000000000';

export class Handshake {
  private readonly options: HandshakeOptions;
  private hasReadOnlyFlag = true;

  constructor(options: HandshakeOptions) {
    this.options = options;
  }

  /** Throws MARSHALLING_ERROR. */
  read(reader: JuteReader): void {
    const { quorum, admits, reject } = this.options;
    // This skips the protocol version.
    reader.int();
    const seenZxid = reader.long();
    const requestedTimeoutMs = reader.int();
    const sessionToResume = reader.hex();
    const password = reader.copyBuffer();
    // Old clients neither send the read-only flag nor expect it in the response.
    this.hasReadOnlyFlag = reader.remaining > 0;
    const mayBeReadOnly = this.hasReadOnlyFlag && reader.bool();
    if (!admits(sessionToResume !== NO_SESSION)) {
      reject('too many new connections');
      return;
    }
    const request = {
      requestedTimeoutMs,
      sessionToResume,
      password,
      mayBeReadOnly,
    };
    const isAhead = () => seenZxid > quorum.state().zxid;
    const rejectAsAhead = () => reject('the client has seen a later zxid than this coord');
    // A client that has seen a later zxid than ours, at another coord, must not read older data
    // here. Without a quorum we cannot catch up, so it has to try another server.
    if (!isAhead()) this.establishOrReject(request);
    else if (this.needsReadOnlySession(request)) rejectAsAhead();
    // A coord that has just started or lags slightly catches up with a read index.
    else
      quorum.readIndex(() => {
        if (this.options.isAborted()) return;
        if (isAhead()) rejectAsAhead();
        else this.establishOrReject(request);
      });
  }

  private establishOrReject(request: ConnectRequest): void {
    try {
      this.establish(request);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.options.reject(error.message);
    }
  }

  /** Throws TOO_MANY_REQUESTS. */
  private establish(request: ConnectRequest): void {
    const { settings, quorum, random, reject } = this.options;
    const { sessionToResume, password } = request;
    const timeoutMs = Math.min(
      settings.sessionTimeoutMaxMs,
      Math.max(settings.sessionTimeoutMinMs, request.requestedTimeoutMs),
    );
    const isNew = sessionToResume === NO_SESSION;
    const sessionPassword = isNew ? Buffer.from(random.bytes(PASSWORD_BYTES)) : password;
    const session = isNew ? newSessionId(quorum.member, random) : (sessionToResume as SessionId);
    if (this.needsReadOnlySession(request)) {
      // Without a quorum our tree may be older than the session. "Expired" would make the client
      // give up a session that may be alive, so we only close the connection.
      if (!isNew && !quorum.state().isPassword(session, password)) reject('unknown session');
      else this.accept({ ...READ_ONLY, session, timeoutMs }, sessionPassword);
      return;
    }
    const owner = quorum.member;
    const body: SessionStart = isNew
      ? {
          kind: 'openSession',
          password: sessionPassword,
          timeoutMs,
          owner: owner,
          clientNumbered: false,
        }
      : { kind: 'attachSession', password, timeoutMs, owner: owner };
    quorum.startSession(session, body, this.options.holder, (result) => {
      if (!this.options.isAborted()) this.handleResult(session, sessionPassword, result);
    });
  }

  private needsReadOnlySession({ mayBeReadOnly }: ConnectRequest): boolean {
    const { settings, quorum } = this.options;
    return settings.readOnlyModeEnabled && mayBeReadOnly && !quorum.isInContact();
  }

  private handleResult(session: SessionId, password: Buffer, result: OperationResult): void {
    const view = this.options.quorum.state().session(session);
    if (result.kind === 'error' && result.error.code === 'SESSION_EXPIRED') {
      // A timeout of 0 is how ZooKeeper's protocol says "expired".
      this.writeResponse(0, NO_SESSION, NO_PASSWORD, false);
      this.options.onResponseWritten(false);
      return;
    }
    // The request has failed for another reason, or a later attach has already moved the session.
    // The session may be alive, so the client must try again instead of giving it up.
    if (result.kind !== 'session' || view?.incarnation !== result.incarnation) {
      this.options.reject(result.kind === 'error' ? result.error.message : 'the session has moved');
      return;
    }
    const { incarnation, number, timeoutMs } = result;
    this.accept({ session, incarnation, number, timeoutMs, isReadOnly: false }, password);
  }

  private accept(established: EstablishedSession, password: Uint8Array): void {
    this.options.established(established);
    this.writeResponse(
      established.timeoutMs,
      established.session,
      password,
      established.isReadOnly,
    );
    this.options.onResponseWritten(true);
  }

  private writeResponse(
    timeoutMs: number,
    session: string,
    password: Uint8Array,
    isReadOnly: boolean,
  ): void {
    const { out } = this.options;
    out.begin();
    out.int(0);
    out.int(timeoutMs);
    out.hex(session);
    out.buffer(password);
    if (this.hasReadOnlyFlag) out.bool(isReadOnly);
    out.end();
  }
}

const READ_ONLY = { incarnation: NO_INCARNATION, number: 0, isReadOnly: true };

/**
 * As in ZooKeeper, the top byte is the server id. The id is positive as a signed long for server
 * ids below 128.
 */
function newSessionId(member: MemberId, random: Random): SessionId {
  const bytes = Buffer.from(random.bytes(8));
  bytes[0] = member;
  return bytes.toString('hex') as SessionId;
}
