/**
 * The cluster's processes on this host. Builds their command lines, starts them together and stops
 * them in order.
 */

import { randomBytes } from 'node:crypto';
import type { SessionCredentials } from '#actors/client/contract.ts';
import type { Subscription, Transport } from '#actors/ports/actor.ts';
import type { HostFinding } from '#protocol/cluster/host-report.ts';
import { formatServerName } from '#protocol/cluster/server-names.ts';
import { DEFAULT_DNS_PORT } from '#protocol/services/catalog.ts';
import { getPortShare } from '#runtime/agent/host/host-resources.ts';
import { REQUEUE_TASKS_SIGNAL } from '#runtime/agent/host/shutdown-report.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { silentLog } from '#runtime/basics/silent-log.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { toVariables } from '#runtime/nats/login/address.ts';
import { EventFile } from '#runtime/process/event-file.ts';
import { readSessionFile } from '#runtime/process/session-file.ts';
import { stopProxy } from '#runtime/proxy/control.ts';
import { Child, type ChildExit } from '../children/child.ts';
import { awaitExit } from '../children/instance-shutdown.ts';
import { buildServerCommand, NATS_ENV, SERVER_ENV } from '../children/server-command.ts';
import { cleanUpTasks } from '../children/task-cleanup.ts';
import type { ChildRecord, ClusterRecord } from '../config/data-directory.ts';
import { getHttpPort, listHttpPorts } from '../config/http-ports.ts';
import {
  buildPortArguments,
  checkPorts,
  firstPorts,
  getMemberPorts,
  loopback,
  type MemberHosts,
  type MemberPorts,
} from '../config/member-ports.ts';
import { qualifyId } from '../core/inspection.ts';
import {
  type ChildKind,
  childKinds,
  stopGraceMs,
  type TaskStopPolicy,
} from '../core/stop-policy.ts';
import { NatsConfiguration, type NatsSection } from '../nats/configuration.ts';
import { NatsServers } from '../nats/servers.ts';
import type { ClusterOptions } from './cluster-options.ts';

export const ports = {
  nats: 4222,
  dns: DEFAULT_DNS_PORT,
  zookeeper: firstPorts.client,
  admin: firstPorts.admin as number,
} as const;

/** The longest delay of a timer, in place of none: agents wait for their instances. */
const TIMER_MAX_MS = 2 ** 31 - 1;

export interface ClusterEvents {
  onExit(exit: ChildExit): void;
  /** Called whenever the set of running processes changes. */
  onChange(children: readonly ChildRecord[]): void;
  /** A master's process has exited, and this was its last session, which may still be open. */
  onSessionAbandoned?(session: SessionCredentials): void;
}

export class Cluster {
  /** Undefined with an external NATS server. */
  readonly natsConfiguration: NatsConfiguration | undefined;
  readonly natsUrl: string;
  readonly natsPort: number;
  private readonly natsServers: NatsServers | undefined;
  private readonly options: ClusterOptions;
  private readonly events: ClusterEvents;
  private readonly exits: EventFile;
  private children: { readonly kind: ChildKind; readonly child: Child }[] = [];
  /**
   * The name under which the latest process of each master and agent identifies itself, by child
   * name.
   */
  private readonly processNamesByChild = new Map<string, string>();
  private record: ClusterRecord;
  private hasStarted = false;
  private isStopping = false;
  /** The coords that run on this host. */
  coords: readonly number[];

  constructor(options: ClusterOptions, events: ClusterEvents) {
    this.options = options;
    this.events = events;
    this.exits = new EventFile({
      directory: options.data.path,
      server: formatServerName('supervisor', options.joinedAs),
      clock: systemClock,
      log: silentLog,
    });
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
        stopGraceMs: stopGraceMs.nats,
        addChild: (name, command) => this.add('nats', name, command),
        isRunning: () => this.hasStarted && !this.isStopping,
      });
    }
    for (const member of this.coords) this.addCoord(member);
    for (let number = 1; number <= options.masters; number += 1)
      this.add('master', `master-${number}`, () => this.buildMasterCommand(number));
    for (let number = 1; number <= options.agents; number += 1)
      this.add('agent', `agent-${number}`, () => this.buildAgentCommand(number));
  }

  private add(kind: ChildKind, name: string, command: () => readonly string[]): Child {
    const env = kind === 'nats' ? NATS_ENV : this.buildEnv(kind);
    const prepare = kind === 'nats' ? undefined : this.options.prepareStart;
    const log = this.options.data.logPath(name);
    const onChange = () => this.events.onChange(this.listRunning());
    const onProcessEnded = (cause: string, state: string) => {
      if (kind === 'master') this.reportAbandonedSession(name);
      if (kind !== 'agent') this.recordExit(name, cause, state);
    };
    const child = new Child(
      { name, command: () => [...command(), ...(prepare?.(name) ?? [])], env, log },
      { onExit: this.events.onExit, onChange, onProcessEnded },
      this.options.inspection,
    );
    this.children.push({ kind, child });
    return child;
  }

  private recordExit(name: string, cause: string, state: string): void {
    const { joinedAs } = this.options;
    const chart = { actor: qualifyId(`child.${name}`, joinedAs), state };
    this.exits.record({ kind: 'exited', server: formatServerName(name, joinedAs), cause, chart });
  }

  /** Answers `mz.server.events`. An adopted child is left out: its release may not answer that. */
  serveEvents(transport: Transport): Subscription {
    const listChildren = (kind: 'coord' | 'master') =>
      this.list(kind)
        .filter(({ isAdopted }) => !isAdopted)
        .map(({ name, identity }) => ({
          kind,
          server: formatServerName(name, this.options.joinedAs),
          process: this.processNamesByChild.get(name) ?? name,
          runs: identity !== undefined,
        }));
    return this.exits.serve(transport, DEFAULT_CLUSTER, () => ({
      kind: 'supervisor',
      process: 'supervisor',
      children: [...listChildren('coord'), ...listChildren('master')],
    }));
  }

  /** The id of an adopted master is unknown, so its session is left to expire. */
  private reportAbandonedSession(name: string): void {
    const masterId = this.processNamesByChild.get(name);
    const session = masterId && readSessionFile(this.options.data.resolve(name), masterId);
    if (session) this.events.onSessionAbandoned?.(session);
  }

  private addCoord(member: number): Child {
    return this.add('coord', `coord-${member}`, () => this.buildCoordCommand(member));
  }

  private checkPorts(members: readonly number[]): void {
    checkPorts(members.map((member) => [member, this.getZooKeeperPorts(member)]));
  }

  /**
   * Starts the coords that are new in `present` and stops those that are missing from it; resolves
   * when those have exited. Throws BAD_ARGUMENT if a new coord's ports conflict with another's.
   */
  async reconcileCoords(present: readonly number[]): Promise<void> {
    const previous = this.coords;
    if (previous.join() === present.join()) return;
    this.checkPorts(present);
    this.coords = present;
    for (const member of present) if (!previous.includes(member)) this.addCoord(member).start();
    const leaving = previous
      .filter((member) => !present.includes(member))
      .map((member) => this.child(`coord-${member}`));
    await Promise.all(leaving.map((child) => child.remove(stopGraceMs.coord)));
    this.children = this.children.filter(({ child }) => !leaving.includes(child));
  }

  /** Starts all children at once, or adopts them. Each one waits for its own dependencies. */
  start(running: readonly ChildRecord[] = []): void {
    for (const record of running)
      this.children.find(({ child }) => child.name === record.name)?.child.adopt(record);
    for (const { child } of this.children) child.start();
    this.natsServers?.reloadAdopted();
    this.hasStarted = true;
  }

  /**
   * Replaces a section of the NATS configuration and reloads the local servers. Rejects on a disk
   * error.
   */
  async configureNats(name: string, section: NatsSection): Promise<void> {
    await this.natsServers?.configure(name, section);
  }

  inspectNats(): HostFinding[] {
    return this.natsServers?.inspect() ?? [];
  }

  /** Restarts all children of one kind, one at a time, with fresh arguments. Tasks keep running. */
  async restart(kind: 'master' | 'agent'): Promise<void> {
    for (const child of this.list(kind)) {
      // A change of the host's address or role can ask for a restart before `start` or during
      // `stop`. No child may be started then.
      if (!this.hasStarted || this.isStopping) return;
      await child.stop(stopGraceMs[kind]);
      if (!this.isStopping) child.start();
    }
  }

  /** Returns the address at which a coord serves ZooKeeper clients. */
  getClientAddress(member: number): { readonly host: string; readonly port: number } {
    return { host: this.memberHosts.client, port: this.getZooKeeperPorts(member).client };
  }

  /**
   * Records that these coords have data, so that they are no longer started with the bootstrap
   * options.
   */
  markInitialized(seen: ReadonlySet<number>): void {
    this.record = this.options.data.markInitialized(
      this.record,
      this.record.coords.filter((member) => seen.has(member)),
    );
  }

  /** Whether no coord has ever responded. */
  get isNew(): boolean {
    return this.record.initializedCoords.length === 0;
  }

  get areAllCoordsInitialized(): boolean {
    const { coords, initializedCoords } = this.record;
    return coords.every((each) => initializedCoords.includes(each) || !this.coords.includes(each));
  }

  /**
   * Stops agents, masters, coords and NATS, in this order. `beforeStage` is called before each
   * kind.
   */
  async stop(
    beforeStage: (kind: ChildKind, count: number) => Promise<void> | void,
    tasks: TaskStopPolicy = 'requeueTasks',
  ): Promise<void> {
    this.isStopping = true;
    for (const kind of childKinds) {
      const children = this.children.filter((entry) => entry.kind === kind);
      if (children.length === 0) continue;
      await beforeStage(kind, children.length);
      const requeues = kind === 'agent' && tasks === 'requeueTasks';
      const signal = requeues ? REQUEUE_TASKS_SIGNAL : 'SIGTERM';
      const exited = Promise.all(children.map(({ child }) => child.stop(TIMER_MAX_MS, signal)));
      await awaitExit(this.options.data, exited, stopGraceMs[kind], () => {
        for (const { child } of children) child.signal('SIGKILL');
      });
      // An agent that was down, or that we had to kill, has not stopped its tasks, and tasks
      // outlive their agent. A cleanup agent stops them now, before we stop the masters.
      if (!requeues) continue;
      await cleanUpTasks(
        this.options.data,
        children.map(({ child }) => child.name),
        this.buildEnv('agent'),
      );
    }
    await this.exits.flush();
    if (tasks !== 'keepTasks') await stopProxy(this.options.data.resolve('proxy'));
  }

  /** Kills all children at once with SIGKILL, to simulate a power failure. */
  async crash(): Promise<void> {
    await Promise.all(this.children.map(({ child }) => child.kill()));
    await this.exits.flush();
  }

  list(kind: ChildKind): Child[] {
    return this.children.filter((each) => each.kind === kind).map(({ child }) => child);
  }

  child(name: string): Child {
    const found = this.children.find(({ child }) => child.name === name);
    if (found === undefined) throw new TypeError(`no child named ${name}`);
    return found.child;
  }

  /** The number of children, running or not. */
  get size(): number {
    return this.children.length;
  }

  /** The ports of each coord, in the order of `coords`. */
  get memberPorts(): readonly MemberPorts[] {
    return this.coords.map((member) => this.getZooKeeperPorts(member));
  }

  /** The HTTP ports of masters and agents. */
  get httpPorts(): { readonly masters: readonly number[]; readonly agents: readonly number[] } {
    const { masters, agents, portOffset } = this.options;
    return {
      masters: listHttpPorts('master', masters, portOffset),
      agents: listHttpPorts('agent', agents, portOffset),
    };
  }

  get dnsPort(): number {
    return this.options.dnsPort ?? ports.dns + this.options.portOffset;
  }

  get memberHosts(): MemberHosts {
    return this.options.zooCfg?.hosts ?? loopback;
  }

  listRunning(): readonly ChildRecord[] {
    return this.children.flatMap(({ child }) =>
      child.identity === undefined ? [] : [{ name: child.name, ...child.identity }],
    );
  }

  /** The names under which the running masters and agents identify themselves. */
  get processNames(): readonly string[] {
    return this.listRunning().flatMap(({ name }) => this.processNamesByChild.get(name) ?? []);
  }

  private buildCoordCommand(member: number): readonly string[] {
    const bootstrap = [
      ...['--bootstrap-cluster', this.record.clusterId],
      ...['--bootstrap-members', this.record.coords.join(',')],
    ];
    const natsUrl = this.options.getCoordNatsUrl?.(member) ?? this.natsUrl;
    return this.buildNodeCommand('coord', natsUrl, [
      ...['--member', String(member), '--data', this.options.data.resolve(`coord-${member}`)],
      ...buildPortArguments(this.getZooKeeperPorts(member)),
      ...(this.options.zooCfg === undefined ? [] : ['--zoo-cfg', this.options.zooCfg.path]),
      ...(this.shouldBootstrap(member) ? bootstrap : []),
    ]);
  }

  /**
   * Only the initial coords bootstrap, and only once. A coord that is added later catches up from
   * the others.
   */
  private shouldBootstrap(member: number): boolean {
    return this.record.coords.includes(member) && !this.record.initializedCoords.includes(member);
  }

  private getZooKeeperPorts(member: number): MemberPorts {
    return getMemberPorts(member, this.options.portOffset, this.options.zooCfg);
  }

  private buildMasterCommand(number: number): readonly string[] {
    const id = `master-${number}-${randomBytes(4).toString('hex')}`;
    const port = getHttpPort('master', number, this.options.portOffset);
    this.processNamesByChild.set(`master-${number}`, id);
    const identity = ['--id', id, '--port', String(port)];
    const extraArguments = this.options.getExtraArguments?.('master', port) ?? [];
    const history = ['--history', this.options.data.resolve(`master-${number}`)];
    // Users configure clients with the port of master-1, so it should win the first election. When
    // all masters start together, the others wait until there is a candidate, but at most 5 s, in
    // case master-1 fails to start. A master that restarts later does not wait.
    const defersElection = this.options.prefersFirstMaster && number > 1 && !this.hasStarted;
    const electionDelay = defersElection ? ['--election-delay-seconds', '5'] : [];
    const portGroups = [this.httpPorts, ...this.memberPorts].flatMap(Object.values);
    // A coord's optional ports may be undefined, and the DNS port is 0 if DNS is disabled.
    const reserved = [this.natsPort, this.dnsPort, ...portGroups.flat()].filter(Boolean);
    return this.buildNodeCommand('master', this.natsUrl, [
      ...identity,
      ...history,
      ...electionDelay,
      ...['--reserved-ports', reserved.join()],
      ...extraArguments,
    ]);
  }

  private buildAgentCommand(number: number): readonly string[] {
    const [first, last] = getPortShare(number, this.options.agents);
    const { portOffset, taskPorts, getExtraArguments } = this.options;
    const range = typeof taskPorts === 'string' ? taskPorts : taskPorts?.[number - 1];
    const port = getHttpPort('agent', number, portOffset);
    const command = this.buildNodeCommand('agent', this.natsUrl, [
      ...['--name', `agent-${number}`, '--data', this.options.data.resolve(`agent-${number}`)],
      ...['--port', String(port)],
      ...['--ports', range ?? `${first + portOffset}-${last + portOffset}`],
      ...['--proxy-directory', this.options.data.resolve('proxy')],
      ...['--dns-port', String(this.dnsPort)],
      ...['--agents-per-host', String(this.options.agents), '--agent-number', String(number)],
      ...(getExtraArguments?.('agent', port) ?? []),
    ]);
    // On a host that has joined a cluster, the extra arguments have a second `--name`, the host's
    // id. The last one counts.
    this.processNamesByChild.set(`agent-${number}`, command[command.lastIndexOf('--name') + 1]!);
    return command;
  }

  private buildNodeCommand(
    kind: 'coord' | 'master' | 'agent',
    natsUrl: string,
    args: readonly string[],
  ): string[] {
    const logLevel = this.options.logLevel ?? 'info';
    // An external server's address is in the environment, because it may contain a secret.
    const address = this.options.external ? [] : ['--nats', natsUrl];
    const common = ['--cluster-id', this.record.clusterId, '--log-level', logLevel];
    return [...buildServerCommand(kind), ...address, ...common, ...args];
  }

  private buildEnv(role: 'coord' | 'master' | 'agent'): Readonly<Record<string, string>> {
    const { secrets, serverLogins, external } = this.options;
    const address = external?.servers ?? { url: this.natsUrl, tls: external?.client.tls };
    const env = { ...SERVER_ENV, ...this.options.env, ...toVariables(address) };
    if (secrets === undefined) return env;
    const password = serverLogins?.[role].password ?? secrets[role];
    return {
      ...env,
      // With an external NATS server, all roles may share one login, which `address` has. The
      // process treats the empty value as no password.
      [`MESOZOO_${role.toUpperCase()}_SECRET`]: external?.servers ? '' : password,
      ...(serverLogins && { MESOZOO_NATS_LOGIN: serverLogins[role].user }),
      MESOZOO_SYSTEM_SECRET: secrets.system,
      ...(role === 'coord' && { MESOZOO_COORDS_PER_HOST: String(this.coords.length) }),
    };
  }
}
