/** Puts the files that a task brings along into its sandbox. */
import { chownSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { LaunchSpec } from '../../../../actors/ports/processes.ts';
import type { User } from '../linux/users.ts';

/** `work`: the sandbox's working directory, which nobody else writes yet. Throws what the system says. */
export function writeFiles(
  work: string,
  files: NonNullable<LaunchSpec['files']>,
  user: User | undefined,
): void {
  const made = new Set<string>();
  for (const { path, bytes, executable } of files) {
    const file = join(work, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, bytes, { mode: executable ? 0o755 : 0o644 });
    for (let each = file; each !== work; each = dirname(each)) made.add(each);
  }
  if (user !== undefined) for (const path of made) chownSync(path, user.uid, user.gid);
}
