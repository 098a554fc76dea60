/** Builds the nodes and workloads that a profile describes. No process is started yet. */

import { OLDEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { checkAgentRoutes } from './checkers/agent-routes.ts';
import { checkAgentProtocol } from './checkers/agents/protocol.ts';
import { checkAttachments } from './checkers/quorum/attachments.ts';
import { ConfirmationChecker } from './checkers/quorum/confirmations.ts';
import { ConsensusChecker } from './checkers/quorum/consensus.ts';
import { ReadIndexChecker } from './checkers/quorum/read-indexes.ts';
import { ReadinessChecker } from './checkers/quorum/readiness.ts';
import { RecoveryChecker } from './checkers/quorum/recovery.ts';
import { observeTraffic } from './checkers/quorum/traffic.ts';
import { checkRuns } from './checkers/tasks/run-ledger.ts';
import type { FaultTargets } from './faults/kinds/context.ts';
import { LoadCycle } from './faults/load-cycle.ts';
import { type Profile, toleratesDelays } from './faults/profile.ts';
import { makeHostsClient } from './host-list.ts';
import { LivenessPhase } from './liveness/phase.ts';
import { type CoordNode, makeCoordNode } from './nodes/coord.ts';
import { placeOnHosts } from './nodes/hosts.ts';
import type { ClusterNode } from './nodes/node.ts';
import { LogOracle } from './oracles/log-oracle.ts';
import { AlertWorkload } from './workload/alerts/webhook.ts';
import { BackfillWorkload } from './workload/backfill.ts';
import { CallWorkload } from './workload/calls/calls.ts';
import { FrameworkWorkload } from './workload/frameworks/frameworks.ts';
import { OperatorsWorkload } from './workload/operators.ts';
import { PublishWorkload } from './workload/publishes.ts';
import { RetentionWorkload } from './workload/retention.ts';
import { FullQueueWorkload } from './workload/services/full-queue.ts';
import { LendingWorkload } from './workload/services/lending.ts';
import { PreemptionWorkload } from './workload/services/preemption.ts';
import { ServiceWorkload } from './workload/services/services.ts';
import { ShutdownWorkload } from './workload/services/shutdown.ts';
import { StatefulWorkload } from './workload/services/stateful.ts';
import { AGENT, TaskWorkload } from './workload/tasks.ts';
import type { Workload } from './workload/workload.ts';
import { LocksWorkload } from './workload/znodes/locks.ts';
import { ObserversWorkload } from './workload/znodes/observers.ts';
import { ReconfigWorkload } from './workload/znodes/reconfigs.ts';
import { hasGateway, ZnodeWorkload } from './workload/znodes/znodes.ts';
import type { World } from './world/world.ts';

const serviceWorkloads = {
  true: ServiceWorkload,
  shutdown: ShutdownWorkload,
  stateful: StatefulWorkload,
  functions: CallWorkload,
};

type WorkloadWithNodes = Workload &
  ({ readonly nodes: readonly ClusterNode[] } | { readonly node: ClusterNode });

export class Cluster {
  /** Whether the cluster starts at the oldest cluster version. */
  readonly isUpgraded: boolean;
  readonly logOracle: LogOracle;
  readonly loadCycle: LoadCycle;
  /** The voters, and then the observers. */
  readonly coords: readonly CoordNode[];
  readonly nodes: ClusterNode[];
  readonly targets: FaultTargets;
  readonly workloads: Workload[] = [];
  readonly liveness: LivenessPhase | undefined;
  readonly znodes: ZnodeWorkload;
  tasks: Pick<TaskWorkload, 'records'> | undefined;
  framework: FrameworkWorkload | undefined;
  private readonly world: World;
  private readonly profile: Profile;

  constructor(world: World, profile: Profile) {
    this.world = world;
    this.profile = profile;
    this.logOracle = new LogOracle(world.violations);
    this.loadCycle = new LoadCycle(() => world.nowMs, profile.day);
    this.isUpgraded =
      profile.upgrade ?? (profile.masters === 0 && world.random.fork('upgrade').chance(0.25));
    const members = world.random.fork('run').pick(profile.coords);
    this.coords = this.makeCoords(members);
    placeOnHosts(world, Math.max(this.coords.length, profile.masters));
    const voters = this.coords.slice(0, members);
    this.liveness = profile.liveness && new LivenessPhase(world, this.logOracle, profile, voters);
    this.nodes = [...this.coords, ...(this.liveness?.nodes ?? [])];
    this.targets = {
      world,
      coords: voters,
      observers: this.coords.slice(members),
      nodes: this.nodes,
    };
    this.znodes = this.addQuorumWorkloads();
    if (profile.taskClients > 0) this.addTaskWorkloads();
    this.addWorkloadsWithOwnMasters();
    if (profile.masters === 0) this.addQuorumCheckers();
    for (const node of this.nodes) this.znodes.context.leases.observe(node);
    checkAgentRoutes(world, this.nodes);
    checkAgentProtocol(world, this.nodes);
    if (profile.agents > 0) checkRuns(world, this.logOracle, this.nodes);
  }

  private makeCoords(members: number): CoordNode[] {
    const { world, logOracle, profile } = this;
    return Array.from({ length: members + (profile.observers ?? 0) }, (_, index) =>
      makeCoordNode({
        world,
        logOracle,
        member: index + 1,
        clusterVersion: this.isUpgraded ? OLDEST_CLUSTER_VERSION : undefined,
        members,
        isObserver: index >= members,
        hasGateway: hasGateway(profile),
      }),
    );
  }

  private addQuorumWorkloads(): ZnodeWorkload {
    const { world, logOracle, profile } = this;
    const { coords: members, observers } = this.targets;
    if (observers.length > 0)
      this.workloads.push(new ObserversWorkload({ world, members, observers }));
    const servers = this.coords.map(({ name }) => name);
    const znodes = this.add(new ZnodeWorkload(world, logOracle, profile, servers));
    if (world.random.fork('reconfigs').chance(profile.reconfigChance ?? 0))
      this.add(new ReconfigWorkload(znodes.context, members));
    if (profile.locks) this.add(new LocksWorkload(znodes.context, profile));
    return znodes;
  }

  private addQuorumCheckers(): void {
    const { world, logOracle, coords } = this;
    const confirmations = new ConfirmationChecker(world, this.znodes.context.leases);
    logOracle.onSlot((slot) => confirmations.slot(slot));
    checkAttachments(world, coords);
    observeTraffic(world, coords, [
      confirmations,
      new ConsensusChecker(world.violations, this.targets.coords.length),
      new RecoveryChecker(world, logOracle, coords),
      new ReadIndexChecker(world, coords),
      new ReadinessChecker(world, coords),
    ]);
  }

  /** Adds the task clients, and the workloads that share their masters and agents. */
  private addTaskWorkloads(): void {
    const { world, logOracle, profile, loadCycle, nodes } = this;
    const tasks = this.add(new TaskWorkload({ world, logOracle, profile, loadCycle }));
    this.tasks = tasks;
    const { launches, processes, agents } = tasks;
    // In the other runs, the agents count as started by hand.
    if (!profile.day && world.random.fork('joined').chance(0.5))
      nodes.push(makeHostsClient(world, agents));
    if (profile.framework)
      this.framework = this.add(
        new FrameworkWorkload({
          world,
          launches,
          processes,
          agents: agents.map(({ name }) => name),
          agentTotal: AGENT,
          hasFaultyCalls: toleratesDelays(profile) && profile.day === undefined,
          borrows: profile.frameworkBorrows === true,
        }),
      );
    if (profile.services)
      this.add(new serviceWorkloads[`${profile.services}`](world, logOracle, tasks));
    if (profile.day)
      this.add(
        new OperatorsWorkload({ world, logOracle, loadCycle, nodes, agents, agentTotal: AGENT }),
      );
  }

  private addWorkloadsWithOwnMasters(): void {
    const { world, logOracle, profile } = this;
    if (profile.backfill) this.tasks = this.add(new BackfillWorkload(world, logOracle, profile));
    if (profile.alerts) this.add(new AlertWorkload(world, logOracle, profile));
    if (profile.fullQueue) this.add(new FullQueueWorkload(world, logOracle, profile));
    if (profile.publishes) this.add(new PublishWorkload(world, logOracle, profile));
    if (profile.preemption) this.add(new PreemptionWorkload(world, logOracle, profile));
    if (profile.retention) this.add(new RetentionWorkload(world, logOracle, profile));
    if (profile.lending) this.add(new LendingWorkload(world, logOracle, profile));
  }

  private add<Added extends WorkloadWithNodes>(workload: Added): Added {
    this.workloads.push(workload);
    if ('node' in workload) this.nodes.push(workload.node);
    else this.nodes.push(...workload.nodes);
    return workload;
  }
}
