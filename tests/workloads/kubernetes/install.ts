/** Installs the adapter, and the program that uses Swarm's store library. */
import { execFile } from 'node:child_process';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { FAST_GO_BUILD_FLAGS, findGo } from '../../support/go.ts';

const root = resolve(import.meta.dirname, '../../..');

export const ensureAdapter = () =>
  promisify(execFile)(join(root, 'integrations/kubernetes/start'), ['--help']);

export async function ensureSwarmClient(): Promise<string> {
  const program = join(root, 'node_modules/.cache/swarm-client');
  const cwd = join(import.meta.dirname, 'swarm');
  await promisify(execFile)(findGo()!, ['build', ...FAST_GO_BUILD_FLAGS, '-o', program], { cwd });
  return program;
}
