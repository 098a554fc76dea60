/** Workload of znode clients over NATS and TCP, and the checks of their history. */

import { LeaseChecker } from '../../checkers/znodes/leases.ts';
import { NatsWatchChecker } from '../../checkers/znodes/nats-watches.ts';
import { ReadChecker } from '../../checkers/znodes/reads.ts';
import { SessionOrderChecker } from '../../checkers/znodes/session-order.ts';
import { checkWrites } from '../../checkers/znodes/writes.ts';
import { ZookeeperWatchChecker } from '../../checkers/znodes/zookeeper-watches.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { Profile } from '../../faults/profile.ts';
import { type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { AppliedSlot, LogOracle } from '../../oracles/log-oracle.ts';
import { TreeOracle } from '../../oracles/tree-oracle.ts';
import { type Api, History } from '../../records/znode-history.ts';
import type { World } from '../../world/world.ts';
import type { Workload } from '../workload.ts';
import { Absences } from './absences.ts';
import type { ClientContext } from './api-session.ts';
import { DIGESTS, PATHS, ROOT, requestWeights } from './requests.ts';
import { type Load, ZnodeClient } from './znode-client.ts';

/** This long after the faults are healed, every broken connection has been noticed and replaced. */
const SETTLE_MS = 20_000;
/** Long enough for most sessions to expire if their pings did not count. */
const IDLE_MS = 6000;

/** Whether the coords of a profile speak ZooKeeper's protocol. */
export function hasGateway({ masters, zookeeperClients = 0 }: Profile): boolean {
  return masters === 0 || zookeeperClients > 0;
}

export class ZnodeWorkload implements Workload {
  readonly context: ClientContext;
  readonly nodes: readonly ClusterNode<ZnodeClient>[];
  /** Only some runs wait for abandoned sessions and stale znodes to go, because that takes long. */
  private readonly awaitsCleanup: boolean;
  /** A few runs end with idle clients, which must keep their sessions. */
  private readonly endsIdle: boolean;
  private readonly timeoutsMs: readonly number[];
  private settledMs = Infinity;
  private isIssuing = true;

  /** `servers` are the names of the coords. */
  constructor(world: World, logOracle: LogOracle, profile: Profile, servers: readonly string[]) {
    const random = world.random.fork('znode workload');
    const [tree, leases] = [new TreeOracle(world), new LeaseChecker(world)];
    for (const checker of [new SessionOrderChecker(world.violations), leases, tree])
      logOracle.onSlot((slot) => checker.slot(slot));
    const areAbsent = profile.clientLoad === 'absent';
    const absences = new Absences(world, servers, areAbsent);
    if (Object.keys(profile.everyMs).length === 0) absences.stop();
    this.context = { world, tree, leases, absences, servers, history: new History(logOracle) };
    this.awaitsCleanup = profile.masters === 0 && random.chance(0.25);
    this.endsIdle = this.awaitsCleanup && random.chance(0.15);
    logOracle.onSlot((slot) => this.checkExpiries(slot));
    const { znodeClients, zookeeperClients = 0 } = profile;
    // A ZooKeeper client keeps the quorum from quiescing, so many runs must have none.
    const zookeeperShare =
      hasGateway(profile) && zookeeperClients === 0 ? random.pick([0, 0.5]) : 0;
    this.timeoutsMs = areAbsent ? [2000] : [2000, 2000, 2000, 4000, 10_000];
    const load = drawLoad(random, profile);
    this.nodes = Array.from({ length: znodeClients + zookeeperClients }, (_, index) => {
      const api = index >= znodeClients || random.chance(zookeeperShare) ? 'zookeeper' : 'nats';
      const name = `${api === 'nats' ? 'client' : api}${index + 1}`;
      const isIdle = areAbsent || (index > 0 && random.chance(0.25));
      return this.addClient(
        name,
        api,
        isIdle ? { ...load, thinkMsMax: 20_000 } : load,
        random.fork(name),
      );
    });
  }

  stopIssuing(): void {
    this.isIssuing = false;
    this.context.absences.stop();
  }

  probe(): void {
    this.settledMs = Math.min(this.settledMs, this.context.world.nowMs + SETTLE_MS);
    for (const { process } of this.nodes) process.actor?.probe();
  }

  isDone(): boolean {
    return this.listIncomplete().next().done === true;
  }

  describeIncomplete(): string {
    return [...this.listIncomplete()].join(', ');
  }

  check(): void {
    const { world, tree, history } = this.context;
    for (const session of history.sessions) {
      checkWrites(session, tree, world.violations);
      new ReadChecker(session, tree, world.violations).check();
      if (session.api === 'nats') new NatsWatchChecker(session, tree, world.violations).check();
      else new ZookeeperWatchChecker(session, tree, world).check();
    }
  }

  private checkExpiries({ applied }: AppliedSlot): void {
    const { nowMs, violations } = this.context.world;
    if (nowMs < this.settledMs) return;
    for (const { ended } of applied)
      for (const { name, process } of this.nodes)
        if (ended?.reason === 'expired' && ended.session === process.actor?.session.history.id)
          violations.report(
            'session-kept-alive',
            `session ${ended.session} of ${name} expired without a fault`,
          );
  }

  private addClient(
    name: string,
    api: Api,
    load: Load,
    random: SeededRandom,
  ): ClusterNode<ZnodeClient> {
    const { world, absences } = this.context;
    const timeoutMs = random.pick(this.timeoutsMs);
    const node: ClusterNode<ZnodeClient> = makeClientNode(
      world,
      name,
      (ports, run, lifetime) =>
        new ZnodeClient({
          ...this.context,
          ...load,
          name,
          api,
          ports,
          lifetime,
          timeoutMs,
          digest: random.chance(0.7) ? random.pick(DIGESTS) : undefined,
          random: random.fork(run),
          isIssuing: () => this.isIssuing,
        }),
    );
    absences.add(node, timeoutMs);
    return node;
  }

  private *listIncomplete(): Generator<string> {
    const { world, tree, history } = this.context;
    if (this.endsIdle && world.nowMs < this.settledMs + IDLE_MS) yield 'the idle period';
    for (const { name, process } of this.nodes) {
      const client = process.actor;
      if (client?.probed !== true) yield `the final write of ${name}`;
      else if (client.outstanding > 0) yield `${client.outstanding} requests of ${name}`;
      else if (client.hasStaleCache) yield `the update of the cached tree of ${name}`;
      if (!this.awaitsCleanup) continue;
      for (const session of history.sessions)
        if (
          session.client === name &&
          session !== client?.session.history &&
          tree.isOpen(session.id)
        )
          yield `the expiry of the abandoned session ${session.id}`;
    }
    if (!this.awaitsCleanup) return;
    for (const { path } of tree.listSubtree(ROOT, Infinity))
      if (tree.model.isStale(path, Infinity)) yield `the removal of ${path}`;
  }
}

/** Each run leaves out some kinds of requests and favours others (swarm testing). */
function drawLoad(random: SeededRandom, { clientLoad }: Profile): Load {
  const weights = { ...requestWeights, close: 0.2, closeFromOutside: 0.4, disconnect: 1 };
  for (const action of Object.keys(weights) as (keyof typeof weights)[])
    weights[action] *= random.pick([0, 1, 1, 1, 4]);
  const burstMax = random.pick([1, 1, 4, 16]);
  return {
    weights,
    paths: PATHS.slice(0, random.integer(1, PATHS.length)),
    thinkMsMax:
      random.pick(clientLoad === 'busy' ? [15, 30] : [30, 60, 100, 200, 600, 3000]) *
      Math.sqrt(burstMax),
    burstMax,
    abandonsSessions: clientLoad === undefined && random.chance(0.25),
  };
}
