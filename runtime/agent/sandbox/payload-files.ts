/** Writes the files of a task's payload into its sandbox. */
import { chownSync, lstatSync, mkdirSync, unlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import type { User } from '../host/users.ts';

/**
 * `work` is the sandbox's working directory, which no other process can write yet. It may have
 * the copy of a source, whose files and links give way. Throws system errors.
 */
export function writeFiles(
  work: string,
  files: NonNullable<LaunchSpec['files']>,
  user: User | undefined,
): void {
  const created = new Set<string>();
  for (const { path, bytes, executable } of files) {
    const file = join(work, path);
    const above: string[] = [];
    for (let each = dirname(file); each !== work; each = dirname(each)) above.unshift(each);
    for (const directory of above) {
      if (lstatSync(directory, { throwIfNoEntry: false })?.isDirectory()) continue;
      removeEntry(directory);
      mkdirSync(directory);
    }
    removeEntry(file);
    writeFileSync(file, bytes, { mode: executable ? 0o755 : 0o644, flag: 'wx' });
    for (const each of [...above, file]) created.add(each);
  }
  if (user !== undefined) for (const path of created) chownSync(path, user.uid, user.gid);
}

/** Removes a link itself, whatever it leads to. Throws for a directory. */
function removeEntry(path: string): void {
  if (lstatSync(path, { throwIfNoEntry: false }) !== undefined) unlinkSync(path);
}
