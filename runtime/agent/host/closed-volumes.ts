/**
 * A volume whose owner and mode an image chooses is *closed*: it lies in `volumes/.closed`, which only
 * the agent's account can enter, and `volumes/<id>` is a link to it
 * (docs/design/services.md#an-image-runs-as-it-declares).
 */
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  opendirSync,
  readdirSync,
  renameSync,
  rmdirSync,
  symlinkSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { closeDirectory } from '../../storage/traversable.ts';

export const CLOSED_VOLUMES = '.closed';

/** Returns the volume's real directory, whether or not it exists. */
export function locateVolume(root: string, id: string): string {
  const closed = join(root, CLOSED_VOLUMES, id);
  return existsSync(closed) ? closed : join(root, id);
}

/**
 * Closes a volume, and returns its new directory; an empty one gets `mode`. Returns undefined if
 * another account can reach the volume: that one may have the directory open, and a move would not
 * end its access. With `mayReplace`, such a volume is replaced if it is empty. Throws system errors.
 */
export function closeVolume(
  directory: string,
  { mode, mayReplace }: { readonly mode: number; readonly mayReplace: boolean },
): string | undefined {
  const [root, id] = [dirname(directory), basename(directory)];
  if (basename(root) === CLOSED_VOLUMES) return directory;
  const closed = join(root, CLOSED_VOLUMES, id);
  if (existsSync(closed)) return closed;
  const found = lstatSync(directory);
  closeDirectory(dirname(closed));
  if (found.uid === process.getuid!() && (found.mode & 0o077) === 0) renameSync(directory, closed);
  else if (mayReplace && isKnownEmpty(directory)) {
    rmdirSync(directory);
    mkdirSync(closed);
  } else return undefined;
  if (isKnownEmpty(closed)) chmodSync(closed, mode);
  linkClosedVolumes(root);
  return closed;
}

/** Creates the missing links, also those that a crash has prevented. */
export function linkClosedVolumes(root: string): void {
  const closed = join(root, CLOSED_VOLUMES);
  for (const id of existsSync(closed) ? readdirSync(closed) : [])
    if (!existsSync(join(root, id))) symlinkSync(join(CLOSED_VOLUMES, id), join(root, id));
}

/** False also for a directory that an image has given to a user whose files the agent cannot read. */
export function isKnownEmpty(directory: string): boolean {
  try {
    const entries = opendirSync(directory);
    const first = entries.readSync();
    entries.closeSync();
    return first === null;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EACCES') return false;
    throw error;
  }
}
