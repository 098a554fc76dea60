/**
 * Runs the programs that read and write a moving volume. GNU tar does the copying.
 *
 * An agent that is not root reaches a container's files only through `RunAsRoot`, which has no
 * streams. So tar always reads or writes a named pipe beside the volumes, wherever it runs. When the
 * agent closes its end, or is killed, tar exits.
 */

import { closeSync, constants, mkdirSync, openSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { Logger } from '#actors/ports/actor.ts';
import type { AccountId } from '#protocol/auth/accounts.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { closeDirectory, makeTraversable } from '../../storage/traversable.ts';
import { removeDirectories } from '../host/remove-directories.ts';
import { NOT_RUN, type RunAsRoot } from '../host/run-as-root.ts';
import { type User, UserResolver } from '../host/users.ts';
import { MOVING_VOLUMES } from '../host/volume-directories.ts';
import { runProgram } from '../wrapper/launcher.ts';

export interface TransferDeps {
  /** The absolute path of the directory of all volumes. */
  readonly root: string;
  readonly runAsRoot?: RunAsRoot | undefined;
  readonly log: Logger;
}

/**
 * Runs a shell script in the directory of all volumes, and resolves with its output. Rejects with
 * NO_FILE, whose message has the system's reason but no file name, because every user sees it.
 */
export type RunScript = (script: string, ...args: string[]) => Promise<string>;

export const TAR_OPTIONS = ['--numeric-owner', '--acls', '--xattrs'];

/** Hashes the type, mode, time, name, link target and size of each entry. No archive has sockets. */
const HASH_LISTING = `cd "$1"
find . -xdev ! -type s -printf '%y %m %Ts %p %l ' '(' -type f -printf %s -o -true ')' -printf '\\0' |
  LC_ALL=C sort -z | sha256sum`;
const OUTPUT_LOGGED_MAX = 2048;

export function isRoot(): boolean {
  return process.getuid!() === 0;
}

/** With `needsRoot`, an agent that is not root runs the scripts in a container. */
export function createRunner(
  { root, runAsRoot, log }: TransferDeps,
  { needsRoot, mayWrite }: { readonly needsRoot: boolean; readonly mayWrite: boolean },
): RunScript {
  const usesEngine = needsRoot && !isRoot();
  return async (script, ...args) => {
    const argv = ['sh', '-ec', script, 'sh', ...args];
    const run = usesEngine ? runAsRoot : runProgram;
    const { status = NOT_RUN, output = '' } =
      (await run?.(argv, { directory: root, mayWrite })) ?? {};
    if (status === 0) return output;
    log.warn('a program has failed on a moving volume', {
      output: output.slice(0, OUTPUT_LOGGED_MAX),
    });
    if (status === NOT_RUN && usesEngine)
      throw new MesozooError(
        'NO_FILE',
        "the agent cannot keep the owners of the volume's files: run it as root, or give it a Docker engine",
      );
    const reason = output.split('\n')[0]!.split(': ').at(-1) || `exit status ${status}`;
    throw new MesozooError(
      'NO_FILE',
      `the files cannot be copied (${reason}): see the agent's log`,
    );
  };
}

export function hashListing(run: RunScript, directory: string): Promise<string> {
  return run(HASH_LISTING, directory);
}

/**
 * Replaces what earlier transfers of the volume have left with a directory that no other account can
 * enter, and that has the named pipe `pipe`. Returns its path relative to the root.
 */
export async function createWorkDirectory(
  { root, runAsRoot }: TransferDeps,
  volumeId: string,
  transferId: string,
): Promise<string> {
  makeTraversable(root);
  closeDirectory(join(root, MOVING_VOLUMES));
  await removeDirectories([join(MOVING_VOLUMES, volumeId)], root, runAsRoot);
  // The tar of a killed agent may still be running, so each transfer has a path of its own.
  const directory = join(MOVING_VOLUMES, volumeId, transferId);
  mkdirSync(join(root, directory), { recursive: true });
  const { status, output } = await runProgram(['mkfifo', join(root, directory, 'pipe')]);
  if (status !== 0) throw new MesozooError('NO_FILE', output);
  return directory;
}

/**
 * Opens our end of a named pipe, and calls `start`, whose program opens the other. We hold that
 * other end too until the program has exited. Otherwise a reader would see the end of the data
 * before the program has begun, and a writer would fail.
 */
export function connectPipe(path: string, end: 'read' | 'write', start: () => Promise<unknown>) {
  const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const writer = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
  const [fd, otherFd] = end === 'read' ? [reader, writer] : [writer, reader];
  const stream = new Socket({ fd, readable: end === 'read', writable: end === 'write' });
  const exited = start().finally(() => closeSync(otherFd));
  // The caller gets these errors from its reads and writes, or when it awaits `exited`.
  stream.on('error', () => undefined);
  exited.catch(() => undefined);
  return { stream, exited };
}

/** Rejects with NO_FILE if this host has no such account. */
export function findAccount(account: AccountId): Promise<User> {
  return new Promise((resolve, reject) =>
    new UserResolver().find(account, (found) =>
      'failure' in found
        ? reject(
            new MesozooError('NO_FILE', `the volume belongs to ${account}, but ${found.failure}`),
          )
        : resolve(found),
    ),
  );
}
