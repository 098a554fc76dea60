/**
 * Keeps a reserve file that is deleted when the disk is full. An agent stops if it cannot write its
 * journal, and only a running agent kills tasks and deletes sandboxes, so without the reserve one
 * task could prevent it from ever starting again.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Logger } from '#actors/ports/actor.ts';
import { measureDirectories } from '../host/disk-usage.ts';
import { removeDirectories } from '../host/remove-directories.ts';
import { getWorkDirectory, listSandboxes } from './layout.ts';
import { findStarted, readEnd } from './runs.ts';

const MIB = 1024 * 1024;
const RESERVE_BYTES = 4 * MIB;
const FULL_BELOW_BYTES = MIB;
/** Limits the length of du's command line. */
const MEASURED_MAX = 1000;

/**
 * Deletes the reserve if the disk is full, or creates it if there is space. Call periodically with
 * the agent's data directory. Throws system errors.
 */
export function adjustReserve(data: string): void {
  const [path, bytes] = [join(data, 'reserve'), freeBytes(data)];
  if (bytes < FULL_BELOW_BYTES) rmSync(path, { force: true });
  // Random bytes, because zeros take no space on a compressing file system.
  else if (bytes > 3 * RESERVE_BYTES && !existsSync(path))
    writeFileSync(path, randomBytes(RESERVE_BYTES), { mode: 0o600 });
}

/**
 * If a task has consumed the reserve too, deletes the files of finished attempts, largest first.
 * Their exit statuses are kept.
 */
export async function freeDiskForStartup(
  data: string,
  sandboxes: string,
  log: Logger,
): Promise<void> {
  const isFull = () => freeBytes(data) < FULL_BELOW_BYTES;
  adjustReserve(data);
  if (!isFull() || !existsSync(sandboxes)) return;
  const ended = listSandboxes(sandboxes)
    .slice(-MEASURED_MAX)
    .filter((name) => hasEnded(join(sandboxes, name)));
  if (ended.length === 0) return;
  const getWork = (name: string) => getWorkDirectory(`${resolve(sandboxes)}/${name}`);
  const sizes = await new Promise<ReadonlyMap<string, number>>((measured) =>
    measureDirectories(sandboxes, ended, measured, (name) => [getWork(name)]),
  );
  const bytesOf = (name: string) => sizes.get(name) ?? 0;
  for (const sandbox of ended.sort((a, b) => bytesOf(b) - bytesOf(a))) {
    if (!isFull() || bytesOf(sandbox) < FULL_BELOW_BYTES) return;
    log.warn('the disk is full; removing the files of a finished attempt', { sandbox });
    await removeDirectories([getWork(sandbox)]);
  }
}

function hasEnded(sandbox: string): boolean {
  const started = findStarted(sandbox);
  return started !== undefined && readEnd(started.run) !== undefined;
}

/**
 * Returns the space available to this process, including the blocks reserved for root if it is
 * root.
 */
function freeBytes(path: string): number {
  const { bfree, bavail, bsize } = statfsSync(path);
  return (process.getuid?.() === 0 ? bfree : bavail) * bsize;
}
