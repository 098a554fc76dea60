/**
 * Injects faults at random times, each kind with its own mean interval, and repairs each after a
 * while; `heal` repairs all at once. It never damages more than a minority of the coords' disks,
 * because the system's guarantees end there.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { SeededRandom } from '../core/random.ts';
import { GOOD_NETWORK, type NetworkSettings } from '../network/settings.ts';
import { type CoordNode, getCoordStatus, isDamaged } from '../nodes/coord.ts';
import type { ClusterNode } from '../nodes/node.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import { type DiskSettings, GOOD_DISK } from '../world/disk.ts';
import type { World } from '../world/world.ts';
import { startBusyHost } from './busy-host.ts';
import type { LoadCycle } from './load-cycle.ts';
import { type FaultKind, faultKinds, type Profile } from './profile.ts';

export interface InjectorOptions {
  readonly world: World;
  readonly logOracle: LogOracle;
  readonly profile: Profile;
  readonly loadCycle: LoadCycle;
  /** The voting members. */
  readonly coords: readonly CoordNode[];
  readonly observers: readonly CoordNode[];
  /** All nodes, including the coords. */
  readonly nodes: readonly ClusterNode[];
}

export class FaultInjector {
  private readonly options: InjectorOptions;
  private readonly random: SeededRandom;
  private readonly network: NetworkSettings;
  private readonly actions: Readonly<Record<FaultKind, () => void>>;
  private active = true;
  readonly counts = new Map<FaultKind, number>();

  constructor(options: InjectorOptions) {
    this.options = options;
    this.random = options.world.random.fork('faults');
    this.network = options.profile.network(this.random.fork('network'));
    this.actions = {
      crashProcess: () => this.crash(this.pickServer(), 'process'),
      stopCoord: () => this.stop(this.pick(this.options.coords)),
      stopAgent: () => this.stop(this.pick(this.all('agent'))),
      crashMachine: () => this.crash(this.pickServer(), 'host'),
      crashInTurn: () => this.crashInTurn(this.pickServer()),
      crashAllCoords: () => this.crashAllCoords(),
      crashClient: () => this.crash(this.pick(this.all('client')), 'process'),
      crashMaster: () => this.crash(this.pick(this.all('master')), 'process'),
      pause: () => this.pause(this.pick(this.options.nodes)),
      partition: () => this.partition(),
      isolateLeader: () => this.isolateLeader(),
      isolateHolder: () => this.isolateHolder(),
      slowLeader: () => this.slowLeader(),
      cutConnection: () =>
        this.pick(this.options.nodes)?.process.breakConnections(
          this.random.chance(0.5) ? 'clean' : 'silent',
        ),
      restartNats: () => this.restartNats(),
      slowDisk: () => this.slowOneDisk(),
      slowAllDisks: () => this.slowDisks(this.options.coords, 2_500_000),
      failDisk: () => this.failDisk(),
      wipeDisk: () => this.wipeDisk(),
      rotDisk: () => this.rotDisk(),
      storm: () => this.storm(),
      busyHost: () => this.busyHost(),
    };
  }

  start(): void {
    const { world, profile, loadCycle } = this.options;
    world.server.settings = this.network;
    loadCycle.begin();
    for (const kind of faultKinds) {
      const meanMs = profile.everyMs[kind];
      const random = this.random.fork(`when ${kind}`);
      if (meanMs === undefined || !random.chance(profile.kindChance)) continue;
      const next = () =>
        world.scheduler.after(-Math.log(1 - random.next()) * meanMs * 1000, () => {
          if (!this.active) return;
          if (loadCycle.quietForMs > 0) {
            next();
            return;
          }
          this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
          world.trace.record('faults', kind);
          this.actions[kind]();
          next();
        });
      next();
    }
    this.supervise();
  }

  /** Repairs all faults and stops injecting new ones. */
  heal(): void {
    this.active = false;
    this.options.loadCycle.end();
    const { world, nodes } = this.options;
    world.trace.record('faults', 'heal');
    world.server.settings = GOOD_NETWORK;
    world.server.healPartitions();
    world.server.start();
    for (const node of nodes) {
      if (node.disk !== undefined) {
        node.disk.settings = GOOD_DISK;
        node.disk.failNext = undefined;
      }
      node.process.cancelCrash();
      node.process.resume();
      node.process.start();
    }
  }

  // ── Who ─────────────────────────────────────────────────────────────────────────────────────────────────────

  private all(kind: ClusterNode['kind']): readonly ClusterNode[] {
    return this.options.nodes.filter((node) => node.kind === kind);
  }

  private pick<Node extends ClusterNode>(nodes: readonly Node[]): Node | undefined {
    const running = nodes.filter((node) => node.process.isRunning);
    return running.length === 0 ? undefined : this.random.pick(running);
  }

  private pickServer(): ClusterNode | undefined {
    return this.pick(this.options.nodes.filter((node) => node.kind !== 'client'));
  }

  /** Picks a coord whose disk can be lost while a majority of the disks stays intact. */
  private pickExpendableCoord(): CoordNode | undefined {
    const { coords } = this.options;
    const damaged = coords.filter((node) => isDamaged(node)).length;
    const minority = Math.floor((coords.length - 1) / 2);
    if (damaged >= minority) return undefined;
    return this.pick(coords.filter((node) => !isDamaged(node)));
  }

  // ── What ────────────────────────────────────────────────────────────────────────────────────────────────────

  private crash(node: ClusterNode | undefined, kind: 'process' | 'host'): void {
    if (node === undefined) return;
    node.process.crash(kind);
    this.restartLater(node);
  }

  /** Graceful shutdown, as by an operator. */
  private stop(node: ClusterNode | undefined): void {
    if (node === undefined) return;
    this.options.world.trace.record(node.name, 'stop');
    node.process.stop(() => {
      if (this.active) this.restartLater(node);
      else node.process.start();
    });
  }

  private crashInTurn(node: ClusterNode | undefined): void {
    node?.process.crashAfterCalls(
      this.random.chance(0.5) ? 'process' : 'host',
      this.random.integer(1, 30),
      () => this.restartLater(node),
    );
  }

  private crashAllCoords(): void {
    for (const node of this.options.coords) this.crash(node, 'host');
  }

  private pause(node: ClusterNode | undefined): void {
    if (node === undefined) return;
    node.process.pause();
    this.later(this.random.pick([50, 500, 3000, 8000]), () => node.process.resume());
  }

  private partition(): void {
    const { nodes, world } = this.options;
    const one = nodes.filter(() => this.random.chance(0.4));
    const other = nodes.filter((node) => !one.includes(node));
    const direction = this.random.pick(['both', 'both', 'out', 'in'] as const);
    world.trace.record(
      'faults',
      'partition',
      `${direction} ${one.map(({ name }) => name).join(' ')}`,
    );
    this.cutOff(one, other, direction);
  }

  private leader(): CoordNode | undefined {
    return this.options.coords.find(
      (node) => node.process.isRunning && getCoordStatus(node)?.role === 'leading',
    );
  }

  private isolateLeader(): void {
    const leader = this.leader();
    if (leader === undefined) return;
    const { nodes } = this.options;
    const others = nodes.filter(
      (node) => node !== leader && (node.kind === 'coord' || this.random.chance(0.5)),
    );
    this.cutOff([leader], others, this.random.pick(['both', 'out', 'in'] as const));
  }

  /**
   * Partitions a lock holder and its session's coord from all other nodes. The coord keeps
   * answering the client, and its own partition may be one-way.
   */
  private isolateHolder(): void {
    const { nodes, profile, world } = this.options;
    const client = this.pick(
      this.all('client').filter((node) => node.lockSessionOwner?.() !== undefined),
    );
    const coord = nodes.find(({ name }) => name === client?.lockSessionOwner?.());
    if (client === undefined || coord === undefined) return;
    world.trace.record('faults', 'isolated', `${client.name} ${coord.name}`);
    const others = nodes.filter((node) => node !== client && node !== coord);
    const forMs = this.random.between(0.3, 1.7) * Math.max(...(profile.locks?.timeoutsMs ?? []));
    this.cutOff([client], others, 'both', forMs);
    this.cutOff([coord], others, this.random.pick(['both', 'out', 'in'] as const), forMs);
  }

  /**
   * Slows the leader down by network delay or by repeated pauses. It stays slow after it has lost
   * the leadership.
   */
  private slowLeader(): void {
    const leader = this.leader();
    if (leader === undefined) return;
    const { world } = this.options;
    const forMs = this.random.between(3000, 12_000);
    if (this.random.chance(0.5)) {
      world.server.delay(leader.name, this.random.between(10_000, 150_000));
      this.later(forMs, () => world.server.delay(leader.name, 0));
    } else {
      const runMs = this.random.between(1, 10);
      this.pauseRepeatedly(leader, runMs, this.random.between(50, 500), world.nowMs + forMs);
    }
  }

  /** The pauses are long enough for some leases to run out and some sessions to expire. */
  private busyHost(): void {
    const { world, nodes } = this.options;
    const share = this.random.pick([0.5, 1]);
    // A paused lock holder cannot be notified in time; only its fencing token protects it.
    const processes = nodes
      .filter((node) => node.lockSessionOwner === undefined && this.random.chance(share))
      .map(({ process }) => process);
    const untilMs = world.nowMs + this.random.between(5000, 15_000);
    startBusyHost(world, this.random, processes, {
      usualPauseMs: this.random.pick([50, 300]),
      longPauseMs: () => this.random.pick([1000, 4000, 12_000]),
      isOver: () => !this.active || world.nowMs >= untilMs,
    });
  }

  private pauseRepeatedly(
    node: ClusterNode,
    runMs: number,
    pauseMs: number,
    untilMs: number,
  ): void {
    if (this.options.world.nowMs >= untilMs) return;
    node.process.pause();
    this.later(pauseMs, () => {
      node.process.resume();
      this.later(runMs, () => this.pauseRepeatedly(node, runMs, pauseMs, untilMs));
    });
  }

  private cutOff(
    one: readonly ClusterNode[],
    other: readonly ClusterNode[],
    direction: 'both' | 'out' | 'in',
    forMs = this.random.between(200, 5000),
  ): void {
    const { server } = this.options.world;
    const pairs = one.flatMap((a) =>
      other.flatMap((b) => [
        ...(direction !== 'in' ? ([[a.name, b.name]] as const) : []),
        ...(direction !== 'out' ? ([[b.name, a.name]] as const) : []),
      ]),
    );
    for (const [from, to] of pairs) server.block(from, to);
    this.later(forMs, () => {
      for (const [from, to] of pairs) server.unblock(from, to);
    });
  }

  private restartNats(): void {
    const { server } = this.options.world;
    server.stop();
    this.later(this.random.between(50, 3000), () => server.start());
  }

  private slowOneDisk(): void {
    const node = this.pick(this.options.nodes.filter(({ disk }) => disk !== undefined));
    if (node !== undefined) this.slowDisks([node], this.random.pick([20_000, 100_000, 1_000_000]));
  }

  private slowDisks(nodes: readonly ClusterNode[], worstUs: number): void {
    const apply = (settings: DiskSettings) => {
      for (const { disk } of nodes) if (disk !== undefined) disk.settings = settings;
    };
    apply({ syncUs: [1000, worstUs], spikeChance: 0.05, spikeUs: [worstUs, 3 * worstUs] });
    this.later(this.random.between(500, 4000), () => apply(GOOD_DISK));
  }

  private failDisk(): void {
    const node = this.pick(this.options.nodes.filter(({ disk }) => disk !== undefined));
    if (node?.disk === undefined) return;
    node.disk.failNext = this.random.chance(0.5) ? 'DISK_FULL' : 'DISK_FAILED';
  }

  /** An observer's disk can always be wiped, because no majority depends on it. */
  private wipeDisk(): void {
    const { observers } = this.options;
    const isObserver = observers.length > 0 && this.random.chance(0.5);
    const node = isObserver ? this.pick(observers) : this.pickExpendableCoord();
    if (node === undefined) return;
    node.damagedUntilSlot = this.options.logOracle.lastSlot;
    node.process.crash('host');
    node.disk.wipe();
    node.wiped = true;
    this.options.world.trace.record(node.name, 'wiped');
    this.restartLater(node);
  }

  private rotDisk(): void {
    const node = this.pickExpendableCoord();
    if (node === undefined) return;
    node.damagedUntilSlot = this.options.logOracle.lastSlot;
    node.process.crash('host');
    const where = node.disk.rot();
    this.options.world.trace.record(node.name, 'rot', JSON.stringify(where));
    this.restartLater(node);
  }

  private storm(): void {
    const { server } = this.options.world;
    server.settings = {
      ...this.network,
      lossChance: this.random.between(0.05, 0.5),
      repeatChance: this.random.between(0, 0.2),
      disorderChance: this.random.between(0, 0.5),
      disorderUs: [0, this.random.between(1000, 300_000)],
      spikeChance: 0.05,
      spikeUs: [1000, 300_000],
    };
    this.later(this.random.between(200, 2000), () => {
      server.settings = this.network;
    });
  }

  // ── And right again ─────────────────────────────────────────────────────────────────────────────────────────

  private later(ms: number, run: () => void): void {
    this.options.world.scheduler.after(ms * 1000, () => {
      if (this.active) run();
    });
  }

  private restartLater(node: ClusterNode): void {
    this.later(this.random.pick([20, 200, 1000, 4000]) * (0.5 + this.random.next()), () =>
      node.process.start(),
    );
  }

  /**
   * Restarts processes that have exited by themselves, after a disk failure for example. Keeps
   * running after `heal`.
   */
  private supervise(): void {
    this.options.world.scheduler.after(500_000, () => {
      for (const node of this.options.nodes) {
        if (node.process.isAlive || node.process.failure === undefined) continue;
        this.wipeIfLogDamaged(node);
        node.process.start();
      }
      this.supervise();
    });
  }
  /**
   * Wipes the disk of a coord that exited with LOG_DAMAGED, as its error message advises the
   * operator to do.
   */
  private wipeIfLogDamaged({ process, disk, name }: ClusterNode): void {
    const { failure } = process;
    if (!(failure instanceof MesozooError) || failure.code !== 'LOG_DAMAGED') return;
    const { coords, observers } = this.options;
    const coord = [...coords, ...observers].find((node) => node.name === name);
    if (coord === undefined || disk === undefined) return;
    this.options.world.trace.record(name, 'wiped by the operator');
    disk.wipe();
    coord.wiped = true;
  }
}
