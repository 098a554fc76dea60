/**
 * Keeps the files that an earlier release needs, before a migration ends the way back to it. A
 * backup would not do, because it has this release's formats.
 */
import {
  constants,
  copyFileSync,
  globSync,
  mkdirSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { MIB } from '#protocol/core/units.ts';
import { syncDirectorySync } from '#runtime/storage/blocking-files.ts';
import { isOutOfSpace } from '#runtime/storage/out-of-space.ts';
import { formatFileTime } from './replacement.ts';

const PREFIX = 'before-migration-';
/** For what the servers write when they start. */
const RESERVE_BYTES = 16 * MIB;
const PROGRESS_BYTES = 256 * MIB;

/**
 * Copies the files that match `patterns` to a new directory in `directory`, and returns its path.
 * That name appears only when the copy is durable. Throws DISK_FULL or DISK_FAILED, and then keeps
 * no file.
 */
export function copyState(
  directory: string,
  patterns: readonly string[],
  onProgress: (text: string) => void,
): string {
  const partial = join(directory, `${PREFIX}partial`);
  const discard = () => rmSync(partial, { recursive: true, force: true });
  discard();
  const files = patterns
    .flatMap((pattern) => listMatches(directory, pattern))
    .flatMap((name) => {
      const stats = statSync(join(directory, name), { throwIfNoEntry: false });
      return stats?.isFile() ? { name, bytes: stats.size } : [];
    });
  const totalBytes = files.reduce((sum, { bytes }) => sum + bytes, 0);
  assertRoom(directory, totalBytes);
  try {
    mkdirSync(partial, { mode: 0o700 });
    let [copiedBytes, reportAtBytes] = [0, 0];
    for (const { name, bytes } of files) {
      if (copiedBytes >= reportAtBytes) {
        onProgress(`copying the state: ${toMib(copiedBytes)} of ${toMib(totalBytes)} MiB`);
        reportAtBytes = copiedBytes + PROGRESS_BYTES;
      }
      mkdirSync(dirname(join(partial, name)), { recursive: true, mode: 0o700 });
      copyFileSync(join(directory, name), join(partial, name), constants.COPYFILE_FICLONE);
      copiedBytes += bytes;
    }
    for (const name of [...globSync('**/*', { cwd: partial }), '.'])
      syncDirectorySync(join(partial, name));
    const copy = join(directory, PREFIX + formatFileTime(Date.now()));
    renameSync(partial, copy);
    syncDirectorySync(directory);
    return copy;
  } catch (cause) {
    throw new MesozooError(
      isOutOfSpace(cause) ? 'DISK_FULL' : 'DISK_FAILED',
      `cannot copy the state in ${directory} before its migration (${(cause as Error).message}): correct that, and start again`,
      { cause },
    );
  } finally {
    discard();
  }
}

/**
 * A copy has variables in the clear, and secrets that have since been deleted or rotated. It
 * therefore goes with the way back: when the upgrade is finalized, or the host leaves. Under Docker
 * Compose, each volume has its own.
 */
export function removeStateCopies(directory: string): void {
  for (const name of globSync(`{,{coord,master,agent}-*/}${PREFIX}*`, { cwd: directory }))
    rmSync(join(directory, name), { recursive: true, force: true });
}

/** A server's directory may be a link to another disk, which a wildcard does not follow. */
function listMatches(directory: string, pattern: string): string[] {
  const [first, ...rest] = pattern.split('/');
  const entries = globSync(first!, { cwd: directory });
  if (rest.length === 0) return entries;
  return entries.flatMap((entry) =>
    globSync(rest.join('/'), { cwd: join(directory, entry) }).map((name) => join(entry, name)),
  );
}

/** Tasks may still run, and must not meet a full disk because of a copy that cannot succeed. */
function assertRoom(directory: string, bytes: number): void {
  const { bavail, bsize } = statfsSync(directory);
  if (bavail * bsize >= bytes + RESERVE_BYTES) return;
  throw new MesozooError(
    'DISK_FULL',
    `${directory} has ${toMib(bavail * bsize)} MiB free, but the copy of its state before the migration needs ${toMib(bytes + RESERVE_BYTES)} MiB: free some space, and start again`,
  );
}

const toMib = (bytes: number): number => Math.ceil(bytes / MIB);
