/** The drill's cluster, as the people see it who use whichever hosts are sound. */
import type { AssessedStatus } from '#cli/core/cluster-status.ts';
import type { SeededRandom } from '#simulation/core/random.ts';
import type { CommandResult } from '../../network.ts';
import type { Account } from '../accounts.ts';
import type { LabHost } from '../host.ts';
import type { Lab } from '../lab.ts';
import { quote, requireSuccess } from '../shell.ts';
import { waitFor } from './timeline.ts';

/** Each has a coord and a master. */
export const SERVERS = ['head', 'n1', 'n2'];
export const GPU_HOST = 'gpu1';
export const HOSTS = [...SERVERS, GPU_HOST];
/** Beside the services, each host has room for three jobs, and any three hosts for twelve at most. */
export const CPUS_PER_HOST = 4;
/** `status` keeps this problem for some minutes after the copy has gone. */
export const REFUSED_COPY = /its copy on .* was refused/;
const SERVICES = [
  { name: 'wiki', owner: 'root', count: 2, listen: 8700 },
  { name: 'board', owner: 'ada', count: 1, listen: 8701 },
] as const;

export class DrillCluster {
  readonly lab: Lab;
  /** Where colleagues log in by their account. */
  loginHosts: readonly string[] = HOSTS;
  private readonly random: SeededRandom;
  private readonly avoided = new Set<string>();
  /** Settles when all commands that were started on a host have ended. */
  private readonly commands = new Map<string, Promise<unknown>>();

  constructor(lab: Lab, random: SeededRandom) {
    this.lab = lab;
    this.random = random;
  }

  async start(): Promise<void> {
    const { lab } = this;
    await lab.startCluster();
    for (const name of SERVERS.slice(1))
      await lab.join(await lab.addHost(name), '--coord --master');
    await lab.join(await lab.addHost(GPU_HOST, { gpus: 2 }), '--trust-accounts');
    await this.waitUntilHealthy();
    await this.deployServices();
  }

  async deployServices(): Promise<void> {
    const head = this.getHost('head');
    const deployments = SERVICES.map(({ owner, ...fields }) => {
      const service = {
        ...fields,
        command: `echo ${fields.name} >index.html && exec python3 -m http.server $PORT0 2>/dev/null`,
        resources: { cpus: 0.1, mem: 64, ports: 1 },
        readinessCheck: { http: { path: '/' } },
      };
      return head.runOk(`mesozoo service apply - <<<${quote(JSON.stringify(service))}`, owner);
    });
    await Promise.all(deployments);
  }

  getHost(name: string): LabHost {
    return this.lab.hosts.find((host) => host.name === name)!;
  }

  pickSoundHost(names: readonly string[]): string {
    return this.random.pick(names.filter((name) => !this.avoided.has(name)));
  }

  /** Sends no more commands to the host, and resolves when its last one has ended. */
  async avoid(name: string): Promise<void> {
    this.avoided.add(name);
    await this.commands.get(name);
  }

  useAgain(name: string): void {
    this.avoided.delete(name);
  }

  /** Root is an operator only on the servers. */
  async run(script: string, account: Account = 'root'): Promise<CommandResult & { host: string }> {
    const host = this.pickSoundHost(account === 'root' ? SERVERS : this.loginHosts);
    const result = this.getHost(host).run(script, account);
    this.commands.set(host, Promise.all([this.commands.get(host), result]));
    return { ...(await result), host };
  }

  async runOk(script: string): Promise<string> {
    const result = await this.run(script);
    return requireSuccess(`root on ${result.host}: ${script}`, result);
  }

  /** `problems` has the messages of `mesozoo status` except warnings, or its error. */
  async readStatus(): Promise<Partial<AssessedStatus> & { problems: string[] }> {
    const { out, all } = await this.run('mesozoo status --json');
    const status: Partial<AssessedStatus> = JSON.parse(out || '{}');
    const failures = status.health?.problems.filter(({ severity }) => severity !== 'warning');
    return { ...status, problems: failures?.map(({ message }) => message) ?? [all] };
  }

  /** Other hosts may have faults meanwhile. */
  waitUntilRecovered(name: string, needsAllServers: boolean): Promise<void> {
    return waitFor(`${name} has recovered`, async () => {
      const status = await this.readStatus();
      const agent = status.state?.agents.find(({ hostname }) => hostname === name);
      return [
        ...status.problems.filter(
          (message) => namesHost(message, name) && !REFUSED_COPY.test(message),
        ),
        ...(agent?.state === 'active' ? [] : [`its agent is ${agent?.state ?? 'not listed'}`]),
        ...(needsAllServers ? listMissingServers(status) : []),
      ];
    });
  }

  waitUntilHealthy(): Promise<void> {
    return waitFor('the cluster is healthy', async () => {
      const status = await this.readStatus();
      const problems = status.problems.filter((message) => !REFUSED_COPY.test(message));
      return [...problems, ...listMissingServers(status)];
    });
  }

  async waitForServices(hosts = HOSTS): Promise<void> {
    for (const { name, listen } of SERVICES)
      for (const host of hosts)
        await waitFor(`${name} answers on ${host}`, async () => {
          const { all } = await this.getHost(host).run(`curl -sS -m 10 127.0.0.1:${listen}`);
          return all === `${name}\n` ? [] : [all];
        });
  }
}

export const namesHost = (message: string, name: string) =>
  new RegExp(`\\b${name}\\b`).test(message);

function listMissingServers({ coords = [], masters = [] }: Partial<AssessedStatus>): string[] {
  const counts = {
    'coords vote': coords.filter(
      ({ id, isServing, members }) =>
        isServing && members.includes(id) && members.length === SERVERS.length,
    ).length,
    'hosts have a master': new Set(masters.map(({ hostname }) => hostname)).size,
  };
  return Object.entries(counts)
    .filter(([, count]) => count !== SERVERS.length)
    .map(([what, count]) => `${count} ${what}`);
}
