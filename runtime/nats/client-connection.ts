/**
 * A client connection for the CLI and the supervisor. Sends requests as the logged-in user, and
 * retries them while there is no leader.
 */

import { type Abortable, awaitAbortable, isAbortOf } from '#actors/client/abort.ts';
import {
  type Caller,
  createRequestClient,
  type SendOptions,
} from '#actors/client/request-client.ts';
import { followLeadingMaster } from '#actors/client/server-selector.ts';
import type { Ports, Timer } from '#actors/ports/actor.ts';
import type { Login } from '#protocol/auth/logins.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { AbortedError, isTransient, MesozooError, toIndefinite } from '#protocol/core/errors.ts';
import { mayRepeat } from '#protocol/nats/calls.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import { LoginUnavailableError } from '../auth/login-wait.ts';
import type { Membership } from '../auth/membership.ts';
import { systemClock } from '../basics/clock.ts';
import { readRandomBytes } from '../basics/entropy.ts';
import { silentLog } from '../basics/silent-log.ts';
import { version } from '../process/version.ts';
import type { NatsAddress } from './login/address.ts';
import { formatConnectFailure, isUntrustedCertificate } from './nats.ts';
import { type SharingOptions, shareConnection } from './shared-connection.ts';
import { type ConnectedUser, connectUser, readRequestedOwner } from './user-connection.ts';

export interface ClusterAddress extends NatsAddress {
  /** First token of every subject. */
  readonly cluster: string;
}

export interface Connection {
  readonly ports: Ports;
  readonly cluster: string;
  /** The user on whose behalf requests are sent. `subjects` contain this name. */
  readonly owner: string;
  readonly subjects: Subjects;
  /**
   * The credentials in use, whether supplied or obtained by local authentication. They are valid
   * for HTTP too, unless `isVouched`.
   */
  readonly login?: Login | undefined;
  /** Set if an agent-only host has directed the connection to its cluster's servers. */
  readonly membership?: Membership | undefined;
  /**
   * Resolves with the error when the server stops accepting the login, or the application closes a
   * shared connection. From then on, `call` rejects with that error.
   */
  readonly loginRevoked?: Promise<MesozooError>;
  /**
   * Sends a request, and retries while there is no leader; after a lost reply, only if `mayRepeat`
   * allows it. Rejects with MesozooError. After an attempt with an unknown outcome, the error is
   * indefinite and has the request's key.
   */
  readonly call: Caller<RequestOptions>;
  close(): Promise<void>;
}

export interface RequestOptions extends SendOptions {
  /** Timeout of each attempt. */
  readonly deadlineMs?: number;
  /** Total time for retries, for example while there is no leader. */
  readonly retryTimeoutMs?: number;
  /**
   * Rejects with TOO_MANY_REQUESTS instead of retrying, for callers that apply backpressure
   * themselves.
   */
  readonly failIfBusy?: boolean;
  /** While NATS is disconnected, an attempt fails at once with UNAVAILABLE instead of timing out. */
  readonly failIfDisconnected?: boolean;
  /** Overrides `mayRepeat`, for a caller that knows more than the request shows. */
  readonly idempotent?: boolean;
  /** The reply is expected to take long, so the "no answer yet" notice is suppressed. */
  readonly isLongRunning?: boolean;
}

export interface ConnectTimeouts {
  /** For a NATS server to answer. */
  readonly timeoutMs?: number;
  /** For a supervisor to answer. By default `timeoutMs`, or else five minutes. */
  readonly loginTimeoutMs?: number;
}

/** Thrown when no server is reachable. The CLI has a separate exit code for it. */
export class NoConnectionError extends Error {
  override readonly name = 'NoConnectionError';
}

/** The reader may be a colleague, who should not start a second cluster. */
const NO_CLUSTER_HINT =
  'if it is stopped, its operator can start it with "mesozoo up"; to reach another, use --nats URL';
const UNTRUSTED_HINT =
  'a rotation replaces the CA and all passwords, also when a server leaves; an operator can print the current login with "mesozoo user login USER"';
const CONNECT_TIMEOUT_MS = 2_000;
const RETRY_DELAY_MS = 200;
const RETRY_TIMEOUT_MS = 10_000;
const DEADLINE_MS = 5_000;
/** The user is notified when a request has been pending for this long. */
const SLOW_NOTICE_MS = 2_000;

/**
 * Throws NoConnectionError if no server answers, and MesozooError AUTH_FAILED if the credentials are
 * rejected. With `options.connection`, only the cluster's name is taken from the address.
 */
export async function connectCluster(
  address: ClusterAddress,
  notify?: (text: string) => void,
  options: ConnectTimeouts & Abortable & SharingOptions = {},
): Promise<Connection> {
  const { url, cluster, credentials, tls } = address;
  const { promise: loginRevoked, resolve: revokeLogin } = Promise.withResolvers<MesozooError>();
  const connected: Omit<ConnectedUser, 'drain' | 'certificateExpiryMs'> =
    shareConnection(options, silentLog, revokeLogin) ??
    (await connectUser({
      signal: options.signal,
      url,
      credentials,
      requestedOwner: readRequestedOwner(process.env),
      loginTimeoutMs: options.loginTimeoutMs ?? options.timeoutMs,
      notify,
      // Ignore the first rejection. A configuration reload rejects clients that are reconnecting, as
      // all are when the first host joins.
      onAuthRejected: (error, times) => times > 1 && revokeLogin(error),
      name: 'mesozoo-cli',
      log: silentLog,
      firstConnectTimeoutMs: options.timeoutMs ?? CONNECT_TIMEOUT_MS,
      version,
      ...(tls !== undefined && { tls }),
    }).catch((cause: unknown) => {
      if (cause instanceof LoginUnavailableError)
        throw new NoConnectionError(cause.message, { cause });
      if (cause instanceof MesozooError && cause.code === 'UNAVAILABLE')
        throw new NoConnectionError(
          `No cluster answers at ${url}${formatConnectFailure(cause.cause)}: ${isUntrustedCertificate(cause.cause) ? UNTRUSTED_HINT : NO_CLUSTER_HINT}.`,
          { cause },
        );
      throw cause;
    }));
  const ports: Ports = {
    clock: systemClock,
    random: { next: Math.random, bytes: readRandomBytes },
    transport: connected.transport,
    log: silentLog,
  };
  const connection = createConnection(ports, cluster, () => connected.close(), notify);
  const pendingRejects = new Set<(error: MesozooError) => void>();
  let authError: MesozooError | undefined;
  void loginRevoked.then((error) => {
    authError = error;
    for (const reject of pendingRejects) reject(error);
  });
  return {
    ...connection,
    login: connected.login,
    membership: connected.membership,
    loginRevoked,
    // `Promise.race` with `loginRevoked` would retain every reply for the lifetime of the
    // connection.
    call: (name, request, requestOptions) =>
      new Promise((resolve, reject) => {
        if (authError !== undefined) return reject(authError);
        // The server may have passed the request on before it rejected the login.
        const fail = (error: MesozooError) =>
          reject(requestOptions?.isLongRunning ? error : toIndefinite(error, readKey(request)));
        pendingRejects.add(fail);
        const reply = connection.call(name, request, requestOptions);
        void reply.then(resolve, reject).finally(() => pendingRejects.delete(fail));
      }),
  };
}

/** Creates a Connection over existing ports. */
export function createConnection(
  ports: Ports,
  cluster: string,
  close: () => Promise<void>,
  notify: (text: string) => void = noop,
): Connection {
  const selector = followLeadingMaster(ports);
  // Our NATS account may not import the subject on which the selector checks for the leader. It
  // would never get an answer, so this lets its checks become rare.
  selector.mayBeHidden = true;
  const { owner = LOCAL_USER } = ports.transport;
  const subjects = createSubjects(cluster, owner);
  const client = createRequestClient(ports, subjects);
  let hasNotified = false;
  /**
   * Timers of pending requests. `close` cancels them so that they do not keep the process alive.
   */
  const noticeTimers = new Set<Timer>();
  const notifySlow = (subject: string) => {
    if (!hasNotified) notify(`no answer yet on ${subject}; still trying`);
    hasNotified = true;
  };
  return {
    ports,
    cluster,
    owner,
    subjects,
    call: async (name, request, options = {}) => {
      const { deadlineMs = DEADLINE_MS, idempotent = mayRepeat(name, request) } = options;
      const subject = subjects.endpoint(name);
      const noticeTimer = ports.clock.after(
        SLOW_NOTICE_MS,
        () => options.isLongRunning || notifySlow(subject),
      );
      noticeTimers.add(noticeTimer);
      const send = () => {
        if (options.failIfDisconnected && !ports.transport.isConnected())
          throw new MesozooError(
            'UNAVAILABLE',
            `no connection to NATS for a request on ${subject}`,
          );
        return client.call(name, request, { ...options, deadlineMs });
      };
      try {
        return await requestWithRetries(send, ports.clock, request, { ...options, idempotent });
      } finally {
        noticeTimer.cancel();
        noticeTimers.delete(noticeTimer);
      }
    },
    close: async () => {
      client.close();
      selector.stop();
      for (const noticeTimer of noticeTimers) noticeTimer.cancel();
      await close();
    },
  };
}

/** Repeats `send` as `Connection.call` describes. */
export async function requestWithRetries<Reply>(
  send: () => Promise<Reply>,
  clock: Ports['clock'],
  request: object,
  options: RequestOptions,
): Promise<Reply> {
  const { retryTimeoutMs = RETRY_TIMEOUT_MS, signal } = options;
  const untilMs = clock.monotonicMs() + retryTimeoutMs;
  let mayHaveEffect = false;
  try {
    for (;;) {
      signal?.throwIfAborted();
      try {
        return await send();
      } catch (error) {
        mayHaveEffect ||=
          isAbortOf(signal, error) || (error instanceof MesozooError && !error.definite);
        if (!(error instanceof MesozooError) || !mayRetry(error, options)) throw error;
        if (clock.monotonicMs() + RETRY_DELAY_MS > untilMs) throw error;
      }
      await awaitAbortable<void>(signal, (resolve) => clock.after(RETRY_DELAY_MS, resolve));
    }
  } catch (error) {
    if (!mayHaveEffect) throw error;
    // A client that has lost its login or connection aborts its calls with that error.
    const isAbort = isAbortOf(signal, error) && !(error instanceof MesozooError);
    throw isAbort
      ? new AbortedError(error, readKey(request))
      : toIndefinite(error, readKey(request));
  }
}

function readKey(request: object): string | undefined {
  return (request as { readonly idempotencyKey?: string }).idempotencyKey;
}

function mayRetry(error: MesozooError, { idempotent, failIfBusy }: RequestOptions): boolean {
  if (error.code === 'TOO_MANY_REQUESTS' && failIfBusy) return false;
  return isTransient(error) && (error.definite || idempotent === true);
}

const noop = () => undefined;
