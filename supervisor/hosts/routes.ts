/**
 * Maintains the routes from the local NATS servers to those of other hosts, and closes routes to
 * dead hosts.
 *
 * While a route to a dead host stays open, that host's coord keeps receiving its share of the queue
 * group's requests and answers none. nats-server 2.9 does not ping a route on which it is sending,
 * so this would last until TCP times out. The supervisor therefore probes every host itself. When
 * one stops responding, its key is briefly unpinned, and the reload closes its routes.
 */
import { EventEmitter, once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import type { Transport } from '#actors/ports/actor.ts';
import { ignoreFailure } from '#protocol/core/errors.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import { createNkeyAuthenticator } from '#runtime/net/tls/host-key.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { formatNatsUrls } from './model/ports.ts';
import type { Server } from './model/registry.ts';
import { buildRoutesSection, HANDSHAKE_SECONDS, type RoutesOptions } from './nats-sections.ts';

/** Long enough for both local servers to reload. */
const BLOCK_MS = 1_000;
const CONNECT_MS = 2_000;
/**
 * A server that was merely restarted is back within this time, and the routes to its host need not
 * be closed.
 */
const RECONNECT_GRACE_MS = 750;

export interface RouteManagerDeps extends Pick<RoutesOptions, 'tls'> {
  readonly cluster: Pick<Cluster, 'configureNats'>;
  readonly stopping: AbortSignal;
  local(): Server;
  reportError(text: string): void;
}

export class RouteManager {
  private readonly deps: RouteManagerDeps;
  private others: readonly Server[] = [];
  /** The probe of each other host, by id; aborted when the host is removed or has moved. */
  private readonly probes = new Map<string, AbortController>();
  private readonly blocked = new Set<string>();
  private generation = 0;

  constructor(deps: RouteManagerDeps) {
    this.deps = deps;
  }

  /** Resolves when the local servers have been signalled to reload. Rejects on a disk error. */
  update(servers: readonly Server[]): Promise<void> {
    const previous = this.others;
    this.others = servers.filter(({ id }) => id !== this.deps.local().id);
    for (const [id, probe] of this.probes) {
      const address = findAddress(this.others, id);
      if (address === findAddress(previous, id)) continue;
      probe.abort();
      this.probes.delete(id);
      // The host has been removed, and no route with its key may remain.
      if (address === undefined) void this.recheckKeys();
    }
    for (const other of this.others) if (!this.probes.has(other.id)) void this.probe(other);
    return this.configure();
  }

  private configure(): Promise<void> {
    const { cluster, local, tls } = this.deps;
    const { others, blocked, generation } = this;
    return cluster.configureNats(
      'routes',
      buildRoutesSection({ local: local(), tls, others, blocked, generation }),
    );
  }

  private async configureOrReport(): Promise<void> {
    if (this.deps.stopping.aborted) return;
    await this.configure().catch((error: Error) => this.deps.reportError(error.message));
  }

  /**
   * A handshake in progress during a reload is checked against the old pins, so force another check
   * after it has finished.
   */
  private async recheckKeys(): Promise<void> {
    await pause((HANDSHAKE_SECONDS + 1) * 1000, undefined, { ref: false });
    this.generation += 1;
    await this.configureOrReport();
  }

  private async probe(server: Server): Promise<void> {
    const { tls, stopping } = this.deps;
    const signNonce = createNkeyAuthenticator(tls.key);
    const removed = new AbortController();
    this.probes.set(server.id, removed);
    const signal = AbortSignal.any([removed.signal, stopping]);
    while (!signal.aborted) {
      const connected = await connectTransport({
        url: formatNatsUrls([server]),
        ignoreClusterUpdates: true,
        tls: { ca: tls.ca },
        role: 'client',
        name: 'probe',
        signNonce,
        log: createLogger({ level: 'silent', fields: {} }),
        onClosed: () => undefined,
        firstConnectTimeoutMs: CONNECT_MS,
      }).catch(ignoreFailure);
      // The host is down or still starting. We close its routes only when a connection is lost.
      if (connected === undefined) {
        await pause(CONNECT_MS);
        continue;
      }
      await waitUntilDisconnected(connected.transport, signal);
      await connected.close();
      // The routes to the old address of a host that has moved are dead too.
      if (!stopping.aborted && this.probes.has(server.id)) await this.closeRoutesTo(server);
    }
  }

  private async closeRoutesTo({ id }: Server): Promise<void> {
    this.blocked.add(id);
    await this.configureOrReport();
    await pause(BLOCK_MS);
    this.blocked.delete(id);
    await this.configureOrReport();
  }
}

function findAddress(servers: readonly Server[], id: string): string | undefined {
  return servers.find((server) => server.id === id)?.address;
}

async function waitUntilDisconnected(transport: Transport, signal: AbortSignal): Promise<void> {
  const events = new EventEmitter();
  transport.onConnection(() => events.emit('change'));
  while (transport.isConnected() && !signal.aborted) {
    await once(events, 'change', { signal }).catch(() => undefined);
    await pause(RECONNECT_GRACE_MS);
  }
}
