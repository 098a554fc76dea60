/** The disks of a data directory, and their check for when no leader can report them. */
import { existsSync, globSync, statfsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { hostRemedies } from '#protocol/cluster/host-report.ts';
import { formatMebibytes } from '#protocol/core/format.ts';
import { MIB } from '#protocol/core/units.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import { assessDisk, type DiskUse } from '#runtime/host-report/disks.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { isInMemory } from '../config/memory-disks.ts';
import { error, ok, type Verdicts, warning } from './finding.ts';

/** Returns one directory for each file system. Any in the data directory may be a disk of its own. */
export function listDisks(data: DataDirectory): DiskUse[] {
  let root = data.path;
  while (!existsSync(root)) root = dirname(root);
  const names = globSync('{logs,coord-*,master-*,agent-*}', { cwd: data.path });
  const paths = [root, ...names.sort().map((name) => data.resolve(name))];
  const byDevice = Map.groupBy(paths, (path) => tryRead(() => statSync(path).dev));
  return Array.from(byDevice.values(), (shared) => ({
    path: shared[0]!,
    hasCoord: shared.some((path) => /\/coord-\d+$/.test(path)),
  }));
}

/** A full disk is an error, because the host cannot start. `isListed`: the leader warns of it already. */
export function* checkDisks(data: DataDirectory, isListed = false): Verdicts {
  for (const use of listDisks(data)) {
    const { path } = use;
    const stats = statfsSync(path);
    const freeMib = Math.floor((stats.bavail * stats.bsize) / MIB);
    const found = assessDisk(use, stats);
    if (stats.files > 0 && stats.ffree === 0)
      yield error(`the disk of ${path} has no free inodes: delete files`);
    else if (freeMib === 0) yield error(`the disk of ${path} is full: make room`);
    else if (found === undefined) yield ok(`${formatMebibytes(freeMib)} free for ${path}`);
    else if (!isListed) yield warning(`${found.message}: ${hostRemedies.DISK_FILLING}`);
    if (isInMemory(path)) yield warning(`${path} is in memory, and a reboot erases it: use a disk`);
  }
}
