/**
 * Injects faults at random times, each kind with its own mean interval, and after protocol events
 * (triggers.ts). Each fault is repaired after a while; `heal` repairs all at once.
 */

import type { NetworkSettings } from '../network/settings.ts';
import type { ClusterNode } from '../nodes/node.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import { type Fault, FaultContext, type FaultTargets } from './kinds/context.ts';
import { createCopiedAgentFault } from './kinds/copied-agent.ts';
import { createDiskFaults, keepDisksSlow, wipeIfLogDamaged } from './kinds/disks.ts';
import { createHostFaults } from './kinds/hosts.ts';
import { createMessageTypeFaults } from './kinds/message-types.ts';
import { createNetworkFaults } from './kinds/network.ts';
import { createProcessFaults } from './kinds/processes.ts';
import { disturbRareMessages } from './kinds/rare-messages.ts';
import { createSecondClusterFault } from './kinds/second-cluster.ts';
import type { LoadCycle } from './load-cycle.ts';
import { type FaultKind, faultKinds, type Profile, toleratesDelays } from './profile.ts';
import { Triggers } from './triggers.ts';

/** Routes stay cut for long, so more frequent cuts would rarely leave a quorum. */
const ROUTE_CUT_EVERY_MS = 10_000;
const MASTER_STOP_EVERY_MS = 10_000;
const HOST_FAULTS_EVERY_MS: Profile['everyMs'] = {
  breakMount: 3000,
  breakNameService: 4000,
  fillDisk: 10_000,
};

export interface InjectorOptions extends FaultTargets {
  readonly logOracle: LogOracle;
  readonly profile: Profile;
  readonly loadCycle: LoadCycle;
}

/** Faults that only affect messages or take time. Every profile that tolerates delays gets them. */
const delayingKinds: readonly FaultKind[] = [
  'pauseServer',
  'pauseAllCoords',
  'slowAllDisks',
  'isolateNode',
  'cutOneWay',
  'loseMessageTypes',
  'delayMessageTypes',
  'repeatMessageTypes',
  'slowLinks',
];
const DELAYING_EVERY_MS = 20_000;
/** The share of the seeds that have triggers. */
const TRIGGERS_CHANCE = 0.75;
/** The share of the seeds whose disks are slow throughout. */
const SLOW_DISKS_CHANCE = 0.35;
/** The share of the seeds in which rare messages are lost or repeated throughout. */
const RARE_MESSAGES_CHANCE = 0.5;

export class FaultInjector {
  private readonly options: InjectorOptions;
  private readonly context: FaultContext;
  private readonly network: NetworkSettings;
  private readonly faults: Readonly<Record<FaultKind, Fault>>;
  readonly counts = new Map<FaultKind, number>();

  constructor(options: InjectorOptions) {
    const { world, profile, logOracle } = options;
    const context = new FaultContext(options, world.random.fork('faults'));
    context.limitMs = (durationMs) => options.loadCycle.limitFaultMs(durationMs);
    this.options = options;
    this.context = context;
    this.network = profile.network(context.random.fork('network'));
    this.faults = {
      ...createProcessFaults(context),
      ...createNetworkFaults(context, this.network, profile.locks?.timeoutsMs ?? []),
      ...createMessageTypeFaults(context),
      ...createDiskFaults(context, logOracle),
      ...createHostFaults(context),
      copyAgent: createCopiedAgentFault(context),
      secondCluster: createSecondClusterFault(context),
    };
  }

  start(): void {
    const { world, profile, loadCycle } = this.options;
    const { random } = this.context;
    world.server.settings = this.network;
    loadCycle.begin();
    if (toleratesDelays(profile) && random.chance(SLOW_DISKS_CHANCE))
      keepDisksSlow(this.context, random.pick(profile.masters === 0 ? [30, 200, 800] : [20, 100]));
    if (
      toleratesDelays(profile) &&
      profile.day === undefined &&
      random.chance(RARE_MESSAGES_CHANCE)
    )
      disturbRareMessages(this.context);
    const everyMs = this.drawKinds();
    const hasTriggers = everyMs.size > 0 && random.chance(TRIGGERS_CHANCE);
    if (hasTriggers) this.startTriggers(everyMs);
    // A cluster that is always down reaches no rare state, so triggers replace some random faults.
    const stretch = hasTriggers && !profile.target ? random.pick([1, 2, 4]) : 1;
    for (const [kind, meanMs] of everyMs) this.injectAtRandom(kind, meanMs * stretch);
    this.supervise();
  }

  /** Repairs all faults and stops injecting new ones. */
  heal(): void {
    this.options.loadCycle.end();
    this.context.heal();
  }

  /** Returns the kinds that this run enables, with their mean intervals in milliseconds. */
  private drawKinds(): Map<FaultKind, number> {
    const { profile } = this.options;
    const everyMs = new Map<FaultKind, number>();
    for (const kind of faultKinds) {
      const random = this.context.random.fork(`whether ${kind}`);
      const meanMs = profile.everyMs[kind] ?? deriveEveryMs(profile, kind);
      if (meanMs !== undefined) {
        if (random.chance(profile.kindChance)) everyMs.set(kind, meanMs);
      } else if (toleratesDelays(profile) && delayingKinds.includes(kind) && random.chance(0.5))
        everyMs.set(kind, Math.max(DELAYING_EVERY_MS, profile.faultPhaseMs[1]));
    }
    return everyMs;
  }

  private startTriggers(everyMs: ReadonlyMap<FaultKind, number>): void {
    const { profile } = this.options;
    // A master's failover takes several times as long as a coord's, or as a restart.
    const failoverMs = profile.masters === 0 || profile.target ? 2500 : 6000;
    new Triggers(this.context, {
      kinds: [...everyMs.keys()],
      calmMs: Math.max(failoverMs, Math.min(...Object.values(profile.everyMs))),
      inject: (kind, target) => this.inject(kind, target),
    }).start();
  }

  private injectAtRandom(kind: FaultKind, meanMs: number): void {
    const random = this.context.random.fork(`when ${kind}`);
    const scheduleNext = () =>
      this.context.later(-Math.log(1 - random.next()) * meanMs, () => {
        this.inject(kind);
        scheduleNext();
      });
    scheduleNext();
  }

  private inject(kind: FaultKind, preferred?: ClusterNode): void {
    const { world, loadCycle, profile } = this.options;
    if (loadCycle.quietForMs > 0) return;
    const { context } = this;
    const target = profile.target
      ? context.pick(context.all(profile.target), preferred)
      : preferred;
    if (profile.target && target === undefined) return;
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    world.trace.record('faults', kind, target?.name);
    this.faults[kind](target);
  }

  /**
   * Restarts processes that have exited by themselves, after a disk failure for example. Keeps
   * running after `heal`.
   */
  private supervise(): void {
    this.options.world.scheduler.after(500_000, () => {
      for (const node of this.options.nodes) {
        if (node.process.isAlive || node.process.failure === undefined) continue;
        wipeIfLogDamaged(this.context, node);
        node.process.start();
      }
      this.supervise();
    });
  }
}

/** A profile whose checkers allow a fault also allows these other forms of it. */
function deriveEveryMs({ everyMs, agents, masters }: Profile, kind: FaultKind): number | undefined {
  if (kind === 'pauseInSync') return agents > 0 ? everyMs.pause : undefined;
  if (kind === 'failDisk' && masters === 0) return everyMs.crashMachine;
  if (kind === 'failDisk') return agents > 0 ? everyMs.crashInTurn : undefined;
  if (kind === 'isolateEachLeader' && masters === 0 && everyMs.isolateLeader !== undefined)
    return 2 * everyMs.isolateLeader;
  if (kind === 'stopMaster' && agents > 0 && masters > 1 && everyMs.pause !== undefined)
    return MASTER_STOP_EVERY_MS;
  if (kind in HOST_FAULTS_EVERY_MS)
    return agents > 0 && everyMs.crashInTurn ? HOST_FAULTS_EVERY_MS[kind] : undefined;
  if (kind === 'stopNatsServer') return everyMs.restartNats;
  if (kind !== 'cutRoute' || everyMs.partition === undefined) return undefined;
  return Math.max(everyMs.partition, ROUTE_CUT_EVERY_MS);
}
