/**
 * Boots a test kernel with this host's files as its read-only root. Uses user-mode-linux if it
 * works, which depends on the host's processor and on ptrace(2); otherwise Debian's kernel in QEMU,
 * which is slower. Run directly, this file is a setup step of `npm test`.
 */

import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { which } from '../../supervisor/core/programs.ts';
import { installPackages } from '../support/packages.ts';
import { captureOutput } from './capture-output.ts';

const TRIAL_TIMEOUT_MS = 60_000;
const QEMU = 'qemu-system-x86_64';
const USER_MODE =
  'linux.uml mem=1500M rootfstype=hostfs rootflags=/ ro con=null con0=null,fd:1 quiet'.split(' ');

/** Resolves with false if it cannot be installed: Debian has user-mode-linux only for x86. */
export function ensureKernel(): Promise<boolean> {
  return ensure({ 'linux.uml': 'user-mode-linux', busybox: 'busybox-static' });
}

/**
 * Returns the command that boots the kernel with `init` as its first process. Creates its files in
 * `directory`.
 */
export async function bootCommand(init: string, directory: string): Promise<string[]> {
  const trial = join(directory, 'trial.sh');
  writeFileSync(trial, '#!/bin/sh\n/usr/bin/id\n/bin/busybox poweroff -f\n', { mode: 0o755 });
  const tried = await captureOutput([...USER_MODE, `init=${trial}`], directory, TRIAL_TIMEOUT_MS);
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

/** Installs missing packages; each is keyed by a program that it provides. */
async function ensure(packages: Readonly<Record<string, string>>): Promise<boolean> {
  const areInstalled = () => Object.keys(packages).every((program) => which(program) !== undefined);
  return areInstalled() || installPackages(Object.values(packages), areInstalled, console.log);
}

if (import.meta.main && !(await ensureKernel()))
  console.log('No tests of cgroups of version 2 without user-mode-linux and busybox-static.');
