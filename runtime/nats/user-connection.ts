/** A person's connection to NATS, for commands and frameworks: with the credentials given, or as the account proves itself. */
import { hostname } from 'node:os';
import { type Login, ownerOfLogin } from '../../protocol/auth/logins.ts';
import { LOCAL_USER } from '../../protocol/auth/owners.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { PROOF_MS, proveAccount } from '../auth/account-proof.ts';
import { type ConnectedTransport, type ConnectOptions, connectTransport } from './nats.ts';
import { type Credentials, identityOf } from './servers.ts';

export interface UserConnectOptions
  extends Omit<ConnectOptions, 'role' | 'owner' | 'user' | 'pass' | 'token' | 'creds'> {
  readonly credentials?: Credentials | undefined;
  /** As whom an account asks the door of its machine: see `wantedOwnerOf`. */
  readonly wantedOwner?: string | undefined;
}

export interface ConnectedUser extends ConnectedTransport {
  /** Undefined without credentials, or with another kind than a password. */
  readonly login: Login | undefined;
}

/** A supervisor that stands still (Ctrl-Z) must not hold up a command that needs no login. */
const DOOR_PATIENCE_MS = 1_000;
/** The server learns of a new password a moment after the master has told it. */
const RELOAD_MS = 1_500;
const RELOAD_LOOK_MS = 100;

/** Inside a task its owner, which is `local` unless the agent names another. */
export function wantedOwnerOf(env: Readonly<Record<string, string | undefined>>) {
  return env.MESOZOO_OWNER || (env.MESOZOO_TASK_ID ? LOCAL_USER : undefined);
}

/** Rejects with UNAVAILABLE when no server answers, with AUTH_FAILED and what to do when one refuses. */
export async function connectUser(options: UserConnectOptions): Promise<ConnectedUser> {
  const { credentials, wantedOwner: owner } = options;
  const port = credentials === undefined ? portOnThisMachine(options.url) : undefined;
  if (port === undefined) return connectWith(options, credentials);
  const asProven = (login: Login) =>
    // Not `localhost`: on ::1 the same port may be anybody's.
    connectWith({ ...options, url: `nats://127.0.0.1:${port}` }, { kind: 'user', ...login });
  const login = await proveAccount(port, { owner, patienceMs: DOOR_PATIENCE_MS });
  if (login !== undefined) return asProven(login);
  try {
    return await connectWith(options, undefined);
  } catch (error) {
    // The door was slow, or the cluster was only just starting.
    const late = isRefusal(error) && (await proveAccount(port, { owner, patienceMs: PROOF_MS }));
    if (!late) throw error;
    return asProven(late);
  }
}

async function connectWith(
  options: UserConnectOptions,
  credentials: Credentials | undefined,
): Promise<ConnectedUser> {
  const login =
    credentials?.kind === 'user'
      ? { user: credentials.user, password: credentials.password }
      : undefined;
  const owner = ownerOfLogin(login);
  const identity = { ...identityOf(credentials), owner, origin: hostname() };
  const untilMs = performance.now() + (owner === LOCAL_USER ? 0 : RELOAD_MS);
  for (;;) {
    try {
      return { ...(await connectTransport({ ...options, ...identity, role: 'client' })), login };
    } catch (error) {
      if (!isRefusal(error)) throw error;
      if (performance.now() >= untilMs) throw withAdvice(error, credentials, owner);
    }
    await new Promise((resolve) => setTimeout(resolve, RELOAD_LOOK_MS));
  }
}

function portOnThisMachine(url: string): number | undefined {
  const match = /^(?:nats:\/\/)?(?:127\.0\.0\.1|localhost)(?::(\d+))?$/.exec(url);
  return match === null ? undefined : Number(match[1] ?? 4222);
}

function isRefusal(error: unknown): error is MesozooError {
  return error instanceof MesozooError && error.code === 'AUTH_FAILED';
}

function withAdvice(cause: MesozooError, credentials: Credentials | undefined, owner: string) {
  if (credentials !== undefined && owner === LOCAL_USER) return cause;
  const advice =
    credentials === undefined
      ? `"mesozoo whoami --env" on the cluster's first machine prints yours, for commands and the tasks that they submit`
      : 'he was removed, or has another password by now; an operator sees it with "mesozoo user password"';
  return new MesozooError('AUTH_FAILED', `${cause.message}: ${advice}`, { cause });
}
