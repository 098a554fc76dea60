/** Identifies the directory in which a task was submitted, by a marker file and a fingerprint. */
import { lstat, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';

/**
 * Returns the fingerprint defined in protocol/tasks/spec/task-info.ts; undefined if the directory
 * or its `markerFile` is missing or inaccessible.
 */
export async function fingerprintDirectory(
  path: string,
  markerFile?: string,
): Promise<string | undefined> {
  try {
    if (markerFile !== undefined) await lstat(join(path, markerFile));
    const found = await stat(path, { bigint: true });
    return found.isDirectory() ? `${found.ino}:${found.ctimeNs}:${found.mtimeNs}` : undefined;
  } catch {
    return undefined;
  }
}

export function removeMarker(path: string, markerFile: string): Promise<void> {
  return unlink(join(path, markerFile));
}
