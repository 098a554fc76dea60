/** `mesozoo up`: starts a cluster, tells what happens, keeps it going, and stops it in order. */
import { join } from 'node:path';
import type { CommandPlace } from '../cli/up/command-link.ts';
import { showExample } from '../cli/up/example.ts';
import {
  agentsDetail,
  coordsDetail,
  deathText,
  mastersDetail,
  shown,
  tellWhatNext,
  tellWhatNextOnJoined,
} from '../cli/up/telling.ts';
import type { Terminal } from '../cli/up/terminal.ts';
import { MesozooError } from '../protocol/core/errors.ts';
import { credentialsPath, readCredentials } from '../runtime/auth/credentials.ts';
import { createLogger } from '../runtime/basics/log.ts';
import { type ConnectedTransport, connectTransport } from '../runtime/nats/nats.ts';
import { EXIT_INTERNAL } from '../runtime/process/exit-codes.ts';
import { giveBackSpareMemory } from '../runtime/process/spare-memory.ts';
import { version } from '../runtime/process/version.ts';
import {
  endLeftovers,
  findLeftovers,
  findUnrecordedCoords,
  lockForSupervisor,
} from './children/leftovers.ts';
import type { PartDeath } from './children/part.ts';
import { ProcessRecord } from './children/record.ts';
import { onStopSignal, onUncaught } from './children/stop-signals.ts';
import { agentsOf, retireAgents, tellEndedTasks, tellTaskEnds } from './children/task-cleanup.ts';
import { Cluster, type TasksAtStop } from './cluster.ts';
import type { DataDirectory, PartRecord, Secrets } from './config/data-directory.ts';
import { assertClientPortsFree } from './config/member-ports.ts';
import { agentVariables, type UpOptions } from './config/options.ts';
import { readZooCfgFile } from './config/zoo-cfg-file.ts';
import { loneAgentVariables } from './hosts/join/enrolment.ts';
import { ThisMachine } from './hosts/this-machine.ts';
import { Logins } from './logins/logins.ts';
import { type ClusterSight, ClusterSighting } from './nats/cluster-sight.ts';
import { acceptsConnections, assertPortFree, ensureNatsServer } from './nats/nats-server.ts';
import { openTreeSession, type TreeSession } from './nats/tree-session.ts';

const CLUSTER = 'mz';
const LOOK_MS = 60;
const CONNECT_MS = 5_000;
/** Longer than between the pings of its session. */
const QUIET_MS = 5_000;
/** After that it is said what is missing. */
const PATIENCE_MS = 10_000;

export class Supervisor {
  private readonly options: UpOptions;
  private readonly data: DataDirectory;
  private readonly terminal: Terminal;
  private readonly command: CommandPlace | undefined;
  private readonly record: ProcessRecord;
  private readonly machine: ThisMachine;
  private readonly startedMs = performance.now();
  private cluster: Cluster | undefined;
  private connection: ConnectedTransport | undefined;
  private sighting: ClusterSighting | undefined;
  /** Both only with a nats-server of our own. */
  private logins: Logins | undefined;
  private tree: TreeSession | undefined;
  private stopping = false;
  private tasksAtStop: TasksAtStop = 'tasksEnd';
  private watching = false;
  private zooCfgPath: string | undefined;
  private toldCoords = '';
  /** The cluster can never become ready. */
  private hopeless: ((error: MesozooError) => void) | undefined;

  constructor(options: UpOptions, data: DataDirectory, terminal: Terminal, command?: CommandPlace) {
    this.options = options;
    this.data = data;
    this.terminal = terminal;
    this.command = command;
    this.record = new ProcessRecord(data, terminal, options.portOffset);
    this.machine = new ThisMachine(options, data, terminal);
  }

  /** Resolves with the exit code, after everything has been stopped. `ready` is called when the cluster is up and everything has been told. */
  async run(ready: () => void): Promise<number> {
    const stopAsked = this.whenToStop();
    const { terminal } = this;
    terminal.line(
      `${terminal.bold(`mesozoo ${version}`)} ${terminal.dim(`data in ${this.data.path}`)}`,
    );
    let exitCode = 0;
    try {
      const begin = async () => {
        await this.start();
        if (!this.stopping) await this.untilReady();
      };
      await Promise.race([begin(), stopAsked]);
      if (!this.stopping) {
        terminal.line(`  Ready after ${this.seconds()} s.`);
        if (this.options.example)
          await Promise.race([showExample(this.cluster?.natsUrl ?? '', terminal), stopAsked]);
        if (!this.stopping) {
          const paths = { data: this.data.path, logs: this.data.of('logs') };
          const { joinedAs } = this.machine;
          if (joinedAs !== undefined) tellWhatNextOnJoined(terminal, joinedAs, paths, this.command);
          else tellWhatNext(terminal, this.options, this.cluster, paths, this.command, this.logins);
        }
        ready();
        giveBackSpareMemory();
        await stopAsked;
      }
    } catch (error) {
      const isOurs = error instanceof MesozooError;
      terminal.problem(isOurs ? error.message : ((error as Error).stack ?? String(error)));
      exitCode = isOurs ? 1 : EXIT_INTERNAL;
    } finally {
      // Whatever went wrong: nothing that was started is left behind.
      await this.stop();
    }
    return exitCode;
  }

  /** Ctrl-C may come at any point: after each wait it is looked at, so that nothing is started any more. */
  private async start(): Promise<void> {
    const { options, data, terminal, machine } = this;
    const zooCfg = options.zooCfg === undefined ? undefined : readZooCfgFile(options.zooCfg);
    for (const remark of zooCfg?.remarks ?? []) terminal.busy(remark);
    const credentials = options.credentials && credentialsPath(options.credentials);
    // Before anything is started that would only end of it.
    if (credentials) readCredentials(credentials);
    await lockForSupervisor(data);
    if (this.stopping) return;
    machine.open();
    const record = data.openCluster(options.coords);
    const former = data.processes().parts;
    this.note(former);
    const recorded = findLeftovers({ parts: former });
    const leftovers = [...recorded, ...findUnrecordedCoords(this.data, recorded)];
    if (leftovers.length > 0) {
      const names = leftovers.map(({ name }) => name).join(', ');
      terminal.busy(`ending what a former start has left behind: ${names}`);
      await endLeftovers(leftovers, 'tasksGoOn');
      if (this.stopping) return;
    }
    this.note([]);
    await retireAgents(terminal, data, options.agents);
    // A machine that runs only an agent has neither.
    const secrets = machine.natsUrl === undefined ? withEnvironment(data.secrets()) : undefined;
    const url = machine.natsUrl ?? options.nats;
    const server =
      url === undefined ? await ensureNatsServer((what) => terminal.busy(`${what} …`)) : undefined;
    if (this.stopping) return;
    const nats = server === undefined ? { url: url ?? '' } : { server };
    const { masters, agents, portOffset, logLevel } = options;
    const cluster = new Cluster(
      {
        data,
        record,
        secrets,
        nats,
        masters,
        agents,
        portOffset,
        logLevel,
        coords: data.coords().present,
        prefersFirstMaster: true,
        ...(zooCfg !== undefined && { zooCfg }),
        argumentsOf: (kind, port) => machine.argumentsOf(kind, port),
        env: {
          ...loneAgentVariables(data),
          ...agentVariables(options),
          ...(credentials && { MESOZOO_CREDENTIALS: credentials }),
        },
      },
      {
        died: (death) => this.partDied(death),
        changed: (parts) => this.note(parts),
      },
    );
    if (server !== undefined && secrets !== undefined) {
      await assertPortFree(cluster.natsPort);
      this.logins = new Logins({ data, cluster, secrets, terminal, anonymous: options.anonymous });
      await this.logins.open();
    }
    // Before anything is started that would only wait for it.
    else if (secrets !== undefined) this.connection = await this.connect(cluster.natsUrl, secrets);
    await machine.prepare(cluster, server, secrets);
    await assertClientPortsFree(cluster.memberPorts, cluster.memberHosts);
    if (this.stopping) return;
    this.cluster = cluster;
    this.zooCfgPath = zooCfg?.path;
    cluster.start();
    if (secrets === undefined) return;
    if (server !== undefined) {
      while (!this.stopping && !(await acceptsConnections(cluster.natsPort))) await pause();
      if (this.stopping) return;
      terminal.done('NATS', `nats-server ${server.version} at ${cluster.natsUrl}`);
    }
    this.connection ??= await this.connect(cluster.natsUrl, secrets);
    this.watchOver(this.connection, secrets);
    void this.noteBegun();
    this.followCoords(cluster);
  }

  private watchOver({ transport }: ConnectedTransport, secrets: Secrets): void {
    this.sighting = new ClusterSighting(transport, CLUSTER);
    if (this.logins === undefined) return;
    this.tree?.client.close();
    this.tree = openTreeSession(transport, secrets.system);
    this.logins.follow(this.tree);
    this.machine.serve(this.tree);
  }

  /** As a master: the only role that may ask the quorum how it stands. */
  private async connect(url: string, secrets: Secrets): Promise<ConnectedTransport> {
    try {
      return await connectTransport({
        url,
        role: 'master',
        name: 'supervisor',
        user: 'master',
        pass: secrets.master,
        log: createLogger({ level: 'silent', fields: {} }),
        firstConnectTimeoutMs: CONNECT_MS,
        quietMs: QUIET_MS,
        ended: (error) => void this.connectAgain(error, url, secrets),
      });
    } catch (error) {
      if (error instanceof MesozooError && error.code === 'AUTH_FAILED')
        throw new MesozooError(
          'AUTH_FAILED',
          `the NATS server at ${url} refuses our users: start it with infra/nats.conf and the secrets of ` +
            `${join(this.data.path, 'secrets.json')}, or set MESOZOO_COORD_SECRET, MESOZOO_MASTER_SECRET and MESOZOO_AGENT_SECRET`,
        );
      throw error;
    }
  }

  private async connectAgain(error: MesozooError, url: string, secrets: Secrets): Promise<void> {
    this.terminal.problem(error.message);
    for (;;) {
      if (this.stopping) return;
      try {
        this.connection = await this.connect(url, secrets);
        this.watchOver(this.connection, secrets);
        return;
      } catch (refused) {
        // Told once above; the parts that are refused as well tell by ending.
        if (!(refused instanceof MesozooError)) throw refused;
        await pause();
      }
    }
  }

  /** Tells of each step once; ends when coords and masters have a leader and every agent is registered. */
  private async untilReady(): Promise<void> {
    const { terminal, options } = this;
    const failed = new Promise<never>((_, reject) => {
      this.hopeless = reject;
    });
    if (this.machine.joinedAs !== undefined) {
      await Promise.race([this.machine.untilReady(), failed]);
      this.hopeless = undefined;
      return;
    }
    const told = new Set<string>();
    const once = (what: string, detail: string | undefined) => {
      if (detail === undefined || told.has(what)) return;
      told.add(what);
      terminal.done(what, detail);
    };
    for (;;) {
      const sight = await Promise.race([this.look(), failed]);
      if (this.stopping) break;
      once('coords', coordsDetail(sight, this.cluster));
      once('masters', mastersDetail(sight, this.options));
      if (
        (await this.sighting?.hasAgents(sight, options.agents)) &&
        sight.leadingMaster !== undefined
      ) {
        once('agents', agentsDetail(sight));
        if (told.has('coords')) break;
      }
      if (this.waitedMs() > PATIENCE_MS) {
        const missing = ['coords', 'masters', 'agents'].filter((what) => !told.has(what));
        if (!told.has('waiting'))
          terminal.busy(
            `waiting for ${missing.join(', ')}; logs in ${shown(this.data.of('logs'))}`,
          );
        told.add('waiting');
      }
      await Promise.race([pause(), failed]);
    }
    this.hopeless = undefined;
  }

  /** Writes down which coords have begun, until all have: some may come long after the cluster is ready. */
  private async noteBegun(): Promise<void> {
    const { cluster } = this;
    while (cluster !== undefined && !this.stopping) {
      try {
        cluster.markBegun(this.sighting?.coordsSeen ?? new Set());
      } catch (error) {
        this.record.tellUnrecorded(error);
      }
      if (cluster.allCoordsBegan) return;
      await pause();
      await this.look();
    }
  }

  /** `mesozoo coord` writes down which coords there are to be: those are started, the others stopped. */
  private followCoords(cluster: Cluster): void {
    let following = Promise.resolve();
    const follow = async () => {
      if (this.stopping) return;
      try {
        await cluster.followCoords(this.data.coords().present);
        this.machine.coordsChanged();
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        if (this.toldCoords !== error.message) this.terminal.problem(error.message);
        this.toldCoords = error.message;
      }
    };
    const followInTurn = () => {
      following = following.then(follow);
    };
    this.data.onCoordsWritten(followInTurn);
    followInTurn();
  }

  /** With the agents of this machine alone. */
  private async look(): Promise<ClusterSight> {
    const sight = (await this.sighting?.look()) ?? { agents: [], liveTasks: 0 };
    return {
      ...sight,
      agents: sight.agents.filter(({ agentId }) => this.machine.isOwnAgent(agentId)),
    };
  }

  private partDied(death: PartDeath): void {
    if (this.stopping) return;
    this.terminal.problem(deathText(death));
    if (death.againInMs === undefined && this.hopeless !== undefined)
      this.hopeless(
        new MesozooError(
          'WRONG_DATA_DIRECTORY',
          `${death.part} cannot run: see ${shown(death.log)}`,
        ),
      );
    else if (this.hopeless === undefined) void this.tellWhenWell();
  }

  /** After a death: who leads now, once all is well again. */
  private async tellWhenWell(): Promise<void> {
    if (this.watching || this.cluster === undefined || this.sighting === undefined) return;
    this.watching = true;
    const sinceMs = performance.now();
    const parts = this.cluster.running().length + 1;
    for (;;) {
      await pause();
      if (this.stopping) return;
      const sight = await this.look();
      // One that was removed meanwhile is not waited for.
      const whole =
        this.cluster.running().length >= Math.min(parts, this.cluster.size) &&
        (await this.sighting?.hasAgents(sight, this.options.agents));
      const [coords, masters] = [
        coordsDetail(sight, this.cluster),
        mastersDetail(sight, this.options),
      ];
      if (!whole || coords === undefined || masters === undefined) continue;
      if (!(await this.sighting?.doServe(this.cluster.coords))) continue;
      if (!(await this.sighting?.doAnswer(this.cluster.processNames))) continue;
      const seconds = ((performance.now() - sinceMs) / 1000).toFixed(1);
      this.terminal.done('well', `after ${seconds} s: coords ${coords}; masters ${masters}`);
      this.watching = false;
      return;
    }
  }

  private async stop(): Promise<void> {
    this.stopping = true;
    this.machine.stop();
    const { cluster, terminal } = this;
    if (cluster !== undefined) {
      const sinceMs = Date.now();
      if (this.connection !== undefined) tellTaskEnds(terminal, this.connection.transport);
      await cluster.stop(async (kind, count) => {
        if (kind === 'master' && this.tasksAtStop === 'tasksEnd')
          tellEndedTasks(terminal, this.data, agentsOf(this.data), sinceMs);
        if (kind === 'coord') this.tree?.client.close();
        if (kind === 'nats') await this.connection?.close();
        terminal.busy(
          `stopping ${kind === 'nats' ? 'NATS' : `${count} ${kind}${count === 1 ? '' : 's'}`}`,
        );
      }, this.tasksAtStop);
      this.record.clear();
      if (this.tasksAtStop === 'tasksGoOn')
        terminal.line('    tasks go on; the next start finds them');
      terminal.done('stopped', `data stay in ${shown(this.data.path)}`);
    }
    this.logins?.close();
    await this.connection?.close();
    await this.machine.stopped();
  }

  /** Rejects with an exception of ours that nobody caught, so that the cluster is stopped and the exception told. */
  private whenToStop(): Promise<void> {
    return new Promise((resolve, reject) => {
      const stop = (tasks: TasksAtStop) => {
        if (!this.stopping) this.tasksAtStop = tasks;
        this.stopping = true;
        resolve();
      };
      onStopSignal(this.terminal, stop);
      void this.machine.whenLeft.then(() => stop('tasksEnd'));
      onUncaught((error) => {
        if (this.stopping) this.terminal.problem(error.stack ?? String(error));
        this.stopping = true;
        reject(error);
      });
    });
  }

  private note(parts: readonly PartRecord[]): void {
    this.record.note(parts, this.cluster, this.zooCfgPath);
  }

  private waitedMs(): number {
    return performance.now() - this.startedMs;
  }

  private seconds(): string {
    return (this.waitedMs() / 1000).toFixed(1);
  }
}

/** For a server that is not ours the secrets may be given. */
function withEnvironment(secrets: Secrets): Secrets {
  return Object.fromEntries(
    Object.entries(secrets).map(([name, secret]) => [
      name,
      process.env[`MESOZOO_${name.toUpperCase()}_SECRET`] ?? secret,
    ]),
  ) as Secrets;
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, LOOK_MS));
}
