/** Puts the command `mesozoo` on the PATH of whoever starts a cluster: a link, in a directory where programs of his belong. */
import { lstatSync, realpathSync } from 'node:fs';
import { dirname, isAbsolute, join } from 'node:path';
import { isPackage } from '../../runtime/process/version.ts';
import { linkSlurmCommands } from '../slurm/links.ts';
import { isLeftOver, isThere, makeLink, targetOf } from './links.ts';

export interface CommandPlace {
  /** What to type. */
  readonly name: string;
  /** One line: where it works now, or what makes it work. */
  readonly told: string;
  /** The same of Slurm's commands, which are put beside a link. */
  readonly toldOfSlurm?: string;
}

/** What to type where no link was made. Outside a clone npx would ask the registry for a package of this name. */
export function usualCommand(): string {
  return isPackage() ? 'mesozoo' : 'npx mesozoo';
}

/** Never replaces what is not ours. `program` is the file that is to be started: cli/mesozoo. */
export function linkCommand(
  program: string,
  { PATH = '', HOME = '' }: Readonly<Record<string, string | undefined>>,
): CommandPlace {
  // npm puts directories of its own before the others while it runs.
  const directories = PATH.split(':').filter(
    (directory) => isAbsolute(directory) && !directory.includes('node_modules'),
  );
  const there = directories.map((directory) => join(directory, 'mesozoo')).find(isThere);
  if (there !== undefined && targetOf(there) === realpathSync(program))
    return {
      name: 'mesozoo',
      told: `mesozoo, from any directory (${there})`,
      ...(lstatSync(there).isSymbolicLink() && {
        toldOfSlurm: linkSlurmCommands(dirname(there), directories),
      }),
    };
  if (there !== undefined && !isLeftOver(there, '/cli/mesozoo'))
    return { name: program, told: `${program} (mesozoo is another one, ${there})` };
  const own = HOME === '' ? [] : [join(HOME, '.local', 'bin'), join(HOME, 'bin')];
  const places =
    there === undefined
      ? [...own, '/usr/local/bin'].filter((directory) => directories.includes(directory))
      : [dirname(there)];
  for (const directory of places) {
    const link = join(directory, 'mesozoo');
    if (makeLink(program, link, own.includes(directory)))
      return {
        name: 'mesozoo',
        told: `mesozoo, from any directory: ${link} is a link to it`,
        toldOfSlurm: linkSlurmCommands(directory, directories),
      };
  }
  const name = isPackage() ? program : usualCommand();
  return {
    name,
    told: `${name}; from any directory after: export PATH="$PATH:${dirname(program)}"`,
  };
}
