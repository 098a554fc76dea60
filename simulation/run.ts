/**
 * Runs one seed of the deterministic simulation: builds the cluster, injects faults under load (the
 * fault phase), heals them, runs the liveness phase if the profile has one, waits until all
 * workloads complete (the recovery phase), and runs the final checks.
 */

import { decode } from '#protocol/core/codec.ts';
import { Cluster } from './cluster.ts';
import { SeededRandom } from './core/random.ts';
import type { SituationCounts } from './core/situations.ts';
import type { Violation } from './core/violations.ts';
import { FaultInjector } from './faults/injector.ts';
import { isUnreliable } from './faults/kinds/message-types.ts';
import type { ProfileName } from './faults/profile.ts';
import { profiles } from './faults/profiles.ts';
import { drawTuning } from './faults/tuning.ts';
import type { Message } from './network/server.ts';
import { getCoordStatus } from './nodes/coord.ts';
import { emitProtocolEvents } from './nodes/protocol-events.ts';
import { scheduleFinalization } from './upgrade.ts';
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
  private readonly cluster: Cluster;
  private readonly injector: FaultInjector;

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
    this.cluster = new Cluster(this.world, profile);
    const { targets, logOracle, loadCycle } = this.cluster;
    this.injector = new FaultInjector({ ...targets, logOracle, profile, loadCycle });
  }

  run(): void {
    const { world } = this;
    const profile = profiles[this.options.profile];
    const random = world.random.fork('plan');
    world.trace.record('run', 'tuning', JSON.stringify(world.tuning));
    emitProtocolEvents(world, this.cluster.logOracle, this.cluster.nodes);
    world.events.listen((_, event) => world.situations.observe(event));
    if (this.cluster.isUpgraded) scheduleFinalization(world, random.between(3000, 20_000));
    for (const node of this.cluster.nodes)
      world.scheduler.after(random.between(0, 300_000), () => node.process.start());
    world.runForMs((profile.warmUpMs ?? 0) + random.between(100, 2000), () => this.hasViolation);
    this.injector.start();
    world.runForMs(random.between(...profile.faultPhaseMs), () => this.hasViolation);
    this.injector.heal();
    for (const workload of this.cluster.workloads) workload.stopIssuing();
    this.cluster.liveness?.run(this.cluster.targets);
    this.awaitCompletion(profile.recoveryMs);
    if (this.hasViolation) return;
    for (const workload of this.cluster.workloads) workload.check();
  }

  result(): RunResult {
    return {
      seed: this.options.seed,
      profile: this.options.profile,
      violations: this.world.violations.found,
      traceHash: this.world.trace.hash(),
      steps: this.world.scheduler.steps,
      virtualMs: Math.round(this.world.nowMs),
      slots: this.cluster.logOracle.lastSlot,
      operations: this.cluster.znodes.context.history.callCount,
      tasks: this.cluster.tasks?.records.acknowledged.length ?? 0,
      launches: this.cluster.framework?.records.tasks.size ?? 0,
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
    const done = () =>
      this.cluster.workloads.every((workload) => workload.isDone()) && this.coordsAgree();
    while (!this.hasViolation && world.nowMs < endMs) {
      for (const workload of this.cluster.workloads) workload.probe();
      if (done()) return;
      world.runForMs(POLL_MS, () => this.hasViolation);
    }
    if (this.hasViolation) return;
    // The checks of an incomplete workload may give a more precise finding, such as a task without
    // a final state.
    for (const workload of this.cluster.workloads) if (!workload.isDone()) workload.check();
    const missing = this.cluster.workloads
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
    return this.cluster.coords.every((node) => {
      const status = getCoordStatus(node);
      return (
        status !== undefined &&
        ['following', 'leading', 'observing'].includes(status.role) &&
        status.slot === this.cluster.logOracle.lastSlot
      );
    });
  }

  private describeCoords(): string {
    return this.cluster.coords
      .map((node) => {
        const status = getCoordStatus(node);
        return status === undefined
          ? `${node.name} dead`
          : `${node.name} ${status.role} at slot ${status.slot} of ${this.cluster.logOracle.lastSlot}`;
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
