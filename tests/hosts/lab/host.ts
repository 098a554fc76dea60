/** One host of a lab, and the faults that it can have. README.md describes what it is made of. */
import type { ChildProcess } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { StandInNvidiaSmi } from '#tests/support/nvidia/nvidia-smi.ts';
import { latestNats } from '../latest-nats.ts';
import { type CommandResult, stopHolder } from '../network.ts';
import { ACCOUNT_FILES, type Account, formatLogin } from './accounts.ts';
import { Cgroup } from './cgroups.ts';
import { hold, quote, requireSuccess, run, runOk } from './shell.ts';

export const DATA = '/var/lib/mesozoo';
export const SHARED_MOUNTS = ['/home', '/srv'] as const;
export type SharedMount = (typeof SHARED_MOUNTS)[number];
/** Directories of the system disk that begin empty. /tmp is last, because it hides the others. */
const EMPTY_DIRECTORIES = ['/opt', '/var/log', '/var/cache', '/root', '/var/tmp', '/tmp'];

/** What the hosts of a lab have in common. */
export interface Site {
  readonly directory: string;
  readonly cgroupPath: string;
  /** A process in the network namespace of the switch. */
  readonly switchPid: number;
  readonly sharesBootId: boolean;
  /** Returns an unused address, to which `name` resolves from now on. */
  assignAddress(name: string): string;
}

export interface HostOptions {
  readonly gpus?: number;
  /** The initial contents of /usr/local. */
  readonly prefix?: string;
  /** Default: the host's name in the lab. */
  readonly hostname?: string;
}

export interface BootOptions {
  readonly withoutHomes?: boolean;
  readonly withoutAccounts?: boolean;
  /** Does not start mesozoo's unit. */
  readonly withoutUnit?: boolean;
}

export class LabHost {
  readonly name: string;
  readonly options: HostOptions;
  address: string;
  nvidiaSmi: StandInNvidiaSmi | undefined;
  private readonly site: Site;
  private readonly directory: string;
  private readonly rootCgroup: Cgroup;
  private readonly processCgroup: Cgroup;
  /** Keeps the disks mounted, also while the host is off. */
  private disks: ChildProcess | undefined;
  private init: ChildProcess | undefined;

  constructor(site: Site, name: string, options: HostOptions) {
    this.site = site;
    this.name = name;
    this.options = options;
    this.address = site.assignAddress(name);
    this.directory = join(site.directory, 'hosts', name);
    this.rootCgroup = new Cgroup(`${site.cgroupPath}/${name}`);
    this.processCgroup = new Cgroup(`${site.cgroupPath}/${name}/system`);
  }

  get isOn(): boolean {
    return this.init !== undefined;
  }

  /** Maps a path on the host's disks to one for this process, also while the host is off. */
  path(hostPath: string): string {
    return `/proc/${this.disks!.pid}/root${hostPath}`;
  }

  /** Gives the host new disks, or a snapshot of those of `original`. */
  async create(original?: LabHost): Promise<void> {
    mkdirSync(this.directory, { recursive: true });
    await runOk(`cd ${this.directory}; ${original?.copyScript ?? FORMAT_SCRIPT}`);
    const overlay = (path: string, lower: string) =>
      `mkdir -p work${path}; mount -t overlay -o lowerdir=${quote(lower)},upperdir=system${path},workdir=work${path},index=off overlay ${path}`;
    this.disks = await hold(
      'unshare --mount',
      `cd ${this.directory}; mkdir empty
      exec 3<${quote(process.execPath)} 4<${quote(latestNats.path)}
      ${overlay('/usr/local', this.options.prefix ?? 'empty')}
      ${overlay('/etc', '/etc')}
      mount -c --bind -o ro /proc/self/fd/3 /usr/local/bin/node
      mount -c --bind -o ro /proc/self/fd/4 /usr/local/bin/nats-server
      mount -c --bind ../../names /etc/hosts
      mount -o loop,nobarrier,noinit_itable data.img /var/lib
      ln -sfn /run/extrausers /var/lib/extrausers
      mount -c --bind ../../outside /mnt
      for path in ${SHARED_MOUNTS.join(' ')} ${EMPTY_DIRECTORIES.join(' ')}; do
        mount -c --bind system$path $path
      done`,
    );
    if (this.options.gpus) this.addGpus(this.options.gpus);
  }

  async destroy(): Promise<void> {
    await this.cutPower();
    await stopHolder(this.disks);
  }

  /** Resolves when the unit is started, which is before mesozoo is ready. */
  async boot({ withoutHomes, withoutAccounts, withoutUnit }: BootOptions = {}): Promise<void> {
    if (this.isOn) throw new Error(`${this.name} is already on`);
    this.rootCgroup.create();
    this.processCgroup.create();
    const random = '/proc/sys/kernel/random';
    const newBootId = `cat ${random}/uuid >/run/boot_id; mount --bind /run/boot_id ${random}/boot_id`;
    this.init = await hold(
      `nsenter -t ${this.disks!.pid} --mount unshare --net --uts --ipc --pid --fork --kill-child --mount-proc \
        sh -ec ${quote(`${this.rootCgroup.enterScript}; exec unshare --cgroup "$@"`)} sh`,
      `${this.processCgroup.enterScript}
      ${this.rootCgroup.delegateScript}
      ${this.rootCgroup.mountScript}
      mount -t tmpfs -o mode=755 run /run; mount -t tmpfs shm /dev/shm
      mount -t devpts -o gid=5,mode=620,ptmxmode=666 devpts /dev/pts
      ${this.site.sharesBootId ? '' : newBootId}
      echo ${this.name} >/run/lab-host
      hostname ${this.options.hostname ?? this.name}; ip link set lo up`,
    );
    await this.runOnSwitch(
      `ip link add name to-${this.name} up master switch type veth peer name eth0 netns ${this.init.pid}`,
    );
    await this.configureAddress();
    if (!withoutAccounts) this.startAccounts();
    if (!withoutHomes) await this.mount('/home');
    await this.mount('/srv');
    if (!withoutUnit) await this.startUnit();
  }

  /** Kills all processes at once. Other hosts see no connection close. No written data is lost. */
  async cutPower(): Promise<void> {
    const { init } = this;
    if (init === undefined) return;
    this.init = undefined;
    try {
      await this.runOnSwitch(`ip link delete to-${this.name}`);
    } finally {
      await Promise.all([stopHolder(init), runOk(this.rootCgroup.removeScript)]);
    }
  }

  /** Like `systemctl start mesozoo`. The output is in /var/log/mesozoo.log. */
  async startUnit(): Promise<void> {
    await this.runOk('setsid -f bash /mnt/run-unit.sh >>/var/log/mesozoo.log 2>&1');
  }

  startAccounts(): void {
    mkdirSync(this.accountsDirectory, { recursive: true });
    for (const [name, text] of Object.entries(ACCOUNT_FILES))
      writeFileSync(join(this.accountsDirectory, name), text);
  }

  stopAccounts(): void {
    rmSync(this.accountsDirectory, { recursive: true });
  }

  async mount(path: SharedMount = '/home'): Promise<void> {
    await this.runOk(`set -e
      /usr/bin/python3 -B /mnt/shared-mount.py /mnt/exports${path} ${path} &>>/var/log/mounts.log &
      echo $! >/run${path}.pid
      until grep -q ' ${path} fuse' /proc/mounts; do
        kill -0 $! || { cat /var/log/mounts.log; exit 1; }; sleep 0.1
      done`);
  }

  async hangMount(path: SharedMount = '/home'): Promise<void> {
    await this.runOk(`kill -STOP $(</run${path}.pid)`);
  }

  async releaseMount(path: SharedMount = '/home'): Promise<void> {
    await this.runOk(`kill -CONT $(</run${path}.pid)`);
  }

  /** Fills /var/lib, and takes whatever becomes free later, as a runaway log does. */
  async fillDisk(): Promise<void> {
    await this.runOk(`fill() { fallocate -l 5G /var/lib/filler; cat /dev/zero >>/var/lib/filler.log; }
      exec &>/dev/null; touch /var/lib/filler.log /run/filling; fill
      (flock 3; while [ -e /run/filling ]; do fill; sleep 1; done) 3</run &`);
  }

  async freeDisk(): Promise<void> {
    await this.runOk('rm -f /run/filling; flock /run rm /var/lib/filler /var/lib/filler.log');
  }

  /** Takes effect at once, or at the next boot. The host's name follows. */
  async changeAddress(): Promise<void> {
    this.address = this.site.assignAddress(this.name);
    if (this.isOn) await this.configureAddress();
  }

  /** Drops all of the host's packets, until `reconnect`. */
  async disconnect(): Promise<void> {
    await this.runOnSwitch(`ip link set to-${this.name} nomaster`);
  }

  async reconnect(): Promise<void> {
    await this.runOnSwitch(`ip link set to-${this.name} master switch`);
  }

  /** Runs a bash script in the account's home directory, or in / if that is missing. */
  run(script: string, account: Account = 'root', timeoutMs?: number): Promise<CommandResult> {
    return run(this.formatCommand(script, account), timeoutMs);
  }

  /** Returns the script's stdout. Throws with all of its output if it fails. */
  async runOk(script: string, account: Account = 'root', timeoutMs?: number): Promise<string> {
    const result = await this.run(script, account, timeoutMs);
    return requireSuccess(`${account} on ${this.name}: ${script}`, result);
  }

  /** Returns a script for this machine that runs `script` on the host. */
  formatCommand(script: string, account: Account): string {
    return `${this.processCgroup.enterScript}
      exec nsenter -t ${this.initPid} --net --uts --ipc --mount --pid --cgroup \
      ${formatLogin(account)} bash --norc -c ${quote(`cd 2>/dev/null\n${script}`)}`;
  }

  private get initPid(): string {
    if (this.init === undefined) throw new Error(`${this.name} is off`);
    const { pid } = this.init;
    return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim();
  }

  private get accountsDirectory(): string {
    return `/proc/${this.initPid}/root/run/extrausers`;
  }

  /** The data disk is frozen for its copy. A temporary file may vanish from the other meanwhile. */
  private get copyScript(): string {
    return `cp -a ${this.directory}/system . || cp -au ${this.directory}/system .
      exec 3<${this.path('/var/lib')}; trap 'fsfreeze -u /proc/self/fd/3' EXIT
      fsfreeze -f /proc/self/fd/3; cp ${this.directory}/data.img .`;
  }

  private addGpus(count: number): void {
    const directory = `gpus-${this.name}`;
    const outside = join(this.site.directory, 'outside', directory);
    this.nvidiaSmi = new StandInNvidiaSmi(outside, { gpus: Array(count).fill({}) });
    // The host may not see the checkout.
    const source = new URL('../../support/nvidia/nvidia-smi.pl', import.meta.url);
    copyFileSync(source, join(outside, 'nvidia-smi.pl'));
    writeFileSync(
      this.path('/usr/local/bin/nvidia-smi'),
      `#!/bin/sh\ncd /mnt/${directory} && exec perl nvidia-smi.pl nvidia-smi.state "$@"\n`,
      { mode: 0o755 },
    );
  }

  /** The hardware address follows from the IP address, so that no neighbour has a stale one. */
  private async configureAddress(): Promise<void> {
    const bytes = this.address.split('.').map((each) => Number(each).toString(16));
    await this.runOk(`ip -4 address flush dev eth0 && ip address add ${this.address}/24 dev eth0 &&
      ip link set eth0 address 2:0:${bytes.join(':')} up`);
  }

  private runOnSwitch(command: string): Promise<string> {
    return runOk(`nsenter -t ${this.site.switchPid} --net ${command}`);
  }
}

const FORMAT_SCRIPT = `truncate -s 4G data.img
  mkfs.ext4 -q -m 0 -J size=8 -E lazy_itable_init,lazy_journal_init data.img
  for path in /etc /usr/local/bin ${[...SHARED_MOUNTS, ...EMPTY_DIRECTORIES].join(' ')}; do
    mkdir -p system$path
  done
  cd system; chmod 700 root; chmod 1777 tmp var/tmp
  touch usr/local/bin/node usr/local/bin/nats-server etc/hosts
  tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
  printf '%s\\n' 'passwd: files extrausers' 'group: files extrausers' 'hosts: files' >etc/nsswitch.conf`;
