/**
 * The liveness phase, after TigerBeetle's VOPR. Random faults hide a cluster that is stuck, because
 * their repair frees it. This phase begins in the state that they have left, starts faults that
 * stay, and demands progress within the documented bounds.
 */
import { FaultContext, type FaultTargets } from '../faults/kinds/context.ts';
import type { Profile } from '../faults/profile.ts';
import type { CoordNode } from '../nodes/coord.ts';
import type { ClusterNode } from '../nodes/node.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import type { World } from '../world/world.ts';
import { Deadlines } from './deadlines.ts';
import { startLastingFaults } from './lasting-faults.ts';
import { QuorumProbes } from './quorum-probes.ts';
import { TaskProbes } from './task-probes.ts';

/** Probes are issued for this long. The phase ends when all of them have finished. */
const ISSUING_MS = 20_000;
const POLL_MS = 50;

export class LivenessPhase {
  readonly nodes: readonly ClusterNode[];
  private readonly quorum: QuorumProbes;
  private readonly tasks: TaskProbes | undefined;

  constructor(world: World, logOracle: LogOracle, profile: Profile, coords: readonly CoordNode[]) {
    const tasks = profile.masters > 0 ? new TaskProbes(world, logOracle, profile) : undefined;
    this.tasks = tasks;
    this.quorum = new QuorumProbes(world, logOracle, coords);
    const clients = [...this.quorum.clients, ...(tasks ? [tasks.client] : [])];
    this.nodes = [...clients, ...(tasks?.servers ?? [])];
    // These know all NATS servers, because a process with only one can be cut off with its host.
    const names = [...clients, tasks?.healthyAgent].map((node) => node?.name);
    const { listHosts, routes } = world.server;
    world.server.listHosts = (name) => (names.includes(name) ? routes.hosts : listHosts(name));
  }

  run(targets: FaultTargets): void {
    const { world } = targets;
    const random = world.random.fork('liveness');
    const context = new FaultContext(targets, random);
    const { healthy, syncMs, description } = startLastingFaults(context, this.tasks?.healthyAgent);
    const deadlines = new Deadlines(world, syncMs, description);
    const endMs = world.nowMs + ISSUING_MS;
    const intervalMaxMs = random.pick([3000, 8000]);
    const issue = () => {
      this.quorum.issue(deadlines);
      this.tasks?.issue(deadlines);
      if (world.nowMs < endMs) context.later(random.between(500, intervalMaxMs), issue);
    };
    context.later(POLL_MS, issue);
    while (!world.violations.any && (world.nowMs < endMs || deadlines.pending > 0)) {
      world.runForMs(POLL_MS, () => world.violations.any);
      this.quorum.checkLeader(deadlines, healthy);
    }
    context.heal();
  }
}
