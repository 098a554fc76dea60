/**
 * The allocator's queue for an offer-based framework in one role. It behaves like one permanent
 * request for all free resources of an agent.
 */

import type { FrameworkId } from '#protocol/core/ids.ts';
import { type Quantities, toAmounts } from '#protocol/resources/quantities.ts';
import { isNothing, type Resources, scalarNames } from '#protocol/resources/resources.ts';
import type { BackfillReservations } from '../backfill/reservations.ts';
import { toFilterResources } from '../ledger/by-reservation.ts';
import type { Ledger, ResourcePool } from '../ledger/ledger.ts';
import type { IsAllocatable } from '../placement/min-allocatable.ts';
import { OfferableAgents, OfferCursor } from '../placement/offerable-agents.ts';
import type { OfferConsumer, PendingRequest, Placement } from '../placement/request.ts';
import type { ReservedPoolIndex } from '../placement/reserved-resources.ts';
import type { Candidates } from '../placement/search.ts';
import { isBefore, type Policy, type Queued } from '../policies/contract.ts';
import type { Account, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import type { Backfiller } from './backfiller.ts';
import type { GetAvailable } from './equivalence-class.ts';
import type { Headroom } from './headroom.ts';
import { getQueueKey } from './pending-requests.ts';
import type { QueueEntry } from './request-queue.ts';

export interface OfferQueueDeps {
  readonly offerableAgents: OfferableAgents;
  readonly roles: Roles;
  readonly headroom: Headroom;
  readonly getAvailable: GetAvailable;
  readonly isAllocatable: IsAllocatable;
}

export class OfferQueue {
  readonly account: Account;
  readonly offerConsumer: OfferConsumer;
  readonly search: OfferCursor;
  /** The framework's place in the order, renewed after each offer. */
  next: Queued;
  /** Resources reserved for the role may be offerable. They are tried before unreserved ones. */
  mayUseReserved = true;
  generation = 0;
  private readonly roles: Roles;
  private readonly headroom: Headroom;
  private readonly isAllocatable: IsAllocatable;
  private readonly getAvailable: GetAvailable;

  constructor(
    account: Account,
    offerConsumer: OfferConsumer,
    entry: Queued,
    { offerableAgents, roles, headroom, getAvailable, isAllocatable }: OfferQueueDeps,
  ) {
    this.account = account;
    this.offerConsumer = offerConsumer;
    this.next = entry;
    this.roles = roles;
    this.headroom = headroom;
    this.getAvailable = getAvailable;
    this.isAllocatable = isAllocatable;
    this.search = new OfferCursor(offerableAgents, (pool) => this.accepts(pool));
  }

  /** Undefined if no agent has anything to offer, or the framework has reached its offer limit. */
  get first(): Queued | undefined {
    const hasMore = !this.search.isAtEnd || this.mayUseReserved;
    return hasMore && !this.offerConsumer.isFull() ? this.next : undefined;
  }

  /** Restarts the search, because the framework's filters or quota have changed. */
  resetSearch(): void {
    this.mayUseReserved = true;
    this.search.reset();
  }

  accepts(pool: ResourcePool): boolean {
    // A reservation may consist of disk only, so the minimum does not apply.
    if (pool.reservation !== undefined) return this.acceptsReserved(pool);
    // In a large cluster most agents are full, so the cheapest test comes first.
    // A pool has no `agent` while it is closed, for example because the agent is unreachable.
    if (!this.isAllocatable(pool.free) || pool.agent === undefined) return false;
    const available = this.getOfferable(pool);
    // A backfill reservation that takes all free cpus leaves nothing that a task could use.
    if (pool.free.cpus > 0 && this.getAvailable(pool).cpus === 0) return false;
    return this.isAllocatable(available) && !this.offerConsumer.excludes(pool.agentId, available);
  }

  private acceptsReserved(pool: ResourcePool): boolean {
    const available = this.getOfferable(pool);
    if (isNothing(available) || available.disk < (pool.reservation!.volume?.sizeMiB ?? 0))
      return false;
    return !this.offerConsumer.excludes(
      pool.agentId,
      toFilterResources(available, pool.reservation),
    );
  }

  /**
   * Returns the pool's free resources, capped by backfill reservations, by the role's quota and by
   * the headroom for other roles.
   */
  getOfferable(pool: ResourcePool): Resources {
    const { reservation } = pool;
    const free = this.getAvailable(pool);
    const left =
      reservation === undefined ? this.headroom.getAvailableTo(this.account.role) : undefined;
    const available = left === undefined ? free : cap(free, {}, left);
    return capToMaxima(this.roles, this.account.role, available);
  }
}

export interface OfferQueuesDeps {
  readonly ledger: Ledger;
  readonly headroom: Headroom;
  readonly candidates: Candidates;
  readonly reserved: ReservedPoolIndex;
  readonly reservations: BackfillReservations;
  readonly backfiller: Backfiller;
  readonly isAllocatable: IsAllocatable;
  readonly policy: () => Policy;
}

/** The queues of all offer-based frameworks. */
export class OfferQueues {
  readonly agents: OfferableAgents;
  private readonly deps: OfferQueuesDeps;
  private readonly queues = new Map<string, OfferQueue>();
  /** The highest order of any request so far. */
  private lastOrder = 0;

  constructor(deps: OfferQueuesDeps) {
    this.deps = deps;
    this.agents = new OfferableAgents(deps.isAllocatable);
  }

  values(): Iterable<OfferQueue> {
    return this.queues.values();
  }

  add(frameworkId: FrameworkId, role: string, offerConsumer: OfferConsumer): void {
    const { ledger, headroom, reservations, isAllocatable } = this.deps;
    this.remove(frameworkId, role);
    const account = ledger.acquireAccount(frameworkId, role);
    const queue = new OfferQueue(account, offerConsumer, this.createEntry(), {
      offerableAgents: this.agents,
      roles: ledger.roles,
      headroom,
      getAvailable: (pool) => ledger.stablePorts.omitClaimed(pool, reservations.getAvailable(pool)),
      isAllocatable,
    });
    this.queues.set(getQueueKey(frameworkId, role), queue);
  }

  remove(frameworkId: FrameworkId, role: string): void {
    const key = getQueueKey(frameworkId, role);
    const queue = this.queues.get(key);
    if (queue === undefined) return;
    this.queues.delete(key);
    this.deps.ledger.releaseAccount(queue.account);
  }

  resetSearches(matches: (account: Account) => boolean): void {
    for (const queue of this.queues.values()) if (matches(queue.account)) queue.resetSearch();
  }

  onEnqueued({ order }: PendingRequest): void {
    this.lastOrder = Math.max(this.lastOrder, order);
  }

  /** Allocates one offer. Returns false if an earlier request waits for resources. */
  serve(queue: OfferQueue, placements: Placement[]): boolean {
    const { ledger, backfiller, reservations, policy } = this.deps;
    const { account } = queue;
    const reserved = queue.mayUseReserved
      ? this.deps.reserved.find(account.role, (one) => queue.accepts(one))
      : undefined;
    if (reserved === undefined) queue.mayUseReserved = false;
    const pool = reserved ?? queue.search.next();
    if (pool === undefined) return true;
    const isEarlier = (first: QueueEntry) =>
      isBefore(policy(), [first.group.queue.account, first], [account, queue.next]);
    if (reserved === undefined && backfiller.reserveForEarlier(isEarlier)) return false;
    const allocation = ledger.allocateTo(account, pool, { user: '' }, queue.getOfferable(pool), 0);
    queue.next = this.createEntry();
    placements.push({ frameworkId: account.frameworkId, request: undefined, allocation });
    reservations.onPlaced(pool);
    return true;
  }

  /** The entry sorts after all requests so far, and before the next one. */
  private createEntry(): Queued {
    const share = 1 / Math.max(1, this.deps.candidates.size);
    return { priority: 0, order: this.lastOrder + 0.5, share };
  }
}

/** Caps resources to what the maxima of the role and its ancestors still allow. */
export function capToMaxima(roles: Roles, { path }: Role, requested: Resources): Resources {
  let available = requested;
  for (const role of path) {
    const maximum = roles.getMaximum(role);
    if (maximum !== undefined) available = cap(available, role.allocated.quantities, maximum);
  }
  return available;
}

function cap(available: Resources, allocated: Quantities, maximum: Quantities): Resources {
  const left: Record<string, number> = {};
  for (const name in maximum) left[name] = Math.max(0, maximum[name]! - (allocated[name] ?? 0));
  const amounts = toAmounts(left);
  const one = (name: (typeof scalarNames)[number]) =>
    Object.hasOwn(maximum, name) ? Math.min(available[name], amounts[name] ?? 0) : available[name];
  if (scalarNames.every((name) => one(name) === available[name])) return available;
  return { ...available, cpus: one('cpus'), mem: one('mem'), disk: one('disk'), gpus: one('gpus') };
}
