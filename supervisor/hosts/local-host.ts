/**
 * This host's membership in a multi-host cluster. A standalone host only subscribes to requests
 * about hosts; the controller is loaded on the first such request.
 */

import { hostname } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { isAgentOnHost } from '#protocol/agents/agent-ids.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { createConnection } from '#runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { DataDirectory, Secrets } from '../config/data-directory.ts';
import type { UpOptions } from '../config/options.ts';
import type { Reconciler } from '../core/reconciler.ts';
import type { Reporter } from '../core/reporter.ts';
import type { LoginManager } from '../logins/login-manager.ts';
import {
  describeMultiHostRisk,
  type NatsServer,
  requireCurrentNatsServer,
} from '../nats/nats-server.ts';
import { findRunningNatsServer } from '../nats/running-server.ts';
import type { TreeSession } from '../nats/tree-session.ts';
import { AddressMonitor } from './address-monitor.ts';
import { CertificateRenewer } from './certificates.ts';
import { buildChildArguments, isNeededByOthers } from './child-arguments.ts';
import type { HostController } from './controller.ts';
import type { HostStatus } from './join/api.ts';
import type { JoinApiClient } from './join/client.ts';
import { LoginRelay } from './join/login-relay.ts';
import { followRotation } from './join/rotation-follower.ts';
import type { StatusWatcher } from './join/status-watcher.ts';
import { cleanUpAfterLeave } from './leave-cleanup.ts';
import {
  type ClientContexts,
  type Enrollment,
  getTlsPaths,
  readEnrollment,
  writeEnrollment,
} from './model/enrollment.ts';
import { formatNatsUrls } from './model/ports.ts';
import { chooseRole, getJoinedName, type Role } from './model/role.ts';
import { getHostKey } from './model/upgrade-record.ts';
import { registerStandalone, type StandaloneDeps } from './registry/standalone.ts';
import { serveHostRequests } from './requests.ts';
import type { RouteManager } from './routes.ts';

const POLL_MS = 100;
/** If joining takes longer than this, the supervisor reports what it is waiting for. */
const SLOW_START_MS = 10_000;

/** The part of the start plan that concerns the membership. */
export interface HostPlan {
  readonly role: Role;
  readonly joinedAs: string | undefined;
  readonly handover: object | undefined;
  readonly options: UpOptions;
}

/** A `Role` with what the start has loaded and opened for it. */
export type PreparedRole =
  | {
      readonly kind: 'ownNats';
      readonly secrets: Secrets;
      readonly logins: LoginManager;
    }
  | { readonly kind: 'externalNats'; readonly secrets: Secrets }
  | { readonly kind: 'agentOnly' };

export interface LocalHostDeps {
  readonly plan: HostPlan;
  readonly data: DataDirectory;
  readonly reporter: Reporter;
  readonly contexts: ClientContexts;
  readonly stopping: AbortSignal;
}

export class LocalHost {
  /** Resolves when this host has been removed from the cluster. */
  readonly whenLeft: Promise<void>;
  /** Receives the `orderId` of each status. */
  onOrder: ((orderId: string | undefined) => void) | undefined;
  /** Set by `prepare` on a host with a coord or master, and replaced by a rotation. */
  secrets: Secrets | undefined;
  private readonly plan: HostPlan;
  private readonly options: UpOptions;
  private readonly data: DataDirectory;
  private readonly reporter: Reporter;
  private readonly contexts: ClientContexts;
  private readonly stopping: AbortSignal;
  /** Undefined on a standalone host, which enrolls while it runs, at its first invitation. */
  private enrollment: Enrollment | undefined;
  private readonly left = Promise.withResolvers<void>();
  /** As the cluster has last reported it. */
  private membership: HostStatus['state'] = 'joined';
  private cluster: Cluster | undefined;
  private role: PreparedRole | undefined;
  private loginRelay: LoginRelay | undefined;
  private onRotationStep: ((step: string | undefined) => void) | undefined;
  private controller: Promise<HostController> | undefined;
  private certificates: CertificateRenewer | undefined;
  private addresses: AddressMonitor | undefined;
  private routes: RouteManager | undefined;
  private multiHostNatsServer: Promise<NatsServer> | undefined;
  private joinClient: Promise<JoinApiClient> | undefined;
  private standalone: Reconciler | undefined;
  private statusWatcher: Promise<StatusWatcher> | undefined;

  constructor({ plan, data, reporter, contexts, stopping }: LocalHostDeps) {
    this.stopping = stopping;
    this.plan = plan;
    this.options = plan.options;
    this.data = data;
    this.reporter = reporter;
    this.contexts = contexts;
    this.whenLeft = this.left.promise;
  }

  /** Rejects with DUPLICATE_IDENTITY if this host is a copy, or calls `onRefused` later. */
  async claimIdentity(onRefused: (error: Error) => void): Promise<void> {
    const { data, reporter, stopping } = this;
    const enrollment = readEnrollment(data);
    if (enrollment === undefined) return;
    const { claimIdentity } = await import('./join/identity-claim.ts');
    await claimIdentity({ data, enrollment, reporter, signal: stopping, onRefused });
  }

  /** Reads the enrollment; the data directory must be locked. Throws WRONG_DATA_DIRECTORY. */
  open(): void {
    this.enrollment = readEnrollment(this.data);
    // The plan was made before the lock. If `mesozoo join` has completed in between, the plan would
    // start a cluster of its own, with new secrets, in the directory of a joined host.
    const role = chooseRole(this.enrollment, this.options.nats);
    const joinedAs = getJoinedName(this.enrollment);
    if (!isDeepStrictEqual(role, this.plan.role) || joinedAs !== this.plan.joinedAs)
      throw new MesozooError(
        'WRONG_DATA_DIRECTORY',
        `another command has changed the membership of the host in ${this.data.path} during this start: start again`,
      );
    const joined = this.enrollment?.joined;
    if (joined !== undefined) this.data.initJoinedCluster(joined.clusterId, joined.coords);
  }

  /** The URLs of the NATS servers of an enrolled host's cluster, as far as it knows them. */
  get serverUrls(): string {
    return formatNatsUrls(this.enrollment!.servers);
  }

  private get hasLeft(): boolean {
    return this.membership === 'left';
  }

  /** Identifies this host in an upgrade. */
  get key(): string {
    return getHostKey(this.enrollment);
  }

  isLocalAgent(agentId: string): boolean {
    const { enrollment } = this;
    return enrollment === undefined || isAgentOnHost(enrollment, !enrollment.joined, agentId);
  }

  getExtraArguments(kind: 'master' | 'agent', port: number): readonly string[] {
    return buildChildArguments(this.enrollment, kind, port);
  }

  /** Called before the children start. Rejects with MISSING_PROGRAM. */
  async prepare(cluster: Cluster, role: PreparedRole): Promise<void> {
    this.cluster = cluster;
    this.role = role;
    const shared = {
      data: this.data,
      cluster,
      signal: this.stopping,
      portOffset: this.options.portOffset,
      enrollment: () => this.enrollment,
      loadJoinClient: () => this.loadJoinClient(),
      reportError: (text: string) => this.reporter.warn(text),
    };
    this.certificates = new CertificateRenewer({
      ...shared,
      exposesHttp: Boolean(process.env.MESOZOO_HTTP_HOST || this.options.zooCfg),
      secrets: () => this.secrets,
    });
    this.onRotationStep = followRotation({
      ...shared,
      certificates: this.certificates,
      saveKeyring: (keyring) =>
        this.enroll({ ...this.enrollment!, hostSecret: keyring.current, keyring }),
    });
    if (role.kind === 'agentOnly') this.loginRelay = new LoginRelay(shared);
    else this.secrets = role.secrets;
    this.addresses = new AddressMonitor({
      ...shared,
      reporter: this.reporter,
      contexts: this.contexts,
      writtenAddress: this.options.address,
      isHandover: this.plan.handover !== undefined,
      enroll: (enrollment) => this.enroll(enrollment),
      configure: async () => {
        void this.statusWatcher?.then((watcher) => watcher.endPolls?.());
        // An agent-only host renews when its status has the new address.
        if (role.kind !== 'agentOnly') await this.certificates!.renew();
        await this.configureRoutes();
      },
    });
    await this.addresses.check();
    await this.dropRemovedServers();
    await this.loginRelay?.open();
    await this.certificates.prepare();
    await this.configureRoutes();
    this.watchStatus();
  }

  /**
   * Starts serving requests about hosts. Called for each new NATS connection on a host with a coord
   * or master.
   */
  serve(tree: TreeSession): void {
    void this.controller?.then((controller) => controller.stop());
    this.controller = undefined;
    const controller = () => (this.controller ??= this.loadController(tree));
    // An enrolled host must serve joins, and a standalone one with a keyring may have a rotation to
    // finish. Neither can wait for a request to load the controller.
    if (this.enrollment !== undefined || this.secrets?.keyring) void controller();
    serveHostRequests({
      transport: tree.ports.transport,
      reporter: this.reporter,
      enrollment: () => this.enrollment,
      hasController: () => this.controller !== undefined,
      loadController: controller,
      prepareServer: () => this.prepareNatsServer(),
    });
  }

  /** Called for each new NATS connection, also to an external server. */
  register(deps: Omit<StandaloneDeps, 'data' | 'options'>): void {
    this.standalone?.stop();
    if (this.enrollment !== undefined || this.stopping.aborted) return;
    this.standalone = registerStandalone({ ...deps, data: this.data, options: this.options });
  }

  onCoordsChanged(): void {
    void this.standalone?.run();
    void this.controller?.then((controller) => controller.onCoordsChanged());
  }

  /**
   * On a joined host, resolves when its agent is registered and its coord, if any, is a member of
   * the quorum.
   */
  async waitUntilReady(): Promise<void> {
    const signal = this.stopping;
    let reportAtMs = performance.now() + SLOW_START_MS;
    while (!signal.aborted) {
      const missing = await this.findMissingStep();
      if (missing === undefined) return this.reporter.success('agent', 'registered');
      if (performance.now() > reportAtMs && !signal.aborted) {
        this.reporter.progress(`waiting for ${missing}; logs in ${this.data.resolve('logs')}`);
        reportAtMs = Number.POSITIVE_INFINITY;
      }
      await pause(POLL_MS);
    }
  }

  stop(): void {
    this.standalone?.stop();
    void this.controller?.then((controller) => controller.stop());
  }

  /** Called after all children have stopped. */
  async afterStop(): Promise<void> {
    if (this.hasLeft) await cleanUpAfterLeave(this.data, this.contexts);
  }

  private async findMissingStep(): Promise<string | undefined> {
    try {
      const joinClient = await this.loadJoinClient();
      const { isRegistered } = await joinClient.call('agent', {}, { signal: this.stopping });
      if (!isRegistered) return 'its agent';
      return this.data.readCoords().joining === undefined ? undefined : 'its coord to catch up';
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      return `the cluster: ${error.message}`;
    }
  }

  private requireOwnNats(): Extract<PreparedRole, { kind: 'ownNats' }> {
    if (this.role?.kind === 'ownNats') return this.role;
    throw new MesozooError(
      'MISSING_PROGRAM',
      'a multi-host cluster requires a locally installed nats-server that "mesozoo up" runs; --nats is not supported',
    );
  }

  /** The first routes restart nats-server. After them, the running one stays. */
  private async prepareNatsServer(): Promise<NatsServer> {
    this.requireOwnNats();
    const refusal = `the host ${hostname()} cannot invite another`;
    const running = this.routes && findRunningNatsServer(this.data);
    const risk = running && describeMultiHostRisk(running);
    if (risk !== undefined)
      throw new MesozooError('MISSING_PROGRAM', `${refusal}, because its ${risk}`);
    if (running !== undefined) return running;
    // Invitations share a download. A later one finds the program that the operator has brought.
    this.multiHostNatsServer ??= requireCurrentNatsServer(refusal, (step) =>
      this.reporter.progress(`${step} …`),
    ).finally(() => {
      this.multiHostNatsServer = undefined;
    });
    return this.multiHostNatsServer;
  }

  private async loadController(tree: TreeSession): Promise<HostController> {
    const { HostController } = await import('./controller.ts');
    const { data, reporter, options } = this;
    const { logins } = this.requireOwnNats();
    return new HostController({
      data,
      reporter,
      cluster: this.cluster!,
      logins,
      tree: tree.client,
      portOffset: options.portOffset,
      masters: options.masters,
      agents: options.agents,
      connection: createConnection(tree.ports, DEFAULT_CLUSTER, () => Promise.resolve()),
      enrollment: () => this.enrollment,
      enroll: (enrollment) => this.enroll(enrollment),
      secrets: () => this.secrets!,
      applySecrets: async (secrets) => {
        data.write('secrets.json', secrets);
        this.secrets = secrets;
        await this.certificates!.renewOrReject();
        await logins.setSecrets(secrets);
      },
      fetchKeyring: async (step, server) =>
        (await this.loadJoinClient()).call('keyring', { step }, { server }),
      applyStatus: (status) => this.applyStatus(status),
    });
  }

  private enroll(enrollment: Enrollment): void {
    writeEnrollment(this.data, enrollment);
    if (this.enrollment === undefined) void this.addresses!.check();
    this.enrollment = enrollment;
    this.loginRelay?.writeMembership();
  }

  private async applyStatus(status: HostStatus): Promise<void> {
    const { state, version, orderId, rotationStep } = status;
    const previous = this.enrollment!;
    // Statuses come from several join servers and from the own controller, so one may be older than
    // the last. It would bring back a server that has been removed.
    if (version < previous.version || this.stopping.aborted) return;
    this.applyMembership(state);
    if (state === 'left') return;
    await this.addresses!.applyStatus(status);
    this.onOrder?.(orderId);
    this.onRotationStep?.(rotationStep);
    await this.certificates?.renew();
    await this.configureRoutes();
    // A child that started while this host was alone listens only on loopback. Other hosts now need
    // its HTTP port, which it opens to them only with new arguments (child-arguments.ts).
    for (const kind of ['agent', 'master'] as const)
      if (isNeededByOthers(kind, this.enrollment!) && !isNeededByOthers(kind, previous))
        void this.cluster?.restart(kind);
    this.watchStatus();
  }

  /** A late status cannot undo a departure. */
  private applyMembership(state: HostStatus['state']): void {
    if (state === this.membership || this.hasLeft) return;
    this.membership = state;
    if (state === 'left') {
      this.reporter.success('left', 'this host has been removed from the cluster');
      this.left.resolve();
    } else if (state === 'joined') this.reporter.progress('this host stays in the cluster');
    else this.reporter.progress('this host will leave once it has no volumes and no tasks');
  }

  private async configureRoutes(): Promise<void> {
    const local = this.enrollment;
    // The first host lists no servers until a second one has joined, and needs no routes until
    // then.
    if (local === undefined || local.servers.length === 0) return;
    if (this.plan.role.kind === 'agentOnly') return;
    this.requireOwnNats();
    const { RouteManager } = await import('./routes.ts');
    this.routes ??= new RouteManager({
      local: () => this.enrollment!,
      tls: getTlsPaths(this.data),
      cluster: this.cluster!,
      stopping: this.stopping,
      reportError: (text) => this.reporter.warn(text),
    });
    await this.routes.update(this.enrollment!.servers);
  }

  /**
   * Polls the other hosts' join servers, even if this host has a coord: a host that was removed, or
   * was offline for long, may be unable to read the registry itself.
   */
  private watchStatus(): void {
    if (this.statusWatcher !== undefined || !hasOtherServers(this.enrollment)) return;
    this.statusWatcher = this.createStatusWatcher();
    void this.statusWatcher.then(async (watcher) => {
      for await (const status of watcher.watch())
        await this.applyStatus(status).catch((error: Error) => this.reporter.warn(error.message));
    });
  }

  /** Runs before the children start, so that none connects to a host that has left meanwhile. */
  private async dropRemovedServers(): Promise<void> {
    if (!hasOtherServers(this.enrollment)) return;
    const status = await (await this.createStatusWatcher()).fetch();
    // Without a status, as when the other servers are down, we start with those that we know. If we
    // have been removed ourselves, `watchStatus` finds that out and stops this host.
    if (status !== undefined && status.state !== 'left') await this.addresses!.applyStatus(status);
  }

  private async createStatusWatcher() {
    const { StatusWatcher } = await import('./join/status-watcher.ts');
    const { describeClaimant } = await import('./join/identity-claim.ts');
    return new StatusWatcher({
      claimant: describeClaimant(this.data),
      client: await this.loadJoinClient(),
      signal: this.stopping,
      enrollment: () => this.enrollment!,
      reportError: (text) => this.reporter.warn(text),
    });
  }

  loadJoinClient(): Promise<JoinApiClient> {
    this.joinClient ??= import('./join/client.ts').then(
      ({ JoinApiClient }) => new JoinApiClient(this.data, () => this.enrollment!),
    );
    return this.joinClient;
  }
}

function hasOtherServers(enrollment: Enrollment | undefined): boolean {
  return enrollment?.servers.some(({ id }) => id !== enrollment.id) ?? false;
}
