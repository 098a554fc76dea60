/** Writes the files of a task's payload into its sandbox. */
import { chownSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import type { User } from '../host/users.ts';

/**
 * `work` is the sandbox's working directory, which no other process can write yet. Throws system
 * errors.
 */
export function writeFiles(
  work: string,
  files: NonNullable<LaunchSpec['files']>,
  user: User | undefined,
): void {
  const created = new Set<string>();
  for (const { path, bytes, executable } of files) {
    const file = join(work, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, bytes, { mode: executable ? 0o755 : 0o644 });
    for (let each = file; each !== work; each = dirname(each)) created.add(each);
  }
  if (user !== undefined) for (const path of created) chownSync(path, user.uid, user.gid);
}
