/**
 * A host made of namespaces, which needs root. Its name, paths and ports are the same on every
 * machine, so a recording tells nothing about the machine, and opens later without an option.
 */
import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findNatsServer } from '#supervisor/nats/nats-server.ts';
import { hold, quote, requireSuccess, run } from '#tests/hosts/lab/shell.ts';
import { stopHolder } from '#tests/hosts/network.ts';

export const UP = 'mesozoo up --detach --no-example --no-link';
export const PASSPHRASE = '--passphrase-file passphrase';
const DISK = '/run/disk';
const VARIABLES = [
  'PATH=/run/bin:/usr/bin:/bin HOME=/run/home',
  'MESOZOO_CPUS=8 MESOZOO_MEM=8192 MESOZOO_DISK=10000 MESOZOO_RESOURCES=slot:1',
  // With a raised priority, these clusters would starve those of Compose and of other tests.
  'MESOZOO_CPU_PRIORITY=0',
  // With the defaults, a recording would lose its output after a week, and its tasks in the end.
  'MESOZOO_HISTORY_DAYS=3650 MESOZOO_OUTPUT_DAYS=3650',
].join(' ');

export class IsolatedHost {
  /** The working directory of the host's commands, as this process sees it. It outlasts a boot. */
  readonly directory = mkdtempSync(join(tmpdir(), 'mesozoo-recording-'));
  private init: ChildProcess | undefined;

  /** Starts the host afresh, with the command `mesozoo` of an installed package or a checkout. */
  async boot(installation: string): Promise<void> {
    await this.cutPower();
    const natsServer = findNatsServer()?.path;
    if (natsServer === undefined) throw new Error('there is no nats-server: run "npm test" once');
    const random = '/proc/sys/kernel/random';
    // The descriptors keep the sources reachable, wherever the new mounts hide them.
    this.init = await hold(
      'unshare --uts --net --ipc --cgroup --pid --fork --kill-child --mount-proc',
      `exec 3<${quote(process.execPath)} 4<${quote(natsServer)} 5<${quote(installation)}
      chmod 755 ${quote(this.directory)}; exec 6<${quote(this.directory)}
      mount -t tmpfs -o mode=755 none /run; mount -t tmpfs -o ro none /sys/fs/cgroup
      cd /run; mkdir bin home mesozoo ${DISK}; touch bin/node bin/nats-server
      mount -c --bind /proc/self/fd/3 bin/node; mount -c --bind /proc/self/fd/4 bin/nats-server
      mount -c --rbind /proc/self/fd/5 mesozoo; mount -c --bind /proc/self/fd/6 ${DISK}
      mount -t tmpfs none /tmp
      printf '#!/bin/sh\\nexec node /run/mesozoo/cli/launcher/mesozoo.mjs "$@"\\n' >bin/mesozoo
      chmod 755 bin/mesozoo
      cat ${random}/uuid >boot_id; mount --bind boot_id ${random}/boot_id
      printf '%032d\\n' 1 >machine-id; [ ! -e /etc/machine-id ] || mount --bind machine-id /etc/machine-id
      echo recorded >/proc/sys/kernel/hostname; ip link set lo up`,
    );
  }

  /** Returns the stdout of a bash script. Throws with all of its output if a command fails. */
  readonly run = async (script: string): Promise<string> => {
    const { pid } = this.init!;
    const initPid = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim();
    const enter = `nsenter -t ${initPid} --uts --net --ipc --cgroup --pid --mount`;
    const shell = `env -i ${VARIABLES} bash --norc -ec ${quote(`cd ${DISK}; ${script}`)}`;
    return requireSuccess(script, await run(`exec ${enter} ${shell}`));
  };

  /** Kills all of the host's processes at once. */
  cutPower(): Promise<void> {
    return stopHolder(this.init);
  }

  async close(): Promise<void> {
    await this.cutPower();
    rmSync(this.directory, { recursive: true, force: true });
  }
}
