/** How full the disk of an agent is. The marks are capped: a tenth of a large disk is still much room. */
import { statfsSync } from 'node:fs';

const GIB = 1024 ** 3;

export interface DiskRoom {
  /** What may still be taken on behalf of tasks; the rest is for the journal, and for those that run. */
  readonly spareBytes: number;
  /** What is to be cleared away; 0 while the disk is not short. */
  readonly missingBytes: number;
}

/** Throws what the system says. */
export function diskRoom(path: string): DiskRoom {
  const { blocks, bavail, bsize } = statfsSync(path);
  const [totalBytes, freeBytes] = [blocks * bsize, bavail * bsize];
  return {
    spareBytes: Math.max(0, freeBytes - Math.min(totalBytes / 20, GIB)),
    missingBytes: Math.max(0, Math.min(totalBytes / 10, 5 * GIB) - freeBytes),
  };
}
