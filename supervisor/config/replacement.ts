/**
 * Replaces several entries of a data directory in one step, even across a crash. The new entries
 * are written to a staging directory, whose rename commits them. The caller holds the supervisor's
 * lock.
 */
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { syncDirectorySync } from '#runtime/storage/blocking-files.ts';
import { lockDirectory } from '#runtime/storage/directory-lock.ts';
import { DataDirectory } from './data-directory.ts';
import { isEmptyDirectory, listEntries, replaceContents } from './mount-points.ts';
import { SETTINGS_FILE } from './settings.ts';

export const STAGING = 'replacement.new';
const COMMITTED = 'replacement';
const COMPLETED = 'replacement.old';

/** Resolves with the directory that keeps the old entries, if there were any. */
export function replaceEntries(
  data: DataDirectory,
  write: (staging: DataDirectory) => Promise<void>,
): Promise<string | undefined> {
  return replaceTogether([data], ([path]) => write(new DataDirectory(path!)));
}

/** Like `replaceEntries`, across file systems. The rename in the first directory commits all. */
export async function replaceTogether(
  directories: readonly DataDirectory[],
  write: (stagingPaths: readonly string[]) => Promise<void>,
): Promise<string | undefined> {
  const paths = directories.map((data) => data.resolve(STAGING));
  const discard = () => {
    for (const path of paths) rmSync(path, { recursive: true, force: true });
  };
  discard();
  try {
    for (const path of paths) mkdirSync(path, { mode: 0o700 });
    await write(paths);
    for (const path of paths)
      for (const name of [...readdirSync(path, { recursive: true, encoding: 'utf8' }), '.', '..'])
        syncDirectorySync(join(path, name));
    renameSync(paths[0]!, directories[0]!.resolve(COMMITTED));
  } catch (error) {
    discard();
    throw error;
  }
  return completeReplacements(directories);
}

/** An interrupted replacement that was not committed does not count, nor do settings or an empty disk. */
export function isEmpty({ path }: DataDirectory): boolean {
  return (
    !existsSync(path) ||
    listEntries(path).every(
      (name) => [STAGING, SETTINGS_FILE].includes(name) || isEmptyDirectory(join(path, name)),
    )
  );
}

/**
 * Completes an interrupted replacement, before `mesozoo up` reads any entry. Takes the lock itself.
 * Rejects with WRONG_DATA_DIRECTORY if an empty cluster would start in place of a restored one.
 */
export async function resumeReplacement(data: DataDirectory): Promise<void> {
  if (existsSync(data.resolve(STAGING)) && !data.exists())
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `a restore or import into ${data.path} has not finished: run it again, or delete the directory to start an empty cluster`,
    );
  if (!existsSync(data.resolve(COMMITTED))) return;
  const unlock = await lockDirectory(data.path);
  try {
    completeReplacements([data]);
  } finally {
    unlock();
  }
}

/** Moves committed entries into place. Returns as `replaceEntries` resolves. */
export function completeReplacements(directories: readonly DataDirectory[]): string | undefined {
  if (!directories.some((data) => existsSync(data.resolve(COMMITTED)))) return undefined;
  for (const data of directories) {
    // Only the first directory was renamed at the commit. The others follow here.
    if (existsSync(data.resolve(STAGING)))
      renameSync(data.resolve(STAGING), data.resolve(COMMITTED));
    syncDirectorySync(data.path);
  }
  const keptName = `replaced-${formatFileTime(Date.now())}`;
  return directories.map((data) => moveCommitted(data, data.resolve(keptName))).find(Boolean);
}

function moveCommitted(data: DataDirectory, kept: string): string | undefined {
  const committed = data.resolve(COMMITTED);
  // An earlier run has completed this directory, and was interrupted before the others.
  if (!existsSync(committed)) return undefined;
  for (const name of readdirSync(committed)) {
    const [source, target] = [join(committed, name), data.resolve(name)];
    if (tryMoveAway(target, kept)) renameSync(source, target);
    else if (replaceContents(source, target, join(target, basename(kept))))
      symlinkSync(join('..', name, basename(kept)), join(kept, name));
  }
  syncDirectorySync(data.path);
  // Copied entries are still here, and a half-deleted one must not be copied again.
  rmSync(data.resolve(COMPLETED), { recursive: true, force: true });
  renameSync(committed, data.resolve(COMPLETED));
  syncDirectorySync(data.path);
  rmSync(data.resolve(COMPLETED), { recursive: true });
  if (isEmptyDirectory(kept)) rmSync(kept, { recursive: true });
  return existsSync(kept) ? kept : undefined;
}

/** Returns false for a directory that must stay: a mount point, a link to one, or one that is empty. */
function tryMoveAway(path: string, kept: string): boolean {
  if (!existsSync(path)) return true;
  mkdirSync(kept, { recursive: true, mode: 0o700 });
  const isLinkedDirectory = lstatSync(path).isSymbolicLink() && statSync(path).isDirectory();
  if (isLinkedDirectory || isEmptyDirectory(path)) return false;
  try {
    renameSync(path, join(kept, basename(path)));
    return true;
  } catch (error) {
    // EACCES comes first if the directory under the mount belongs to root.
    if (['EBUSY', 'EACCES'].includes((error as NodeJS.ErrnoException).code!)) return false;
    throw error;
  }
}

/** Returns a UTC time that is valid in file names everywhere: `20261228T201500.000Z`. */
export function formatFileTime(atMs: number): string {
  return new Date(atMs).toISOString().replace(/[-:]/g, '');
}
