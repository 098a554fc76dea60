import { join } from 'node:path';
import { ensureNpmPackage } from './npm.ts';

/** Returns the path of the Node of earlier releases, on which a cluster stays after an upgrade. */
export async function ensureNode24(): Promise<string> {
  const name = `node-${process.platform}-${process.arch}`;
  return join(await ensureNpmPackage(`${name}@24.21.0`), name, 'bin/node');
}
