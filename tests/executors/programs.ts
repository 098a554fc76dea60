/** Installs the system programs that the executor tests need. */

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { which } from '../../supervisor/core/programs.ts';
import { installPackages } from '../support/packages.ts';

export const BUSYBOX = '/bin/busybox';

function missingPackages(): string[] {
  const isStatic = existsSync(BUSYBOX) && spawnSync('ldd', [BUSYBOX]).status !== 0;
  return [
    ...(which('dockerd') === undefined ? ['docker.io', 'iptables', 'tini'] : []),
    ...(which('bwrap') === undefined ? ['bubblewrap'] : []),
    ...(isStatic ? [] : ['busybox-static']),
  ];
}

/**
 * Resolves with the reason why the tests cannot run here, or undefined. In CI it throws instead.
 */
export async function ensurePrograms(): Promise<string | undefined> {
  const areInstalled = () => missingPackages().length === 0;
  const isRoot = process.getuid?.() === 0;
  if (
    isRoot &&
    (areInstalled() || (await installPackages(missingPackages(), areInstalled, console.error)))
  )
    return undefined;
  const missing = isRoot ? `not installed: ${missingPackages().join(', ')}` : 'not root';
  if (process.env.CI) throw new Error(`CI is set, so the tests of executors must run: ${missing}`);
  console.error(`skipped: executors (${missing})`);
  return missing;
}
