/** Symbolic links to commands of ours, in directories that others write to as well. */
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

/** False where the directory is not ours to write to. */
export function makeLink(program: string, link: string, mayMakeDirectory: boolean): boolean {
  try {
    if (mayMakeDirectory) mkdirSync(dirname(link), { recursive: true });
    accessSync(dirname(link), constants.W_OK);
    if (isThere(link)) rmSync(link);
    symlinkSync(program, link);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === undefined) throw error;
    return false;
  }
}

export function isThere(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/** Undefined where a link leads to nothing. */
export function targetOf(path: string): string | undefined {
  try {
    return realpathSync(path);
  } catch {
    return undefined;
  }
}

/** A link of ours whose repository is gone: it leads to a path with this ending. */
export function isLeftOver(path: string, ending: string): boolean {
  return (
    targetOf(path) === undefined &&
    lstatSync(path).isSymbolicLink() &&
    readlinkSync(path).endsWith(ending)
  );
}
