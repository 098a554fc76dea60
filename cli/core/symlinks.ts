/** Manages symbolic links to mesozoo's commands in bin directories that other programs share. */
import {
  accessSync,
  constants,
  lstatSync,
  mkdirSync,
  readlinkSync,
  realpathSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { succeeds, tryRead } from '#runtime/basics/try-read.ts';

/** Returns false if the directory is not writable. */
export function makeLink(program: string, link: string, mayMakeDirectory: boolean): boolean {
  try {
    if (mayMakeDirectory) mkdirSync(dirname(link), { recursive: true });
    accessSync(dirname(link), constants.W_OK);
    if (pathExists(link)) rmSync(link);
    symlinkSync(program, link);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === undefined) throw error;
    return false;
  }
}

/** Like a shell, skips a directory of the PATH that is closed, as a home on NFS is to root. */
export function pathExists(path: string): boolean {
  return succeeds(() => lstatSync(path));
}

/** Returns undefined for a dangling link. */
export function resolveLink(path: string): string | undefined {
  return tryRead(() => realpathSync(path));
}

/**
 * Whether `path` is a dangling link into a deleted clone, recognized by the ending of its target.
 */
export function isStaleLink(path: string, ending: string): boolean {
  return (
    resolveLink(path) === undefined &&
    lstatSync(path).isSymbolicLink() &&
    readlinkSync(path).endsWith(ending)
  );
}
