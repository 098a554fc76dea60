/** Locates the system programs that the agent runs. */
import { existsSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';

const DIRECTORIES = ['/usr/bin', '/bin', '/usr/sbin', '/sbin', '/usr/local/bin'];
const packages = {
  bzip2: 'bzip2',
  xz: 'xz-utils',
  perl: 'perl',
  setpriv: 'util-linux',
  bwrap: 'bubblewrap',
  setsid: 'util-linux',
  nsenter: 'util-linux',
  env: 'coreutils',
  rm: 'coreutils',
  timeout: 'coreutils',
  tar: 'tar',
} as const;
const found = new Map<string, string>();

/** Returns an absolute path, because the task controls PATH. Throws MISSING_PROGRAM. */
export function findProgram(name: keyof typeof packages): string {
  const path =
    found.get(name) ??
    [...DIRECTORIES, ...(process.env.PATH ?? '').split(':').filter(isAbsolute)]
      .map((directory) => join(directory, name))
      .find(existsSync);
  if (path === undefined)
    throw new MesozooError(
      'MISSING_PROGRAM',
      `the agent's host has no ${name}: install the package ${packages[name]}`,
    );
  found.set(name, path);
  return path;
}
