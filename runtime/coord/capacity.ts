/**
 * Measures how much of clients' data a coord can hold: the default of their limit
 * (docs/design/sessions.md#the-limit-on-data).
 */
import { statfsSync } from 'node:fs';
import { totalmem } from 'node:os';
import { MIB } from '#protocol/core/units.ts';
import { listAncestry, readAllowance } from '../agent/cgroups/allowance.ts';
import { readOwnHierarchies } from '../agent/cgroups/mounts.ts';

/** A coord holds two trees while it installs a snapshot, and the host has other work. */
const MEMORY_FACTOR = 4;
/** A coord keeps snapshots, writes the next one beside them, and keeps the log between them. */
const DISK_FACTOR = 6;
/** A disk that is full at the start must not refuse every write until the next one. */
const DISK_CAPACITY_MIN_BYTES = 64 * MIB;
/** About 2.5 million small znodes. A larger tree slows every restart, and should be a decision. */
const CAPACITY_MAX_BYTES = 1024 * MIB;

/** `files` are the coord's own. Each of the host's `coords` has a copy of the data. */
export function measureCoordCapacity(
  directory: string,
  files: readonly { readonly bytes: number }[],
  coords: number,
): number {
  const cgroups = readOwnHierarchies().flatMap(({ own }) => listAncestry(own));
  const memoryBytes = Math.min(totalmem(), readAllowance(cgroups).memBytes) / coords;
  const { bavail, bsize } = statfsSync(directory);
  const diskBytes = files.reduce((sum, { bytes }) => sum + bytes, (bavail * bsize) / coords);
  const onDiskBytes = Math.max(DISK_CAPACITY_MIN_BYTES, diskBytes / DISK_FACTOR);
  return Math.floor(Math.min(memoryBytes / MEMORY_FACTOR, onDiskBytes, CAPACITY_MAX_BYTES));
}
