/**
 * An exclusive lock on a data directory. The lock is a listening socket in Linux's abstract
 * namespace: only one process can bind it, and the kernel releases it when the process exits, even
 * on kill -9. Other systems have no such namespace and rely on the supervisor's process records.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, realpathSync } from 'node:fs';
import { createServer } from 'node:net';
import { MesozooError } from '#protocol/core/errors.ts';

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
      reject(
        cause.code === 'EADDRINUSE'
          ? new MesozooError(
              'WRONG_DATA_DIRECTORY',
              `${path} is in use by another process; stop that process first`,
              { cause },
            )
          : cause,
      ),
    );
    server.listen(`\0mesozoo-${name}`, resolve);
  });
  server.unref();
  return () => server.close();
}
