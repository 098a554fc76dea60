/**
 * The server side of local authentication, which gives NATS logins to this host's Unix accounts.
 * runtime/auth/local-auth.ts is the client and describes the protocol.
 */
import { once } from 'node:events';
import { chmodSync, lstatSync, mkdtempSync, rmdirSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import {
  createMessageReader,
  getLoginSocketAddress,
  getProofName,
  type LocalLogin,
  PROOF_MODE,
  PROOF_TIMEOUT_MS,
  send,
} from '#runtime/auth/local-auth.ts';
import { succeeds } from '#runtime/basics/try-read.ts';

/**
 * Resolves with undefined if the account needs no login. A MesozooError is passed on to the client.
 */
export type LoginResolver = (
  uid: number,
  owner: string | undefined,
) => Promise<LocalLogin | undefined>;

/** A further connection evicts the oldest one, so a flood mostly evicts itself. */
const CALLERS_MAX = 256;
/**
 * Every account can create entries, but cannot list the directory or move another account's
 * entries.
 */
const DIRECTORY_MODE = 0o1733;
/** Not TMPDIR, which may be private to this account. */
const CHALLENGE_ROOT = '/tmp';
/** The size of `sun_path`. */
const ADDRESS_BYTES = 108;

export interface LoginSocket {
  /** Answers the callers that have waited, and all later ones. */
  serve(resolveLogin: LoginResolver): void;
  close(): void;
}

/** Starts a login server whose callers wait until `serve`. Rejects with PORT_TAKEN. */
export async function openLoginSocket(natsPort: number): Promise<LoginSocket> {
  const resolver = Promise.withResolvers<LoginResolver>();
  const { close } = await startLoginServer(natsPort, async (uid, owner) =>
    (await resolver.promise)(uid, owner),
  );
  return { serve: resolver.resolve, close };
}

/** Rejects with PORT_TAKEN if another process owns the login socket for this NATS port. */
export async function startLoginServer(
  natsPort: number,
  resolveLogin: LoginResolver,
): Promise<{ close(): void }> {
  const callers = new Set<Socket>();
  const accept = (socket: Socket) => {
    if (callers.size >= CALLERS_MAX)
      for (const oldest of callers.values().take(1)) oldest.destroy();
    callers.add(socket);
    const deadline = setTimeout(() => socket.destroy(), PROOF_TIMEOUT_MS);
    socket.once('close', () => {
      clearTimeout(deadline);
      callers.delete(socket);
    });
    void serve(socket, natsPort, resolveLogin);
  };
  const address = getLoginSocketAddress(natsPort);
  // A client on Node 20 pads the name with zeros, which makes it another name.
  const servers = [address, address.padEnd(ADDRESS_BYTES, '\0')].map((name) =>
    createServer(accept).listen(name),
  );
  const close = () => {
    for (const server of servers) server.close();
    for (const socket of callers) socket.destroy();
  };
  const listening = servers.map((server) => once(server, 'listening'));
  await Promise.all(listening).catch((cause: unknown) => {
    close();
    throw new MesozooError(
      'PORT_TAKEN',
      `another process serves logins for port ${natsPort} (find it with "ss -xlp | grep mesozoo-login"): ` +
        'stop it, or shift all ports with --port-offset 100',
      { cause },
    );
  });
  // A failed accept affects only that client.
  for (const server of servers) server.on('error', () => undefined);
  return { close };
}

async function serve(socket: Socket, natsPort: number, resolveLogin: LoginResolver): Promise<void> {
  const nextMessage = createMessageReader(socket);
  const request = await nextMessage();
  if (request === undefined) return void socket.destroy();
  const directory = createChallengeDirectory();
  // Also without a directory, because a client would take silence for a restart, and wait.
  send(socket, { directory });
  if (directory === undefined) return void socket.end();
  const isCreated = (await nextMessage()) !== undefined;
  const proof = join(directory, getProofName(natsPort));
  const uid = isCreated ? readProofOwner(proof, directory) : undefined;
  removeEmpty(proof, directory);
  try {
    if (uid === undefined)
      throw new MesozooError(
        'AUTH_FAILED',
        `local authentication failed: ${proof} is not a valid proof of an account`,
      );
    const owner = typeof request.owner === 'string' ? request.owner : undefined;
    send(socket, { login: await resolveLogin(uid, owner) });
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    send(socket, { error: error.toBody() });
  }
  socket.end();
}

/**
 * Each client gets a fresh directory, so it cannot rename another client's proof. Returns undefined
 * on a full disk.
 */
function createChallengeDirectory(): string | undefined {
  try {
    const directory = mkdtempSync(join(CHALLENGE_ROOT, 'mesozoo-login-'));
    chmodSync(directory, DIRECTORY_MODE);
    return directory;
  } catch {
    return undefined;
  }
}

/**
 * Returns the uid that owns the proof. Moving a directory to another parent requires write
 * permission on it, so a private directory can only have been put here by its owner. Symbolic links
 * and mount points are rejected, since they could show any owner.
 */
function readProofOwner(proof: string, directory: string): number | undefined {
  try {
    const found = lstatSync(proof);
    const isPrivate = (found.mode & 0o1777) === PROOF_MODE;
    const isSameDevice = found.dev === lstatSync(directory).dev;
    return found.isDirectory() && isPrivate && isSameDevice ? found.uid : undefined;
  } catch {
    return undefined;
  }
}

function removeEmpty(...directories: readonly string[]): void {
  for (const path of directories) {
    // The directory may not exist, or another account may have put files in it. A recursive delete
    // with the supervisor's privileges would be unsafe.
    succeeds(() => rmdirSync(path));
  }
}
