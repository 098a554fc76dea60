/**
 * How an account of the cluster's own machine gets its login without typing anything: it asks the supervisor's door,
 * makes the directory that the door names, and the kernel vouches for the directory's owner.
 *
 * One line of JSON each way, twice, on a socket of Linux' abstract namespace, which reaches as far as loopback does:
 * `{owner?}` → `{directory}`; `{}` once the directory is there → `{login}`, `{}` (go without one) or `{error}`.
 */
import { mkdirSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { type Login, ownerOfLogin } from '../../protocol/auth/logins.ts';
import { LOCAL_USER } from '../../protocol/auth/owners.ts';
import { type ErrorBody, MesozooError } from '../../protocol/core/errors.ts';
import { ownAccount } from './own-account.ts';

/** With the sticky bit, which no umask brings about: a directory that was made for something else proves nothing. */
export const PROOF_MODE = 0o1700;
const LINE_LENGTH_MAX = 4096;

export function doorAddress(natsPort: number): string {
  return `\0mesozoo-login-${natsPort}`;
}

/** The caller's own word: a door that passes on the directory of another cluster's door gets no proof for that one. */
export function proofName(natsPort: number): string {
  return `for-port-${natsPort}`;
}

export interface ProofOptions {
  /** As whom, if not as the account itself. */
  readonly owner?: string | undefined;
  /** Until the door's first word. */
  readonly patienceMs: number;
}

/** Making a user takes a leading master, which may just be elected. */
export const PROOF_MS = 15_000;

/** Undefined where no door answers, or where it says that none is needed. Rejects with AUTH_FAILED and the reason. */
export async function proveAccount(
  natsPort: number,
  { owner, patienceMs }: ProofOptions,
): Promise<Login | undefined> {
  if (process.platform !== 'linux') return undefined;
  const socket = connect(doorAddress(natsPort));
  const nextMessage = messagesOf(socket);
  socket.setTimeout(patienceMs, () => socket.destroy());
  try {
    send(socket, { owner });
    const { directory } = (await nextMessage()) ?? {};
    if (typeof directory !== 'string' || !madeProof(join(directory, proofName(natsPort))))
      return undefined;
    socket.setTimeout(PROOF_MS);
    send(socket, {});
    const { login, error } = ((await nextMessage()) ?? {}) as { login?: Login; error?: ErrorBody };
    if (error !== undefined) throw MesozooError.fromBody(error);
    // Anybody can open a door where the cluster has none: with his login our tasks and their secrets would be his.
    const named = ownerOfLogin(login);
    return named === LOCAL_USER || named === owner || named === ownAccount() ? login : undefined;
  } finally {
    socket.destroy();
  }
}

/** Not in a sandbox that has a /tmp of its own. */
function madeProof(path: string): boolean {
  try {
    mkdirSync(path, PROOF_MODE);
    return true;
  } catch {
    return false;
  }
}

export function send(socket: Socket, message: object): void {
  socket.write(`${JSON.stringify(message)}\n`);
}

/** Gives the next message; undefined once the other side is gone, or has sent what is none. */
export function messagesOf(socket: Socket): () => Promise<Record<string, unknown> | undefined> {
  let text = '';
  let wake: (() => void) | undefined;
  socket.setEncoding('utf8');
  // 'close' follows.
  socket.on('error', () => undefined);
  socket.on('close', () => wake?.());
  socket.on('data', (piece: string) => {
    text += piece;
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
    try {
      return { ...JSON.parse(line) };
    } catch {
      return undefined;
    }
  };
}
