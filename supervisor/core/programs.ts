/** Finds external programs. */
import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { getHomeDirectory } from '#runtime/auth/current-account.ts';
import { succeeds } from '#runtime/basics/try-read.ts';
import { isPackage } from '#runtime/process/version.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
/** Relative to a clone, or to a release that an upgrade has copied it to. */
export const INSTALLATION_BIN = '.mesozoo/bin';
/**
 * Holds a nats-server that was installed without root. An installed package may be read-only and is
 * replaced by upgrades, so it uses the home directory.
 */
export const localBinDirectory = isPackage()
  ? join(getHomeDirectory(), '.local', 'share', 'mesozoo', 'bin')
  : join(root, INSTALLATION_BIN);
/** Debian installs nats-server in a directory that is only on root's PATH. */
const systemBinDirectories = [
  '/usr/sbin',
  '/usr/local/sbin',
  '/usr/local/bin',
  '/opt/homebrew/bin',
];

/**
 * Returns the path of an executable on the PATH, in the system's sbin directories, or in
 * `localBinDirectory`.
 */
export function which(program: string): string | undefined {
  const directories = [
    ...(process.env.PATH ?? '').split(delimiter),
    ...systemBinDirectories,
    localBinDirectory,
    join(root, INSTALLATION_BIN),
  ];
  return directories
    .filter((directory) => directory !== '')
    .map((directory) => join(directory, program))
    .find((path) => succeeds(() => accessSync(path, constants.X_OK)));
}
