/** Keeps a clone's bundled web scripts on disk, so that only the first visitor after a change waits. */
import { mkdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { succeeds, tryRead } from '../basics/try-read.ts';
import { replaceFileSync } from './blocking-files.ts';

interface CachedScript {
  readonly code: string;
  /** The path of each input in the clone, with its modification time. */
  readonly inputs: readonly (readonly [path: string, mtimeMs: number])[];
}

const CACHE: string = 'node_modules/.cache/mesozoo/web';

/** Returns undefined if the script is not cached, or one of its inputs has changed. */
export function readCachedScript(root: string, path: string): string | undefined {
  return tryRead(() => {
    const { code, inputs }: CachedScript = JSON.parse(readFileSync(getFile(root, path), 'utf8'));
    const isCurrent = inputs.every(([input, ms]) => statSync(join(root, input)).mtimeMs === ms);
    return isCurrent ? code : undefined;
  });
}

/** Does nothing in a read-only clone. */
export function cacheScript(root: string, path: string, script: CachedScript): void {
  const file = getFile(root, path);
  succeeds(() => {
    mkdirSync(dirname(file), { recursive: true });
    replaceFileSync(file, JSON.stringify(script), { mode: 0o644, draft: `${file}.${process.pid}` });
  });
}

function getFile(root: string, path: string): string {
  return join(root, CACHE, `${path}.json`);
}
