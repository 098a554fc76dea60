/**
 * An equivalence class, as in Borg: requests with identical demands share one search for agents.
 *
 * A *pool* is the unreserved resources of an agent, or one reservation on it. A *gang* needs room
 * for several ranks at once, and any other request has one rank. `unnamed` amounts are those that
 * the user left out, whose defaults depend on the agent's size.
 */

import { canRunAs } from '#protocol/auth/accounts.ts';
import { resolveDefaults } from '#protocol/resources/defaults.ts';
import {
  countFitting,
  dominantShare,
  type FullQuantities,
  type Quantities,
  times,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import {
  contains,
  fits,
  listCustomNames,
  type ResourceRequest,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import type { Gang } from '#protocol/tasks/task-request.ts';
import type { Demand } from '../backfill/plan.ts';
import type { QuotaUse } from '../ledger/instance-allocations.ts';
import { attemptsPerAgentMax, type Ledger, type ResourcePool } from '../ledger/ledger.ts';
import type { Spread } from '../ledger/totals.ts';
import { Constraints } from '../placement/constraints.ts';
import { placeGang, SINGLE_RANK } from '../placement/gang.ts';
import { pickGpuModels, requireGpuModels } from '../placement/gpu-models.ts';
import { getPreference, type Preference } from '../placement/preference.ts';
import type { PendingRequest } from '../placement/request.ts';
import type { Candidates, PlacementPredicate, Search } from '../placement/search.ts';
import type { Role } from '../roles/role.ts';
import type { RequestGroup } from './request-queue.ts';

/** Returns the part of a pool's free resources that backfill reservations leave to a request. */
export type GetAvailable = (pool: ResourcePool) => Resources;

/** One agent per rank. */
type RankPlacement = readonly ResourcePool[];
type Demands = Pick<
  PendingRequest,
  'resources' | 'unnamed' | 'account' | 'constraints' | 'placement' | 'kind' | 'gang' | 'exclusive'
>;

/** The resources of one rank on agents of one size. */
export interface RankResources {
  readonly resources: ResourceRequest;
  readonly quantities: FullQuantities;
  /** Cached allocation, which is always the same if no ports are requested. */
  taken?: Resources;
}

export function getClassKey(demands: Demands): string {
  const { resources, unnamed, constraints, placement, kind, gang, exclusive } = demands;
  const { cpus, mem, disk, gpus, ports } = resources;
  const others = listCustomNames(resources).map((name) => [name, resources[name]]);
  const isPlain =
    others.length === 0 && constraints.length === 0 && gang === undefined && exclusive !== true;
  const isSpread = constraints.some(({ unique, atMost }) => unique || atMost !== undefined);
  const rest = isPlain
    ? ''
    : JSON.stringify([others, constraints, isSpread && kind, gang, exclusive]);
  const size = `${cpus}${unnamed?.cpus ? '?' : ''} ${mem}${unnamed?.mem ? '?' : ''}`;
  // The name "1000" and the uid 1000 fit different agents.
  const account = typeof demands.account === 'number' ? `:${demands.account}` : demands.account;
  return `${size} ${disk} ${gpus} ${ports} ${placement ?? ''}${rest} ${account ?? ''}`;
}

export class EquivalenceClass implements PlacementPredicate, Demand {
  readonly key: string;
  readonly isExclusive: boolean;
  readonly gang: Gang;
  readonly search: Search;
  readonly groups = new Set<RequestGroup>();
  /** No agent fits at the moment. */
  isExhausted = false;
  readonly preference: Preference;
  readonly demands: Demands;
  protected readonly candidates: Candidates;
  private readonly requested: Quantities;
  private largest: { readonly version: number; readonly quantities: Quantities } | undefined;
  private readonly rankResources: RankResources;
  /**
   * For requests with default amounts, which depend on the agent: by the agent's memory, then by
   * its cpus.
   */
  private readonly rankResourcesBySize = new Map<number, Map<number, RankResources>>();
  private cachedShare = 0;
  private shareVersion = -1;
  private possible = false;
  private possibleVersion = -1;
  /** No candidate before `index` could run the request. Valid until the list is compacted. */
  private possibleFrom: { readonly all: Candidates['all']; index: number } | undefined;
  /** Cached result of `lacksOnlyCapacity`, with the versions that it was computed for. */
  private capacityCache:
    | { readonly near: object; readonly changes: number; readonly version: number; answer: boolean }
    | undefined;
  protected readonly constraints: Constraints;
  protected readonly ledger: Ledger;
  /** For a request of any duration. */
  private readonly getAvailable: GetAvailable;

  constructor(
    demands: Demands,
    candidates: Candidates,
    ledger: Ledger,
    getAvailable: GetAvailable,
  ) {
    this.key = getClassKey(demands);
    this.candidates = candidates;
    this.ledger = ledger;
    this.demands = demands;
    this.gang = demands.gang ?? SINGLE_RANK;
    this.rankResources = toRankResources(demands.resources);
    this.isExclusive = demands.exclusive === true;
    this.requested = times(this.rankResources.quantities, this.gang.ranks);
    this.constraints = new Constraints(demands.constraints, demands.kind);
    this.getAvailable = getAvailable;
    this.preference = getPreference(demands);
    this.search = candidates.search(this);
  }

  /**
   * The total of all ranks. If it depends on the agent, this is the upper bound, so that quotas are
   * never exceeded.
   */
  get quantities(): Quantities {
    if (!this.isExclusive && this.demands.unnamed === undefined) return this.requested;
    const { version } = this.candidates;
    if (this.largest?.version !== version) {
      const most = { ...this.demands.resources, cpus: 0, mem: 0 };
      let ranksPerAgent = this.isExclusive ? this.gang.perAgent : 1;
      for (const pool of this.candidates) {
        if (!this.countsForSize(pool)) continue;
        const got = this.isExclusive ? pool.agent!.total : this.getFullResources(pool).resources;
        most.cpus = Math.max(most.cpus, got.cpus);
        most.mem = Math.max(most.mem, got.mem);
        ranksPerAgent = Math.min(ranksPerAgent, this.countIfEmpty(pool) || 1);
      }
      const agents = Math.ceil(this.gang.ranks / (this.kind === undefined ? ranksPerAgent : 1));
      const { cpus = 0, mem = 0 } = times(toQuantities(most), agents);
      this.largest = { version, quantities: { ...this.requested, cpus, mem } };
    }
    return this.largest.quantities;
  }

  /** Whether the amounts that the request would get in this pool count toward `quantities`. */
  protected countsForSize(pool: ResourcePool): boolean {
    return this.fitsIfEmpty(pool);
  }

  /** The dominant share of the cluster that one request needs. */
  get share(): number {
    const { clusterTotal, version } = this.ledger.roles;
    if (this.shareVersion !== version) {
      this.shareVersion = version;
      this.cachedShare = dominantShare(this.quantities, clusterTotal);
    }
    return this.cachedShare;
  }

  /** Whether the request would fit if all agents were empty. */
  get isPossible(): boolean {
    if (this.possibleVersion !== this.candidates.version) {
      this.possibleVersion = this.candidates.version;
      this.possible =
        this.gang === SINGLE_RANK
          ? this.findPossibleAgent() !== undefined
          : this.placeIfEmpty(this.gang.ranks).length === this.gang.ranks;
    }
    return this.possible;
  }

  /** Whether only a lack of free resources blocks the request. */
  get lacksOnlyCapacity(): boolean {
    const near = this.near;
    if (near === undefined || !this.isPossible) return this.isPossible;
    const { version } = this.candidates;
    const { capacityCache } = this;
    if (
      capacityCache?.near !== near ||
      capacityCache.changes !== near.changes ||
      capacityCache.version !== version
    ) {
      const answer = this.placeOn(this.candidates, (pool) => this.countIfEmpty(pool)) !== undefined;
      this.capacityCache = { near, changes: near.changes, version, answer };
    }
    return this.capacityCache!.answer;
  }

  /**
   * Returns one agent per rank. Undefined if the request does not fit until some agent gains free
   * resources.
   */
  findPlacement(): RankPlacement | undefined {
    if (this.gang !== SINGLE_RANK) return this.placeNow(this.search.each(), this.getAvailable);
    const pool = this.search.next();
    return pool && [pool];
  }

  /** Like `findPlacement`, but first tries the pools under backfill reservations, as `getAvailable` sees them. */
  findPlacementWith(
    reserved: Iterable<ResourcePool>,
    getAvailable: GetAvailable,
  ): RankPlacement | undefined {
    const fitting = [...reserved].filter((pool) => this.fitsOn(pool, getAvailable(pool)));
    if (this.gang === SINGLE_RANK)
      return fitting.length > 0 ? fitting.slice(0, 1) : this.findPlacement();
    return this.placeNow(unite(new Set(fitting), this.search.each()), getAvailable);
  }

  placeOn(
    pools: Iterable<ResourcePool>,
    countRanks: (pool: ResourcePool) => number,
  ): RankPlacement | undefined {
    return this.ifComplete(this.placeRanks(pools, this.gang, countRanks, this.near));
  }

  /** Returns how many ranks could run at once if all agents were empty. */
  countPossible(): number {
    return this.placeIfEmpty(Number.POSITIVE_INFINITY).length;
  }

  /** Continues the last scan, so that an agent that joins or leaves does not repeat it for every class. */
  private findPossibleAgent(): ResourcePool | undefined {
    const { all } = this.candidates;
    if (this.possibleFrom?.all !== all) this.possibleFrom = { all, index: 0 };
    for (const from = this.possibleFrom; from.index < all.length; from.index++) {
      const pool = all[from.index];
      if (pool !== undefined && this.fitsIfEmpty(pool)) return pool;
    }
    return undefined;
  }

  private placeIfEmpty(ranks: number): RankPlacement {
    const capacity = (pool: ResourcePool) => this.countIfEmpty(pool);
    return this.placeRanks(this.candidates, { ...this.gang, ranks }, capacity, undefined);
  }

  private placeNow(pools: Iterable<ResourcePool>, getAvailable: GetAvailable) {
    return this.placeOn(pools, (pool) =>
      Math.min(this.countFitting(pool, getAvailable(pool)), attemptsPerAgentMax - pool.attempts),
    );
  }

  private placeRanks(
    agents: Iterable<ResourcePool>,
    gang: Gang,
    capacity: (pool: ResourcePool) => number,
    near: ReadonlyMap<ResourcePool, number> | undefined,
  ): RankPlacement {
    return placeGang({ gang, agents, countFitting: capacity, near, constraints: this.constraints });
  }

  private ifComplete(placement: RankPlacement): RankPlacement | undefined {
    return placement.length === this.gang.ranks ? placement : undefined;
  }

  /** Returns what one rank lacks in the pool. */
  getRankResources(pool: ResourcePool): RankResources {
    return this.getFullResources(pool);
  }

  /** Returns the part of the role's allocation that the request would replace. */
  getOwnUse(_role: Role): QuotaUse | undefined {
    return undefined;
  }

  /**
   * True only for the instance of a service during an update: the quotas have allowed its new room
   * in place of its old task, which still runs. The role may then be above its limits.
   */
  get mayOwnExcess(): boolean {
    return false;
  }

  /**
   * Returns all that one rank needs in the pool. A pool has no `agent` while it is closed, for
   * example because the agent is unreachable or drained. Its size and GPU models are then unknown.
   */
  protected getFullResources(pool: ResourcePool): RankResources {
    const rank = this.getResourcesForSize(pool);
    if (rank.resources.gpus === 0 || pool.agent === undefined) return rank;
    const sources = this.listGpuSources(pool);
    const resources = requireGpuModels(rank.resources, pool.agent, this.constraints, sources);
    return resources === rank.resources ? rank : toRankResources(resources);
  }

  /** Where GPU models are taken from, by preference. Each entry contains the one before it. */
  protected listGpuSources(pool: ResourcePool): readonly Resources[] {
    return [this.getAvailable(pool), pool.free];
  }

  private getResourcesForSize({ agent }: ResourcePool): RankResources {
    if (this.demands.unnamed === undefined || agent === undefined) return this.rankResources;
    const { cpus, mem } = agent.total;
    const byCpus = this.rankResourcesBySize.get(mem) ?? new Map<number, RankResources>();
    const known = byCpus.get(cpus);
    if (known !== undefined) return known;
    const rank = toRankResources(resolveDefaults(agent.total, this.demands));
    this.rankResourcesBySize.set(mem, byCpus.set(cpus, rank));
    return rank;
  }

  /** Returns the concrete resources of one rank in a pool where it fits. */
  pickResources(pool: ResourcePool): Resources {
    const rank = this.getFullResources(pool);
    const taken = rank.taken ?? this.ledger.stablePorts.take(pool, rank.resources);
    if (rank.resources.ports === 0) rank.taken = taken;
    return taken.gpus === 0 ? taken : pickGpuModels(taken, this.listGpuSources(pool));
  }

  /**
   * For an exclusive request: all free cpus and memory, except for what `further` more ranks need
   * in this pool.
   */
  pickAllResources(pool: ResourcePool, further: number): Resources {
    const taken = this.pickResources(pool);
    let left = pool.free;
    for (let rank = 0; rank < further; rank++)
      left = subtractResources(left, { ...taken, ports: [] });
    return { ...taken, cpus: left.cpus, mem: left.mem };
  }

  private countIfEmpty(pool: ResourcePool): number {
    return this.fitsIfEmpty(pool) ? this.countFitting(pool, pool.agent!.total) : 0;
  }

  private countFitting(pool: ResourcePool, capacity: Resources): number {
    if (this.gang === SINGLE_RANK) return 1;
    if (this.demands.resources.gpus === 0)
      return countFitting(toQuantities(capacity), this.getRankResources(pool).quantities);
    // The ranks may get different models of their type.
    const gpus = this.constraints.countGpus(pool.agent!, capacity);
    return countFitting(
      toQuantities({ ...capacity, gpus }),
      this.getResourcesForSize(pool).quantities,
    );
  }

  accepts(pool: ResourcePool): boolean {
    return this.fitsOn(pool, this.getAvailable(pool));
  }

  fitsOn(pool: ResourcePool, available = pool.free): boolean {
    if (this.isExclusive && (pool.allocations.size > 0 || !contains(available, pool.free)))
      return false;
    return fits(available, this.getRankResources(pool).resources) && this.isFeasible(pool);
  }

  hasCapacity(pool: ResourcePool): boolean {
    return fits(pool.free, this.getRankResources(pool).resources);
  }

  /** Whether the request could run in the pool if enough were free. */
  isFeasible(pool: ResourcePool): boolean {
    const { agent, attempts } = pool;
    return (
      agent !== undefined &&
      attempts < attemptsPerAgentMax &&
      canRunAs(agent.account, this.demands.account) &&
      this.constraints.allow(agent) &&
      this.satisfiesSpread(pool)
    );
  }

  /** Set only with a spread constraint: the end of a task of this kind may unblock the request. */
  get kind(): string | undefined {
    return this.constraints.spread.length === 0 ? undefined : this.demands.kind;
  }

  /** Where tasks of the same kind run, if a spread constraint applies. */
  protected get near(): Spread | undefined {
    return this.kind === undefined ? undefined : this.ledger.getSpread(this.kind);
  }

  private satisfiesSpread({ agent }: ResourcePool): boolean {
    const { near } = this;
    return near === undefined || this.constraints.findViolatedSpread(agent!, near) === undefined;
  }

  /** Whether a rank could run in the pool once the current tasks have ended. */
  fitsWhenFree(pool: ResourcePool): boolean {
    return this.fitsIfEmpty(pool) && this.satisfiesSpread(pool);
  }

  /** Whether a rank could run in the pool if the whole cluster were empty. */
  fitsIfEmpty(pool: ResourcePool): boolean {
    const { agent } = pool;
    return (
      agent !== undefined &&
      fits(agent.total, this.getFullResources(pool).resources) &&
      canRunAs(agent.account, this.demands.account) &&
      this.constraints.allow(agent)
    );
  }
}

function toRankResources(resources: ResourceRequest): RankResources {
  return { resources, quantities: toQuantities(resources) };
}

function* unite<Item>(first: ReadonlySet<Item>, then: Iterable<Item>): Generator<Item> {
  yield* first;
  for (const item of then) if (!first.has(item)) yield item;
}
