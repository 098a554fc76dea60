/**
 * Runs one seed of the deterministic simulation: builds the cluster, injects faults under load (the
 * fault phase), heals them, waits until all workloads complete (the recovery phase), and runs the
 * final checks.
 */

import { FIRST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { decode } from '#protocol/core/codec.ts';
import { checkAgentRoutes } from './checkers/agent-routes.ts';
import { SeededRandom } from './core/random.ts';
import type { SituationCounts } from './core/situations.ts';
import type { Violation } from './core/violations.ts';
import { FaultInjector } from './faults/injector.ts';
import { isUnreliable } from './faults/kinds/message-types.ts';
import { LoadCycle } from './faults/load-cycle.ts';
import type { ProfileName } from './faults/profile.ts';
import { profiles } from './faults/profiles.ts';
import { drawTuning } from './faults/tuning.ts';
import { LivenessPhase } from './liveness/phase.ts';
import type { Message } from './network/server.ts';
import { type CoordNode, getCoordStatus, makeCoordNode } from './nodes/coord.ts';
import { placeOnHosts } from './nodes/hosts.ts';
import type { ClusterNode } from './nodes/node.ts';
import { LogOracle } from './oracles/log-oracle.ts';
import { emitProtocolEvents } from './oracles/protocol-events.ts';
import { scheduleFinalization } from './upgrade.ts';
import { BackfillWorkload } from './workload/backfill.ts';
import { FrameworkWorkload } from './workload/frameworks/frameworks.ts';
import { OperatorsWorkload } from './workload/operators.ts';
import { PublishWorkload } from './workload/publishes.ts';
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
import { World } from './world/world.ts';

export interface RunOptions {
  readonly seed: number;
  readonly profile: ProfileName;
  /** Receives the trace line by line. */
  readonly print?: (line: string) => void;
}

export interface RunResult {
  readonly seed: number;
  readonly profile: ProfileName;
  readonly violations: readonly Violation[];
  readonly traceHash: string;
  readonly steps: number;
  readonly virtualMs: number;
  readonly slots: number;
  readonly operations: number;
  readonly tasks: number;
  /** Number of tasks of the external framework. */
  readonly launches: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly situations: SituationCounts;
}

const serviceWorkloads = {
  true: ServiceWorkload,
  shutdown: ShutdownWorkload,
  stateful: StatefulWorkload,
};

/** Interval at which the recovery phase polls for completion. */
const POLL_MS = 50;

export function run(options: RunOptions): RunResult {
  const simulation = new Simulation(options);
  simulation.run();
  return simulation.result();
}

class Simulation {
  private readonly options: RunOptions;
  private readonly world: World;
  /** Whether the cluster starts at the first cluster version. */
  private readonly isUpgraded: boolean;
  private readonly logOracle: LogOracle;
  private readonly coords: readonly CoordNode[];
  private readonly workloads: Workload[] = [];
  private readonly nodes: readonly ClusterNode[];
  private readonly injector: FaultInjector;
  private readonly liveness: LivenessPhase | undefined;
  private readonly znodes: ZnodeWorkload;
  private readonly tasks: Pick<TaskWorkload, 'records'> | undefined;
  private readonly framework: FrameworkWorkload | undefined;

  constructor(options: RunOptions) {
    this.options = options;
    const profile = profiles[options.profile];
    this.world = new World({
      seed: options.seed,
      tuning: drawTuning(new SeededRandom(options.seed).fork('tuning'), profile),
      isUnreliable,
      describe,
      ...(options.print && { print: options.print }),
    });
    const { world } = this;
    const random = world.random.fork('run');
    this.logOracle = new LogOracle(world.violations);
    const members = random.pick(profile.coords);
    placeOnHosts(world, Math.max(members + (profile.observers ?? 0), profile.masters));
    this.isUpgraded =
      profile.upgrade ?? (profile.masters === 0 && world.random.fork('upgrade').chance(0.15));
    this.coords = Array.from({ length: members + (profile.observers ?? 0) }, (_, index) =>
      makeCoordNode({
        world,
        logOracle: this.logOracle,
        member: index + 1,
        clusterVersion: this.isUpgraded ? FIRST_CLUSTER_VERSION : undefined,
        members,
        isObserver: index >= members,
        hasGateway: hasGateway(profile),
      }),
    );
    const voters = this.coords.slice(0, members);
    const observers = this.coords.slice(members);
    if (observers.length > 0)
      this.workloads.push(new ObserversWorkload({ world, members: voters, observers }));
    const servers = this.coords.map(({ name }) => name);
    this.znodes = new ZnodeWorkload(world, this.logOracle, profile, servers);
    this.workloads.push(this.znodes);
    const clients = this.znodes.context;
    clients.leases.allowsUnnumberedOpenings = this.isUpgraded;
    const isReconfigured = world.random.fork('reconfigs').chance(profile.reconfigChance ?? 0);
    const reconfigs = isReconfigured ? new ReconfigWorkload(clients, voters) : undefined;
    if (reconfigs !== undefined) this.workloads.push(reconfigs);
    const locks = profile.locks === undefined ? undefined : new LocksWorkload(clients, profile);
    if (locks !== undefined) this.workloads.push(locks);
    const loadCycle = new LoadCycle(() => world.nowMs, profile.day);
    const scheduling =
      profile.taskClients === 0
        ? undefined
        : new TaskWorkload({ world, logOracle: this.logOracle, profile, loadCycle });
    if (scheduling !== undefined) this.workloads.push(scheduling);
    const framework =
      scheduling === undefined || profile.framework !== true
        ? undefined
        : new FrameworkWorkload({
            world,
            launches: scheduling.launches,
            processes: scheduling.processes,
            agents: scheduling.agents.map(({ name }) => name),
            agentTotal: AGENT,
            borrows: profile.frameworkBorrows === true,
          });
    if (framework !== undefined) this.workloads.push(framework);
    const services =
      scheduling === undefined || profile.services === undefined
        ? undefined
        : new serviceWorkloads[`${profile.services}`](world, this.logOracle, scheduling);
    if (services !== undefined) this.workloads.push(services);
    const operators =
      scheduling === undefined || profile.day === undefined
        ? undefined
        : new OperatorsWorkload({
            world,
            logOracle: this.logOracle,
            loadCycle,
            agents: scheduling.agents,
            agentTotal: AGENT,
          });
    if (operators !== undefined) this.workloads.push(operators);
    const backfill = profile.backfill && new BackfillWorkload(world, this.logOracle, profile);
    if (backfill) this.workloads.push(backfill);
    const fullQueue = profile.fullQueue && new FullQueueWorkload(world, this.logOracle, profile);
    if (fullQueue) this.workloads.push(fullQueue);
    const publishes = profile.publishes && new PublishWorkload(world, this.logOracle, profile);
    if (publishes) this.workloads.push(publishes);
    const preemption = profile.preemption && new PreemptionWorkload(world, this.logOracle, profile);
    if (preemption) this.workloads.push(preemption);
    const lending = profile.lending && new LendingWorkload(world, this.logOracle, profile);
    if (lending) this.workloads.push(lending);
    this.liveness = profile.liveness && new LivenessPhase(world, this.logOracle, profile, voters);
    this.nodes = [
      ...this.coords,
      ...(this.liveness?.nodes ?? []),
      ...this.znodes.nodes,
      ...(reconfigs === undefined ? [] : [reconfigs.node]),
      ...(locks?.nodes ?? []),
      ...(scheduling?.nodes ?? []),
      ...(backfill ? backfill.nodes : []),
      ...(fullQueue ? fullQueue.nodes : []),
      ...(publishes?.nodes ?? []),
      ...(preemption ? preemption.nodes : []),
      ...(lending?.nodes ?? []),
      ...(framework?.nodes ?? []),
      ...(services === undefined ? [] : [services.node]),
      ...(operators === undefined ? [] : [operators.node]),
    ];
    for (const node of this.nodes) clients.leases.observe(node);
    this.tasks = backfill || scheduling;
    this.framework = framework;
    checkAgentRoutes(world, this.nodes);
    this.injector = new FaultInjector({
      world,
      logOracle: this.logOracle,
      profile,
      loadCycle,
      coords: voters,
      observers,
      nodes: this.nodes,
    });
  }

  run(): void {
    const { world } = this;
    const profile = profiles[this.options.profile];
    const random = world.random.fork('plan');
    world.trace.record('run', 'tuning', JSON.stringify(world.tuning));
    emitProtocolEvents(world, this.logOracle, this.nodes);
    world.events.listen((_, event) => world.situations.observe(event));
    if (this.isUpgraded) scheduleFinalization(world, random.between(3000, 20_000));
    for (const node of this.nodes)
      world.scheduler.after(random.between(0, 300_000), () => node.process.start());
    world.runForMs(random.between(100, 2000), () => this.hasViolation);
    this.injector.start();
    world.runForMs(random.between(...profile.faultPhaseMs), () => this.hasViolation);
    this.injector.heal();
    for (const workload of this.workloads) workload.stopIssuing();
    this.liveness?.run({ world, coords: this.coords, observers: [], nodes: this.nodes });
    this.awaitCompletion(profile.recoveryMs);
    if (this.hasViolation) return;
    for (const workload of this.workloads) workload.check();
  }

  result(): RunResult {
    return {
      seed: this.options.seed,
      profile: this.options.profile,
      violations: this.world.violations.found,
      traceHash: this.world.trace.hash(),
      steps: this.world.scheduler.steps,
      virtualMs: Math.round(this.world.nowMs),
      slots: this.logOracle.lastSlot,
      operations: this.znodes.context.history.callCount,
      tasks: this.tasks?.records.acknowledged.length ?? 0,
      launches: this.framework?.records.tasks.size ?? 0,
      faults: Object.fromEntries(this.injector.counts),
      situations: this.world.situations.counts,
    };
  }

  private get hasViolation(): boolean {
    return this.world.violations.any;
  }

  private awaitCompletion(quietMs: number): void {
    const { world } = this;
    const endMs = world.nowMs + quietMs;
    const done = () => this.workloads.every((workload) => workload.isDone()) && this.coordsAgree();
    while (!this.hasViolation && world.nowMs < endMs) {
      for (const workload of this.workloads) workload.probe();
      if (done()) return;
      world.runForMs(POLL_MS, () => this.hasViolation);
    }
    if (this.hasViolation) return;
    // The checks of an incomplete workload may give a more precise finding, such as a task without
    // a final state.
    for (const workload of this.workloads) if (!workload.isDone()) workload.check();
    const missing = this.workloads
      .filter((workload) => !workload.isDone())
      .map((workload) => workload.describeIncomplete());
    if (!this.coordsAgree()) missing.push(`coords at different slots: ${this.describeCoords()}`);
    world.violations.report(
      'liveness',
      `still incomplete ${quietMs} ms after all faults were healed: ${missing.join('; ')} [${this.describeCoords()}]`,
    );
  }

  /**
   * Whether all coords have applied the last slot. The log oracle has compared their trees by then.
   */
  private coordsAgree(): boolean {
    return this.coords.every((node) => {
      const status = getCoordStatus(node);
      return (
        status !== undefined &&
        ['following', 'leading', 'observing'].includes(status.role) &&
        status.slot === this.logOracle.lastSlot
      );
    });
  }

  private describeCoords(): string {
    return this.coords
      .map((node) => {
        const status = getCoordStatus(node);
        return status === undefined
          ? `${node.name} dead`
          : `${node.name} ${status.role} at slot ${status.slot} of ${this.logOracle.lastSlot}`;
      })
      .join(', ');
  }
}

/** Formats a MessagePack or JSON payload for the printed trace. */
function describe({ payload }: Message): string {
  try {
    return JSON.stringify(decode(payload).value, (_, value) =>
      value instanceof Uint8Array ? `<${value.length} bytes>` : value,
    ).slice(0, 400);
  } catch {
    return `<${payload.length} bytes>`;
  }
}
