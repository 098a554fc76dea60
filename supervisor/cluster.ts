/** All the parts of one cluster on this machine, started together and stopped in order. */
import { randomBytes } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { portShare } from '../runtime/agent/host/machine-resources.ts';
import { END_TASKS_SIGNAL, REQUEUE_TASKS_SIGNAL } from '../runtime/agent/host/stop-note.ts';
import { Part, type PartDeath } from './children/part.ts';
import { SERVER_ENV, serverCommand } from './children/server-command.ts';
import { endLeftTasks } from './children/task-cleanup.ts';
import type { ClusterRecord, DataDirectory, PartRecord, Secrets } from './config/data-directory.ts';
import {
  checkPorts,
  firstPorts,
  loopback,
  type MemberHosts,
  type MemberPorts,
  memberPorts,
  portArguments,
} from './config/member-ports.ts';
import { pagePort, pagePorts } from './config/page-ports.ts';
import type { ZooCfgFile } from './config/zoo-cfg-file.ts';
import { NatsConfiguration, type NatsSection } from './nats/configuration.ts';
import type { NatsServer } from './nats/nats-server.ts';
import { NatsServers } from './nats/servers.ts';

export const ports = {
  nats: 4222,
  zookeeper: firstPorts.client,
  admin: firstPorts.admin as number,
} as const;

/** How long a part may take to stop before it is killed. Agents end tasks first, each with its grace. */
export const stopGraceMs = { agent: 15_000, master: 5_000, coord: 5_000, nats: 3_000 } as const;
export type PartKind = keyof typeof stopGraceMs;
/** In the order in which they stop. */
export const partKinds: readonly PartKind[] = ['agent', 'master', 'coord', 'nats'];

/** Tasks that go on are found by the next agent process. */
export type TasksAtStop = keyof typeof agentSignals;
const agentSignals = {
  tasksGoOn: 'SIGTERM',
  tasksEnd: END_TASKS_SIGNAL,
  tasksStartAgain: REQUEUE_TASKS_SIGNAL,
} as const;
/** A supervisor stops, and leaves the tasks running: for an upgrade. */
export const KEEP_TASKS_SIGNAL = 'SIGQUIT';

export interface ClusterOptions {
  readonly data: DataDirectory;
  readonly record: ClusterRecord;
  /** Those that run, where these are not the ones that founded the cluster. */
  readonly coords?: readonly number[];
  /** None on a machine that runs only an agent: `env` has what stands for them. */
  readonly secrets: Secrets | undefined;
  readonly masters: number;
  /** In the first election: people give their clients its port, and not every client follows a redirect. */
  readonly prefersFirstMaster?: boolean;
  readonly agents: number;
  readonly portOffset: number;
  /** Instead of the usual port with the offset. */
  readonly natsPort?: number;
  /** Of every agent, instead of a share of the usual ones: `31000-32000`. */
  readonly taskPorts?: string | undefined;
  /** A server of ours, or the address of somebody else's. */
  readonly nats: { readonly server: NatsServer } | { readonly url: string };
  /** By which address a coord reaches NATS, where it is not everybody's. */
  readonly natsUrlOfCoord?: (member: number) => string;
  /** Without it the coords are generous to ZooKeeper's clients. */
  readonly zooCfg?: ZooCfgFile;
  /** Asked for at each start of one, with its HTTP port; they overrule the usual ones. */
  readonly argumentsOf?: (kind: 'master' | 'agent', port: number) => readonly string[];
  readonly logLevel?: string;
  /** For the processes of ours, not for nats-server. */
  readonly env?: Readonly<Record<string, string>>;
}

export interface ClusterEvents {
  died(death: PartDeath): void;
  /** Which processes run has changed: for the record of them. */
  changed(parts: readonly PartRecord[]): void;
}

const NATS_ENV = {
  // On few processors its threads wake each other more than they do, and take them from whom it serves.
  GOMAXPROCS: String(Math.max(1, Math.floor(availableParallelism() / 2))),
  // Its heap is so small that under load half of its work was to collect it, every 4 MB. As in docker-compose.yml.
  GOGC: '400',
};

export class Cluster {
  /** Undefined where the server is somebody else's. */
  readonly natsConfiguration: NatsConfiguration | undefined;
  readonly natsUrl: string;
  readonly natsPort: number;
  private readonly natsServers: NatsServers | undefined;
  private readonly options: ClusterOptions;
  private readonly events: ClusterEvents;
  private parts: { readonly kind: PartKind; readonly part: Part }[] = [];
  /** By the name of the part: what the process of a master or an agent that was started last calls itself. */
  private readonly ownNames = new Map<string, string>();
  private record: ClusterRecord;
  private hasStarted = false;
  private isStopping = false;
  /** Those that run here. */
  coords: readonly number[];

  constructor(options: ClusterOptions, events: ClusterEvents) {
    this.options = options;
    this.events = events;
    this.record = options.record;
    this.coords = options.coords ?? options.record.coords;
    this.natsPort = options.natsPort ?? ports.nats + options.portOffset;
    this.natsUrl = 'url' in options.nats ? options.nats.url : `nats://127.0.0.1:${this.natsPort}`;
    this.checkPorts(this.coords);
    if ('server' in options.nats) {
      const { server } = options.nats;
      this.natsConfiguration = new NatsConfiguration(options.data, options.secrets);
      this.natsServers = new NatsServers({
        server,
        configuration: this.natsConfiguration,
        port: this.natsPort,
        name: `nats-${options.record.clusterId}`,
        stopGraceMs: stopGraceMs.nats,
        addPart: (name, command) => this.add('nats', name, command, NATS_ENV),
        isOn: () => this.hasStarted && !this.isStopping,
      });
    }
    for (const member of this.coords) this.addCoord(member);
    for (let number = 1; number <= options.masters; number += 1)
      this.add('master', `master-${number}`, () => this.masterCommand(number), this.env('master'));
    for (let number = 1; number <= options.agents; number += 1)
      this.add('agent', `agent-${number}`, () => this.agentCommand(number), this.env('agent'));
  }

  private add(
    kind: PartKind,
    name: string,
    command: () => readonly string[],
    env: Readonly<Record<string, string>>,
  ): Part {
    const log = this.options.data.logOf(name);
    const changed = () => this.events.changed(this.running());
    const part = new Part({ name, command, env, log }, { died: this.events.died, changed });
    this.parts.push({ kind, part });
    return part;
  }

  private addCoord(member: number): Part {
    return this.add('coord', `coord-${member}`, () => this.coordCommand(member), this.env('coord'));
  }

  private checkPorts(members: readonly number[]): void {
    checkPorts(members.map((member) => [member, this.zooKeeperPorts(member)]));
  }

  /**
   * Starts those that are new, and stops those that are there no more; resolves when these are gone. Throws BAD_ARGUMENT
   * where a new one would want a port of another.
   */
  async followCoords(present: readonly number[]): Promise<void> {
    const former = this.coords;
    if (former.join() === present.join()) return;
    this.checkPorts(present);
    this.coords = present;
    for (const member of present) if (!former.includes(member)) this.addCoord(member).start();
    const leaving = former
      .filter((member) => !present.includes(member))
      .map((member) => this.part(`coord-${member}`));
    await Promise.all(leaving.map((part) => part.stop(stopGraceMs.coord)));
    this.parts = this.parts.filter(({ part }) => !leaving.includes(part));
  }

  /** All at once: each waits by itself for what it needs. */
  start(): void {
    for (const { part } of this.parts) part.start();
    this.hasStarted = true;
  }

  /** Replaces a section of the configuration of our own servers, and has it read. Rejects with what the disk throws. */
  async configureNats(name: string, section: NatsSection): Promise<void> {
    await this.natsServers?.configure(name, section);
  }

  /** One after the other, with the arguments of now. Tasks go on. */
  async restart(kind: 'master' | 'agent'): Promise<void> {
    for (const { part } of this.parts.filter((each) => each.kind === kind)) {
      if (!this.hasStarted || this.isStopping) return;
      await part.stop(stopGraceMs[kind]);
      if (!this.isStopping) part.start();
    }
  }

  /** Where clients of ZooKeeper reach the coord of this number. */
  clientsOf(member: number): { readonly host: string; readonly port: number } {
    return { host: this.memberHosts.client, port: this.zooKeeperPorts(member).client };
  }

  /** From now on these coords are not told to create the cluster. */
  markBegun(seen: ReadonlySet<number>): void {
    this.record = this.options.data.markBegun(
      this.record,
      this.record.coords.filter((member) => seen.has(member)),
    );
  }

  get allCoordsBegan(): boolean {
    const { coords, begunCoords } = this.record;
    return coords.every((each) => begunCoords.includes(each) || !this.coords.includes(each));
  }

  /** Agents with their tasks or without, masters, coords, NATS. `before` is told what comes next. */
  async stop(
    before: (kind: PartKind, count: number) => Promise<void> | void,
    tasks: TasksAtStop = 'tasksEnd',
  ): Promise<void> {
    this.isStopping = true;
    for (const kind of partKinds) {
      const parts = this.parts.filter((entry) => entry.kind === kind);
      if (parts.length === 0) continue;
      await before(kind, parts.length);
      const signal = kind === 'agent' ? agentSignals[tasks] : 'SIGTERM';
      await Promise.all(parts.map(({ part }) => part.stop(stopGraceMs[kind], signal)));
      if (signal !== END_TASKS_SIGNAL) continue;
      const env = { ...this.env('agent'), MESOZOO_NATS: this.natsUrl };
      await endLeftTasks(
        this.options.data,
        parts.map(({ part }) => part.name),
        env,
      );
    }
  }

  /** All at once with SIGKILL, as when the machine loses its power. */
  async crash(): Promise<void> {
    await Promise.all(this.parts.map(({ part }) => part.kill()));
  }

  part(name: string): Part {
    const found = this.parts.find(({ part }) => part.name === name);
    if (found === undefined) throw new TypeError(`no part ${name}`);
    return found.part;
  }

  /** How many processes there are to be. */
  get size(): number {
    return this.parts.length;
  }

  /** Of each coord, in the order of their numbers. */
  get memberPorts(): readonly MemberPorts[] {
    return this.coords.map((member) => this.zooKeeperPorts(member));
  }

  /** Where masters and agents listen for HTTP. */
  get pagePorts(): { readonly masters: readonly number[]; readonly agents: readonly number[] } {
    const { masters, agents, portOffset } = this.options;
    return {
      masters: pagePorts('master', masters, portOffset),
      agents: pagePorts('agent', agents, portOffset),
    };
  }

  get memberHosts(): MemberHosts {
    return this.options.zooCfg?.hosts ?? loopback;
  }

  running(): readonly PartRecord[] {
    return this.parts.flatMap(({ part }) =>
      part.running === undefined ? [] : [{ name: part.name, ...part.running }],
    );
  }

  /** Of the masters and agents that run, as they call themselves. */
  get processNames(): readonly string[] {
    return this.running().flatMap(({ name }) => this.ownNames.get(name) ?? []);
  }

  private coordCommand(member: number): readonly string[] {
    const bootstrap = [
      ...['--bootstrap-cluster', this.record.clusterId],
      ...['--bootstrap-members', this.record.coords.join(',')],
    ];
    const natsUrl = this.options.natsUrlOfCoord?.(member) ?? this.natsUrl;
    return this.nodeCommand('coord', natsUrl, [
      ...['--member', String(member), '--data', this.options.data.of(`coord-${member}`)],
      ...portArguments(this.zooKeeperPorts(member)),
      ...(this.options.zooCfg === undefined ? [] : ['--zoo-cfg', this.options.zooCfg.path]),
      ...(this.founds(member) ? bootstrap : []),
    ]);
  }

  /** One that joins learns what there is. */
  private founds(member: number): boolean {
    return this.record.coords.includes(member) && !this.record.begunCoords.includes(member);
  }

  private zooKeeperPorts(member: number): MemberPorts {
    return memberPorts(member, this.options.portOffset, this.options.zooCfg);
  }

  private masterCommand(number: number): readonly string[] {
    const id = `master-${number}-${randomBytes(4).toString('hex')}`;
    const port = pagePort('master', number, this.options.portOffset);
    this.ownNames.set(`master-${number}`, id);
    const identity = ['--id', id, '--port', String(port)];
    const more = this.options.argumentsOf?.('master', port) ?? [];
    const history = ['--history', this.options.data.of(`master-${number}`)];
    const standsBack = this.options.prefersFirstMaster && number > 1 && !this.hasStarted;
    const order = standsBack ? ['--stand-back-seconds', '5'] : [];
    return this.nodeCommand('master', this.natsUrl, [...identity, ...history, ...order, ...more]);
  }

  private agentCommand(number: number): readonly string[] {
    const [first, last] = portShare(number, this.options.agents);
    const { portOffset, taskPorts, argumentsOf } = this.options;
    const port = pagePort('agent', number, portOffset);
    const command = this.nodeCommand('agent', this.natsUrl, [
      ...['--name', `agent-${number}`, '--data', this.options.data.of(`agent-${number}`)],
      ...['--port', String(port)],
      ...['--ports', taskPorts ?? `${first + portOffset}-${last + portOffset}`],
      ...['--agents-on-machine', String(this.options.agents), '--agent-number', String(number)],
      ...(argumentsOf?.('agent', port) ?? []),
    ]);
    this.ownNames.set(`agent-${number}`, command[command.lastIndexOf('--name') + 1]!);
    return command;
  }

  private nodeCommand(
    kind: 'coord' | 'master' | 'agent',
    natsUrl: string,
    args: readonly string[],
  ): string[] {
    const logLevel = this.options.logLevel ?? 'info';
    const common = ['--nats', natsUrl, '--log-level', logLevel];
    return [...serverCommand(kind), ...common, ...args];
  }

  private env(role: 'coord' | 'master' | 'agent'): Readonly<Record<string, string>> {
    const { secrets } = this.options;
    const env = { ...SERVER_ENV, ...this.options.env };
    if (secrets === undefined) return env;
    return {
      ...env,
      [`MESOZOO_${role.toUpperCase()}_SECRET`]: secrets[role],
      MESOZOO_SYSTEM_SECRET: secrets.system,
    };
  }
}
