/**
 * The host controller runs on every host with a coord or master. It watches the host registry and
 * reconciles the join server, the NATS servers and the local coords with it, decommissions leaving
 * hosts, and handles the requests about hosts that the leading master forwards. It is
 * loaded on first use.
 */

import { createPublicKey, randomBytes, randomUUID } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import type { CoordClient } from '#actors/client/contract.ts';
import type { HostReplies, HostRequest } from '#protocol/cluster/host-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { CONFIG_PATH } from '#protocol/znodes/paths.ts';
import { getCurrentAccount } from '#runtime/auth/current-account.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { findLocalIp } from '#runtime/net/local-address.ts';
import { encodePublicKey } from '#runtime/net/tls/host-key.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { getKeyring } from '../config/keyring.ts';
import { readSavedAddress, readSettings, writeSettingsFile } from '../config/settings.ts';
import { Reconciler } from '../core/reconciler.ts';
import type { Reporter } from '../core/reporter.ts';
import type { LoginManager } from '../logins/login-manager.ts';
import type { HostStatus } from './join/api.ts';
import { buildHostStatus } from './join/client.ts';
import { JoinService } from './join/service.ts';
import { reconcileLocalCoords } from './local-coords.ts';
import {
  deriveHostName,
  type Enrollment,
  getLocalAccount,
  getTlsPaths,
  loadOrCreateKey,
  writeCertificates,
} from './model/enrollment.ts';
import { assertPortsFree, formatNatsUrls } from './model/ports.ts';
import {
  cancelLeave,
  getInvitationState,
  type Host,
  listServers,
  markLeaving,
  requireHostNamed,
  type Server,
  serverSchema,
  updateHost,
  updateLeave,
} from './model/registry.ts';
import { buildAgentHostsSection } from './nats-sections.ts';
import { readAccountTrust, setAccountTrust } from './registry/account-trust.ts';
import {
  advanceDecommission,
  buildHostView,
  describeVolumes,
  fetchAgents,
  fetchVolumes,
} from './registry/decommission.ts';
import {
  createEmptyRegistry,
  followRegistry,
  HostRegistryStore,
  type VersionedRegistry,
} from './registry/store.ts';
import { buildRotationView, removeHostAndRotate } from './rotation/progress.ts';
import { Rotator, type RotatorDeps } from './rotation/rotator.ts';
import { RouteMonitor } from './route-monitor.ts';

export interface HostControllerDeps
  extends Pick<RotatorDeps, 'secrets' | 'applySecrets' | 'fetchKeyring'> {
  readonly data: DataDirectory;
  readonly reporter: Reporter;
  readonly cluster: Cluster;
  readonly logins: LoginManager;
  readonly connection: Connection;
  readonly tree: Pick<CoordClient, 'follow'>;
  readonly portOffset: number;
  readonly masters: number;
  readonly agents: number;
  enrollment(): Enrollment | undefined;
  enroll(enrollment: Enrollment): void;
  /** Resolves when the NATS routes match the status. */
  applyStatus(status: HostStatus): Promise<void>;
}

export class HostController {
  private readonly deps: HostControllerDeps;
  private readonly store: HostRegistryStore;
  private readonly joinService: JoinService;
  private readonly rotator: Rotator;
  private readonly changes = new EventEmitter().setMaxListeners(0);
  /**
   * A reconciler repeats its function until that succeeds, and never runs it twice at once. There
   * are three, because the last two can block for a long time and must not delay the first.
   */
  private readonly registryReconciler: Reconciler;
  private readonly coordReconciler: Reconciler;
  private readonly decommissionReconciler: Reconciler;
  private readonly coordAddresses = new Map<number, string>();
  private registry = createEmptyRegistry();
  private watches: { stop(): void }[] = [];
  private lastInvite: Promise<unknown> = Promise.resolve();
  private routeMonitor: RouteMonitor | undefined;
  private isStopped = false;
  private closeTimer: NodeJS.Timeout | undefined;

  constructor(deps: HostControllerDeps) {
    this.deps = deps;
    this.store = new HostRegistryStore(deps.connection, () => getKeyring(deps.secrets()));
    const shared = {
      ...deps,
      store: this.store,
      registry: () => this.registry,
      whenChanged: (signal: AbortSignal) => once(this.changes, 'change', { signal }),
      applyRegistry: (registry: VersionedRegistry) => this.applyRegistry(registry),
    };
    this.rotator = new Rotator(shared);
    this.joinService = new JoinService({ ...shared, rotator: this.rotator });
    const reportError = (text: string) => deps.reporter.warn(text);
    this.registryReconciler = new Reconciler(() => this.reconcileRegistry(), reportError);
    this.coordReconciler = new Reconciler(() => this.reconcileCoords(), reportError);
    this.decommissionReconciler = new Reconciler(() => this.decommissionHosts(), reportError);
    if (deps.enrollment() !== undefined || deps.secrets().keyring !== undefined) this.watch();
    this.monitorRoutes();
  }

  /** Called when the set of local coords has changed. */
  onCoordsChanged(): void {
    void this.coordReconciler.run();
  }

  stop(): void {
    for (const reconciler of [
      this.registryReconciler,
      this.coordReconciler,
      this.decommissionReconciler,
      this.rotator.reconciler,
    ])
      reconciler.stop();
    clearTimeout(this.closeTimer);
    this.isStopped = true;
    this.routeMonitor?.stop();
    this.joinService.close();
    for (const watch of this.watches) watch.stop();
  }

  invite(request: HostRequest<'invite'>, timeout: AbortSignal): Promise<HostReplies['invite']> {
    const invited = this.lastInvite.then(async () => {
      const local = await this.ensureRegistered(request.address);
      return this.joinService.invite(request, local, local.address, timeout);
    });
    this.lastInvite = invited.catch(() => undefined);
    return invited;
  }

  /** The leading master sets `omitsAgents`, because it adds its own view of the agents. */
  async list({ omitsAgents }: { omitsAgents?: true }): Promise<HostReplies['list']> {
    const registry = await this.store.read();
    const { hosts, invitations } = registry;
    const agents = omitsAgents ? [] : await fetchAgents(this.deps.connection);
    const openAt = (nowMs: number) =>
      invitations.filter((each) => getInvitationState(each, nowMs) === 'open');
    // Reading the cluster's clock costs a write, so we do it only if an invitation may still be
    // open.
    if (openAt(this.store.lastClusterTimeMs).length > 0) await this.store.readClusterTimeMs();
    return {
      hosts: hosts.map((host) => buildHostView(host, agents)),
      invitations: openAt(this.store.lastClusterTimeMs).length,
      ...(registry.rotation && { rotation: buildRotationView(registry, registry.rotation) }),
      ...(registry.hasJoined && {
        outside: {
          url: formatNatsUrls(listServers(registry)),
          authority: readFileSync(getTlsPaths(this.deps.data).ca, 'utf8'),
        },
      }),
    };
  }

  async leave(request: HostRequest<'leave'>): Promise<HostReplies['leave']> {
    const { name, now, rotate, loseVolumes: losesVolumes } = request;
    if (request.cancel) {
      await this.applyRegistry(await this.store.update((each) => cancelLeave(each, name)));
      return {};
    }
    const before = await this.store.read();
    const reply = await describeVolumes(
      this.deps.connection,
      before,
      requireHostNamed(before, name),
    );
    const options = { now, keepsSecrets: !rotate, losesVolumes };
    await this.applyRegistry(await this.store.update((each) => markLeaving(each, name, options)));
    return reply;
  }

  async trust({ name, trustAccounts }: HostRequest<'trust'>): Promise<HostReplies['trust']> {
    const nonce = trustAccounts ? randomUUID() : undefined;
    await this.applyRegistry(await this.store.update((each) => setAccountTrust(each, name, nonce)));
    return {};
  }

  async rotate(request: HostRequest<'rotate'>): Promise<HostReplies['rotate']> {
    this.watch();
    await this.rotator.request(request);
    return {};
  }

  /**
   * The first host registers itself when it issues its first invitation. Until another host has
   * joined, an invitation's address becomes its setting.
   */
  private async ensureRegistered(address: string | undefined): Promise<Server> {
    const { data, portOffset, enrollment } = this.deps;
    const previous = enrollment();
    const { hasJoined, hosts: registered } = await this.store.read();
    const local = registered.find(({ id }) => id === previous?.id);
    if (hasJoined) {
      if (previous && (address ?? previous.address) === previous.address) return previous;
      const addresses = listServers({ hosts: registered }).map((server) => server.address);
      throw new MesozooError(
        'BAD_REQUEST',
        `--address: expected the address of a host with a coord or master (${addresses.join(', ')}); "mesozoo up --address" changes one`,
      );
    }
    if (address !== undefined) writeSettingsFile(data, { ...readSettings(data), address });
    const wanted = readSavedAddress(data) ?? previous?.address;
    if (local?.portOffset === portOffset && local.address === wanted) return local;
    return this.registerFirstHost(wanted ?? (await findLocalIp('0.0.0.0', hostname())));
  }

  private async registerFirstHost(address: string): Promise<Server> {
    const { data, portOffset, masters, agents, enrollment, enroll } = this.deps;
    const previous = enrollment();
    const { standalone } = await this.store.read();
    const name = previous?.name ?? standalone?.name ?? deriveHostName(hostname());
    const key = loadOrCreateKey(data);
    const local: Enrollment = {
      id: previous?.id ?? `${name}-${randomBytes(3).toString('hex')}`,
      address,
      name,
      portOffset,
      publicKey: encodePublicKey(key),
      servers: [],
      version: -1,
    };
    await assertPortsFree(local, ['nats', 'innerRoutes', 'outerRoutes']);
    await this.joinService.open(local);
    const { authority } = this.joinService;
    const certificate = await authority.issue({
      name: local.id,
      publicKey: createPublicKey(key),
      serverAddress: local.address,
    });
    writeCertificates(data, certificate, await authority.certificate());
    enroll(local);
    const { present: coords, lastNumber } = data.readCoords();
    const hosts = [
      { ...serverSchema.parse(local), name, isTrusted: true, coords, masters, agents },
    ];
    await this.store.update((registry) =>
      // A host may have joined with an earlier invitation meanwhile, and must stay listed.
      registry.hasJoined ? registry : { ...registry, hosts, lastCoordNumber: lastNumber },
    );
    this.watch();
    return local;
  }

  private watch(): void {
    if (this.watches.length > 0) return;
    const { tree, reporter } = this.deps;
    this.watches = [
      followRegistry(tree, reporter, (registry) => void this.applyRegistry(registry)),
      tree.follow('get', CONFIG_PATH, () => this.onCoordsChanged()),
    ];
  }

  private async applyRegistry(registry: VersionedRegistry): Promise<void> {
    // Registries come from the watch and from our own reads and writes, so one may be outdated.
    if (registry.version > this.registry.version) {
      this.registry = registry;
      this.changes.emit('change');
      void this.rotator.reconciler.run();
    }
    await this.registryReconciler.run();
    void this.coordReconciler.run();
    void this.decommissionReconciler.run();
  }

  private async reconcileRegistry(): Promise<void> {
    const { registry } = this;
    const local = this.deps.enrollment();
    // A lagging coord may return a registry from before this host joined.
    if (local === undefined || registry.version < Math.max(0, local.version)) return;
    if (!registry.hasJoined) return this.openWhileInvited(local);
    clearTimeout(this.closeTimer);
    await this.deps.cluster.configureNats('hosts', buildAgentHostsSection(registry));
    await this.deps.logins.setTrust(readAccountTrust(registry, getLocalAccount(local)));
    await this.deps.applyStatus(buildHostStatus(registry, local.publicKey));
    this.monitorRoutes();
    await this.joinService.open(local);
  }

  /**
   * Watches for a cut link between two hosts' NATS servers. With only two hosts that run them, a
   * missing route looks like a host that is down. It takes a third that still hears both.
   */
  private monitorRoutes(): void {
    const { connection, enrollment, reporter } = this.deps;
    const local = enrollment();
    if (this.isStopped || local === undefined || local.servers.length < 3) return;
    this.routeMonitor ??= new RouteMonitor({
      ...connection.ports,
      subjects: connection.subjects,
      localName: local.name,
      reportError: (text) => reporter.warn(text),
    });
  }

  /** Until a host has joined, the join server listens only while an invitation is valid. */
  private async openWhileInvited(local: Enrollment): Promise<void> {
    const expiryTimes = this.registry.invitations.map(({ expiresAtMs }) => expiresAtMs);
    const remainingMs = Math.max(0, ...expiryTimes) - (await this.store.readClusterTimeMs());
    clearTimeout(this.closeTimer);
    if (remainingMs <= 0) return this.joinService.close();
    this.closeTimer = setTimeout(
      () => this.registryReconciler.run(),
      Math.min(remainingMs, limits.joinTokenMs),
    );
    await this.joinService.open(local);
  }

  private async reconcileCoords(): Promise<void> {
    const { data, cluster, masters, agents, enrollment } = this.deps;
    const local = this.findLocalHost();
    if (local === undefined || local.leaving !== undefined) return;
    const { present: coords, lastNumber } = data.readCoords();
    const registry = await this.store.update((previous) => ({
      ...updateHost(previous, local.id, { coords, masters, agents, account: getCurrentAccount() }),
      lastCoordNumber: Math.max(previous.lastCoordNumber, lastNumber),
    }));
    if (!registry.hasJoined) return;
    await reconcileLocalCoords(
      {
        ...this.deps,
        getClientAddress: (coord) => cluster.getClientAddress(coord),
        statedAddresses: this.coordAddresses,
        invitedCoords: enrollment()?.joined?.coords ?? [],
      },
      registry,
      { ...local, coords },
    );
  }

  private async decommissionHosts(): Promise<'again' | undefined> {
    const { connection, reporter } = this.deps;
    // A host does not decommission itself. Every other host with a coord or master runs these
    // idempotent steps for it, so they continue if one of those fails.
    const leaving = this.registry.hosts.filter(
      (host) => host.leaving !== undefined && host !== this.findLocalHost(),
    );
    if (leaving.length === 0) return undefined;
    const agents = await fetchAgents(connection);
    const volumes = await fetchVolumes(connection);
    for (const host of leaving) {
      const step = await advanceDecommission(connection, host, agents, volumes).catch(
        (error: unknown) => {
          if (!(error instanceof MesozooError)) throw error;
          return { blockedReason: error.message, isCommitted: undefined };
        },
      );
      if (step === 'removed') {
        await this.applyRegistry(
          await this.store.update((each) => removeHostAndRotate(each, host.id, randomUUID())),
        );
        reporter.success('left', host.name);
      } else if (step.isCommitted || step.blockedReason !== host.leaving?.blockedReason) {
        const change = { blockedReason: step.blockedReason, ...(step.isCommitted && step) };
        await this.applyRegistry(
          await this.store.update((each) => updateLeave(each, host.id, change)),
        );
      }
    }
    return 'again';
  }

  /**
   * Returns undefined on a standalone host, before the registry has been read, and after this host
   * has been removed.
   */
  private findLocalHost(): Host | undefined {
    return this.registry.hosts.find(({ id }) => id === this.deps.enrollment()?.id);
  }
}
