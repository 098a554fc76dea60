/** A password that tests give to a cluster, and then look for in its files. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { tryRead } from '#runtime/basics/try-read.ts';

export const CANARY = 'canary4711';
/** Succeeds if `$WORD` is the canary, and does not contain it. */
export const CHECK = 'test "$WORD" = canary$((4710+1))';

/** Returns the files at any depth that contain `text`. Files may be deleted meanwhile. */
export function findFilesWith(directory: string, text: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .filter((path) => tryRead(() => readFileSync(path).includes(text)))
    .map((path) => relative(directory, path));
}
