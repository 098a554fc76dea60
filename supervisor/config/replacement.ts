/**
 * Replaces several entries of a data directory in one step, even across a crash. The new entries
 * are written to a staging directory, whose rename commits them. The caller holds the supervisor's
 * lock.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { MesozooError } from '../../protocol/core/errors.ts';
import { syncDirectorySync } from '../../runtime/storage/blocking-files.ts';
import { lockDirectory } from '../../runtime/storage/directory-lock.ts';
import { DataDirectory } from './data-directory.ts';

export const STAGING = 'replacement.new';
const COMMITTED = 'replacement';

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

/** An interrupted replacement that was not committed does not count. */
export function isEmpty({ path }: DataDirectory): boolean {
  return (
    !existsSync(path) || readdirSync(path).every((name) => [STAGING, 'lost+found'].includes(name))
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
    if (existsSync(data.resolve(STAGING)))
      renameSync(data.resolve(STAGING), data.resolve(COMMITTED));
    syncDirectorySync(data.path);
  }
  const keptName = `replaced-${formatFileTime(Date.now())}`;
  return directories.map((data) => moveCommitted(data, data.resolve(keptName))).find(Boolean);
}

function moveCommitted(data: DataDirectory, kept: string): string | undefined {
  const committed = data.resolve(COMMITTED);
  if (!existsSync(committed)) return undefined;
  for (const name of readdirSync(committed)) {
    if (existsSync(data.resolve(name))) {
      mkdirSync(kept, { recursive: true, mode: 0o700 });
      renameSync(data.resolve(name), join(kept, name));
    }
    renameSync(join(committed, name), data.resolve(name));
  }
  syncDirectorySync(data.path);
  rmSync(committed, { recursive: true });
  return existsSync(kept) ? kept : undefined;
}

/** Returns a UTC time that is valid in file names everywhere: `20261228T201500.000Z`. */
export function formatFileTime(atMs: number): string {
  return new Date(atMs).toISOString().replace(/[-:]/g, '');
}
