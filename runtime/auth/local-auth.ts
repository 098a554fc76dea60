/**
 * The client side of local authentication, which gives a Unix account on the cluster's host its
 * NATS login without a password (like HTCondor's FS method). The supervisor names a directory, the
 * client creates a subdirectory in it, and the owner of that subdirectory proves the account.
 *
 * The protocol is two round trips of JSON lines on a Linux abstract socket, which has the same
 * reach as loopback: `{owner?}` → `{directory}`; then `{}` once the proof exists → `{login}`, `{}`
 * (connect anonymously) or `{error}`.
 */

import { mkdirSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { getLoginOwner, type Login, toAccountLoginName } from '#protocol/auth/logins.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import { succeeds, tryRead } from '../basics/try-read.ts';
import { getCurrentAccount } from './current-account.ts';
import { type Membership, parseMembership } from './membership.ts';

/**
 * Includes the sticky bit, which no umask produces, so a directory that was created for another
 * purpose is not a valid proof.
 */
export const PROOF_MODE = 0o1700;
const LINE_LENGTH_MAX = 8192;

/** On an agent-only host, a login comes with the servers at which it is valid. */
export interface LocalLogin extends Login {
  readonly membership?: Membership | undefined;
}

export function getLoginSocketAddress(natsPort: number): string {
  return `\0mesozoo-login-${natsPort}`;
}

/**
 * The client derives the name from the port it wants. A rogue server that relays another cluster's
 * challenge therefore gets no proof that is valid there.
 */
export function getProofName(natsPort: number): string {
  return `for-port-${natsPort}`;
}

export interface ProofOptions {
  /** The user to log in as; by default the account's own user. */
  readonly owner?: string | undefined;
  /** The timeout for the server's first message. */
  readonly timeoutMs: number;
  /** The timeout for its second one. */
  readonly replyTimeoutMs?: number;
  /** Ends the attempt as a timeout does. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * - `noSocket`: nothing listens.
 * - `noAnswer`: a server has the socket, but was too slow or closed the connection.
 * - `notIssued`: the account needs no login, or this process cannot get one.
 */
export type NoLogin = 'noSocket' | 'noAnswer' | 'notIssued';

/** By the code of the socket's error. Any other code means that a sandbox forbids the socket. */
const socketFailures: Readonly<Record<string, NoLogin>> = {
  ECONNREFUSED: 'noSocket',
  EAGAIN: 'noAnswer',
  ECONNRESET: 'noAnswer',
  EPIPE: 'noAnswer',
};

/** Creating a user needs a leading master, so this allows for an election. */
export const PROOF_TIMEOUT_MS = 15_000;

/** Makes one attempt. Rejects with AUTH_FAILED, or with the error of creating the user. */
export async function proveAccount(
  natsPort: number,
  { owner, timeoutMs, replyTimeoutMs = PROOF_TIMEOUT_MS, signal }: ProofOptions,
): Promise<LocalLogin | NoLogin> {
  if (process.platform !== 'linux') return 'notIssued';
  const socket = connect(getLoginSocketAddress(natsPort));
  const nextMessage = createMessageReader(socket);
  const close = () => socket.destroy();
  socket.setTimeout(timeoutMs, close);
  signal?.addEventListener('abort', close);
  try {
    send(socket, { owner });
    const challenge = await nextMessage();
    if (challenge === undefined) {
      const code = (socket.errored as NodeJS.ErrnoException | null)?.code;
      return code === undefined ? 'noAnswer' : (socketFailures[code] ?? 'notIssued');
    }
    const { directory } = challenge;
    if (typeof directory !== 'string') return 'notIssued';
    const hasProof = createProof(join(directory, getProofName(natsPort)));
    socket.setTimeout(replyTimeoutMs);
    send(socket, {});
    const reply = await nextMessage();
    if (reply === undefined) return 'noAnswer';
    // Only now, because a server that drops a slow caller also removes its directory.
    if (!hasProof) return 'notIssued';
    const { login, error } = reply as { login?: LocalLogin; error?: ErrorBody };
    if (error !== undefined) throw MesozooError.fromBody(error);
    if (typeof login?.user !== 'string' || typeof login.password !== 'string') return 'notIssued';
    if (!isOwnLogin(login, owner)) return 'notIssued';
    const { user, password, membership } = login;
    return { user, password, membership: parseMembership(membership) };
  } finally {
    signal?.removeEventListener('abort', close);
    close();
  }
}

/**
 * Any account can bind the socket if the cluster has not. Accepting an attacker's login would make
 * the attacker the owner of this client's tasks and secrets.
 */
function isOwnLogin(login: Login, requestedOwner: string | undefined): boolean {
  const owner = getLoginOwner(login);
  if (owner === LOCAL_USER || owner === requestedOwner) return true;
  const account = getCurrentAccount();
  return owner === account || login.user.endsWith(toAccountLoginName(owner, account));
}

/** Fails in a sandbox that has its own /tmp. */
function createProof(path: string): boolean {
  return succeeds(() => mkdirSync(path, PROOF_MODE));
}

export function send(socket: Socket, message: object): void {
  socket.write(`${JSON.stringify(message)}\n`);
}

/**
 * Returns a function that reads the next message. It yields undefined after a disconnect or invalid
 * JSON.
 */
export function createMessageReader(
  socket: Socket,
): () => Promise<Record<string, unknown> | undefined> {
  let text = '';
  let wake: (() => void) | undefined;
  socket.setEncoding('utf8');
  // A 'close' event follows.
  socket.on('error', () => undefined);
  socket.on('close', () => wake?.());
  socket.on('data', (chunk: string) => {
    text += chunk;
    if (text.length > LINE_LENGTH_MAX) socket.destroy();
    wake?.();
  });
  return async () => {
    while (!text.includes('\n')) {
      if (socket.destroyed) return undefined;
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
    const line = text.slice(0, text.indexOf('\n'));
    text = text.slice(line.length + 1);
    return tryRead(() => ({ ...JSON.parse(line) }));
  };
}
