/**
 * The supervisor's part of an upgrade: carries out the orders for this host, and reports on them.
 *
 * `mesozoo upgrade` writes one order at a time into the host registry. To restart, the supervisor
 * hands over: it replaces itself with the other release, which adopts the children and restarts
 * them one by one. That release is on trial until all are ready, and hands back if it fails.
 */
import { realpathSync, rmSync } from 'node:fs';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { createConnection } from '#runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { version } from '#runtime/process/version.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { ClusterObserver } from '../cluster/observer.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { buildUpArguments, type Settings, splitSettings } from '../config/settings.ts';
import { removeStateCopies } from '../config/state-copy.ts';
import { Reconciler } from '../core/reconciler.ts';
import type { Reporter } from '../core/reporter.ts';
import type { LocalHost } from '../hosts/local-host.ts';
import {
  ERROR_LENGTH_MAX,
  getOrderId,
  MIXED,
  type Order,
  type Outcome,
  outcomeSchema,
  type Release,
} from '../hosts/model/upgrade-record.ts';
import { followRegistry, HostRegistryStore } from '../hosts/registry/store.ts';
import {
  getReleasePath,
  ownRoot,
  readReleaseLink,
  writeReleaseLink,
} from '../install/release-links.ts';
import { readVersion, stageRelease } from '../install/releases.ts';
import type { TreeSession } from '../nats/tree-session.ts';
import { endTrial, fallBack, type Handover, handOver } from './handover.ts';
import { isLeader, replaceChildren, runsOtherRelease, serverKinds } from './replace-children.ts';
import { removeUnusedReleases } from './unused-releases.ts';

/** The outcome of the last restart. It keeps a host from repeating one that has killed it. */
const OUTCOME_FILE = 'restart.json';

export interface HostUpgraderDeps {
  readonly data: DataDirectory;
  readonly reporter: Reporter;
  readonly host: LocalHost;
  readonly settings: Settings;
  readonly stopping: AbortSignal;
  cluster(): Cluster;
  /** Returns undefined on an agent-only host, whose supervisor has no NATS connection. */
  observer(): ClusterObserver | undefined;
}

export class HostUpgrader {
  private readonly deps: HostUpgraderDeps;
  private readonly reconciler: Reconciler;
  private readonly started = Promise.withResolvers<void>();
  /** Undefined on an agent-only host, which uses the join API instead. */
  private store: HostRegistryStore | undefined;
  private seenOrderId: string | undefined;
  private outcome: Outcome | undefined;

  constructor(deps: HostUpgraderDeps) {
    this.deps = deps;
    this.reconciler = new Reconciler(
      () => this.reconcile(),
      (text) => deps.reporter.warn(text),
    );
    deps.stopping.addEventListener('abort', () => this.reconciler.stop());
    deps.host.onOrder = (orderId) => this.onOrder(orderId);
  }

  /** Watches the registry for orders. Called for each new NATS connection. */
  follow({ client, ports }: TreeSession, systemSecret: SecretSource): void {
    const connection = createConnection(ports, DEFAULT_CLUSTER, () => Promise.resolve());
    this.store = new HostRegistryStore(connection, systemSecret);
    followRegistry(client, this.deps.reporter, ({ rollout }) =>
      this.onOrder(getOrderId(rollout, this.deps.host.key)),
    );
  }

  /** Orders wait for this call, so that none is carried out beside the predecessor's. */
  acceptOrders(): void {
    this.started.resolve();
  }

  /** A notification may be stale, so it only triggers a linearizable read of the order. */
  private onOrder(orderId: string | undefined): void {
    if (orderId !== this.seenOrderId) void this.reconciler.run();
    this.seenOrderId = orderId;
  }

  private async reconcile(): Promise<void> {
    await this.started.promise;
    this.outcome ??= outcomeSchema.parse(this.deps.data.read(OUTCOME_FILE) ?? {});
    for (;;) {
      const order = await this.sendReport();
      if (order === undefined || order.id === this.outcome?.orderId) return;
      const error = await this.execute(order).catch((cause: Error) => cause.message);
      this.setOutcome(order.id, error);
    }
  }

  private setOutcome(orderId: string, error: string | undefined): void {
    if (error !== undefined && !this.deps.stopping.aborted) this.deps.reporter.warn(error);
    this.outcome = { orderId, error: error?.slice(0, ERROR_LENGTH_MAX) };
  }

  private async sendReport(): Promise<Order | undefined> {
    const { host, cluster, observer } = this.deps;
    const state = await observer()?.observe();
    const servers = serverKinds.flatMap((kind) => cluster().list(kind));
    const report = {
      ...this.outcome,
      version: servers.some(runsOtherRelease) ? MIXED : version,
      hasLeader: servers.some((child) => isLeader(child, state)),
    };
    if (this.store !== undefined) return this.store.report(host.key, report);
    return (await (await host.loadJoinClient()).call('report', report)).order;
  }

  private async execute(order: Order): Promise<undefined> {
    const { data } = this.deps;
    const { action } = order;
    switch (action.type) {
      case 'report':
        return;
      case 'stage':
        return this.stage(action.release);
      case 'upgrade':
        // We already run the new release if an upgrade is repeated for children that still run the
        // old one. The link must then keep pointing to the old release.
        if (version !== action.release.version) writeReleaseLink(data, 'previous', ownRoot);
        return this.restart(order, realpathSync(getReleasePath(data, action.release.digest)));
      case 'rollback': {
        const root = await this.findPreviousRelease(action.release);
        // A forced rollback has no trial, and so no way back: the link changes before the restart.
        if (action.isForced) writeReleaseLink(data, 'current', root);
        return this.restart(order, root, action.isForced);
      }
      case 'finalize':
        data.raiseVersion(action.release.version);
        removeStateCopies(data.path);
        rmSync(getReleasePath(data, 'previous'), { force: true });
        await removeUnusedReleases(data).catch((cause: Error) =>
          this.deps.reporter.warn(`cannot delete old releases (${cause.message})`),
        );
    }
  }

  private async stage({ digest }: Release): Promise<undefined> {
    const { data, host } = this.deps;
    const installed = await readVersion(ownRoot);
    if (installed !== version)
      throw new MesozooError(
        'UPGRADE_FAILED',
        `${installed} has replaced the running ${version} in ${ownRoot}, which leaves no way back: put ${version} there again, or restart this host`,
      );
    await stageRelease(data, digest, async () => {
      const { base64 } = await (await host.loadJoinClient()).call('release', { digest });
      return Buffer.from(base64, 'base64');
    });
  }

  private async findPreviousRelease(target: Release): Promise<string> {
    const { data } = this.deps;
    const root = readReleaseLink(data, 'previous');
    if (root !== undefined && (await readVersion(root)) !== target.version) return root;
    throw new MesozooError(
      'UPGRADE_FAILED',
      `the previous release is no longer installed: install it, and link ${getReleasePath(data, 'previous')} to its directory`,
    );
  }

  private restart({ id: orderId, timeoutMs }: Order, root: string, isForced = false) {
    const { data, settings, stopping } = this.deps;
    // The successor overwrites this when it has succeeded. If it is killed first, the next
    // supervisor reports this failure, and does not carry out the same order again.
    data.write(OUTCOME_FILE, { orderId, error: 'the supervisor was stopped during its restart' });
    stopping.throwIfAborted();
    return handOver(root, buildUpArguments(data), {
      // The successor may be the previous release. This one reads the other settings from the disk.
      settings: splitSettings(settings).known,
      orderId,
      timeoutMs,
      ...(root !== ownRoot && !isForced && { fallback: ownRoot }),
    });
  }

  /** Completes the predecessor's order. A failure becomes its outcome, or returns to that release. */
  async completeRestart({ orderId, timeoutMs, fallback, error }: Handover): Promise<void> {
    const { data, cluster, observer } = this.deps;
    const errors = error === undefined ? [] : [`returned to ${version}, because ${error}`];
    try {
      await replaceChildren(
        { ...this.deps, cluster: cluster(), observer: observer(), timeoutMs },
        // After a failed trial, only the children that were already replaced are restarted.
        error === undefined ? () => true : runsOtherRelease,
      );
      // Only now, so that the old release starts after a crash during the trial.
      if (fallback !== undefined) writeReleaseLink(data, 'current', ownRoot);
      endTrial();
      data.write(OUTCOME_FILE, { orderId, error: errors[0]?.slice(0, ERROR_LENGTH_MAX) });
    } catch (cause) {
      fallBack((cause as Error).message);
      errors.push((cause as Error).message);
    }
    this.setOutcome(orderId, errors.join('; then ') || undefined);
  }
}
