/**
 * Aims faults at protocol events (core/events.ts). Many bugs need a fault within milliseconds of an
 * election, an expiry or a launch, and a second one during the recovery from the first. Each seed
 * draws which events trigger which faults, so no event is named here.
 */
import type { SeededRandom } from '../core/random.ts';
import type { ClusterNode } from '../nodes/node.ts';
import type { FaultContext } from './kinds/context.ts';
import type { FaultKind } from './profile.ts';

export interface TriggerOptions {
  readonly kinds: readonly FaultKind[];
  /** Mean time between two series of triggered faults, in which the cluster makes progress. */
  readonly calmMs: number;
  readonly inject: (kind: FaultKind, target: ClusterNode | undefined) => void;
}

interface Step {
  readonly kind: FaultKind;
  /** `source` is the node at which the event occurred. */
  readonly target: 'source' | 'leader' | 'any';
  readonly delayMaxMs: number;
}

interface Trigger {
  /** Empty if the event triggers nothing in this run. */
  readonly steps: readonly Step[];
  /** The event's occurrences until `seenAtMs`, each weighted down by its age. */
  recentCount: number;
  seenAtMs: number;
}

/** The time constant with which `recentCount` decays. */
const MEMORY_MS = 3000;
/** Below 1, so that a protocol also gets past an event that always has the same faults. */
const CHANCE_MAX = 0.7;
const SERIES_LENGTH_MAX = 4;

export class Triggers {
  private readonly context: FaultContext;
  private readonly options: TriggerOptions;
  private readonly random: SeededRandom;
  /** The share of the events that trigger faults. */
  private readonly share: number;
  /** By the kind of node and the event. */
  private readonly triggers = new Map<string, Trigger>();
  private calmUntilMs = 0;
  private leftInSeries = 0;

  constructor(context: FaultContext, options: TriggerOptions) {
    this.context = context;
    this.options = options;
    this.random = context.random.fork('triggers');
    this.share = this.random.pick([0.1, 0.25, 0.5]);
  }

  start(): void {
    const { context } = this;
    const nodes = new Map(context.nodes.map((node) => [node.name, node]));
    // At first every event looks rare.
    this.calmUntilMs = context.world.nowMs + this.random.between(0, MEMORY_MS);
    context.world.events.listen((name, event) => {
      const node = nodes.get(name);
      if (context.isActive && node !== undefined) this.onEvent(node, event);
    });
  }

  private onEvent(node: ClusterNode, event: string): void {
    const trigger = this.getTrigger(node, event);
    if (trigger.steps.length === 0) return;
    const { nowMs, trace } = this.context.world;
    trigger.recentCount =
      1 + trigger.recentCount * Math.exp((trigger.seenAtMs - nowMs) / MEMORY_MS);
    trigger.seenAtMs = nowMs;
    // With the square, a frequent event triggers fewer faults in total than a rare one.
    const chance = CHANCE_MAX / trigger.recentCount ** 2;
    if (nowMs < this.calmUntilMs || !this.random.chance(chance)) return;
    trace.record('faults', 'trigger', `${node.name} ${event}`);
    this.calmUntilMs = nowMs + this.drawCalmMs();
    for (const { kind, target, delayMaxMs } of trigger.steps)
      this.context.later(this.random.between(0, delayMaxMs), () =>
        this.options.inject(kind, this.findTarget(target, node)),
      );
  }

  private drawCalmMs(): number {
    const { random } = this;
    if (this.leftInSeries === 0) this.leftInSeries = random.integer(1, SERIES_LENGTH_MAX);
    this.leftInSeries--;
    if (this.leftInSeries > 0) return random.pick([0, 100, 500]);
    return this.options.calmMs * random.between(0.5, 1.5);
  }

  private findTarget(target: Step['target'], source: ClusterNode): ClusterNode | undefined {
    if (target === 'source') return source;
    if (target === 'any') return undefined;
    const master = source.kind === 'coord' ? undefined : this.context.findLeadingMaster();
    return master ?? this.context.findLeader();
  }

  private getTrigger(node: ClusterNode, event: string): Trigger {
    const key = `${node.kind} ${event}`;
    let trigger = this.triggers.get(key);
    if (trigger === undefined) {
      const random = this.random.fork(key);
      const length = random.chance(this.share * this.weigh(node, event)) ? random.integer(1, 3) : 0;
      const steps = Array.from({ length }, () => this.drawStep(random));
      trigger = { steps, recentCount: 0, seenAtMs: 0 };
      this.triggers.set(key, trigger);
    }
    return trigger;
  }

  /** Messages have the most names. Runs with masters leave the quorum to the cheaper profiles. */
  private weigh(node: ClusterNode, event: string): number {
    const isMessage = /^(sent|received) /.test(event);
    const hasMasters = this.context.all('master').length > 0;
    const isSecondary = node.kind === 'client' || (node.kind === 'coord' && hasMasters);
    return (isMessage ? 0.25 : 1) * (isSecondary ? 0.25 : 1);
  }

  private drawStep(random: SeededRandom): Step {
    return {
      kind: random.pick(this.options.kinds),
      target: random.weighted({ source: 3, leader: 1, any: 1 })!,
      // Before the turn ends, during a sync or a round trip, or around the next timers.
      delayMaxMs: random.pick([0, 0, 0.5, 3, 30, 1000]),
    };
  }
}
