/**
 * The supervisor, the daemon behind `mesozoo up`. It starts NATS, coords, masters and agents on
 * this host, restarts them when they exit, and stops them in order.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { MesozooError } from '#protocol/core/errors.ts';
import { checkPayloadLimit } from '#protocol/nats/payload-sizes.ts';
import { acceptsConnections } from '#runtime/basics/accepts-connections.ts';
import { raisePriority } from '#runtime/basics/cpu-priority.ts';
import type { ConnectedTransport } from '#runtime/nats/nats.ts';
import { startIdleGc } from '#runtime/process/idle-gc.ts';
import { lockDataDirectory } from '#runtime/storage/directory-lock.ts';
import { runScheduledBackups } from './backup/schedule.ts';
import type { ChildExit } from './children/child.ts';
import { ShutdownFollower } from './children/instance-shutdown.ts';
import { startLogRotation } from './children/log-file.ts';
import { findChildren, lockForSupervisor, stopPreviousRun } from './children/orphans.ts';
import { ProcessRecorder } from './children/process-recorder.ts';
import {
  cleanUpRetiredAgents,
  listAgents,
  reportStopped,
  reportStoppedTasks,
} from './children/task-cleanup.ts';
import { Cluster } from './cluster/cluster.ts';
import { ClusterMonitor } from './cluster/monitor.ts';
import { formatExit } from './cluster/status-text.ts';
import { watchCoords } from './cluster/watch-coords.ts';
import { applySecretOverrides, type DataDirectory, type Secrets } from './config/data-directory.ts';
import { readExternalNats } from './config/external-nats.ts';
import { getKeyring } from './config/keyring.ts';
import { assertClientPortsFree } from './config/member-ports.ts';
import type { UpOptions } from './config/options.ts';
import { readZooCfgFile } from './config/zoo-cfg-file.ts';
import { SupervisorInspection } from './core/inspection.ts';
import { formatPath } from './core/paths.ts';
import type { Reporter } from './core/reporter.ts';
import type { TaskStopPolicy } from './core/stop-policy.ts';
import { reportFailure } from './failure.ts';
import { LocalHost, type PreparedRole } from './hosts/local-host.ts';
import type { ClientContexts } from './hosts/model/enrollment.ts';
import { LoginManager, openEarlySocket, writeHttpLoginFiles } from './logins/login-manager.ts';
import { closeSession } from './nats/close-session.ts';
import { stayConnected } from './nats/connect.ts';
import { assertPortFree, ensureNatsServer } from './nats/nats-server.ts';
import { awaitSoleCluster } from './nats/other-clusters.ts';
import { buildServersSection, openServerLogins, type ServerLogins } from './nats/server-logins.ts';
import { openTreeSession, type TreeSession } from './nats/tree-session.ts';
import { buildClusterOptions } from './start/cluster-settings.ts';
import { createLeftError, type StartPlan } from './start/plan.ts';
import { onStopSignal, onUncaught } from './stop-signals.ts';
import { fallBack, handover } from './upgrade/handover.ts';
import { HostUpgrader } from './upgrade/host-upgrader.ts';
import { prepareStartedFile } from './upgrade/replace-children.ts';

const POLL_MS = 60;

export interface SupervisorDeps {
  readonly plan: StartPlan;
  readonly data: DataDirectory;
  readonly reporter: Reporter;
  readonly contexts: ClientContexts;
}

/** The started cluster, as passed to the `onReady` callback. */
export interface ReadyCluster {
  readonly cluster: Cluster;
  /** Undefined unless the supervisor runs its own nats-server. */
  readonly logins: LoginManager | undefined;
  /** Settles when the supervisor is asked to stop; the callback should then return promptly. */
  readonly stopRequested: Promise<void>;
  isStopping(): boolean;
}

export class Supervisor {
  private readonly plan: StartPlan;
  private readonly options: UpOptions;
  private readonly data: DataDirectory;
  private readonly reporter: Reporter;
  private readonly recorder: ProcessRecorder;
  private readonly follower: ShutdownFollower;
  private readonly host: LocalHost;
  private readonly upgrader: HostUpgrader;
  private readonly inspection = new SupervisorInspection();
  private readonly startedMs = performance.now();
  private readonly stopping = new AbortController();
  private cluster: Cluster | undefined;
  /** An agent-only host has neither a connection nor a monitor. */
  private connection: ConnectedTransport | undefined;
  private monitor: ClusterMonitor | undefined;
  /** These three exist only if the supervisor runs its own nats-server. */
  private serverLogins: ServerLogins | undefined;
  private logins: LoginManager | undefined;
  private tree: TreeSession | undefined;
  private isStopping = false;
  private taskPolicy: TaskStopPolicy = 'requeueTasks';
  /** Aborts the wait for readiness; set only during that wait. */
  private failStartup: ((error: MesozooError) => void) | undefined;
  /** Stops the supervisor with an error. */
  private fail!: (error: Error) => void;

  constructor({ plan, data, reporter, contexts }: SupervisorDeps) {
    const { options, settings } = plan;
    this.plan = plan;
    this.options = options;
    this.data = data;
    this.reporter = reporter;
    this.recorder = new ProcessRecorder(data, reporter, options.portOffset);
    this.follower = new ShutdownFollower(data, reporter);
    this.host = new LocalHost({ plan, data, reporter, contexts });
    this.upgrader = new HostUpgrader({
      data,
      reporter,
      settings,
      host: this.host,
      stopping: this.stopping.signal,
      cluster: () => this.cluster!,
      observer: () => this.monitor?.observer,
    });
  }

  /**
   * Runs the cluster until a signal or an error stops it. Resolves with the exit code after all
   * children have exited.
   */
  async run(onReady: (ready: ReadyCluster) => Promise<void>): Promise<number> {
    const stopRequested = this.waitForStopRequest();
    let exitCode = 0;
    try {
      const startUp = async () => {
        await this.start();
        if (!this.isStopping) await this.upgrader.start(handover);
        if (!this.isStopping && handover === undefined) await this.waitUntilReady();
      };
      await Promise.race([startUp(), stopRequested]);
      if (!this.isStopping) {
        const seconds = (performance.now() - this.startedMs) / 1000;
        this.reporter.line(`  Ready after ${seconds.toFixed(1)} s.`);
        await onReady({
          cluster: this.cluster!,
          logins: this.logins,
          stopRequested,
          isStopping: () => this.isStopping,
        });
      }
      if (this.host.hasLeft && handover === undefined) throw createLeftError(this.data);
      if (!this.isStopping) {
        startIdleGc();
        void runScheduledBackups(this.data, this.reporter, this.stopping.signal);
        await stopRequested;
      }
    } catch (error) {
      exitCode = reportFailure(error as Error, this.data, this.reporter);
      fallBack((error as Error).message);
      if (handover !== undefined) this.taskPolicy = 'keepTasks';
    } finally {
      // Children are stopped on every path, including errors.
      await this.stop();
    }
    return exitCode;
  }

  /**
   * Ctrl-C can arrive during any `await`, so `isStopping` is checked before each step that starts
   * something.
   */
  private async start(): Promise<void> {
    const { options, data, reporter, host } = this;
    const { role } = this.plan;
    const zooCfg = options.zooCfg === undefined ? undefined : readZooCfgFile(options.zooCfg);
    for (const warning of zooCfg?.warnings ?? []) reporter.progress(warning);
    // Refuses the data of another release before anything is written.
    data.readCluster();
    await (handover === undefined ? lockForSupervisor(data) : lockDataDirectory(data.path));
    if (handover === undefined) await host.claimIdentity(this.fail);
    if (this.isStopping) return;
    startLogRotation(data);
    host.open();
    const socket = role.kind === 'ownNats' ? await openEarlySocket(data, options) : undefined;
    const record = data.openCluster(options.coords);
    // An agent-only host has neither the cluster's secrets nor a NATS server.
    const secrets =
      role.kind !== 'agentOnly' ? applySecretOverrides(data.loadSecrets()) : undefined;
    if (handover === undefined) await stopPreviousRun(data, reporter, this.recorder);
    if (this.isStopping) return;
    await cleanUpRetiredAgents(reporter, data, options.agents);
    const url = role.kind === 'agentOnly' ? host.serverUrls : options.nats;
    const server =
      url === undefined
        ? await ensureNatsServer((step) => reporter.progress(`${step} …`))
        : undefined;
    if (this.isStopping) return;
    // Only now, because an installer would inherit the priority.
    raisePriority();
    const nats = server === undefined ? { url: url ?? '' } : { server };
    this.serverLogins = server && openServerLogins(data, handover !== undefined);
    const cluster = new Cluster(
      {
        ...buildClusterOptions(data, options),
        record,
        secrets,
        serverLogins: this.serverLogins,
        nats,
        inspection: this.inspection,
        ...(zooCfg !== undefined && { zooCfg }),
        prepareStart: handover && ((name) => prepareStartedFile(data, name)),
        getExtraArguments: (kind, port) => host.getExtraArguments(kind, port),
      },
      {
        onExit: (exit) => this.onChildExit(exit),
        onChange: (children) => this.recorder.record(children, this.cluster, zooCfg?.path),
        onSessionAbandoned: (session) =>
          this.connection && closeSession(this.connection.transport, session),
      },
    );
    let prepared: PreparedRole = { kind: 'agentOnly' };
    if (server !== undefined && secrets !== undefined) {
      if (handover === undefined) await assertPortFree(cluster.natsPort);
      await cluster.configureNats('servers', buildServersSection(this.serverLogins!));
      const { anonymous } = options;
      this.logins = new LoginManager({ data, cluster, secrets, reporter, anonymous });
      await this.logins.open(socket);
      prepared = { kind: 'ownNats', secrets, server, logins: this.logins };
    } else if (secrets !== undefined) {
      // Check the external NATS server first; otherwise the children would wait for it
      // indefinitely.
      this.connection = await this.connect(cluster.natsUrl, secrets);
      const refusal = checkPayloadLimit(this.connection.transport.maxPayloadBytes);
      if (refusal !== undefined) throw refusal;
      writeHttpLoginFiles(data, secrets, cluster.httpPorts.masters[0]);
      prepared = { kind: 'externalNats', secrets };
    }
    await host.prepare(cluster, prepared);
    if (handover === undefined)
      await assertClientPortsFree(cluster.memberPorts, cluster.memberHosts);
    if (this.isStopping) return;
    this.cluster = cluster;
    cluster.start(handover && findChildren(data));
    if (secrets === undefined) return;
    if (server !== undefined) {
      while (!this.isStopping && !(await acceptsConnections(cluster.natsPort)))
        await pause(POLL_MS);
      if (this.isStopping) return;
      reporter.success('NATS', `nats-server ${server.version} at ${cluster.natsUrl}`);
    }
    this.onConnected(this.connection ?? (await this.connect(cluster.natsUrl, secrets)), secrets);
    void this.monitor?.recordInitializedCoords((error) => this.recorder.reportFailure(error));
    watchCoords({ data, cluster, reporter, host, isStopping: () => this.isStopping });
  }

  /** Attaches everything that uses NATS to a new connection. */
  private onConnected(connection: ConnectedTransport, secrets: Secrets): void {
    this.connection = connection;
    const { transport } = connection;
    this.inspection.attach(transport, this.plan.joinedAs);
    this.monitor?.setTransport(transport);
    this.monitor ??= new ClusterMonitor(
      {
        cluster: this.cluster!,
        reporter: this.reporter,
        options: this.options,
        logsDirectory: this.data.resolve('logs'),
        isLocalAgent: (agentId) => this.host.isLocalAgent(agentId),
        isStopping: () => this.isStopping,
      },
      transport,
    );
    this.tree?.client.close();
    const keyring = () => getKeyring(this.host.secrets ?? secrets);
    this.tree = this.logins && openTreeSession(transport, keyring);
    this.host.register({ transport, keyring });
    if (this.tree === undefined) return;
    this.logins!.follow(this.tree);
    this.host.serve(this.tree);
    this.upgrader.follow(this.tree, keyring);
  }

  private connect(url: string, secrets: Secrets): Promise<ConnectedTransport> {
    return stayConnected({
      url,
      login: this.serverLogins?.master ?? { user: 'master', password: secrets.master },
      data: this.data,
      reporter: this.reporter,
      isStopping: () => this.isStopping,
      onReconnected: (connection) => this.onConnected(connection, secrets),
    });
  }

  /** Rejects if a child exits with a fatal error before the cluster is ready. */
  private async waitUntilReady(): Promise<void> {
    const failed = new Promise<never>((_, reject) => {
      this.failStartup = reject;
    });
    const ready =
      this.plan.joinedAs === undefined
        ? this.monitor?.waitUntilReady()
        : this.host.waitUntilReady();
    await Promise.race([ready, failed]);
    this.failStartup = undefined;
    await this.checkForOtherCluster();
  }

  /** `up` has checked before the start, but another cluster may have started at the same moment. */
  private async checkForOtherCluster(): Promise<void> {
    const { data, options } = this;
    const external = readExternalNats(data, options.nats);
    if (external === undefined) return;
    try {
      await awaitSoleCluster(data, external);
    } catch (error) {
      // Tasks from before this start may be running.
      this.taskPolicy = 'keepTasks';
      throw error;
    }
  }

  private onChildExit(exit: ChildExit): void {
    if (this.isStopping) return;
    this.reporter.error(formatExit(exit));
    const code = exit.hasUnsupportedFormat ? 'UNSUPPORTED_FORMAT' : 'WRONG_DATA_DIRECTORY';
    // A running first host may have the whole quorum, so it loses only that child.
    if (exit.isDuplicate && (this.failStartup ?? this.plan.joinedAs) !== undefined)
      this.fail(
        new MesozooError(
          'DUPLICATE_IDENTITY',
          `this host stops, because its ${exit.name} is running elsewhere`,
        ),
      );
    else if (this.failStartup === undefined) void this.monitor?.reportRecovery();
    else if (exit.restartInMs === undefined)
      this.failStartup(
        new MesozooError(code, `${exit.name} cannot run: see ${formatPath(exit.log)}`),
      );
  }

  private async stop(): Promise<void> {
    this.isStopping = true;
    this.stopping.abort();
    this.host.stop();
    const { cluster, reporter } = this;
    if (cluster !== undefined) {
      const sinceMs = Date.now();
      const stopped = cluster.stop(async (kind, count) => {
        if (kind === 'coord') this.tree?.client.close();
        if (kind === 'nats') await this.disconnect();
        reporter.progress(
          `stopping ${kind === 'nats' ? 'NATS' : `${count} ${kind}${count === 1 ? '' : 's'}`}`,
        );
      }, this.taskPolicy);
      await this.follower.follow(stopped, 'Ctrl-C or "mesozoo down --now"');
      this.recorder.clear();
      if (this.taskPolicy === 'keepTasks')
        reporter.line('    tasks keep running; the next start recovers them');
      else reportStoppedTasks(reporter, this.data, listAgents(this.data), sinceMs);
      reportStopped(reporter, this.data, sinceMs, formatPath(this.data.path));
    }
    this.logins?.close();
    await this.disconnect();
    await this.host.afterStop();
  }

  private async disconnect(): Promise<void> {
    this.inspection.detach();
    await this.connection?.close();
  }

  /**
   * Resolves on a stop signal, or when this host has left the cluster. Rejects on an uncaught
   * exception, so that the cluster is stopped and the exception reported.
   */
  private waitForStopRequest(): Promise<void> {
    return new Promise((resolve, reject) => {
      const stop = (tasks: TaskStopPolicy) => {
        if (!this.isStopping) this.taskPolicy = tasks;
        this.isStopping = true;
        resolve();
      };
      onStopSignal(this.reporter, this.follower, stop);
      void this.host.whenLeft.then(() => stop('requeueTasks'));
      this.fail = (error) => {
        if (this.isStopping) this.reporter.error(error.stack ?? String(error));
        this.isStopping = true;
        reject(error);
      };
      onUncaught(this.fail);
    });
  }
}
