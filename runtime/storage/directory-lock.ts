/**
 * An exclusive lock on a data directory. The lock is a listening socket in Linux's abstract
 * namespace: only one process can bind it, and the kernel releases it when the process exits, even
 * on kill -9. Other systems have no such namespace and rely on the supervisor's process records.
 */

import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { closeSync, mkdirSync, openSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { createServer } from 'node:net';
import { hostname } from 'node:os';
import { MesozooError } from '#protocol/core/errors.ts';

const EXIT_LOCKED = 3;
/** Node has no `flock`. The lock belongs to the open file, so it outlasts this program. 11 is EAGAIN. */
const FLOCK_SCRIPT = `flock(STDIN, 6) or $! != 11 or exit ${EXIT_LOCKED}`;

/**
 * Creates the directory if necessary, and returns a function that releases the lock. Throws
 * WRONG_DATA_DIRECTORY if another process holds it.
 */
export async function lockDirectory(directory: string): Promise<() => void> {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  if (process.platform !== 'linux') return () => undefined;
  const path = realpathSync(directory);
  const name = createHash('sha256').update(path).digest('hex').slice(0, 40);
  const server = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) =>
      reject(cause.code === 'EADDRINUSE' ? createInUseError(path) : cause),
    );
    server.listen(`\0mesozoo-${name}`, resolve);
  });
  server.unref();
  return () => server.close();
}

/**
 * Like `lockDirectory`, and also excludes other containers with the same volume, which do not see
 * the socket. That part needs Perl and a file system with locks. It is not for coords and masters,
 * whose directories docker-compose.yml has locked already.
 */
export async function lockDataDirectory(directory: string): Promise<() => void> {
  const unlockSocket = await lockDirectory(directory);
  const descriptor = openSync(directory, 'r');
  const unlock = () => {
    closeSync(descriptor);
    unlockSocket();
  };
  const { status } = spawnSync('perl', ['-e', FLOCK_SCRIPT], { stdio: [descriptor] });
  if (status !== EXIT_LOCKED) return unlock;
  unlock();
  throw createInUseError(directory);
}

/**
 * Names the lock of a directory: its path, network namespace and boot. Two processes that hold
 * their locks at once therefore differ in it, while a restarted one has that of its predecessor.
 */
export function readIncarnation(directory: string): string {
  const scope =
    process.platform === 'linux'
      ? readFileSync('/proc/sys/kernel/random/boot_id', 'utf8') + readlinkSync('/proc/self/ns/net')
      : hostname();
  return createHash('sha256')
    .update(scope + realpathSync(directory))
    .digest('hex')
    .slice(0, 16);
}

function createInUseError(path: string): MesozooError {
  return new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `${path} is in use by another process; stop that process first`,
  );
}
