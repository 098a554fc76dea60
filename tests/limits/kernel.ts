/**
 * Boots a test kernel with this host's files as its read-only root. Uses user-mode-linux if it
 * works, which depends on the host's processor and on ptrace(2); otherwise Debian's kernel in QEMU,
 * which is slower.
 */

import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requirePrerequisites } from '../prerequisites/install.ts';
import { captureOutput } from './capture-output.ts';

const TRIAL_TIMEOUT_MS = 60_000;
const QEMU = 'qemu-system-x86_64';
const USER_MODE =
  'linux.uml mem=1500M rootfstype=hostfs rootflags=/ ro con=null con0=null,fd:1 quiet'.split(' ');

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
  await requirePrerequisites('QEMU');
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
