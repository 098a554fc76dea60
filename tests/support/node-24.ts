import { join } from 'node:path';
import { ensureNpmPackage } from './npm.ts';

/** Returns the path of the Node that releases before 1.5 came with. */
export async function ensureNode24(): Promise<string> {
  const name = `node-${process.platform}-${process.arch}`;
  return join(await ensureNpmPackage(`${name}@24.21.0`), name, 'bin/node');
}
