/**
 * A kernel of our own, with this machine's files as its root, for reading. It is user-mode-linux where that runs, which
 * depends on the host's processor and on ptrace(2); else Debian's kernel in QEMU, which is slower and depends on neither.
 * Run by itself, this file is a step of `npm test`.
 */

import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { which } from '../../supervisor/core/programs.ts';
import { installPackages } from '../support/packages.ts';
import { outputOf } from './output-of.ts';

const TRY_MS = 60_000;
const QEMU = 'qemu-system-x86_64';
const USER_MODE =
  'linux.uml mem=1500M rootfstype=hostfs rootflags=/ ro con=null con0=null,fd:1 quiet'.split(' ');

/** False where it cannot be had: Debian has it for x86 alone. */
export function ensureKernel(): Promise<boolean> {
  return ensure({ 'linux.uml': 'user-mode-linux', busybox: 'busybox-static' });
}

/** The command that boots it with `init` as its first process. Files that it needs are made in `directory`. */
export async function bootCommand(init: string, directory: string): Promise<string[]> {
  const trial = join(directory, 'trial.sh');
  writeFileSync(trial, '#!/bin/sh\n/usr/bin/id\n/bin/busybox poweroff -f\n', { mode: 0o755 });
  const tried = await outputOf([...USER_MODE, `init=${trial}`], directory, TRY_MS);
  if (tried.includes('uid=0')) return [...USER_MODE, `init=${init}`];
  console.log(`user-mode-linux does not run here, so QEMU is used:\n${tried.slice(-500)}`);
  await ensure({ [QEMU]: 'qemu-system-x86' });
  execFileSync(join(import.meta.dirname, 'initramfs.sh'), [init], { cwd: directory });
  return [
    ...[QEMU, '-m', '1500', '-nodefaults', '-display', 'none', '-serial', 'stdio', '-no-reboot'],
    ...[
      '-kernel',
      'vmlinuz',
      '-initrd',
      'initramfs',
      '-append',
      'console=ttyS0 loglevel=1 panic=-1',
    ],
    ...['-virtfs', 'local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap'],
  ];
}

/** Packages, by a program of each. */
async function ensure(packages: Readonly<Record<string, string>>): Promise<boolean> {
  const areThere = () => Object.keys(packages).every((program) => which(program) !== undefined);
  return areThere() || installPackages(Object.values(packages), areThere, console.log);
}

if (import.meta.main && !(await ensureKernel()))
  console.log('No tests of cgroups of version 2 without user-mode-linux and busybox-static.');
