/**
 * An agent stops when it cannot write its journal, and only one that runs ends tasks and clears sandboxes away. So it keeps
 * a file that it gives up when the disk is full: else one task could keep it from ever starting again.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from '../../../actors/ports/actor.ts';
import { listSandboxes, measureSandboxes } from '../processes/sandbox/kept-sandboxes.ts';
import { findStarted, readEnd, workDirectory } from '../processes/sandbox/runs.ts';
import { removeDirectories } from './remove-directories.ts';

const MIB = 1024 * 1024;
const RESERVE_BYTES = 4 * MIB;
const FULL_BELOW_BYTES = MIB;
/** Their names are arguments. */
const MEASURED_MAX = 1000;

/** From time to time: gives it up, or makes it where there is room. `data`: the agent's directory. Throws what the system says. */
export function adjustReserve(data: string): void {
  const [path, bytes] = [join(data, 'reserve'), freeBytes(data)];
  if (bytes < FULL_BELOW_BYTES) rmSync(path, { force: true });
  // Zeros take no room where files are compressed.
  else if (bytes > 3 * RESERVE_BYTES && !existsSync(path))
    writeFileSync(path, randomBytes(RESERVE_BYTES), { mode: 0o600 });
}

/** Where a task has taken the reserve too, the files of ended ones go, the largest first. How they ended stays known. */
export async function makeRoomToStart(data: string, sandboxes: string, log: Logger): Promise<void> {
  const isFull = () => freeBytes(data) < FULL_BELOW_BYTES;
  adjustReserve(data);
  if (!isFull() || !existsSync(sandboxes)) return;
  const ended = listSandboxes(sandboxes)
    .slice(-MEASURED_MAX)
    .filter((name) => hasEnded(join(sandboxes, name)));
  if (ended.length === 0) return;
  const sizes = await new Promise<ReadonlyMap<string, number>>((measured) =>
    measureSandboxes(sandboxes, ended, measured),
  );
  const bytesOf = (name: string) => sizes.get(name) ?? 0;
  for (const sandbox of ended.sort((a, b) => bytesOf(b) - bytesOf(a))) {
    if (!isFull() || bytesOf(sandbox) < FULL_BELOW_BYTES) return;
    log.warn('the disk is full: the files of an ended attempt are removed', { sandbox });
    await removeDirectories([workDirectory(sandbox)], sandboxes);
  }
}

function hasEnded(sandbox: string): boolean {
  const started = findStarted(sandbox);
  return started !== undefined && readEnd(started.runDirectory) !== undefined;
}

/** For this process: file systems keep some for root. */
function freeBytes(path: string): number {
  const { bfree, bavail, bsize } = statfsSync(path);
  return (process.getuid?.() === 0 ? bfree : bavail) * bsize;
}
