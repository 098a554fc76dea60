/**
 * Measures an agent's free disk space against two thresholds. Both are capped, because a fixed
 * share of a large disk would waste space.
 */
import { statfsSync } from 'node:fs';
import type { DiskSpace } from '#actors/ports/task-files.ts';
import { GIB } from '#protocol/core/units.ts';

interface MeasuredSpace extends DiskSpace {
  /**
   * The bytes that may still be used for tasks; the rest is headroom for the journal and for
   * running tasks.
   */
  readonly spareBytes: number;
  /** The bytes to reclaim; 0 unless the disk is low on space. */
  readonly missingBytes: number;
}

/** Throws system errors. */
export function measureDiskSpace(path: string): MeasuredSpace {
  const { blocks, bavail, bsize } = statfsSync(path);
  const [totalBytes, freeBytes] = [blocks * bsize, bavail * bsize];
  const lowBytes = Math.min(totalBytes / 10, 5 * GIB);
  const headroomBytes = Math.min(totalBytes / 20, GIB);
  return {
    freeBytes,
    lowBytes,
    headroomBytes,
    spareBytes: Math.max(0, freeBytes - headroomBytes),
    missingBytes: Math.max(0, lowBytes - freeBytes),
  };
}
