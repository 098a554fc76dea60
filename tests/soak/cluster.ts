/** Three hosts, each with a coord, a master, an agent and a small disk, and a spare host for restores. */
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ServiceSummary } from '#protocol/services/service-views.ts';
import { buildArchives, getArchivesDirectory } from '#supervisor/install/archives.ts';
import { latestNats } from '../hosts/latest-nats.ts';
import { type Host, Network } from '../hosts/network.ts';
import { SERVICES } from '../services/stack/example.ts';
import type { ClusterState } from './checks.ts';
import { Journal, PROBED_HOST } from './journal.ts';
import { Stack } from './stack.ts';

export const DISK = '/var/lib';
export const DATA = `${DISK}/mesozoo`;
export const UP = `mesozoo up --detach --no-example --coords 1 --masters 1 --data ${DATA}`;
const INSTALLATION = '/usr/local/lib/mesozoo';
/** Generous: it only catches a cluster that does not recover. */
export const TIMEOUT_MS = 300_000;
/** With the default of 10,000, tasks would reach the history only after two hours. */
const ENV = { MESOZOO_ENDED_TASKS_IN_TREE: '200', MESOZOO_AGENT_REMOVE_SECONDS: '30' };
const NATS_LOGS: Partial<Record<ProcessName, string>> = {
  nats: 'nats',
  'outer-nats': 'nats-outer',
};
const SERVICE = {
  name: 'echo',
  command: `exec node -e 'http.createServer((q, r) => r.end(q.url)).listen(process.env.PORT0)'`,
  count: 3,
  resources: { cpus: 0.1, mem: 128, ports: 1 },
  readinessCheck: { http: { path: '/' } },
  protocol: 'http',
  listen: 8080,
};
/** Matches the command line of each kind of process. */
const PROCESSES = {
  supervisor: /^\S*node .* up /,
  nats: /^\S*nats-server .*nats\.conf/,
  'outer-nats': /^\S*nats-server .*outer\.conf/,
  coord: /^\S*node .*coord\/main/,
  master: /^\S*node .*master\/main/,
  agent: /^\S*node .*agent\/main/,
  proxy: /^\S*node .*proxy\/main/,
};
export type ProcessName = keyof typeof PROCESSES;
export const processNames = Object.keys(PROCESSES) as ProcessName[];

/** Polls until there is no problem. Throws those that remain at the deadline. */
export async function waitFor(listProblems: () => Promise<Iterable<string>> | Iterable<string>) {
  const deadlineMs = performance.now() + TIMEOUT_MS;
  for (;;) {
    const problems = [...(await listProblems())];
    if (problems.length === 0) return;
    if (performance.now() > deadlineMs) throw new Error(`timed out: ${problems.join('; ')}`);
    await pause(1000);
  }
}

/** Returns the host's servers. `memoryMiB` is resident anonymous memory. */
export function listProcesses(host: Host) {
  const pids = readdirSync(host.mountedPath('/proc')).map(Number).filter(Boolean);
  const all = pids.flatMap((pid) => {
    const path = host.mountedPath(`/proc/${pid}`);
    try {
      const command = readFileSync(`${path}/cmdline`, 'utf8').replaceAll('\0', ' ');
      const name = processNames.find((each) => PROCESSES[each].test(command));
      const memory = name && /RssAnon:\s+(\d+)/.exec(readFileSync(`${path}/status`, 'utf8'));
      if (!memory) return [];
      const descriptors = readdirSync(`${path}/fd`).length;
      return { host: host.name, name, pid, memoryMiB: Number(memory[1]) / 1024, descriptors };
    } catch {
      // It has exited meanwhile.
      return [];
    }
  });
  // Between fork and exec, a child looks like its parent.
  return processNames.flatMap((name) => all.find((each) => each.name === name) ?? []);
}

export async function sendSignal(host: Host, signal: string, names: readonly ProcessName[]) {
  const victims = listProcesses(host).filter(({ name }) => names.includes(name));
  await host.runOk(`kill -${signal} ${victims.map(({ pid }) => pid).join(' ')}`);
}

export class SoakCluster {
  readonly network = new Network(0);
  readonly hosts: Host[] = [];
  readonly stack = new Stack(this.network);
  readonly directory: string;
  readonly journal: Journal;
  spare!: Host;
  /** The path of the npm package. */
  private archive!: string;

  /** `directory` receives the journal and the logs. */
  constructor(directory: string) {
    this.directory = directory;
    this.journal = new Journal(directory);
  }

  /** Installs the package on all hosts, joins them, and starts the workloads. */
  async start(): Promise<void> {
    const archives = getArchivesDirectory(this.network.directory);
    this.archive = join(archives, (await buildArchives(archives)).package.digest);
    for (const name of ['a', 'b', 'c']) this.hosts.push(await this.addHost(name));
    this.spare = await this.addHost('spare');
    this.spare.partition();
    const [first, ...others] = this.hosts as [Host, ...Host[]];
    await this.up(first);
    for (const host of others) {
      const { token } = JSON.parse(
        await first.runOk('mesozoo host invite --coord --master --json'),
      );
      await host.runOk(`mesozoo join ${token} --data ${DATA}`);
    }
    writeFileSync(first.path('/home/echo.json'), JSON.stringify(SERVICE));
    await first.runOk(
      'mesozoo service apply echo.json && mesozoo zk create /writes && mesozoo zk create /padding',
    );
    await this.stack.deploy(first);
    for (const host of this.hosts)
      await host.runOk(
        `exec >${this.directory}/client-${host.name}.log 2>&1
        node ${import.meta.dirname}/client.ts ${this.directory} ${2180 + this.getCoordNumber(host)} &`,
      );
  }

  async up(host: Host): Promise<void> {
    await host.runOk(host === this.hosts[0] ? UP : `mesozoo up --detach --data ${DATA}`);
  }

  getCoordNumber(host: Host): number {
    return host === this.spare ? 1 : this.hosts.indexOf(host) + 1;
  }

  async findLeader(role: 'coord' | 'master'): Promise<Host | undefined> {
    const { out } = await this.hosts[0]!.run('mesozoo status');
    return this.hosts.find((host) =>
      out.match(
        role === 'coord' ? `\n${this.getCoordNumber(host)} +leading` : `leading +${host.address}:`,
      ),
    );
  }

  /** Returns nothing if the cluster and all services are healthy, and every host has a master. */
  async listHealthProblems(): Promise<string[]> {
    const { code, out, all } = await this.hosts[0]!.run('mesozoo status --json');
    if (code !== 0) return [`mesozoo status exits with ${code}: ${all.replace(out, '')}`];
    const status: { masters: unknown[]; services?: ServiceSummary[] } = JSON.parse(out);
    if (status.masters.length !== this.hosts.length)
      return [`${status.masters.length} masters run`];
    return [SERVICE.name, ...SERVICES].flatMap((name) => {
      const state = status.services?.find((each) => each.name === name)?.state ?? 'not listed';
      return state === 'healthy' ? [] : `the service ${name} is ${state}`;
    });
  }

  async readState(host: Host): Promise<ClusterState> {
    const port = 2180 + this.getCoordNumber(host);
    return JSON.parse(await host.runOk(`node ${import.meta.dirname}/read-state.ts ${port}`));
  }

  async sample(): Promise<void> {
    for (const host of this.hosts) {
      for (const each of listProcesses(host))
        this.journal.append('process', { ...each, liveMiB: await this.readLiveMiB(host, each) });
      const { out } = await host.run(
        `cd ${DATA} && du -sk coord-*/ master-*/ agent-*/ logs releases`,
      );
      for (const [, kiB, name] of out.matchAll(/^(\d+)\s+([a-z]+)/gm))
        this.journal.append('disk', { host: host.name, name: name!, diskMiB: Number(kiB) / 1024 });
    }
  }

  async saveLogs(name: string): Promise<void> {
    for (const host of this.network.hosts)
      if (existsSync(host.mountedPath(DATA)))
        await host.run(`tar -czf ${this.directory}/logs-${name}-${host.name}.tgz -C ${DATA} logs`);
    for (const service of SERVICES)
      await this.hosts[0]?.run(
        `for command in status 'logs --tail 300' 'logs --previous'; do mesozoo service $command ${service}
        done >${this.directory}/logs-${name}-${service}.txt 2>&1`,
      );
  }

  /** Returns what survived the last full garbage collection, if that is known. */
  private async readLiveMiB(host: Host, { name, pid }: { name: ProcessName; pid: number }) {
    if (host.name !== PROBED_HOST) return undefined;
    const log = NATS_LOGS[name];
    // Go's trace has the heap as START->END->LIVE MB.
    const { out } = await host.run(
      log === undefined
        ? `cat $SOAK_LIVE_DIRECTORY/${pid}`
        : `grep -aoP '>\\K\\d+(?= MB,)' ${DATA}/logs/${log}.log | tail -1`,
    );
    return out.trim() === '' ? undefined : Number(out);
  }

  private async addHost(name: string): Promise<Host> {
    const probes = {
      NODE_OPTIONS: `--require ${import.meta.dirname}/memory-probe.cjs`,
      SOAK_LIVE_DIRECTORY: join(this.network.directory, 'live'),
      GODEBUG: 'gctrace=1',
    };
    mkdirSync(probes.SOAK_LIVE_DIRECTORY, { recursive: true });
    const host = await this.network.add(name, { ...ENV, ...(name === PROBED_HOST && probes) });
    symlinkSync(process.execPath, host.path('/usr/local/bin/node'));
    // A host has no route to a package mirror. It may also not see the real host's /usr/local.
    copyFileSync(latestNats.path, host.path('/usr/local/bin/nats-server'));
    await host.runOk(`set -e
      truncate -s 2G disk; mkfs.ext4 -q -m 0 -i 4096 disk; mount -o loop disk ${DISK}
      mkdir -p ${INSTALLATION}; tar -xzf ${this.archive} --strip-components 1 -C ${INSTALLATION}
      ln -s ${INSTALLATION}/cli/mesozoo /usr/local/bin`);
    return host;
  }
}
