/** Chooses among the instances behind one port, and knows their requests and connections. */
import { Agent } from 'node:http';
import type { Socket } from 'node:net';
import type { CatalogEntry, Endpoint } from '#protocol/services/catalog.ts';
import { Drain } from './forwarding/drain.ts';
import { type Flow, FlowSet } from './forwarding/flows.ts';
import { HoldQueue } from './forwarding/hold-queue.ts';
import { connectUpstream, SOCKET_OPTIONS } from './forwarding/sockets.ts';
import type { Traffic } from './forwarding/traffic.ts';

/** Allows for one retransmitted SYN. */
const CONNECT_TIMEOUT_MS = 2000;
/** For the last instance that a request can try. */
const LAST_CONNECT_TIMEOUT_MS = 10_000;
const AVOID_MS = 5000;
/**
 * Below the keep-alive timeouts of common servers. A POST that meets a closing connection could not
 * be retried.
 */
const POOL_IDLE_MS = 1000;
/** How often the connections of an instance that has left the catalog are examined. */
const DRAIN_INTERVAL_MS = 50;

export class Backend {
  readonly endpoint: Endpoint;
  readonly pool = new Agent({
    ...SOCKET_OPTIONS,
    keepAliveMsecs: SOCKET_OPTIONS.keepAliveInitialDelay,
    timeout: POOL_IDLE_MS,
  });
  /** Requests and connections in progress. */
  readonly flows = new FlowSet();
  /** Set while the catalog does not list the instance. */
  drain: Drain | undefined;
  /** Monotonic time. */
  avoidUntilMs = 0;

  constructor(endpoint: Endpoint) {
    this.endpoint = endpoint;
    this.pool.createConnection = () =>
      connectUpstream(endpoint.address, endpoint.ports[0]!, false).setTimeout(POOL_IDLE_MS);
  }

  avoid(): void {
    this.avoidUntilMs = performance.now() + AVOID_MS;
  }

  closeIdleConnections(): void {
    for (const socket of Object.values(this.pool.freeSockets).flat()) socket?.destroy();
  }
}

export class Balancer {
  readonly traffic: Traffic;
  readonly held: HoldQueue;
  /** Requests by version, while the catalog asks for them. */
  requestCounts: Map<number, number> | undefined;
  private readonly onDrainChanged: () => void;
  /** The listed and the draining backends, by `getKey`. */
  private readonly backends = new Map<string, Backend>();
  private listed: readonly Backend[] = [];
  private nextIndex = 0;
  private drainTimer: NodeJS.Timeout | undefined;
  /** The version of the instance that was listed last. */
  private newestVersion = 0;
  /** The connections that retired instances have lost, and that have not been opened again. */
  private displacedCount = 0;

  /** `onDrainChanged` is called when an unlisted instance begins or ceases to be awaited. */
  constructor(traffic: Traffic, onDrainChanged: () => void) {
    this.traffic = traffic;
    this.held = new HoldQueue(traffic);
    this.onDrainChanged = onDrainChanged;
  }

  /** Whether no instance is listed, and none has a connection. */
  get isEmpty(): boolean {
    return this.backends.size === 0;
  }

  /** `entry` is undefined once the service has left the catalog. All backends then drain. */
  update(entry: CatalogEntry | undefined): void {
    this.requestCounts = entry?.countsRequests ? (this.requestCounts ?? new Map()) : undefined;
    this.listed = (entry?.endpoints ?? [])
      .filter(({ ports }) => ports.length > 0)
      .map((endpoint) => this.backends.get(getKey(endpoint)) ?? this.addBackend(endpoint));
    const listed = new Set(this.listed);
    const listedIds = this.listed.map(({ endpoint }) => endpoint.id);
    const states = new Map(entry?.unlisted?.map(({ id, state }) => [id, state]));
    // An instance whose address has changed gets a new backend, and the old one drains. The state
    // `unready` lets the old one keep its connections, which `stopping` would close.
    for (const id of listedIds) states.set(id, 'unready');
    for (const backend of this.backends.values()) {
      backend.drain = listed.has(backend) ? undefined : (backend.drain ?? new Drain(backend.flows));
      if (backend.drain === undefined) continue;
      backend.drain.state = states.get(backend.endpoint.id) ?? 'stopping';
      backend.drain.hasAlternative = listed.size > 0;
      this.removeIfDrained(backend);
    }
    if (!this.listed.some((backend) => this.isOutdated(backend))) this.displacedCount = 0;
    const isLastDraining = listed.size === 0 && [...states.values()].includes('draining');
    this.held.setDraining(isLastDraining, (entry?.stop?.timeoutSeconds ?? 0) * 1000);
    this.held.update(entry?.expectsInstance === true, listedIds);
    this.advanceDrains();
  }

  /**
   * Returns the backend with the fewest flows; ties go round-robin. One that failed recently is the
   * last resort. The caller must `release` the result. A `lasting` flow that takes the place of one
   * to a retired instance prefers the newest version, so that it is not closed a second time.
   */
  acquire(flow: Flow, excluded: readonly Backend[], isLasting = false): Backend | undefined {
    const { listed, nextIndex } = this;
    const nowMs = performance.now();
    const isDisplaced = isLasting && this.displacedCount > 0;
    let best: Backend | undefined;
    let bestLoad = Infinity;
    for (let step = 0; step < listed.length && bestLoad > 0; step++) {
      const index = (nextIndex + step) % listed.length;
      const backend = listed[index]!;
      let load = backend.flows.size;
      // Both penalties exceed any real number of flows, and a recent failure weighs more.
      if (backend.avoidUntilMs > nowMs) load += 2 ** 29;
      if (isDisplaced && this.isOutdated(backend)) load += 2 ** 28;
      if (load >= bestLoad || excluded.includes(backend)) continue;
      best = backend;
      bestLoad = load;
      this.nextIndex = index + 1;
    }
    if (isDisplaced) this.displacedCount -= 1;
    best?.flows.add(flow);
    return best;
  }

  release(backend: Backend, flow: Flow, isLasting = false): void {
    backend.flows.delete(flow);
    if (backend.drain === undefined) return;
    if (isLasting && backend.drain.state !== 'unready') this.displacedCount += 1;
    if (this.removeIfDrained(backend)) this.onDrainChanged();
  }

  countRequest({ endpoint: { version } }: Backend): void {
    this.requestCounts?.set(version, (this.requestCounts.get(version) ?? 0) + 1);
  }

  /** Fails the socket unless it connects in time. `failedCount` backends were tried before. */
  limitConnectTime(socket: Socket, failedCount: number): void {
    const timer = setTimeout(
      () => socket.destroy(new Error('the connection attempt timed out')),
      failedCount + 1 < this.listed.length ? CONNECT_TIMEOUT_MS : LAST_CONNECT_TIMEOUT_MS,
    );
    const cancel = () => clearTimeout(timer);
    socket.once('connect', cancel).once('close', cancel);
  }

  /** Returns the unlisted endpoints that have busy flows, with the number of those. */
  listAwaited(): { id: string; count: number }[] {
    return [...this.backends.values()].flatMap(({ endpoint: { id }, drain }) =>
      drain?.awaitedCount ? { id, count: drain.awaitedCount } : [],
    );
  }

  private addBackend(endpoint: Endpoint): Backend {
    const backend = new Backend(endpoint);
    this.backends.set(getKey(endpoint), backend);
    this.newestVersion = endpoint.version;
    return backend;
  }

  private isOutdated({ endpoint }: Backend): boolean {
    return endpoint.version !== this.newestVersion;
  }

  private advanceDrains(): void {
    clearTimeout(this.drainTimer);
    const drains = [...this.backends.values()].flatMap(({ drain }) => drain ?? []);
    for (const drain of drains) {
      const wasAwaited = drain.awaitedCount > 0;
      drain.advance();
      if (wasAwaited !== drain.awaitedCount > 0) this.onDrainChanged();
    }
    if (drains.length > 0)
      this.drainTimer = setTimeout(() => this.advanceDrains(), DRAIN_INTERVAL_MS).unref();
  }

  private removeIfDrained(backend: Backend): boolean {
    if (backend.flows.size > 0) return false;
    backend.pool.destroy();
    return this.backends.delete(getKey(backend.endpoint));
  }
}

/** An instance's address changes when its host gets its first peer. */
function getKey({ id, address, ports }: Endpoint): string {
  return `${id} ${address} ${ports[0]}`;
}
