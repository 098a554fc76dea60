/**
 * Simulated TCP: bytes arrive in order or not at all, split into random segments and sometimes
 * delayed. A partition stalls them. A connection closes when it stalls for too long or when a
 * process dies, and the two ends notice at different times.
 */
import type { Tcp, TcpConnection, TcpHandlers } from '#actors/ports/actor.ts';
import type { CrashKind, Lifetime } from '../core/lifetime.ts';
import type { SeededRandom } from '../core/random.ts';
import type { Scheduler } from '../core/scheduler.ts';
import type { Trace } from '../core/trace.ts';
import type { SimulatedServer } from './server.ts';
import { networkLimits } from './settings.ts';

export interface TcpWorld {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  /** The NATS server's latencies and partitions also apply to TCP. */
  readonly server: SimulatedServer;
  readonly trace: Trace;
}

export interface DialHandlers extends TcpHandlers {
  /** For checkers: called when the peer writes, however late the bytes arrive. */
  peerWrote?(bytes: Uint8Array): void;
}

type Accept = (connection: TcpConnection) => TcpHandlers;
/** `end` is a FIN and `reset` is an RST. Both close the connection. */
type Segment = Uint8Array | 'end' | 'reset';

/** The default port of `dial`. */
const ZOOKEEPER_PORT = 2181;
const RETRANSMIT_MS = 200;
/** Gap between consecutive segments of one connection. */
const FOLLOWING_US = [1, 60] as const;
const PIECES_MAX = 4;

export class SimulatedTcp {
  readonly world: TcpWorld;
  private readonly listeners = new Map<
    string,
    { readonly lifetime: Lifetime; readonly accept: Accept }
  >();
  private readonly ends = new Set<TcpEnd>();
  private ports = 40_000;

  constructor(world: TcpWorld) {
    this.world = world;
  }

  /**
   * Returns the Tcp port for one run of a process. It listens on its node name, whatever address it
   * requests.
   */
  attach(node: string, lifetime: Lifetime): Tcp {
    return {
      listen: ({ port }, accept, failed) => {
        const address = formatAddress(node, port);
        if (this.listeners.get(address)?.lifetime.isAlive === true) {
          failed('address in use');
          return { close: () => undefined };
        }
        const listener = { lifetime, accept };
        this.listeners.set(address, listener);
        return {
          close: () => {
            if (this.listeners.get(address) === listener) this.listeners.delete(address);
          },
        };
      },
    };
  }

  /** Connects to a node. The caller may write at once; a failed connect is reported as a close. */
  dial(
    node: string,
    lifetime: Lifetime,
    target: string,
    handlers: DialHandlers,
    port = ZOOKEEPER_PORT,
  ): TcpConnection {
    const near = this.makeEnd(node, lifetime, handlers);
    this.world.scheduler.after(this.latencyUs(), () => this.connect(near, target, port));
    return near;
  }

  /**
   * Breaks all connections of a node. `clean` resets them; `silent` drops all data until each end
   * times out.
   */
  sever(node: string, how: 'clean' | 'silent'): void {
    for (const end of [...this.ends]) {
      if (end.node !== node) continue;
      for (const one of [end, end.peer]) one?.sever(how);
    }
  }

  latencyUs(): number {
    const { latencyUs, spikeChance, spikeUs } = this.world.server.settings;
    const { random } = this.world;
    const base = random.between(latencyUs[0], latencyUs[1]);
    return random.chance(spikeChance) ? base + random.between(spikeUs[0], spikeUs[1]) : base;
  }

  forget(end: TcpEnd): void {
    this.ends.delete(end);
  }

  private makeEnd(node: string, lifetime: Lifetime, handlers?: TcpHandlers): TcpEnd {
    const end = new TcpEnd(this, node, lifetime, this.ports++, handlers);
    this.ends.add(end);
    return end;
  }

  private connect(near: TcpEnd, target: string, port: number): void {
    if (near.isClosed) return;
    const { server } = this.world;
    const listener = this.listeners.get(formatAddress(target, port));
    const isCutOff = server.isBlocked(near.node, target) || server.isBlocked(target, near.node);
    if (isCutOff || listener?.lifetime.isAlive !== true) {
      near.markClosed();
      return;
    }
    this.world.trace.record(near.node, 'connected', target);
    const far = this.makeEnd(target, listener.lifetime);
    near.join(far);
    listener.lifetime.input(() => far.accepted(listener.accept(far)));
    near.pump();
  }
}

class TcpEnd implements TcpConnection {
  readonly node: string;
  readonly remoteAddress = '127.0.0.1';
  readonly remotePort: number;
  readonly isSecure = false;
  readonly subject = undefined;
  peer: TcpEnd | undefined;
  isClosed = false;
  private readonly tcp: SimulatedTcp;
  private readonly lifetime: Lifetime;
  private handlers: DialHandlers | undefined;
  private queue: Segment[] = [];
  private isPumping = false;
  private isSilenced = false;
  private isPaused = false;
  private hasEnded = false;
  private stalledMs = 0;

  constructor(
    tcp: SimulatedTcp,
    node: string,
    lifetime: Lifetime,
    remotePort: number,
    handlers: TcpHandlers | undefined,
  ) {
    this.tcp = tcp;
    this.node = node;
    this.lifetime = lifetime;
    this.remotePort = remotePort;
    this.handlers = handlers;
    lifetime.onDeath((death) => this.onDeath(death));
  }

  get waitingBytes(): number {
    return this.queue.reduce((sum, segment) => sum + segmentBytes(segment), 0);
  }

  join(peer: TcpEnd): void {
    this.peer = peer;
    peer.peer = this;
  }

  accepted(handlers: TcpHandlers): void {
    this.handlers = handlers;
  }

  write(bytes: Uint8Array): void {
    if (!this.lifetime.mayCall() || this.isClosed || this.hasEnded) return;
    if (this.peer?.isClosed === false) this.peer.handlers?.peerWrote?.(bytes);
    this.queue.push(...this.splitIntoSegments(bytes));
    this.pump();
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    if (!this.isPaused) return;
    this.isPaused = false;
    this.peer?.pump();
  }

  end(): void {
    if (!this.lifetime.mayCall() || this.isClosed || this.hasEnded) return;
    this.hasEnded = true;
    this.queue.push('end');
    this.pump();
  }

  destroy(): void {
    if (!this.lifetime.mayCall() || this.isClosed) return;
    this.reset([]);
  }

  sever(how: 'clean' | 'silent'): void {
    if (how === 'clean') {
      this.markClosed();
      return;
    }
    this.isSilenced = true;
    const { scheduler, random } = this.tcp.world;
    scheduler.after(random.between(500, networkLimits.staleMs) * 1000, () => this.markClosed());
  }

  /** Closes this end and notifies its process, once. */
  markClosed(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.queue = [];
    this.tcp.forget(this);
    this.tcp.world.trace.record(this.node, 'connection closed', this.peer?.node);
    this.lifetime.input(() => this.handlers?.closed());
  }

  /** Sends the next segment, unless one is already in flight. */
  pump(): void {
    if (this.isPumping || this.queue.length === 0 || this.peer === undefined) return;
    this.isPumping = true;
    this.tcp.world.scheduler.after(this.tcp.latencyUs(), () => this.transmit());
  }

  private transmit(): void {
    this.isPumping = false;
    const { peer } = this;
    const { scheduler, random, server, trace } = this.tcp.world;
    const segment = this.queue[0];
    if (segment === undefined || peer === undefined || this.isSilenced) return;
    if (server.isBlocked(this.node, peer.node)) {
      this.stalledMs += RETRANSMIT_MS;
      if (this.stalledMs > networkLimits.staleMs) this.timeOut(peer);
      else this.transmitAfter(RETRANSMIT_MS * 1000);
      return;
    }
    this.stalledMs = 0;
    // Flow control: the peer's `resume` restarts the transfer. FIN and RST reach even a paused
    // peer.
    if (peer.isPaused && typeof segment !== 'string') return;
    this.queue.shift();
    const bytes = typeof segment === 'string' ? undefined : segment;
    trace.record(this.node, 'bytes', peer.node, bytes);
    peer.arrive(segment);
    if (this.queue.length > 0) this.transmitAfter(random.between(...FOLLOWING_US));
    else if (!this.isClosed) this.lifetime.input(() => this.isClosed || this.handlers?.drained());
    if (segment === 'end' && !this.isClosed)
      scheduler.after(this.tcp.latencyUs(), () => this.markClosed());
  }

  private transmitAfter(delayUs: number): void {
    this.isPumping = true;
    this.tcp.world.scheduler.after(delayUs, () => this.transmit());
  }

  private arrive(segment: Segment): void {
    if (this.isClosed) return;
    if (typeof segment === 'string') this.markClosed();
    else this.lifetime.input(() => this.isClosed || this.handlers?.data(Buffer.from(segment)));
  }

  private timeOut(peer: TcpEnd): void {
    this.markClosed();
    peer.markClosed();
  }

  /**
   * The kernel sends a prefix of the written data and then an RST. If the crash is silent, the peer
   * times out instead.
   */
  private onDeath(death: CrashKind): void {
    if (this.isClosed) return;
    const { random, scheduler, server } = this.tcp.world;
    const silentChance = 1 - server.settings.deathNoticeChance[death];
    const sent = this.queue.slice(0, random.below(this.queue.length + 1));
    if (!random.chance(silentChance)) this.reset(sent);
    else {
      const { peer } = this;
      this.isClosed = true;
      this.queue = [];
      this.tcp.forget(this);
      scheduler.after(random.between(500, networkLimits.staleMs) * 1000, () => peer?.markClosed());
    }
  }

  private reset(sent: readonly Segment[]): void {
    this.markClosed();
    this.queue = [...sent, 'reset'];
    this.pump();
  }

  private splitIntoSegments(bytes: Uint8Array): Uint8Array[] {
    const { random } = this.tcp.world;
    const pieces: Uint8Array[] = [];
    let rest = bytes;
    while (rest.length > 1 && pieces.length < PIECES_MAX - 1 && random.chance(0.4)) {
      const at = random.integer(1, rest.length - 1);
      pieces.push(rest.subarray(0, at));
      rest = rest.subarray(at);
    }
    return rest.length === 0 ? pieces : [...pieces, rest];
  }
}

const formatAddress = (node: string, port: number) => `${node}:${port}`;

function segmentBytes(segment: Segment): number {
  return typeof segment === 'string' ? 0 : segment.length;
}
