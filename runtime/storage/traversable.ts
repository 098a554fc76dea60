/**
 * Creates directories that other users can traverse but not list (mode 0711). Another user's task
 * reaches its sandbox by absolute path only if every ancestor, including the agent's data
 * directory, is traversable.
 */
import { chmodSync, mkdirSync, statSync } from 'node:fs';

const CLOSED = 0o700;
const TRAVERSABLE = 0o011;

/**
 * Creates the directory with mode 0700 if it is missing, and makes it traversable if this process
 * is root and so can run tasks as other users.
 */
export function makeTraversable(directory: string): void {
  mkdirSync(directory, { recursive: true, mode: CLOSED });
  if (process.getuid?.() !== 0) return;
  const { uid, mode } = statSync(directory);
  // Also applies to an existing directory, and regardless of the umask. A directory of another
  // owner is left unchanged.
  if (uid === 0 && (mode & TRAVERSABLE) !== TRAVERSABLE)
    chmodSync(directory, (mode & 0o7777) | TRAVERSABLE);
}
