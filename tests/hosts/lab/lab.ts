/** Hosts with shared accounts and homes, made of namespaces. See README.md. */
import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { packCheckout } from '#tests/operations/upgrade/release.ts';
import { ensureLatestNats } from '../latest-nats.ts';
import { stopHolder } from '../network.ts';
import { GROUP_ID, USER_IDS } from './accounts.ts';
import { Cgroup } from './cgroups.ts';
import { DATA, type HostOptions, LabHost, type Site } from './host.ts';
import { installOnce } from './packages.ts';
import { hold, quote, run, runOk } from './shell.ts';

/** About as many of a lab's processes want a cpu at once. */
const BUSY_PROCESSES = 8;
export interface LabOptions {
  /** The npm package to install. Default: that of this checkout. */
  readonly packageFile?: string | undefined;
  /** All hosts and boots have this machine's boot id, as containers do. */
  readonly sharesBootId?: boolean | undefined;
  /** What the agents of `startCluster` and `join` offer. Default: all cpus of this machine. */
  readonly cpusPerHost?: number;
}

export class Lab implements Site {
  readonly directory = mkdtempSync(join(tmpdir(), 'mesozoo-lab-'));
  readonly cgroupPath = basename(this.directory);
  /** Every host has this directory as /mnt, whatever its faults. The homes are in exports/home. */
  readonly outside = join(this.directory, 'outside');
  readonly hosts: LabHost[] = [];
  readonly sharesBootId: boolean;
  private readonly prefix: string;
  /** Precedes `up` and `join`, whose unit keeps the variables. */
  private readonly exportScript: string;
  private readonly addresses = new Map<string, readonly string[]>();
  private addressCount = 0;
  /** Has the switch, and removes the lab's cgroups and files, also if this process is killed. */
  private holder: ChildProcess | undefined;

  /** Returns a lab without hosts. */
  static async open({ packageFile, ...options }: LabOptions = {}): Promise<Lab> {
    await ensureLatestNats();
    const lab = new Lab(await installOnce(packageFile ?? (await packCheckout())), options);
    await lab.create();
    return lab;
  }

  private constructor(prefix: string, { sharesBootId = false, cpusPerHost }: LabOptions) {
    this.prefix = prefix;
    this.sharesBootId = sharesBootId;
    this.exportScript = cpusPerHost === undefined ? '' : `export MESOZOO_CPUS=${cpusPerHost}; `;
  }

  get switchPid(): number {
    return this.holder!.pid!;
  }

  /** Boots a host that has only Node and nats-server. `name` has at most 12 characters. */
  async addHost(name: string, options: HostOptions = {}): Promise<LabHost> {
    const host = await this.createHost(name, options);
    await host.boot();
    return host;
  }

  /** Boots a host on which `npm install -g` has installed the package. */
  addInstalledHost(name: string, options: HostOptions = {}): Promise<LabHost> {
    return this.addHost(name, { ...options, prefix: this.prefix });
  }

  /** Adds the host `head`, and starts a cluster there. */
  async startCluster(upOptions = ''): Promise<LabHost> {
    const head = await this.addInstalledHost('head');
    await head.runOk(`${this.exportScript}mesozoo up --at-boot --no-example ${upOptions}`);
    return head;
  }

  /** Runs a join command of the first host on `host`. */
  async join(host: LabHost, inviteOptions = '', joinOptions = ''): Promise<void> {
    const command = await this.hosts[0]!.runOk(`mesozoo host invite ${inviteOptions}`);
    await host.runOk(`${this.exportScript}${command} --at-boot ${joinOptions}`);
  }

  /** Returns a host that is off, with a snapshot of the disks of `original`, and a new address. */
  copyHost(original: LabHost, name: string, hostname = original.name): Promise<LabHost> {
    return this.createHost(name, { ...original.options, hostname }, original);
  }

  assignAddress(name: string): string {
    this.addressCount += 1;
    const address = `10.19.0.${this.addressCount}`;
    this.pointName(name, [{ address }]);
    return address;
  }

  /** From now on, `name` resolves to the present addresses of these hosts, on every host. */
  pointName(name: string, hosts: readonly Pick<LabHost, 'address'>[]): void {
    this.addresses.set(
      name,
      hosts.map(({ address }) => address),
    );
    const lines = [...this.addresses].flatMap(([host, all]) => all.map((at) => `${at} ${host}\n`));
    const path = join(this.directory, 'names');
    // The file is overwritten in place and never shrinks, so no lookup finds it empty.
    const text = `127.0.0.1 localhost\n${lines.join('')}`.padEnd(statSync(path).size, '\n');
    writeFileSync(path, text, { flag: 'r+' });
  }

  /** Copies each host's logs, as far as it has any, to a subdirectory of `directory`. */
  async saveLogs(directory: string): Promise<void> {
    for (const host of this.hosts) {
      const target = quote(join(directory, host.name));
      await run(
        `mkdir -p ${target}; cp -r ${host.path(DATA)}/logs/. ${host.path('/var/log')}/. ${target}`,
      );
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.destroy()));
    await stopHolder(this.holder);
  }

  private async create(): Promise<void> {
    const cgroup = new Cgroup(this.cgroupPath);
    const remove = `rm -rf ${this.directory}`;
    this.holder = await hold(
      'unshare --net',
      'ip link add switch up type bridge',
      // The copy of a disk may still be writing.
      `${cgroup.removeScript}; ${remove} || { sleep 10; ${remove}; }`,
    );
    cgroup.create();
    cgroup.setCpuWeight(BUSY_PROCESSES);
    const homes = Object.entries(USER_IDS).map(
      ([name, uid]) => `install -d -m 700 -o ${uid} -g ${GROUP_ID} exports/home/${name}`,
    );
    await runOk(`${cgroup.delegateScript}
      cd ${this.directory}; touch names; mkdir -m 1777 outside; cd outside
      cp ${quote(import.meta.dirname)}/{run-unit.sh,shared-mount.py} .
      ${homes.join('\n')}
      mkdir -m 1777 exports/srv`);
  }

  private async createHost(name: string, options: HostOptions, original?: LabHost) {
    const host = new LabHost(this, name, options);
    this.hosts.push(host);
    await host.create(original);
    return host;
  }
}
