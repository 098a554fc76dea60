/** Puts Slurm's commands on the PATH, beside `mesozoo`: all of them or none, so that nobody works with two clusters at once. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { isLeftOver, isThere, makeLink, targetOf } from '../up/links.ts';
import { commandsDirectory } from './call.ts';

/** Into `directory`, unless one of `searched` has a command of such a name that is not ours. Gives one line that says which. */
export function linkSlurmCommands(directory: string, searched: readonly string[]): string {
  const names = readdirSync(commandsDirectory);
  const isOurs = (path: string, name: string) =>
    targetOf(path) === targetOf(join(commandsDirectory, name));
  const other = searched
    .flatMap((each) => names.map((name) => ({ name, path: join(each, name) })))
    .find(
      ({ name, path }) =>
        isThere(path) && !isOurs(path, name) && !isLeftOver(path, `/cli/slurm/bin/${name}`),
    );
  if (other !== undefined) return `mesozoo slurm sbatch, and so on (${other.path} is another one)`;
  const isLinked = (name: string) =>
    isOurs(join(directory, name), name) ||
    makeLink(join(commandsDirectory, name), join(directory, name), false);
  return names.every(isLinked)
    ? `sbatch, srun, squeue and others of Slurm: links in ${directory}`
    : 'mesozoo slurm sbatch, and so on';
}
