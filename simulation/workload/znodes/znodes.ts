/** Workload of znode clients over NATS and TCP, and the checks of their history. */

import type { Actor } from '#actors/ports/actor.ts';
import { checkAcknowledgedWrites } from '../../checkers/znodes/acknowledged-writes.ts';
import { checkClientOrder } from '../../checkers/znodes/client-order.ts';
import type { LeaseChecker } from '../../checkers/znodes/leases.ts';
import { ReplyOrderChecker } from '../../checkers/znodes/reply-order.ts';
import { checkSequentialOrder } from '../../checkers/znodes/sequential-order.ts';
import { checkWatchOrder } from '../../checkers/znodes/watch-order.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import { History } from '../../records/znode-history.ts';
import { workloadPaths } from '../../records/znode-paths.ts';
import type { World } from '../../world/world.ts';
import type { Workload } from '../workload.ts';
import { Absences } from './absences.ts';
import { FinalReader } from './final-reader.ts';
import { ZnodeClient } from './znode-client.ts';
import { ZookeeperClient } from './zookeeper-client.ts';

export interface ZnodeWorkloadOptions {
  readonly znodeClients: number;
  readonly zookeeperClients: number;
  /** Names of the coords that ZooKeeper clients connect to. */
  readonly servers: readonly string[];
  readonly leases: LeaseChecker;
  /** Whether clients may be paused or cut off for about a session timeout. */
  readonly hasAbsences: boolean;
}

/** A client of either API. */
interface TreeClient extends Actor {
  readonly state: string;
  readonly outstanding: number;
  readonly probed: boolean;
  probe(): void;
  stopIssuing(): void;
}

export class ZnodeWorkload implements Workload {
  readonly history = new History();
  readonly nodes: readonly ClusterNode<TreeClient>[];
  private readonly world: World;
  private readonly logOracle: LogOracle;
  private readonly absences: Absences;
  private reader: ClusterNode<FinalReader> | undefined;
  private stopped = false;

  constructor(world: World, logOracle: LogOracle, options: ZnodeWorkloadOptions) {
    this.world = world;
    this.logOracle = logOracle;
    const random = world.random.fork('znode workload');
    const registers = random.integer(1, 3);
    const slowestMs = random.pick([40, 200, 600, 3000]);
    const outstandingMax = random.pick([1, 4, 16]);
    const sessionTimeoutMs = random.pick([2000, 2000, 2000, 4000, 10_000]);
    const overNats = Array.from({ length: options.znodeClients }, (_, index) => {
      const name = `client${index + 1}`;
      return makeClientNode(world, name, (ports, run) => {
        const client = new ZnodeClient(ports, {
          name,
          cluster: CLUSTER,
          history: this.history,
          random: random.fork(`${name} ${run}`),
          registers,
          thinkMs: [2, slowestMs],
          outstandingMax,
          sessionTimeoutMs,
          run,
        });
        if (this.stopped) client.stopIssuing();
        return client;
      });
    });
    const replies = new ReplyOrderChecker(world.violations);
    const overTcp = Array.from({ length: options.zookeeperClients }, (_, index) => {
      const name = `zookeeper${index + 1}`;
      return makeClientNode(world, name, (ports, run, lifetime) => {
        const client = new ZookeeperClient(ports, {
          name,
          run,
          replies,
          sessionTimeoutMs,
          trust: (session, forMs) => options.leases.trust(name, session, forMs),
          registers,
          outstandingMax,
          servers: options.servers,
          dial: (server, handlers) => world.tcp.dial(name, lifetime, server, handlers),
          history: this.history,
          random: random.fork(`${name} ${run}`),
          thinkMs: [2, slowestMs],
        });
        if (this.stopped) client.stopIssuing();
        return client;
      });
    });
    this.nodes = [...overNats, ...overTcp];
    this.absences = new Absences(world, options.servers);
    if (options.hasAbsences)
      for (const node of this.nodes) this.absences.add(node, sessionTimeoutMs);
  }

  stopIssuing(): void {
    this.stopped = true;
    this.absences.stop();
    for (const node of this.nodes) node.process.actor?.stopIssuing();
  }

  probe(): void {
    for (const client of this.clients()) if (client.outstanding === 0) client.probe();
    const written = this.clients().every((client) => client.probed && client.outstanding === 0);
    if (written && this.reader === undefined) {
      this.reader = makeClientNode(
        this.world,
        'reader',
        (ports) => new FinalReader(ports, { cluster: CLUSTER, roots: [workloadPaths.root] }),
      );
      this.reader.process.start();
    }
  }

  isDone(): boolean {
    return this.reader?.process.actor?.result() !== undefined;
  }

  describeIncomplete(): string {
    const waiting = this.nodes
      .filter(({ process }) => process.actor?.probed !== true || process.actor.outstanding > 0)
      .map(
        ({ name, process }) =>
          `${name} (${process.actor?.state}, ${process.actor?.outstanding} outstanding, final write ${process.actor?.probed === true ? 'done' : 'missing'})`,
      );
    return waiting.length > 0 ? waiting.join(', ') : 'the final read of the znodes';
  }

  check(): void {
    const final = this.reader?.process.actor?.result();
    const { violations } = this.world;
    if (final !== undefined) checkAcknowledgedWrites(this.history, final, violations);
    checkClientOrder(this.history, violations);
    checkSequentialOrder(this.history, violations);
    checkWatchOrder(this.history, this.logOracle.changes, violations);
  }

  private clients(): readonly TreeClient[] {
    return this.nodes.flatMap(({ process }) => process.actor ?? []);
  }
}
