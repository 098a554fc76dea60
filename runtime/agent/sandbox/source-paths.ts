/** The paths that follow from the copy of a source. `work` is the sandbox as the command sees it. */
import { resolve } from 'node:path';
import type { LaunchSpec } from '#actors/ports/processes.ts';

const PROGRAM_DIRECTORIES = ['node_modules/.bin', '.venv/bin'];
/** Docker's, for an image that sets none. */
const DEFAULT_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export function getStartDirectory({ directory, source }: LaunchSpec, work: string): string {
  return directory ?? (source === undefined ? work : resolve(work, source.directory));
}

/** Puts the installed programs of the working directory, and then those of the root, first on the PATH. */
export function withInstalledPrograms(
  env: LaunchSpec['env'],
  { source }: LaunchSpec,
  work: string,
): LaunchSpec['env'] {
  if (!source?.hasInstall) return env;
  const directories = [source.directory, '.'].flatMap((directory) =>
    PROGRAM_DIRECTORIES.map((programs) => resolve(work, directory, programs)),
  );
  return { ...env, PATH: [...new Set(directories), env.PATH ?? DEFAULT_PATH].join(':') };
}
