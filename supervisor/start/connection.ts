/**
 * The supervisor's NATS connection, and everything that uses it. A connection that is closed for
 * good is replaced, and all of its users are then attached to the new one.
 */
import type { SessionCredentials } from '#actors/client/contract.ts';
import { ClusterFilter } from '#actors/shared/cluster-filter.ts';
import type { Login } from '#protocol/auth/logins.ts';
import { BACKUP_SOURCE } from '#protocol/cluster/host-report.ts';
import { FIRST_HOST } from '#protocol/cluster/server-names.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { silentLog } from '#runtime/basics/silent-log.ts';
import { inspectDisk } from '#runtime/host-report/disks.ts';
import { runHostReporter } from '#runtime/host-report/reporter.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import type { ConnectedTransport } from '#runtime/nats/nats.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { ClusterMonitor } from '../cluster/monitor.ts';
import { watchCoords } from '../cluster/watch-coords.ts';
import { getKeyring } from '../config/keyring.ts';
import { childKinds } from '../core/stop-policy.ts';
import { listDisks } from '../diagnostics/disk-checks.ts';
import type { PreparedRole } from '../hosts/local-host.ts';
import { closeSession } from '../nats/close-session.ts';
import { stayConnected } from '../nats/connect.ts';
import { openTreeSession, type TreeSession } from '../nats/tree-session.ts';
import type { StartContext, StartedHost } from './steps.ts';

type ConnectedRole = Exclude<PreparedRole, { kind: 'agentOnly' }>;

export class ClusterConnection {
  /** Set by `serve`. It outlives each connection. */
  monitor: ClusterMonitor | undefined;
  private readonly context: StartContext;
  private readonly cluster: Cluster;
  private readonly role: ConnectedRole;
  private current: ConnectedTransport | undefined;
  /** Only with an own nats-server, whose logins and routes follow the tree. */
  private tree: TreeSession | undefined;

  constructor(context: StartContext, cluster: Cluster, role: ConnectedRole) {
    this.context = context;
    this.cluster = cluster;
    this.role = role;
  }

  /** Rejects if the server cannot be reached, or refuses the login. */
  async connect(login: Login): Promise<ConnectedTransport['transport']> {
    const { data, reporter, stopping } = this.context;
    this.current = await stayConnected({
      url: this.cluster.natsUrl,
      login,
      data,
      reporter,
      stopping,
      onReconnected: (connection) => {
        this.current = connection;
        // An external server can close the connection before the children have started. Nothing is
        // attached then, and `serve` will use the new one.
        if (this.monitor === undefined) return;
        this.monitor.setTransport(connection.transport);
        this.attach();
      },
    });
    return this.current.transport;
  }

  /** Call this once, when connected and after the children have started. */
  serve(): StartedHost {
    const { plan, data, reporter, host, recorder, stopping } = this.context;
    const { cluster } = this;
    stopping.throwIfAborted();
    const monitor = new ClusterMonitor(
      {
        cluster,
        reporter,
        options: plan.options,
        logsDirectory: data.resolve('logs'),
        isLocalAgent: (agentId) => host.isLocalAgent(agentId),
        stopping,
      },
      this.current!.transport,
    );
    this.monitor = monitor;
    this.attach();
    void monitor.recordInitializedCoords((error) => recorder.reportFailure(error));
    watchCoords({ data, cluster, reporter, host, stopping });
    this.startReports();
    // The first host waits for the quorum and the masters. A joined host enters a cluster that has
    // them, and waits until that has accepted its agent and its coord.
    const waiter = plan.joinedAs === undefined ? monitor : host;
    return { cluster, waitUntilReady: () => waiter.waitUntilReady() };
  }

  /** Closes the session of a master that has exited, so that a standby need not wait for its expiry. */
  closeSession(session: SessionCredentials): void {
    if (this.current !== undefined) closeSession(this.current.transport, session);
  }

  closeTreeSession(): void {
    this.tree?.client.close();
  }

  async close(): Promise<void> {
    this.context.inspection.detach();
    await this.current?.close();
  }

  /** Reports what the servers cannot: backups, and the exits and disks of those that do not run. */
  private startReports(): void {
    const { plan, data, backups, stopping } = this.context;
    const identity = { name: 'supervisor', clusterId: data.readCluster()?.clusterId };
    const filter = new ClusterFilter({ clock: systemClock, log: silentLog }, identity);
    const subject = createSubjects(DEFAULT_CLUSTER).hostReports();
    const common = {
      supervisedHost: plan.joinedAs ?? FIRST_HOST,
      publish: (payload: Uint8Array) => {
        if (!stopping.aborted) filter.wrap(this.current!.transport).publish(subject, payload);
      },
    };
    void runHostReporter({
      ...common,
      source: BACKUP_SOURCE,
      inspect: async () => backups.inspect(),
    });
    void runHostReporter({
      ...common,
      source: 'supervisor',
      inspect: async (previous) => {
        const children = childKinds.flatMap((kind) => this.cluster.list(kind));
        const findings = children.flatMap((child) => child.inspect());
        findings.push(...this.cluster.inspectNats());
        for (const use of listDisks(data)) findings.push(...(await inspectDisk(use, previous)));
        return findings;
      },
    });
  }

  private attach(): void {
    const { plan, inspection, host, upgrader } = this.context;
    const { role } = this;
    const { transport } = this.current!;
    inspection.attach(transport, plan.joinedAs);
    this.cluster.serveEvents(transport);
    this.closeTreeSession();
    // A rotation replaces the host's secrets while the sessions stay open.
    const keyring = () => getKeyring(host.secrets ?? role.secrets);
    host.register({ transport, keyring });
    if (role.kind !== 'ownNats') return;
    this.tree = openTreeSession(transport, keyring);
    role.logins.follow(this.tree);
    host.serve(this.tree);
    upgrader.follow(this.tree, keyring);
  }
}
