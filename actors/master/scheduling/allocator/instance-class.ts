/**
 * The equivalence class of requests for service instances. An instance keeps resources between its
 * tasks, in its *place* (placement/places.ts). Its request lacks only what the place does not own
 * yet, and never waits for another instance to end.
 */
import type { AgentId } from '#protocol/core/ids.ts';
import {
  countFitting,
  inUnits,
  type Quantities,
  subtract,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import {
  addResources,
  fits,
  intersectResources,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import { subtractOrNothing } from '../ledger/allocation.ts';
import { type QuotaUse, sumQuotaUse, sumResources } from '../ledger/instance-allocations.ts';
import type { Allocation, Ledger, ResourcePool } from '../ledger/ledger.ts';
import { omitFromSpread, type Spread } from '../ledger/totals.ts';
import { placeGang } from '../placement/gang.ts';
import type { PendingRequest } from '../placement/request.ts';
import type { Candidates } from '../placement/search.ts';
import type { Role } from '../roles/role.ts';
import { EquivalenceClass, getClassKey, type RankResources } from './equivalence-class.ts';

export interface InstanceClassDeps {
  readonly candidates: Candidates;
  readonly ledger: Ledger;
  /** The pools in which instances were preempted for a role that still needs them. */
  readonly reclaimed: ReadonlyMap<ResourcePool, Role>;
}

export function getInstanceClassKey(request: PendingRequest, owned: readonly Allocation[]): string {
  const { role, instance } = request;
  const { placeId, newVolumesMiB = 0 } = instance!;
  // Recovered allocations have the same order if their tasks were launched in the same millisecond.
  const own = owned.length === 0 ? '' : `${placeId} ${owned.map(({ order }) => order)}`;
  return `${getClassKey(request)} instance ${role} ${newVolumesMiB} ${own}`;
}

export class InstanceClass extends EquivalenceClass {
  override readonly key: string;
  readonly owned: readonly Allocation[];
  /** The only agent that the instance may use, for example because that has its volume. */
  readonly boundAgentId: string | undefined;
  private readonly role: Role;
  private readonly newVolumesMiB: number;
  private readonly reclaimed: InstanceClassDeps['reclaimed'];
  private roomCache: { readonly versions: string; readonly hasRoom: boolean } | undefined;
  private nearCache: { readonly all: Spread; readonly others: Spread } | undefined;

  constructor(request: PendingRequest, owned: readonly Allocation[], deps: InstanceClassDeps) {
    // No backfill reservation withholds anything from an instance.
    super(request, deps.candidates, deps.ledger, ({ free }) => free);
    this.key = getInstanceClassKey(request, owned);
    this.owned = owned;
    this.boundAgentId = request.constraints.find(
      ({ attribute, equals }) => attribute === 'agentId' && equals !== undefined,
    )?.equals;
    this.role = deps.ledger.roles.getOrCreate(request.role);
    this.newVolumesMiB = request.instance!.newVolumesMiB ?? 0;
    this.reclaimed = deps.reclaimed;
  }

  /** A default amount is that of the agent where the instance has its place. */
  override get quantities() {
    const pool = this.findOwnPool();
    const all = pool === undefined ? super.quantities : this.getFullResources(pool).quantities;
    if (this.newVolumesMiB === 0) return all;
    const charged = { ...all };
    subtract(charged, toQuantities({ ...NOTHING, disk: this.newVolumesMiB }));
    return charged;
  }

  /** As after a start of the cluster, when the agent with the instance's volume registers last. */
  get isBoundToClosedAgent(): boolean {
    const agentId = this.boundAgentId as AgentId | undefined;
    return agentId !== undefined && this.ledger.get(agentId)?.agent === undefined;
  }

  /** The size of an absent agent is unknown, so the quota that is left for it goes by the others. */
  protected override countsForSize(pool: ResourcePool): boolean {
    return this.isBoundToClosedAgent || super.countsForSize(pool);
  }

  /** Returns the least that an instance counts toward a quota in one of these pools. */
  getLeastQuantities(pools: readonly ResourcePool[]): Quantities {
    const least = { ...this.quantities };
    for (const pool of pools)
      for (const name of ['cpus', 'mem'] as const)
        least[name] = Math.min(least[name]!, this.getFullResources(pool).quantities[name]);
    return least;
  }

  /** Returns how many instances, up to `countMax`, fit beside the allocations that stay in each pool. */
  countRoom(
    pools: readonly ResourcePool[],
    listStaying: (pool: ResourcePool) => readonly Allocation[],
    countMax: number,
  ): number {
    const count = (pool: ResourcePool) => {
      const staying = listStaying(pool);
      if (this.isExclusive) return staying.length === 0 ? 1 : 0;
      const room = subtractOrNothing(pool.agent!.total, sumResources(staying));
      return countFitting(toQuantities(room), this.getFullResources(pool).quantities);
    };
    const near = new Map<ResourcePool, number>();
    for (const pool of super.near?.keys() ?? [])
      near.set(
        pool,
        listStaying(pool).filter((one) => one.kind === this.kind && one.attempts).length,
      );
    const gang = { ranks: countMax, perAgent: countMax };
    // Filling the agents in order may miss a placement that satisfies several rules, so each rule
    // gives a bound of its own.
    const counts = [[], ...this.constraints.spread.map((rule) => [rule])].map(
      (spread) =>
        placeGang({ gang, agents: pools, countFitting: count, constraints: { spread }, near })
          .length,
    );
    return Math.min(...counts);
  }

  /** Whether the instance would fit once all batch work has ended. */
  override get lacksOnlyCapacity(): boolean {
    const { candidates, ledger } = this;
    const versions = `${candidates.version} ${ledger.instances.changes} ${this.near?.changes}`;
    if (this.roomCache?.versions !== versions) {
      const hasRoom = candidates[Symbol.iterator]().some((pool) => this.fitsWhenFree(pool));
      this.roomCache = { versions, hasRoom };
    }
    return this.roomCache.hasRoom;
  }

  override getOwnUse(role: Role): QuotaUse {
    return sumQuotaUse(this.owned, role);
  }

  override get mayOwnExcess(): boolean {
    return this.owned.some(
      ({ replaces }) => replaces?.pool.allocations.has(replaces) && !this.owned.includes(replaces),
    );
  }

  /** Returns the pool in which the instance fits now, with what it owns there. */
  findOwnPool(): ResourcePool | undefined {
    return this.owned.find(({ pool }) => this.fitsOn(pool))?.pool;
  }

  override findPlacement(): readonly ResourcePool[] | undefined {
    const pool = this.findOwnPool();
    return pool === undefined ? super.findPlacement() : [pool];
  }

  /** Returns what the instance needs in the pool beyond what it owns there. */
  override getRankResources(pool: ResourcePool): RankResources {
    const full = this.getFullResources(pool);
    const owned = this.listOwned(pool);
    if (owned.length === 0) return full;
    const missing = { ...full.quantities };
    subtract(missing, toQuantities(sumResources(owned)));
    const resources = { ...full.resources };
    for (const name in resources) resources[name] = inUnits(Math.max(0, missing[name]!));
    return { resources, quantities: toQuantities(resources) };
  }

  override fitsOn(pool: ResourcePool, available = pool.free): boolean {
    const owned = this.listOwned(pool);
    if (owned.length === 0) return super.fitsOn(pool, available);
    if (!this.isFeasible(pool)) return false;
    if (this.isExclusive && pool.allocations.size > owned.length) return false;
    // What is owned does not suffice on an agent that has returned with fewer resources.
    return this.fitsBeside(pool, subtractResources(pool.allocated, sumResources(owned)));
  }

  override isFeasible(pool: ResourcePool): boolean {
    return super.isFeasible(pool) && !this.isReclaimed(pool);
  }

  override fitsWhenFree(pool: ResourcePool): boolean {
    if (!super.fitsWhenFree(pool) || this.isReclaimed(pool)) return false;
    const others = this.ledger.instances.listIn(pool).filter((one) => !this.owned.includes(one));
    return this.isExclusive ? others.length === 0 : this.fitsBeside(pool, sumResources(others));
  }

  /** The instance's own allocations do not count against its spread constraints. */
  protected override get near(): Spread | undefined {
    const all = super.near;
    if (all === undefined) return undefined;
    if (this.nearCache?.all !== all || this.nearCache.others.changes !== all.changes)
      this.nearCache = { all, others: omitFromSpread(all, this.owned) };
    return this.nearCache.others;
  }

  /** An instance keeps its models. Its place releases them just before its task is allocated. */
  protected override listGpuSources(pool: ResourcePool): readonly Resources[] {
    const owned = this.listOwned(pool);
    const held = sumResources(owned.filter((one) => pool.allocations.has(one)));
    const room = addResources(pool.free, held);
    return [intersectResources(room, sumResources(owned)), room];
  }

  listOwned(pool: ResourcePool): readonly Allocation[] {
    return this.owned.filter((allocation) => allocation.pool === pool);
  }

  private fitsBeside(pool: ResourcePool, others: Resources): boolean {
    const room = subtractOrNothing(pool.agent!.total, others);
    return fits(room, this.getFullResources(pool).resources);
  }

  /**
   * Whether an instance was preempted in this pool for another role, which still needs the room. If
   * we took it back, we would be preempted again for each of that role's tasks.
   */
  private isReclaimed(pool: ResourcePool): boolean {
    return (this.reclaimed.get(pool) ?? this.role) !== this.role;
  }
}
