/**
 * Connects a user's command or framework to NATS, with explicit credentials or by local
 * authentication of the Unix account.
 */

import { hostname } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { getLoginOwner, isVouched, type Login } from '#protocol/auth/logins.ts';
import { getInboxPrefix, LOCAL_USER } from '#protocol/auth/owners.ts';
import { isTransient, MesozooError } from '#protocol/core/errors.ts';
import {
  type LocalLogin,
  type NoLogin,
  PROOF_TIMEOUT_MS,
  proveAccount,
} from '../auth/local-auth.ts';
import { isLoginPending, LoginWait, type LoginWaitOptions } from '../auth/login-wait.ts';
import {
  findMembershipByCa,
  findMembershipByPort,
  type Membership,
  toAddress,
} from '../auth/membership.ts';
import { acceptsConnections } from '../basics/accepts-connections.ts';
import type { NatsAddress } from './login/address.ts';
import type { Credentials } from './login/servers.ts';
import { type ConnectedTransport, type ConnectOptions, connectTransport } from './nats.ts';

export type UserConnectOptions = Omit<ConnectOptions, 'role' | 'owner'> & LoginWaitOptions;

export interface ConnectedUser extends ConnectedTransport {
  /** Undefined unless the connection uses a user name and password. */
  readonly login: Login | undefined;
  /** Set if an agent-only host has directed the connection to its cluster's servers. */
  readonly membership?: Membership | undefined;
}

/** The NATS server learns a new password shortly after the master has issued it. */
const RELOAD_TIMEOUT_MS = 1_500;
/**
 * In a rotation, the supervisor issues the new password before its NATS server has reloaded. With
 * nats-server 2.9 that takes two reloads, and on a busy host several seconds.
 */
const ISSUED_LOGIN_TIMEOUT_MS = 15_000;
const RELOAD_POLL_MS = 100;

const hostProblems: Readonly<Record<NoLogin, string>> = {
  noSocket:
    'mesozoo is not running here: run the command there, or ask an operator to start this host',
  noAnswer: 'its supervisor does not answer: try again, or run the command there',
  notIssued:
    'this process cannot prove its account in /tmp: log in with the output of "mesozoo whoami --env"',
};

/**
 * Inside a task, returns the task's owner, which is `local` unless the agent sets MESOZOO_OWNER.
 */
export function readRequestedOwner(env: Readonly<Record<string, string | undefined>>) {
  return env.MESOZOO_OWNER || (env.MESOZOO_TASK_ID ? LOCAL_USER : undefined);
}

/**
 * Rejects with UNAVAILABLE if no server answers, and with AUTH_FAILED and a hint if the credentials
 * are rejected or the supervisor issues none.
 */
export async function connectUser(options: UserConnectOptions): Promise<ConnectedUser> {
  const { credentials, requestedOwner: owner, signal } = options;
  const hasLogin = credentials !== undefined || options.tls?.cert !== undefined;
  if (hasLogin) return connectWith(options, credentials);
  const membership = await findMembership(options);
  const port = membership?.natsPort ?? parseLoopbackPort(options.url);
  // The server is on another host, where local authentication cannot reach, so we are anonymous.
  if (port === undefined) return connectWith(options, undefined);
  const wait = new LoginWait(port, options);
  for (;;) {
    const { attemptTimeoutMs: timeoutMs, replyTimeoutMs } = wait;
    const outcome = await proveAccount(port, { owner, timeoutMs, replyTimeoutMs, signal }).catch(
      (error: Error) =>
        isTransient(error) ? wait.awaitRecovery(error.message) : Promise.reject(error),
    );
    if (outcome === undefined) continue;
    // The supervisor has issued a login. A string says why it has not (`NoLogin`), and `undefined`
    // above means that we have waited after a transient error.
    if (typeof outcome !== 'string') {
      if (outcome.membership === undefined && port === parseLoopbackPort(options.url))
        return connectLocally(options, port, outcome);
      const connected = await connectVouched(options, port, outcome, membership);
      if (typeof connected !== 'string') return connected;
      await wait.awaitRecovery(connected);
      continue;
    }
    if (membership !== undefined) {
      const problem = `${membership.description}, but ${hostProblems[outcome]}`;
      if (outcome === 'notIssued') throw new MesozooError('AUTH_FAILED', problem);
      await wait.awaitRecovery(problem);
      continue;
    }
    // We have no login. The server may be the user's own, which has no supervisor, or one that
    // admits anonymous clients. But its supervisor may also just be restarting, and anonymously we
    // would act as the wrong user. So `wait` decides whether we keep an anonymous connection.
    const anonymous = wait.externalRejection ?? (await tryAnonymous(options));
    if (anonymous instanceof MesozooError) {
      await wait.awaitRetry(outcome, anonymous);
      continue;
    }
    if (!mayBeManaged(anonymous) || wait.acceptsAnonymous(outcome)) return anonymous;
    await anonymous.close();
    await wait.awaitRetry(outcome);
  }
}

/**
 * An agent-only host has joined a cluster, and runs no NATS server. Its *membership* is a file that
 * names the cluster's servers. Returns it if the address means that cluster.
 */
export async function findMembership({ url, tls }: NatsAddress): Promise<Membership | undefined> {
  const port = parseLoopbackPort(url);
  return port === undefined ? findMembershipByCa(url, tls?.ca) : findMembershipByPort(port);
}

/**
 * Connects to the servers of an agent-only host, or resolves with the problem. Any account can bind
 * a free login socket, so the host's own file decides which servers those are. Without that file,
 * the socket is believed only if its owner could as well have listened on the NATS port.
 */
async function connectVouched(
  options: UserConnectOptions,
  port: number,
  login: LocalLogin,
  known: Membership | undefined,
): Promise<ConnectedUser | string> {
  const membership = known ?? login.membership;
  if (!membership || !login.membership || (!known && (await acceptsConnections(port))))
    throw new MesozooError(
      'AUTH_FAILED',
      `cannot log in, because a joined host and another program both claim port ${port}: stop that program, or name a cluster and a login with --context`,
    );
  try {
    return { ...(await connectLocally(options, port, login, membership)), membership };
  } catch (error) {
    // Each server learns of a login at its own time.
    if (!isAuthError(error) && !isUnavailable(error)) throw error;
    return `${membership.description}, but no server accepts the login at ${membership.url}: try again later`;
  }
}

/** Resolves with the error if that is AUTH_FAILED or UNAVAILABLE. */
function tryAnonymous(options: UserConnectOptions): Promise<ConnectedUser | MesozooError> {
  return connectWith(options, undefined).catch((error: unknown) => {
    if (isAuthError(error) || isUnavailable(error)) return error;
    throw error;
  });
}

/** Spares the clients of other servers a search of /proc. Only a standalone host can be anonymous. */
function mayBeManaged({ serverInfo }: ConnectedTransport): boolean {
  return serverInfo?.server_name === 'mesozoo' && serverInfo.host === '127.0.0.1';
}

/** Repeats local authentication after a rejection, because the password may have been rotated. */
function connectLocally(
  options: UserConnectOptions,
  port: number,
  login: Login,
  membership?: Membership,
) {
  const { requestedOwner: owner, loginTimeoutMs = ISSUED_LOGIN_TIMEOUT_MS, signal } = options;
  const credentials = { kind: 'user' as const, ...login };
  /** Resolves with whether NATS may yet accept the connection. */
  const renew = async (timeoutMs = PROOF_TIMEOUT_MS) => {
    const proof = { owner, signal, timeoutMs, replyTimeoutMs: timeoutMs };
    const next = await proveAccount(port, proof).catch((error: unknown) =>
      isTransient(error) ? ('noAnswer' as const) : undefined,
    );
    if (next === undefined) return false;
    // On an agent-only host, only a refusal is final: the server that has rejected may be lagging.
    if (typeof next === 'string') return membership !== undefined || isLoginPending(port, next);
    // The account now maps to another user. The connection's inbox and subjects belong to the first
    // one, so it cannot use this login.
    if (getLoginOwner(next) !== getLoginOwner(login)) return false;
    Object.assign(credentials, next);
    return true;
  };
  const onAuthRejected = async (error: MesozooError, count: number) => {
    // While NATS may yet accept it, the connection keeps trying, and each rejection repeats this.
    if (!(await renew())) options.onAuthRejected?.(error, count);
  };
  const mayRetry = async (waitedMs: number) => {
    // An agent-only host needs no long wait here, because `connectUser` starts over.
    const longWaitMs = membership ? 0 : Math.min(ISSUED_LOGIN_TIMEOUT_MS, loginTimeoutMs);
    const leftMs = Math.max(RELOAD_TIMEOUT_MS, longWaitMs) - waitedMs;
    return leftMs > 0 && ((await renew(leftMs)) || waitedMs < RELOAD_TIMEOUT_MS);
  };
  // Not `localhost`: on ::1, any local user could be listening on the same port.
  const address = membership ? toAddress(membership) : { url: `nats://127.0.0.1:${port}` };
  return connectWith({ ...options, ...address, onAuthRejected }, credentials, mayRetry);
}

/** `mayRetry` is called after each rejection, and may update the login in `credentials`. */
async function connectWith(
  options: UserConnectOptions,
  credentials: Credentials | undefined,
  mayRetry?: (waitedMs: number) => Promise<boolean>,
): Promise<ConnectedUser> {
  const login = credentials?.kind === 'user' ? credentials : undefined;
  const owner = getLoginOwner(login);
  const inboxPrefix = options.inboxPrefix ?? getInboxPrefix(owner, isVouched(login));
  const identity = { credentials, owner, inboxPrefix, origin: hostname() };
  mayRetry ??= async (waitedMs) => owner !== LOCAL_USER && waitedMs < RELOAD_TIMEOUT_MS;
  const startedMs = performance.now();
  for (;;) {
    try {
      const connected = await connectTransport({ ...options, ...identity, role: 'client' });
      return { ...connected, login: login && { user: login.user, password: login.password } };
    } catch (error) {
      if (!isAuthError(error)) throw error;
      if (!(await mayRetry(performance.now() - startedMs)))
        throw addHint(error, credentials, owner);
    }
    await pause(RELOAD_POLL_MS);
  }
}

export function parseLoopbackPort(url: string): number | undefined {
  const match = /^(?:nats:\/\/)?(?:127\.0\.0\.1|localhost)(?::(\d+))?$/.exec(url);
  return match === null ? undefined : Number(match[1] ?? 4222);
}

function isAuthError(error: unknown): error is MesozooError {
  return error instanceof MesozooError && error.code === 'AUTH_FAILED';
}

function isUnavailable(error: unknown): error is MesozooError {
  return error instanceof MesozooError && error.code === 'UNAVAILABLE';
}

function addHint(cause: MesozooError, credentials: Credentials | undefined, owner: string) {
  if (credentials !== undefined && owner === LOCAL_USER) return cause;
  const hint =
    credentials === undefined
      ? 'run "mesozoo whoami --env" on the cluster\'s first host to print your credentials, for commands and the tasks that they submit; on your own NATS, run the command in the directory of "mesozoo up", or use --context NAME'
      : 'the user was removed or the password has changed; an operator can show it with "mesozoo user password USER", or the whole login with "mesozoo user login USER"';
  return new MesozooError('AUTH_FAILED', `${cause.message}: ${hint}`, { cause });
}
