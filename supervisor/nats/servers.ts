/**
 * Runs and reloads the supervisor's nats-servers: the inner one on loopback and, in a multi-host
 * cluster, the outer one.
 */
import { existsSync, rmSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import type { HostFinding } from '#protocol/cluster/host-report.ts';
import { acceptsConnections } from '#runtime/basics/accepts-connections.ts';
import type { Child } from '../children/child.ts';
import { waitUntil } from '../core/wait.ts';
import type { NatsConfiguration, NatsSection } from './configuration.ts';
import {
  buildNatsServerCommand,
  findNatsServer,
  hasReloadFaults,
  LOSES_MESSAGES,
  type NatsServer,
  probeNatsServer,
} from './nats-server.ts';

const POLL_MS = 20;
/**
 * A server that does not listen by then is assumed to have exited; it reads the new file when it
 * restarts.
 */
const START_MS = 5_000;

export interface NatsServersDeps {
  readonly server: NatsServer;
  readonly configuration: NatsConfiguration;
  readonly port: number;
  readonly stopGraceMs: number;
  addChild(name: string, command: () => readonly string[]): Child;
  /** Whether the cluster has started and is not stopping. */
  isRunning(): boolean;
}

export class NatsServers {
  private readonly deps: NatsServersDeps;
  private server: NatsServer;
  private readonly inner: Child;
  private outer: Child | undefined;
  /** nats-server opens its route port only at startup, so the first routes require a restart. */
  private innerHasRoutes = false;
  /**
   * Sections that wait for the current reload to end. Revoking a login can take two reloads (see
   * `endRevokedSubscriptions`), and a section that was applied between them could bring it back.
   */
  private readonly pendingSections = new Map<string, NatsSection>();
  /** The program of the previous supervisor's server, which may be older than `server`. */
  private adopted: NatsServer | undefined;
  private appliedRevision: string | undefined;
  private lastReload: Promise<void> = Promise.resolve();

  constructor(deps: NatsServersDeps) {
    this.deps = deps;
    this.server = deps.server;
    const { configuration, port } = deps;
    this.inner = deps.addChild('nats', () => {
      configuration.write();
      this.innerHasRoutes = configuration.outer !== undefined;
      return buildNatsServerCommand(this.server, configuration.path, port);
    });
    this.addOuter();
  }

  /**
   * Replaces a section. Resolves when the servers listen and have been signalled to reload. Rejects
   * on a disk error.
   */
  configure(name: string, section: NatsSection): Promise<void> {
    this.pendingSections.set(name, section);
    const applied = this.lastReload.then(() => this.applyConfiguration());
    this.lastReload = applied.catch(() => undefined);
    return applied;
  }

  /** Makes servers of the previous supervisor read this one's configuration. */
  reloadAdopted(): void {
    if (this.inner.isAdopted) this.innerHasRoutes = this.outer !== undefined;
    for (const child of [this.inner, this.outer]) if (child?.isAdopted) child.signal('SIGHUP');
  }

  /** Returns a finding while a server with the reload faults has routes. */
  inspect(): HostFinding[] {
    const { inner, outer } = this;
    if (inner.isAdopted) this.adopted ??= probeNatsServer(`/proc/${inner.identity?.pid}/exe`);
    const server = inner.isAdopted ? this.adopted : this.server;
    if (outer === undefined || server === undefined || !hasReloadFaults(server)) return [];
    const message = `nats-server ${server.version} ${LOSES_MESSAGES}`;
    return [{ code: 'SERVER_FAILING', severity: 'warning', key: 'nats-version', message }];
  }

  private async applyConfiguration(): Promise<void> {
    const { configuration, isRunning } = this.deps;
    for (const [name, section] of this.pendingSections) configuration.set(name, section);
    this.pendingSections.clear();
    if (configuration.revision === this.appliedRevision) return;
    // If a write below fails, the files may match no revision, so the next call must not be
    // skipped.
    this.appliedRevision = undefined;
    if (isRunning() && this.outer !== undefined && hasReloadFaults(this.server))
      await this.endRevokedSubscriptions();
    configuration.write();
    this.appliedRevision = configuration.revision;
    // Sections are also set while the start is being prepared. No server needs a reload then, and
    // the cluster starts the outer one with its other children.
    if (!isRunning()) return void this.addOuter();
    const needsRestart = configuration.outer !== undefined && !this.innerHasRoutes;
    if (needsRestart) {
      // The invitation that led to these routes has found or downloaded a better server.
      if (hasReloadFaults(this.server)) this.server = findNatsServer() ?? this.server;
      await this.restart(this.inner);
    }
    const added = isRunning() ? this.addOuter() : undefined;
    added?.start();
    // A server that has just started gets no reload. All its clients are subscribing now, and
    // nats-server 2.9 may hide a subscription from its routes if it arrives during a reload.
    await this.reloadAll([needsRestart ? this.inner : undefined, added]);
  }

  /**
   * If a reload disconnects a client, nats-server 2.9 never again tells its routes about anyone's
   * subscriptions to that client's subjects (docs/findings/nats-reload-stops-routing-subjects.sh).
   * So a login is revoked in two reloads. This first one keeps it valid, but ends its subscriptions.
   * It also names a new pid file, whose appearance shows that the server has reloaded.
   */
  private async endRevokedSubscriptions(): Promise<void> {
    const { configuration, isRunning } = this.deps;
    const deadlineMs = performance.now() + START_MS;
    const mayWait = () => isRunning() && performance.now() < deadlineMs;
    // The roles' passwords may be rotated during the wait.
    for (let revision = ''; revision !== configuration.revision && mayWait();) {
      revision = configuration.revision;
      const pidFiles = configuration.writeWithoutRevokedSubscriptions();
      if (pidFiles.length === 0) return;
      await this.reloadAll();
      while (!pidFiles.every(existsSync) && mayWait()) await pause(POLL_MS);
      for (const path of pidFiles) rmSync(path, { force: true });
    }
  }

  /** Servers that have just `started` have read the files, and are only waited for. */
  private async reloadAll(started: readonly (Child | undefined)[] = []): Promise<void> {
    const reload = async (child: Child | undefined, port: number, host?: string) => {
      await waitUntilListening(child, port, host);
      if (!started.includes(child)) child?.signal('SIGHUP');
    };
    const { outer } = this.deps.configuration;
    await reload(this.inner, this.deps.port);
    if (outer !== undefined) await reload(this.outer, outer.port, outer.host);
  }

  private async restart(child: Child): Promise<void> {
    await child.stop(this.deps.stopGraceMs);
    if (this.deps.isRunning()) child.start();
  }

  private addOuter(): Child | undefined {
    const { configuration, addChild } = this.deps;
    const { outer } = configuration;
    if (outer === undefined || this.outer !== undefined) return undefined;
    this.outer = addChild('nats-outer', () => [this.server.path, '-c', outer.path]);
    return this.outer;
  }
}

/**
 * Waits until a server listens. A SIGHUP before that would terminate it instead of reloading it.
 */
async function waitUntilListening(
  child: Child | undefined,
  port: number,
  host?: string,
): Promise<void> {
  const isDone = () => child?.identity === undefined || acceptsConnections(port, host);
  await waitUntil(isDone, { timeoutMs: START_MS, pollMs: POLL_MS });
}
