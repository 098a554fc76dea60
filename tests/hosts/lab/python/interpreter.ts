import { cpSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { findPython } from '#tests/support/python.ts';
import type { Lab } from '../lab.ts';

/** Returns the directory of the tests' Python on a lab's hosts, which see only Debian's programs. */
export function sharePython(lab: Pick<Lab, 'outside'>): string {
  const bin = dirname(findPython()!);
  if (bin === '/usr/bin') return bin;
  cpSync(dirname(bin), join(lab.outside, 'python'), { recursive: true, verbatimSymlinks: true });
  return join('/mnt/python', basename(bin));
}
