/** Links Slurm's commands into the PATH, next to `mesozoo`. Links all or none, so that a user never mixes two clusters. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { isStaleLink, makeLink, pathExists, resolveLink } from '../core/symlinks.ts';
import { commandsDirectory } from './command.ts';

export const SLURM_PATH_HINT = 'export PATH="$(mesozoo slurm path):$PATH"';

/**
 * Creates the links in `directory`, unless a directory in `searched` already has another program of such a name.
 * Returns a line that says how to call the commands.
 */
export function linkSlurmCommands(directory: string, searched: readonly string[]): string {
  const names = readdirSync(commandsDirectory);
  const isOurs = (path: string, name: string) =>
    resolveLink(path) === resolveLink(join(commandsDirectory, name));
  // Other accounts may have more on their PATH.
  const other = [...searched, '/usr/bin', '/opt/slurm/bin']
    .flatMap((each) => names.map((name) => ({ name, path: join(each, name) })))
    .find(
      ({ name, path }) =>
        pathExists(path) && !isOurs(path, name) && !isStaleLink(path, `/cli/slurm/bin/${name}`),
    );
  if (other !== undefined)
    return `mesozoo slurm sbatch, and so on (${other.path} belongs to another installation), or: ${SLURM_PATH_HINT}`;
  const isLinked = (name: string) =>
    isOurs(join(directory, name), name) ||
    makeLink(join(commandsDirectory, name), join(directory, name), false);
  return names.every(isLinked)
    ? `sbatch, srun, squeue and other Slurm commands: linked in ${directory}`
    : `mesozoo slurm sbatch, and so on, or: ${SLURM_PATH_HINT}`;
}
