/** The door at which the accounts of this machine prove themselves; runtime/auth/account-proof.ts is the other end. */
import { once } from 'node:events';
import { chmodSync, lstatSync, mkdtempSync, rmdirSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import type { Login } from '../../protocol/auth/logins.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import {
  doorAddress,
  messagesOf,
  PROOF_MODE,
  PROOF_MS,
  proofName,
  send,
} from '../../runtime/auth/account-proof.ts';

/** Undefined: none is needed. Rejects with MesozooError, which the caller is told. */
export type LoginOfAccount = (uid: number, owner: string | undefined) => Promise<Login | undefined>;

/** The oldest makes room: a flood displaces itself. */
const CALLERS_MAX = 256;
/** Everybody may make something in it; nobody lists it, or moves what is another's. */
const DIRECTORY_MODE = 0o1733;
/** Not TMPDIR, which may be ours alone. */
const DIRECTORIES = '/tmp';

/** Rejects with PORT_TAKEN where somebody else has the door of this port. */
export async function openDoor(
  natsPort: number,
  loginOf: LoginOfAccount,
): Promise<{ close(): void }> {
  const callers = new Set<Socket>();
  const server = createServer((socket) => {
    if (callers.size >= CALLERS_MAX)
      for (const oldest of callers.values().take(1)) oldest.destroy();
    callers.add(socket);
    const deadline = setTimeout(() => socket.destroy(), PROOF_MS);
    socket.once('close', () => {
      clearTimeout(deadline);
      callers.delete(socket);
    });
    void serve(socket, natsPort, loginOf);
  });
  await once(server.listen(doorAddress(natsPort)), 'listening').catch((cause: unknown) => {
    throw new MesozooError(
      'PORT_TAKEN',
      `another process hands out logins for port ${natsPort} ("ss -xlp | grep mesozoo-login" names it): ` +
        'stop it, or take other ports with --port-offset 100',
      { cause },
    );
  });
  // A connection that could not be accepted is the caller's loss alone.
  server.on('error', () => undefined);
  return {
    close() {
      server.close();
      for (const socket of callers) socket.destroy();
    },
  };
}

async function serve(socket: Socket, natsPort: number, loginOf: LoginOfAccount): Promise<void> {
  const nextMessage = messagesOf(socket);
  const asked = await nextMessage();
  const directory = asked && newDirectory();
  if (asked === undefined || directory === undefined) return void socket.destroy();
  send(socket, { directory });
  const isMade = (await nextMessage()) !== undefined;
  const proof = join(directory, proofName(natsPort));
  const uid = isMade ? makerOf(proof, directory) : undefined;
  removeEmpty(proof, directory);
  try {
    if (uid === undefined) throw new MesozooError('AUTH_FAILED', `${proof} proves no account`);
    const owner = typeof asked.owner === 'string' ? asked.owner : undefined;
    send(socket, { login: await loginOf(uid, owner) });
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    send(socket, { error: error.toBody() });
  }
  socket.end();
}

/** One for each caller: no proof of another lies in it, to be renamed. Undefined on a full disk. */
function newDirectory(): string | undefined {
  try {
    const directory = mkdtempSync(join(DIRECTORIES, 'mesozoo-login-'));
    chmodSync(directory, DIRECTORY_MODE);
    return directory;
  } catch {
    return undefined;
  }
}

/**
 * A directory is moved to another directory only by one who may write to it: one that is closed to all others was brought
 * here by its owner. A link is not followed, and what is mounted there may claim any owner.
 */
function makerOf(proof: string, directory: string): number | undefined {
  try {
    const found = lstatSync(proof);
    const isClosed = (found.mode & 0o1777) === PROOF_MODE;
    const isHere = found.dev === lstatSync(directory).dev;
    return found.isDirectory() && isClosed && isHere ? found.uid : undefined;
  } catch {
    return undefined;
  }
}

function removeEmpty(...directories: readonly string[]): void {
  for (const path of directories) {
    try {
      rmdirSync(path);
    } catch {
      // It was never made, or a stranger has put something there: we do not walk through that with our rights.
    }
  }
}
