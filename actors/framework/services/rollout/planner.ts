/**
 * Decides which instances to start and to retire next. This one pure function serves updates,
 * rollbacks, scaling and drains, and keeps two bounds:
 *
 * - Availability: it retires a ready instance only if `count - maxUnavailable` others are available.
 * - Surge: it starts an instance only if at most `count + maxSurge` then exist. Instances that are
 *   still shutting down count, except up to `count` that linger. Those on unreachable agents do not.
 */

export interface PlannedInstance {
  readonly index: number;
  /**
   * - `keep`: it may stay.
   * - `replace`: it is outdated, or drained without surge, and may stop before its replacement is available.
   * - `move`: its agent is drained or unreachable, and it stops only after that.
   * - `retired`: it is already shutting down.
   */
  readonly intent: 'keep' | 'replace' | 'move' | 'retired';
  readonly health: (typeof healthOrder)[number];
  /**
   * It is down, but perhaps only because the update has stopped its peer, as in a replicated store.
   * So retiring it counts against `maxUnavailable` as if it were available.
   */
  readonly mayLackPeer?: boolean;
  /** It is retired and slow to stop, and the next instance need not wait for it. */
  readonly isLingering?: boolean;
}

/** From worst to best. */
const healthOrder = ['unreachable', 'down', 'ready', 'available'] as const;

export interface RolloutGoal {
  /** The indexes that should have an instance. */
  readonly indexes: readonly number[];
  readonly maxSurge: number;
  /** Canaries and stable instances share the surge. This is what the other group uses. */
  readonly usedSurge?: number;
  readonly maxUnavailable: number;
  /** An index never has two instances at once, because they would share a volume. */
  readonly isExclusive: boolean;
}

export interface RolloutStep<Instance> {
  readonly start: readonly number[];
  readonly retire: readonly Instance[];
  /** Each index has one available instance that may stay, and no other reachable instance exists. */
  readonly isComplete: boolean;
}

export interface RetirementRules<Instance> {
  /** Asked of a serving instance whose turn it is. If true, the turn passes to the next one. */
  readonly isSkipped: (instance: Instance) => boolean;
  /** If false, the instance keeps its turn, but is not retired yet. */
  readonly mayRetire: (instance: Instance) => boolean;
}

/** `instances` are ordered oldest first. */
export function planStep<Instance extends PlannedInstance>(
  goal: RolloutGoal,
  instances: readonly Instance[],
  { isSkipped, mayRetire }: RetirementRules<Instance>,
): RolloutStep<Instance> {
  const kept = chooseKept(goal, instances);
  const retire = chooseRetired(goal, instances, kept, isSkipped).filter(mayRetire);
  return {
    retire,
    // The caller plans again after retiring, which may free an index at once.
    start: retire.length > 0 ? [] : chooseStarts(goal, instances, kept),
    isComplete:
      goal.indexes.every((index) => kept.get(index)?.health === 'available') &&
      countReachable(instances) === kept.size,
  };
}

/** Returns the healthiest instance that may stay, for each wanted index that has one. */
function chooseKept(
  { indexes }: RolloutGoal,
  instances: readonly PlannedInstance[],
): ReadonlyMap<number, PlannedInstance> {
  const wanted = new Set(indexes);
  const kept = new Map<number, PlannedInstance>();
  for (const instance of instances) {
    if (instance.intent !== 'keep' || !wanted.has(instance.index)) continue;
    const other = kept.get(instance.index);
    if (other === undefined || compareHealth(instance, other) > 0)
      kept.set(instance.index, instance);
  }
  return kept;
}

function chooseRetired<Instance extends PlannedInstance>(
  { indexes, maxUnavailable }: RolloutGoal,
  instances: readonly Instance[],
  kept: ReadonlyMap<number, PlannedInstance>,
  isSkipped: (instance: Instance) => boolean,
): Instance[] {
  const wanted = new Set(indexes);
  const live = instances.filter(({ intent }) => intent !== 'retired');
  const isRedundant = ({ index, intent, health }: Instance) => {
    if (!wanted.has(index)) return true;
    const successor = kept.get(index)?.health;
    // An unreachable instance may still serve, while its successor waits for the same agent.
    if (intent === 'keep') return health !== 'unreachable' || successor !== 'down';
    return successor === 'available';
  };
  const candidates = live
    .filter((one) => kept.get(one.index) !== one)
    .filter((one) => isRedundant(one) || one.intent === 'replace' || one.health === 'down')
    .sort(
      (a, b) =>
        compareHealth(a, b) || Number(isRedundant(b)) - Number(isRedundant(a)) || a.index - b.index,
    );
  const isCounted = (one: Instance) =>
    one.health === 'available' ||
    (one.mayLackPeer === true && one.intent === 'replace' && !isRedundant(one));
  let spare = live.filter(isCounted).length - (indexes.length - maxUnavailable);
  return candidates.filter((one) => {
    // An instance that serves nobody can go at once. One that is ready, but not yet available,
    // costs nothing of `spare`, but still serves clients, and so stays while too few are available.
    if (!isCounted(one) && one.health !== 'ready') return true;
    const cost = Number(isCounted(one));
    if (spare >= cost && isSkipped(one)) return false;
    spare -= cost;
    return spare >= 0;
  });
}

/** Indexes without a ready instance go first. */
function chooseStarts(
  { indexes, maxSurge, usedSurge = 0, isExclusive }: RolloutGoal,
  instances: readonly PlannedInstance[],
  kept: ReadonlyMap<number, PlannedInstance>,
): number[] {
  const occupied = new Set(instances.map(({ index }) => index));
  const serving = instances.filter(({ health }) => health === 'ready' || health === 'available');
  const served = new Set(serving.map(({ index }) => index));
  const room = indexes.length + maxSurge - usedSurge - countTowardSurge(instances, indexes.length);
  return indexes
    .filter((index) => !kept.has(index) && !(isExclusive && occupied.has(index)))
    .sort((a, b) => Number(served.has(a)) - Number(served.has(b)))
    .slice(0, Math.max(0, room));
}

export function countTowardSurge(instances: readonly PlannedInstance[], count: number): number {
  const lingering = instances.filter(({ isLingering }) => isLingering);
  return countReachable(instances) - Math.min(count, countReachable(lingering));
}

function countReachable(instances: readonly PlannedInstance[]): number {
  return instances.filter(({ health }) => health !== 'unreachable').length;
}

function compareHealth(a: PlannedInstance, b: PlannedInstance): number {
  return healthOrder.indexOf(a.health) - healthOrder.indexOf(b.health);
}
