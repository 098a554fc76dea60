/**
 * The supervisor's side of being one of several machines. A machine that is alone pays a subscription for it: the rest is
 * loaded with the first request about machines.
 */
import { isIP } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import type { Delivery, Transport } from '../../actors/ports/actor.ts';
import type { Terminal } from '../../cli/up/terminal.ts';
import type {
  MachineReplies,
  MachineRequest,
  MachineRequestName,
} from '../../protocol/cluster/machine-api.ts';
import { decode, encode } from '../../protocol/core/codec.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { queues, subjectsOf } from '../../protocol/nats/subjects.ts';
import { connectionOver } from '../../runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '../../runtime/nats/cluster-name.ts';
import type { Cluster } from '../cluster.ts';
import type { DataDirectory, Secrets } from '../config/data-directory.ts';
import type { UpOptions } from '../config/options.ts';
import type { NatsServer } from '../nats/nats-server.ts';
import type { TreeSession } from '../nats/tree-session.ts';
import { renewContext } from './context.ts';
import type { Standing } from './join/door-api.ts';
import { type Enrolment, readEnrolment, tlsPathsOf, writeEnrolment } from './join/enrolment.ts';
import type { Doors } from './join/standing.ts';
import type { Keeper } from './keeper.ts';
import { hostAndPort, listenHostOf, natsUrlOf } from './ports.ts';
import { markLeft } from './registry/left.ts';
import { isAgentOf } from './registry/roster.ts';
import type { Routes } from './routes.ts';

const LOOK_MS = 100;
/** After that it is said what is missing. */
const PATIENCE_MS = 10_000;

const noMachines: MachineReplies['list'] = { machines: [], invitations: 0 };

export class ThisMachine {
  /** Resolves when the cluster has taken this machine out. */
  readonly whenLeft: Promise<void>;
  private readonly options: UpOptions;
  private readonly data: DataDirectory;
  private readonly terminal: Terminal;
  private readonly stopping = new AbortController();
  private enrolment: Enrolment | undefined;
  private left!: () => void;
  private hasLeft = false;
  private hasHeardOfLeaving = false;
  private cluster: Cluster | undefined;
  private server: NatsServer | undefined;
  private secrets: Secrets | undefined;
  private keeper: Promise<Keeper> | undefined;
  private routes: Routes | undefined;
  private doors: Promise<Doors> | undefined;
  private isListening = false;

  constructor(options: UpOptions, data: DataDirectory, terminal: Terminal) {
    this.options = options;
    this.data = data;
    this.terminal = terminal;
    this.whenLeft = new Promise((resolve) => {
      this.left = resolve;
    });
  }

  /** Once the data directory is ours. Throws WRONG_DATA_DIRECTORY. */
  open(): void {
    this.enrolment = readEnrolment(this.data);
    const joined = this.enrolment?.joined;
    if (joined !== undefined) this.data.adoptCluster(joined.clusterId, joined.coords);
  }

  /** Where it has joined a cluster that another has begun. */
  get joinedAs() {
    const { enrolment, natsUrl } = this;
    return enrolment?.joined && { name: enrolment.name, isAgentOnly: natsUrl !== undefined };
  }

  /** Of the cluster's servers, on a machine that runs only an agent. */
  get natsUrl(): string | undefined {
    return this.enrolment?.machineSecret && natsUrlOf(this.enrolment.servers);
  }

  isOwnAgent(agentId: string): boolean {
    const { enrolment } = this;
    return enrolment === undefined || isAgentOf(enrolment, !enrolment.joined, agentId);
  }

  /**
   * Asked for at each start of one. Its HTTP `port` is opened when others need it: agents fetch the files of tasks from each
   * other, and a master sends the clients of Mesos to the one that leads.
   */
  argumentsOf(kind: 'master' | 'agent', port: number): readonly string[] {
    const { enrolment, natsUrl } = this;
    const account = kind === 'master' ? enrolment?.joined?.account : undefined;
    const ofLocal = account === undefined ? [] : ['--account', account];
    if (enrolment === undefined || !isNeededByOthers(kind, enrolment)) return ofLocal;
    const { address, id, joined } = enrolment;
    const listening = process.env.MESOZOO_HTTP_HOST ? [] : ['--http-host', listenHostOf(address)];
    if (kind === 'master')
      return [
        ...ofLocal,
        ...listening,
        '--hostname',
        address,
        ...(isIP(address) ? ['--ip', address] : []),
      ];
    return [
      ...listening,
      ...(isIP(address) ? ['--ip', address] : []),
      ...['--url', `http://${hostAndPort(address, port)}`],
      ...(joined === undefined ? [] : ['--name', id]),
      ...(natsUrl === undefined ? [] : ['--nats', natsUrl]),
    ];
  }

  /** Before its parts start. An agent machine has neither `server` nor `secrets`. Rejects with MISSING_PROGRAM. */
  async prepare(cluster: Cluster, server?: NatsServer, secrets?: Secrets): Promise<void> {
    this.cluster = cluster;
    this.server = server;
    this.secrets = secrets;
    await this.configureRoutes();
    this.listenAtDoors();
  }

  /** With each new connection of the supervisor, on a machine with a coord or master. */
  serve(tree: TreeSession): void {
    void this.keeper?.then((keeper) => keeper.stop());
    this.keeper = undefined;
    const keeper = () => (this.keeper ??= this.loadKeeper(tree));
    if (this.enrolment !== undefined) void keeper();
    const { transport } = tree.ports;
    const { supervisors } = subjectsOf(DEFAULT_CLUSTER);
    const receive = (delivery: Delivery) => void this.answer(transport, delivery, keeper);
    transport.subscribe(supervisors('any'), receive, { queue: queues.supervisors });
    transport.subscribe(supervisors('all'), receive);
  }

  coordsChanged(): void {
    void this.keeper?.then((keeper) => keeper.coordsChanged());
  }

  /** On a machine that has joined: until the leading master has its agent, and the quorum its coord. */
  async untilReady(): Promise<void> {
    const { signal } = this.stopping;
    let tellsAtMs = performance.now() + PATIENCE_MS;
    while (!signal.aborted) {
      const missing = await this.whatIsMissing();
      if (missing === undefined) return this.terminal.done('agent', 'registered');
      if (performance.now() > tellsAtMs && !signal.aborted) {
        this.terminal.busy(`waiting for ${missing}; logs in ${this.data.of('logs')}`);
        tellsAtMs = Number.POSITIVE_INFINITY;
      }
      await pause(LOOK_MS);
    }
  }

  stop(): void {
    this.stopping.abort();
    void this.keeper?.then((keeper) => keeper.stop());
  }

  /** When nothing runs any more. */
  async stopped(): Promise<void> {
    if (this.hasLeft) await markLeft(this.data);
  }

  private async whatIsMissing(): Promise<string | undefined> {
    try {
      const doors = await this.loadDoors();
      if (!(await doors.ask('agent', {}, this.stopping)).isRegistered) return 'its agent';
      return this.data.coords().joining === undefined ? undefined : 'its coord to catch up';
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      return `the cluster: ${error.message}`;
    }
  }

  private async answer(
    transport: Transport,
    { payload, reply }: Delivery,
    keeper: () => Promise<Keeper>,
  ): Promise<void> {
    // The leading master has checked it.
    const { name, request } = decode(payload).value as {
      name: MachineRequestName;
      request: MachineRequest<'invite'> & MachineRequest<'leave'>;
    };
    if (reply === undefined || this.isForAnother(request.address)) return;
    try {
      if (name === 'invite') this.assertOwnServer();
      const isAlone = name === 'list' && this.enrolment === undefined;
      const answer = isAlone ? noMachines : await (await keeper())[name](request);
      transport.publish(reply, encode(answer, 'msgpack'));
    } catch (thrown) {
      const isOurs = thrown instanceof MesozooError;
      if (!isOurs) this.terminal.problem((thrown as Error).stack ?? String(thrown));
      const error = (isOurs ? thrown : new MesozooError('INTERNAL', String(thrown))).toBody();
      transport.publish(reply, encode({ error }, 'msgpack'), { error });
    }
  }

  /** Every supervisor hears a request with an address; one that no machine has is refused by all. */
  private isForAnother(address: string | undefined): boolean {
    const { enrolment } = this;
    if (address === undefined || enrolment === undefined) return false;
    const [meant] = enrolment.servers.filter((server) => server.address === address);
    return meant !== undefined && meant.id !== enrolment.id;
  }

  private assertOwnServer(): void {
    if (this.server?.kind === 'program') return;
    throw new MesozooError(
      'MISSING_PROGRAM',
      'several machines need a nats-server that is installed here and run by "mesozoo up": neither --nats nor Docker will do',
    );
  }

  private async loadKeeper(tree: TreeSession): Promise<Keeper> {
    const { Keeper } = await import('./keeper.ts');
    const { data, terminal, options } = this;
    return new Keeper({
      data,
      terminal,
      secrets: this.secrets!,
      cluster: this.cluster!,
      tree: tree.client,
      portOffset: options.portOffset,
      masters: options.masters,
      agents: options.agents,
      connection: connectionOver(tree.ports, DEFAULT_CLUSTER, () => Promise.resolve()),
      enrolment: () => this.enrolment,
      enrol: (enrolment) => this.enrol(enrolment),
      stands: (standing) => this.stands(standing),
    });
  }

  private enrol(enrolment: Enrolment): void {
    writeEnrolment(this.data, enrolment);
    this.enrolment = enrolment;
  }

  private async stands({ state, servers, version }: Standing): Promise<void> {
    const former = this.enrolment!;
    if (version < former.version || this.stopping.signal.aborted) return;
    if (state === 'left') {
      if (!this.hasLeft) this.terminal.done('left', 'the cluster has taken this machine out');
      this.hasLeft = true;
      return this.left();
    }
    if (state === 'leaving' && !this.hasHeardOfLeaving) {
      this.terminal.busy('this machine leaves the cluster when its tasks have ended');
      this.hasHeardOfLeaving = true;
    }
    const isSame = JSON.stringify(servers) === JSON.stringify(former.servers);
    if (!isSame) this.enrol({ ...former, servers: [...servers], version });
    await this.configureRoutes();
    if (isSame) return;
    await renewContext(this.enrolment!).catch((error: Error) =>
      this.terminal.problem(error.message),
    );
    for (const kind of ['agent', 'master'] as const)
      if (isNeededByOthers(kind, this.enrolment!) && !isNeededByOthers(kind, former))
        void this.cluster?.restart(kind);
    this.listenAtDoors();
  }

  private async configureRoutes(): Promise<void> {
    const own = this.enrolment;
    if (own === undefined || own.servers.length === 0 || this.natsUrl !== undefined) return;
    this.assertOwnServer();
    const { Routes } = await import('./routes.ts');
    this.routes ??= new Routes({
      own,
      tls: tlsPathsOf(this.data),
      cluster: this.cluster!,
      clientSecret: this.secrets!.client,
      stopping: this.stopping.signal,
      problem: (text) => this.terminal.problem(text),
    });
    await this.routes.follow(this.enrolment!.servers);
  }

  /** Also with a coord of its own: one that was away, or has been taken out, is not let in to read the tree. */
  private listenAtDoors(): void {
    const { enrolment } = this;
    if (this.isListening || !enrolment?.servers.some(({ id }) => id !== enrolment.id)) return;
    this.isListening = true;
    void this.loadDoors().then(async (doors) => {
      for await (const standing of doors.standings(this.stopping.signal))
        await this.stands(standing).catch((error: Error) => this.terminal.problem(error.message));
    });
  }

  private loadDoors(): Promise<Doors> {
    this.doors ??= import('./join/standing.ts').then(
      ({ Doors }) => new Doors(this.data, () => this.enrolment!),
    );
    return this.doors;
  }
}

function isNeededByOthers(kind: 'master' | 'agent', { servers }: Enrolment): boolean {
  return servers.length > (kind === 'agent' ? 0 : 1);
}
