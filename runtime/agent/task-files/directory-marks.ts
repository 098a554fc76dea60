/** The file by which agents know the directory in which a task was submitted. */
import { lstat, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';

/** That of protocol/tasks/spec/task-info.ts; undefined where the directory, or the file `mark` in it, is not there or not to be seen. */
export async function directoryPrint(path: string, mark?: string): Promise<string | undefined> {
  try {
    if (mark !== undefined) await lstat(join(path, mark));
    const found = await stat(path, { bigint: true });
    return found.isDirectory() ? `${found.ino}:${found.ctimeNs}:${found.mtimeNs}` : undefined;
  } catch {
    return undefined;
  }
}

export function removeMark(path: string, mark: string): Promise<void> {
  return unlink(join(path, mark));
}
