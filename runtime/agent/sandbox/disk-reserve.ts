/**
 * Keeps a reserve file that is deleted when the disk is full. An agent reports no result and starts
 * no task while it cannot write its journal, so without the reserve one task could block it for good.
 */

import { randomBytes } from 'node:crypto';
import {
  accessSync,
  constants,
  existsSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { JOURNAL_FILE } from '#actors/agent/checkpoint/journal.ts';
import type { Logger } from '#actors/ports/actor.ts';
import { MIB } from '#protocol/core/units.ts';
import { measureDiskSpace } from '../host/disk-space.ts';
import { measureDirectories } from '../host/disk-usage.ts';
import { removeDirectories } from '../host/remove-directories.ts';
import { runProgram } from '../wrapper/launcher.ts';
import { getWorkDirectory, listSandboxes } from './layout.ts';
import { findStarted, readEnd, readSandboxEndMs } from './runs.ts';

const RESERVE_BYTES = 4 * MIB;
const FULL_BELOW_BYTES = MIB;
/** More than the reserve, so that its release does not end the fault. */
const LAUNCH_BYTES_MIN = 2 * RESERVE_BYTES;
const LAUNCH_INODES_MIN = 32;
/** Small sandboxes use up a disk's inodes before its blocks. */
const HEADROOM_INODES_MAX = 100_000;
const RETRY_MS = 1000;
/** Limits the length of du's command line. */
const MEASURED_MAX = 1000;

/** The wall time at which `adjustReserve` last found the headroom free. */
let hadSpaceAtMs: number | undefined;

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
  const journal = join(data, 'state', JOURNAL_FILE);
  if (measureDiskSpace(data).spareBytes > 0) hadSpaceAtMs = Date.now();
  // The disk may have filled while no agent ran.
  hadSpaceAtMs ??= statSync(journal, { throwIfNoEntry: false })?.mtimeMs;
  preallocate(journal);
}

/** The inode of the journal, and its size in MiB, at the last `preallocate`. */
let preallocated: string | undefined;

/**
 * Allocates blocks behind the end of the journal, where the file system can. A program that keeps
 * filling the disk takes the released reserve, but not these.
 */
function preallocate(journal: string): void {
  const stat = statSync(journal, { throwIfNoEntry: false });
  const current = stat && `${stat.ino} ${Math.floor(stat.size / MIB)}`;
  if (stat === undefined || current === preallocated) return;
  preallocated = current;
  void runProgram(['fallocate', '-n', '-l', String(stat.size + 2 * MIB), resolve(journal)]);
}

/**
 * If the reserve is consumed too, deletes the files of the attempts that have failed since the disk
 * last had space, largest first. Their exit statuses are kept. An attempt that has failed earlier has
 * not filled the disk, and its files stay like those of a success.
 */
export async function freeDisk(data: string, sandboxes: string, log: Logger): Promise<void> {
  const isFull = () => freeBytes(data) < FULL_BELOW_BYTES;
  adjustReserve(data);
  if (!isFull() || !existsSync(sandboxes)) return;
  const ended = listSandboxes(sandboxes)
    .slice(-MEASURED_MAX)
    .filter((name) => hasFailedInShortage(join(sandboxes, name)));
  if (ended.length === 0) return;
  const getWork = (name: string) => getWorkDirectory(`${resolve(sandboxes)}/${name}`);
  const sizes = await new Promise<ReadonlyMap<string, number>>((measured) =>
    measureDirectories(sandboxes, ended, measured, (name) => [getWork(name)]),
  );
  const bytesOf = (name: string) => sizes.get(name) ?? 0;
  for (const sandbox of ended.sort((a, b) => bytesOf(b) - bytesOf(a))) {
    if (!isFull() || bytesOf(sandbox) < FULL_BELOW_BYTES) return;
    log.warn('the disk is full; removing the files of a failed attempt', { sandbox });
    await removeDirectories([getWork(sandbox)]);
  }
}

/** Call before a write that has hit a full or read-only disk is tried again. Never rejects. */
export async function awaitDiskSpace(data: string, sandboxes: string, log: Logger): Promise<void> {
  await sleep(RETRY_MS);
  // On a read-only or failing disk the removal fails too. The caller tries its write again anyway.
  await freeDisk(data, sandboxes, log).catch(() => undefined);
}

/** See `HostUsage.checkDisk`. */
export function checkDisk(sandboxes: string): string | undefined {
  try {
    accessSync(sandboxes, constants.W_OK);
    // Some file systems count no blocks or no inodes.
    const { blocks, bavail, bsize, files, ffree } = statfsSync(sandboxes);
    if (blocks > 0 && bavail * bsize < LAUNCH_BYTES_MIN)
      return `the disk is full: free some space for ${sandboxes}`;
    if (files > 0 && ffree < LAUNCH_INODES_MIN)
      return `the disk is full: free some inodes for ${sandboxes}`;
    return undefined;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // The next launch creates a directory that was deleted.
    if (code === 'ENOENT') return undefined;
    return `the disk ${code === 'EROFS' ? 'is read-only' : `fails with ${code}`}: make ${sandboxes} writable`;
  }
}

/** See `HostUsage.checkHeadroom`. */
export function checkHeadroom(sandboxes: string): string | undefined {
  try {
    const { freeBytes, headroomBytes } = measureDiskSpace(sandboxes);
    const { files, ffree } = statfsSync(sandboxes);
    const hasInodes = ffree >= Math.min(files / 20, HEADROOM_INODES_MAX);
    if (freeBytes >= headroomBytes && hasInodes) return undefined;
    return `the disk is nearly full: free some ${hasInodes ? 'space' : 'inodes'} for ${sandboxes}, or keep less output (the agent's --output-mib and --output-days)`;
  } catch {
    // `checkDisk` reports a disk that cannot be read.
    return undefined;
  }
}

function hasFailedInShortage(sandbox: string): boolean {
  const started = findStarted(sandbox);
  const end = started && readEnd(started.run)?.end;
  if (end === undefined || (end.kind === 'exited' && end.exitCode === 0)) return false;
  return (readSandboxEndMs(sandbox) ?? 0) >= (hadSpaceAtMs ?? 0);
}

/**
 * Returns the space available to this process, including the blocks reserved for root if it is
 * root.
 */
function freeBytes(path: string): number {
  const { bfree, bavail, bsize } = statfsSync(path);
  return (process.getuid?.() === 0 ? bfree : bavail) * bsize;
}
