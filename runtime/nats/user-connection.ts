/**
 * Connects a user's command or framework to NATS, with explicit credentials or by local
 * authentication of the Unix account.
 */
import { hostname } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { getLoginOwner, type Login } from '#protocol/auth/logins.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { PROOF_TIMEOUT_MS, proveAccount } from '../auth/local-auth.ts';
import { isLoginPending, LoginWait, type LoginWaitOptions } from '../auth/login-wait.ts';
import type { Credentials } from './login/servers.ts';
import { type ConnectedTransport, type ConnectOptions, connectTransport } from './nats.ts';

export type UserConnectOptions = Omit<ConnectOptions, 'role' | 'owner'> & LoginWaitOptions;

export interface ConnectedUser extends ConnectedTransport {
  /** Undefined unless the connection uses a user name and password. */
  readonly login: Login | undefined;
}

/** The NATS server learns a new password shortly after the master has issued it. */
const RELOAD_TIMEOUT_MS = 1_500;
const RELOAD_POLL_MS = 100;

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
  const port = hasLogin ? undefined : parseLoopbackPort(options.url);
  if (port === undefined) return connectWith(options, credentials);
  const wait = new LoginWait(port, options);
  for (;;) {
    const outcome = await proveAccount(port, { owner, timeoutMs: wait.attemptTimeoutMs, signal });
    if (typeof outcome !== 'string') return connectLocally(options, port, outcome);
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
function connectLocally(options: UserConnectOptions, port: number, login: Login) {
  const credentials = { kind: 'user' as const, ...login };
  let renewedAtMs = Number.NEGATIVE_INFINITY;
  let isPending = false;
  const renew = async () => {
    const proof = { owner: options.requestedOwner, timeoutMs: PROOF_TIMEOUT_MS };
    const next = await proveAccount(port, proof).catch(() => undefined);
    isPending = typeof next === 'string' && isLoginPending(port, next);
    if (typeof next !== 'object' || next.password === credentials.password) return;
    if (getLoginOwner(next) !== getLoginOwner(login)) return;
    Object.assign(credentials, next);
    renewedAtMs = performance.now();
  };
  const onAuthRejected = async (error: MesozooError, count: number) => {
    await renew();
    // The connection keeps trying, and its next rejection repeats this.
    if (isPending) return;
    if (performance.now() > renewedAtMs + RELOAD_TIMEOUT_MS) options.onAuthRejected?.(error, count);
  };
  // Not `localhost`: on ::1, any local user could be listening on the same port.
  const url = `nats://127.0.0.1:${port}`;
  return connectWith({ ...options, url, onAuthRejected }, credentials, renew);
}

/** `renew` updates the login in `credentials`. */
async function connectWith(
  options: UserConnectOptions,
  credentials: Credentials | undefined,
  renew?: () => Promise<void>,
): Promise<ConnectedUser> {
  const login = credentials?.kind === 'user' ? credentials : undefined;
  const owner = getLoginOwner(login);
  const identity = { credentials, owner, origin: hostname() };
  const untilMs = performance.now() + (owner === LOCAL_USER && !renew ? 0 : RELOAD_TIMEOUT_MS);
  for (;;) {
    try {
      const connected = await connectTransport({ ...options, ...identity, role: 'client' });
      return { ...connected, login: login && { user: login.user, password: login.password } };
    } catch (error) {
      if (!isAuthError(error)) throw error;
      if (performance.now() >= untilMs) throw addHint(error, credentials, owner);
    }
    await pause(RELOAD_POLL_MS);
    await renew?.();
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
      : 'the user was removed or the password has changed; an operator can show it with "mesozoo user password"';
  return new MesozooError('AUTH_FAILED', `${cause.message}: ${hint}`, { cause });
}
