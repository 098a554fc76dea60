/** Keeps a new cluster out of file systems that a reboot erases, such as Debian 13's /tmp. */
import { existsSync, statfsSync } from 'node:fs';
import { dirname } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import type { DataDirectory } from './data-directory.ts';

/** The types of tmpfs and ramfs in statfs(2). */
const MEMORY_FILE_SYSTEMS = [0x01021994, 0x858458f6];

/** The path need not exist yet. */
export function isInMemory(path: string): boolean {
  if (!existsSync(path)) return isInMemory(dirname(path));
  return MEMORY_FILE_SYSTEMS.includes(statfsSync(path).type);
}

/** Throws WRONG_DATA_DIRECTORY if a host would begin in memory, and `written` (`--data`) is absent. */
export function assertDefaultOnDisk(data: DataDirectory, written: unknown): void {
  if (written !== undefined || data.exists() || existsSync(data.resolve('host.json'))) return;
  if (isInMemory(data.path))
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `${data.path} is in memory, so a reboot would erase all data: name a directory on a disk with --data DIR. For a cluster that may be lost, add --data ${data.path}`,
    );
}
