/** What the tests of executors need of the machine. */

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

/** Why these tests cannot run here; undefined where they can. In CI there is no excuse: it throws. */
export async function ensurePrograms(): Promise<string | undefined> {
  const areThere = () => missingPackages().length === 0;
  const isRoot = process.getuid?.() === 0;
  if (isRoot && (areThere() || (await installPackages(missingPackages(), areThere, console.error))))
    return undefined;
  const missing = isRoot ? `not installed: ${missingPackages().join(', ')}` : 'not root';
  if (process.env.CI) throw new Error(`CI is set, so the tests of executors must run: ${missing}`);
  console.error(`skipped: executors (${missing})`);
  return missing;
}
