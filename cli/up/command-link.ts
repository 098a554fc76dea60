/**
 * Puts `mesozoo` on the user's PATH by creating a symbolic link in one of the standard bin
 * directories.
 */

import { lstatSync, realpathSync } from 'node:fs';
import { dirname, isAbsolute, join } from 'node:path';
import { isPackage } from '#runtime/process/version.ts';
import { getCommandName } from '#supervisor/core/paths.ts';
import { isStaleLink, makeLink, pathExists, resolveLink } from '../core/symlinks.ts';
import { linkSlurmCommands } from '../slurm/links.ts';

export interface CommandLocation {
  /** The command that the user should type. */
  readonly name: string;
  /** One line that says where the command is, or how to put it on the PATH. */
  readonly hint: string;
  /** The same for the Slurm commands, which are linked next to `mesozoo`. */
  readonly slurmHint?: string;
}

/**
 * Never replaces another program. `program` is the path of cli/mesozoo. Without `mayCreate`, only
 * adds Slurm's commands beside an existing link.
 */
export function linkCommand(
  program: string,
  { PATH = '', HOME = '' }: Readonly<Record<string, string | undefined>>,
  mayCreate = true,
): CommandLocation {
  // Drop the directories that npm prepends to the PATH while it runs a script.
  const directories = PATH.split(':').filter(
    (directory) => isAbsolute(directory) && !directory.includes('node_modules'),
  );
  const existing = directories.map((directory) => join(directory, 'mesozoo')).find(pathExists);
  if (existing !== undefined && resolveLink(existing) === realpathSync(program))
    return {
      name: 'mesozoo',
      hint: `mesozoo (${existing})`,
      ...(lstatSync(existing).isSymbolicLink() && {
        slurmHint: linkSlurmCommands(dirname(existing), directories),
      }),
    };
  if (!mayCreate) return { name: 'mesozoo', hint: existing ?? program };
  if (existing !== undefined && !isStaleLink(existing, '/cli/mesozoo'))
    return {
      name: program,
      hint: `${program} ("mesozoo" on your PATH is a different program, ${existing})`,
    };
  const userDirectories = HOME === '' ? [] : [join(HOME, '.local', 'bin'), join(HOME, 'bin')];
  const candidates =
    existing === undefined
      ? [...userDirectories, '/usr/local/bin'].filter((directory) =>
          directories.includes(directory),
        )
      : [dirname(existing)];
  for (const directory of candidates) {
    const link = join(directory, 'mesozoo');
    if (makeLink(program, link, userDirectories.includes(directory)))
      return {
        name: 'mesozoo',
        hint: `mesozoo (linked as ${link})`,
        slurmHint: linkSlurmCommands(directory, directories),
      };
  }
  const name = isPackage() ? program : getCommandName();
  return {
    name,
    hint: `${name}; to use "mesozoo" from any directory: export PATH="$PATH:${dirname(program)}"`,
  };
}
