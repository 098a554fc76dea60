/**
 * Creates directories that other users can traverse but not list (mode 0711). Another user's task
 * reaches its sandbox by absolute path only if every ancestor, including the agent's data
 * directory, is traversable.
 */
import { chmodSync, mkdirSync, realpathSync, statSync } from 'node:fs';
import { dirname } from 'node:path';

const CLOSED = 0o700;
/** The sticky bit has no other effect on a directory with one user. */
const KEPT_CLOSED = 0o1700;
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
  if (uid === 0 && (mode & TRAVERSABLE) !== TRAVERSABLE && !isClosed(directory))
    chmodSync(directory, (mode & 0o7777) | TRAVERSABLE);
}

/** Creates the directory if it is missing. No other account can enter it, even after `makeTraversable`. */
export function closeDirectory(directory: string): void {
  mkdirSync(directory, { recursive: true, mode: CLOSED });
  chmodSync(directory, KEPT_CLOSED);
}

/** Returns a directory that keeps other accounts from `path`, which must exist. It may be `path` itself. */
export function findClosedAncestor(path: string): string | undefined {
  const find = (each: string): string | undefined => {
    if ((statSync(each).mode & 0o001) === 0) return each;
    return each === '/' ? undefined : find(dirname(each));
  };
  return find(path) ?? find(realpathSync(path));
}

export function isClosed(directory: string): boolean {
  return ((statSync(directory, { throwIfNoEntry: false })?.mode ?? 0) & 0o7777) === KEPT_CLOSED;
}
