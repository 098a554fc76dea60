/**
 * Finds the data directory of a command without `--data`. Imports little: every command loads this
 * file.
 */
import { existsSync, lstatSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { getHomeDirectory } from '#runtime/auth/current-account.ts';
import { tryReadText } from '#runtime/basics/try-read.ts';
import { isPackage } from '#runtime/process/version.ts';
import { DEFAULT_DATA_DIRECTORY } from './paths.ts';

export const SYSTEM_DATA_DIRECTORY = '/var/lib/mesozoo';
/** In a data directory: the name of the host that last ran it. */
export const HOSTNAME_FILE = 'hostname';

const isRoot = () => process.getuid?.() === 0;
const getStateDirectory = () => join(getHomeDirectory(), '.local/state');

/** The result may not exist yet, or belong to another host. */
export function findDefaultData(workingDirectory = '.'): string {
  const local = resolve(workingDirectory, DEFAULT_DATA_DIRECTORY);
  const hasLocal = existsSync(local);
  if (!isRoot()) {
    const isUsable = (hasLocal || !isPackage()) && findOtherHost(local) === undefined;
    return isUsable ? local : (findJoinedData() ?? local);
  }
  // Another account's directory, such as a trial in the home where sudo runs, must not hide root's.
  if (!isPackage() || (hasLocal && lstatSync(local).uid === 0)) return local;
  // Release 1.2 kept a first host's data in the working directory, which usually was the home, and
  // no upgrade moves them.
  const inHomes = [getHomeDirectory(), '/root'].map((home) => join(home, DEFAULT_DATA_DIRECTORY));
  const hasHost = (path: string) =>
    ['cluster.json', 'host.json'].some((name) => existsSync(join(path, name))) &&
    statSync(path).uid === 0;
  return (
    [SYSTEM_DATA_DIRECTORY, ...inHomes].find(hasHost) ?? (hasLocal ? local : SYSTEM_DATA_DIRECTORY)
  );
}

/** Returns a sentence for an account that may have meant root's data directory. */
export function suggestRoot(): string | undefined {
  if (isRoot() || !existsSync(SYSTEM_DATA_DIRECTORY)) return undefined;
  if (statSync(SYSTEM_DATA_DIRECTORY).uid !== 0) return undefined;
  return `For the host in ${SYSTEM_DATA_DIRECTORY}, run this command as root.`;
}

/** A package joins in a directory that later commands find from anywhere. */
export function chooseJoinData(): string {
  const local = resolve(DEFAULT_DATA_DIRECTORY);
  const hasJoined = existsSync(join(local, 'host.json'));
  if ((hasJoined || !isPackage()) && findOtherHost(local) === undefined) return local;
  if (isRoot()) return SYSTEM_DATA_DIRECTORY;
  return findJoinedData() ?? join(getStateDirectory(), `mesozoo-${hostname()}`);
}

/** Returns the data directories in this account's home whose hosts have joined and not left. */
export function listJoinedData(): string[] {
  const parent = getStateDirectory();
  return (existsSync(parent) ? readdirSync(parent) : [])
    .filter((name) => /^mesozoo(-|$)/.test(name))
    .map((name) => join(parent, name))
    .filter((path) => ['host.json', 'tls'].every((name) => existsSync(join(path, name))));
}

/** Ignores the directory's name, which has no host if release 1.2 created it, and the old one after a renaming. */
function findJoinedData(): string | undefined {
  return listJoinedData().find((path) => findOtherHost(path) === undefined);
}

/** Returns the host that a data directory in this account's home belongs to, unless it is this one. */
export function findOtherHost(path: string): string | undefined {
  const owner = isRoot() ? undefined : readOwner(path);
  if (owner === undefined || owner === hostname()) return undefined;
  const home = getHomeDirectory();
  const homes = existsSync(home) ? [home, realpathSync(home)] : [];
  return homes.some((each) => path.startsWith(`${each}/`)) ? owner : undefined;
}

/** Returns the host that last ran a data directory. The recorded pids are valid only there. */
export function readOwner(path: string): string | undefined {
  // The file is missing until a host has claimed the directory.
  return tryReadText(join(path, HOSTNAME_FILE))?.trim();
}
