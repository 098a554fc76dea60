/**
 * Selects the release that runs a data directory. `releases/current` links to it after an upgrade,
 * and `releases/previous` to the one before it, until the upgrade is finalized.
 */
import {
  existsSync,
  lstatSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import {
  isOlderMinorRelease,
  LATEST_CLUSTER_VERSION,
  OLDEST_CLUSTER_VERSION,
} from '#protocol/core/cluster-version.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import { syncDirectorySync } from '#runtime/storage/blocking-files.ts';
import type { DataDirectory } from '../config/data-directory.ts';

type LinkName = 'current' | 'previous';

/** The directory of the running release. Node has resolved its symbolic links. */
export const ownRoot = resolve(import.meta.dirname, '../..');
export const CLI_FILE = 'cli/launcher/run-cli.cjs';

export function getReleasePath(data: DataDirectory, name = ''): string {
  return data.resolve(join('releases', name));
}

/** Ignores another account's link, because that account could make this one run any program. */
export function readReleaseLink(data: DataDirectory, name: LinkName): string | undefined {
  const link = getReleasePath(data, name);
  const isOwn = (path: string) => [0, process.getuid?.()].includes(lstatSync(path).uid);
  return existsSync(link) && [data.path, dirname(link), link].every(isOwn)
    ? realpathSync(link)
    : undefined;
}

/**
 * Whether `current` links to an earlier minor release than this installation, which then takes its
 * place. The previous release stays if an upgrade from it has failed or was rolled back.
 */
export function hasOutdatedLink(data: DataDirectory): boolean {
  const root = readReleaseLink(data, 'current');
  if (root === undefined) return false;
  const linked = tryRead(
    () => JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).version,
  );
  const isRolledBack = root === readReleaseLink(data, 'previous');
  return isOlderMinorRelease(
    linked,
    isRolledBack ? OLDEST_CLUSTER_VERSION : LATEST_CLUSTER_VERSION,
  );
}

export function writeReleaseLink(data: DataDirectory, name: LinkName, root: string): void {
  const link = getReleasePath(data, name);
  // A relative link survives a move of the data directory.
  const target = dirname(root) === realpathSync(dirname(link)) ? basename(root) : root;
  rmSync(`${link}.new`, { force: true });
  symlinkSync(target, `${link}.new`);
  renameSync(`${link}.new`, link);
  syncDirectorySync(dirname(link));
}

/** Replaces this process with `mesozoo ARGS` of another release. The pid and the children stay. */
export function execRelease(root: string, args: readonly string[], env = process.env): never {
  return process.execve!(process.execPath, [process.execPath, join(root, CLI_FILE), ...args], env);
}
