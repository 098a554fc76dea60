/**
 * The lending pass (docs/design/scheduling.md#lending). After the allocator has placed all that
 * fits, it gives loans to the waiting requests that have opted in. A *loan* consists of cpus that
 * other tasks hold but do not use, and of free memory. Its task is *revocable*: it runs at idle
 * priority, and may be evicted.
 */

import { Heap } from '#actors/shared/heap.ts';
import { REVOCABLE_IMAGES_ATTRIBUTE } from '#protocol/agents/revocation.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import {
  fits,
  intersectResources,
  NOTHING,
  orderedPorts,
  type PortRange,
  type ResourceRequest,
  type Resources,
  takeRequested,
} from '#protocol/resources/resources.ts';
import type { Allocator } from '../allocator/allocator.ts';
import { isServedBefore } from '../allocator/queue-position.ts';
import type { QueueEntry, RequestGroup } from '../allocator/request-queue.ts';
import { subtractOrNothing } from '../ledger/allocation.ts';
import { attemptsPerAgentMax, type Ledger, type ResourcePool } from '../ledger/ledger.ts';
import type { Loan } from '../ledger/loans.ts';
import { pickGpuModels } from '../placement/gpu-models.ts';
import type { PendingRequest } from '../placement/request.ts';
import type { Role } from '../roles/role.ts';
import { findLimitingRole } from './limits.ts';

/** A request needs this part of its cpus to be spare. Idle priority protects their owners from the rest. */
const SPARE_PART_MIN = 0.25;
const LOANS_PER_TURN = 100;
/** A pass that has examined more agents than this in vain is repeated only at the next tick. */
const EXAMINED_IN_VAIN_MAX = 500;
/** Long enough for the agent's next estimate to arrive. */
const PAUSE_MS = 2_000;
/** What a backfill reservation needs this soon is not lent, because it would be evicted at once. */
const RESERVATION_DUE_MS = 60_000;

export interface PlacedLoan {
  readonly request: PendingRequest;
  readonly loan: Loan;
}

/** Why an agent cannot lend to a request. */
export type Obstacle = 'unsuitable' | 'image' | 'cpus' | 'paused' | 'resources';

export interface LendingPassDeps {
  readonly ledger: Ledger;
  readonly allocator: Allocator;
  readonly nowMs: () => number;
}

/** A group's first request, with what its role and user had borrowed when it entered the heap. */
interface Borrower {
  readonly entry: QueueEntry;
  readonly roleCpus: number;
  readonly userCpus: number;
}

export class LendingPass {
  private readonly deps: LendingPassDeps;
  /** The wall time at which each agent's pause began. */
  private readonly pauses = new Map<AgentId, number>();
  /** The groups for which preemption has had its chance. */
  private readonly seenAtTick = new WeakSet<RequestGroup>();
  /** The sum of the versions of the allocator and the loans after the last complete pass. */
  private version = -1;
  /** The groups that an unfinished pass has tried in vain. It continues with the others. */
  private readonly refused = new Set<RequestGroup>();
  private awaitsTick = false;

  constructor(deps: LendingPassDeps) {
    this.deps = deps;
  }

  /** Call when the agent's estimate has proved wrong: a revocable attempt has starved or was rejected. */
  pause(agentId: AgentId): void {
    this.pauses.set(agentId, this.deps.nowMs());
  }

  /**
   * Removes the requests that get a loan from the allocator. `isTick` says that preemption has just
   * run. `more` is true if another call could lend more.
   */
  run(isTick: boolean, isOutOfTime: () => boolean): { placed: PlacedLoan[]; more: boolean } {
    const { ledger, allocator } = this.deps;
    const placed: PlacedLoan[] = [];
    const { refused } = this;
    const hasChanged = this.version !== allocator.version + ledger.loans.version;
    const isDue = isTick || (hasChanged && !this.awaitsTick);
    if (!isDue || ledger.loans.lenders.size === 0) return { placed, more: false };
    const borrowers = new Heap<Borrower>((a, b) => this.isBefore(a, b));
    for (const group of this.listOptedIn()) {
      if (isTick) this.seenAtTick.add(group);
      if (!refused.has(group) && !this.mayReclaim(group)) borrowers.push(this.rank(group));
    }
    for (let next = borrowers.pop(); next !== undefined; next = borrowers.pop()) {
      const { entry, roleCpus, userCpus } = next;
      const current = this.rank(entry.group);
      // If this pass has lent to the same role or user since the entry was pushed, its place in the
      // heap is out of date, and we push it again.
      if (current.roleCpus === roleCpus && current.userCpus === userCpus) {
        const loan = this.lend(entry);
        if (loan === undefined) refused.add(entry.group);
        else placed.push({ request: entry.request, loan });
        if (loan !== undefined && entry.group.size > 0) borrowers.push(this.rank(entry.group));
      } else borrowers.push(current);
      if (ledger.loans.lenders.size === 0) break;
      if (placed.length >= LOANS_PER_TURN || isOutOfTime()) {
        this.awaitsTick = placed.length === 0;
        return { placed, more: placed.length > 0 };
      }
    }
    this.version = allocator.version + ledger.loans.version;
    this.awaitsTick = refused.size * ledger.loans.lenders.size > EXAMINED_IN_VAIN_MAX;
    refused.clear();
    return { placed, more: false };
  }

  /** Whether the request has opted in, itself or through its role. */
  isOptedIn({ request, group }: QueueEntry): boolean {
    const { revocable } = request;
    return (
      revocable === 'always' || (revocable === 'byRole' && group.queue.account.role.isRevocable)
    );
  }

  /**
   * Returns the time until the request may borrow again; 0 if it may now. Only a task that has been
   * evicted from loans again and again has such a pause.
   */
  getPauseMs({ request }: QueueEntry): number {
    return Math.max(0, (request.borrowsAfterMs ?? 0) - this.deps.nowMs());
  }

  /** Returns the role whose limit forbids a loan. Unused guarantees of other roles do not. */
  findLimitingRole(entry: QueueEntry): Role | undefined {
    const { ledger, allocator } = this.deps;
    const { queue, user, requestClass } = entry.group;
    const blocking = allocator.quotas.findBlockingRole(entry);
    // The root, which has no parent, stands for the unused guarantees of other roles.
    if (blocking?.parent !== undefined) return blocking;
    return findLimitingRole(ledger, queue.account.role, user, requestClass.quantities);
  }

  /** Returns undefined if the agent, which must be open, can lend to the request now. */
  findObstacle({ request, group }: QueueEntry, pool: ResourcePool): Obstacle | undefined {
    const { requestClass } = group;
    const { resources } = requestClass.getRankResources(pool);
    const spareCpus = this.deps.ledger.loans.getSpareCpus(pool.agentId);
    if (!requestClass.fitsIfEmpty(pool) || !requestClass.isFeasible(pool)) return 'unsuitable';
    if (spareCpus === 0 || spareCpus < SPARE_PART_MIN * resources.cpus) return 'cpus';
    if (request.hasImage && pool.agent!.attributes[REVOCABLE_IMAGES_ATTRIBUTE] !== 'yes')
      return 'image';
    if (this.isPaused(pool.agentId)) return 'paused';
    const available = this.getAvailable(pool, request);
    // An exclusive task holds all memory, so this also keeps a request without memory away from it.
    return available.mem > 0 && fits(available, { ...resources, cpus: 0 })
      ? undefined
      : 'resources';
  }

  /**
   * Returns what the agent can lend: its spare cpus, and the other resources that are free, not lent,
   * and not about to be used by a backfill reservation.
   */
  getAvailable(pool: ResourcePool, request?: PendingRequest): Resources {
    const { ledger, allocator, nowMs } = this.deps;
    const { agentId } = pool;
    const attempts = pool.attempts + ledger.loans.listOn(agentId).size;
    if (pool.agent === undefined || attempts >= attemptsPerAgentMax || this.isPaused(agentId))
      return NOTHING;
    const isDue = allocator.reservations
      .listBlocking(pool, request)
      .some((one) => one.request.instance || one.plan.startMs < nowMs() + RESERVATION_DUE_MS);
    const free = isDue ? allocator.reservations.getAvailable(pool, request) : pool.free;
    const left = subtractOrNothing(free, intersectResources(free, ledger.loans.sumOn(agentId)));
    return {
      ...ledger.stablePorts.omitClaimed(pool, left),
      cpus: ledger.loans.getSpareCpus(agentId),
    };
  }

  private isPaused(agentId: AgentId): boolean {
    const sinceMs = this.pauses.get(agentId);
    if (sinceMs !== undefined && Math.abs(this.deps.nowMs() - sinceMs) < PAUSE_MS) return true;
    this.pauses.delete(agentId);
    return false;
  }

  private listOptedIn(): Iterable<RequestGroup> {
    const { ledger, allocator } = this.deps;
    if (ledger.roles.revocable.size === 0) return allocator.pending.revocableGroups;
    return allocator.queries.listPendingGroups().filter(({ first }) => this.isOptedIn(first!));
  }

  /**
   * Whether preemption may free resources for the group, whose role is below its guarantee. A loan
   * would bind its request to one agent, while preemption can choose any. So the group borrows only
   * after a tick in which preemption has found nothing for its role.
   */
  private mayReclaim(group: RequestGroup): boolean {
    const { ledger, allocator } = this.deps;
    const { role } = group.queue.account;
    const { isBelowGuarantee } = allocator.currentPolicy;
    if (isBelowGuarantee === undefined) return false;
    return this.seenAtTick.has(group)
      ? ledger.roles.reclaiming.has(role.own)
      : role.path.some(isBelowGuarantee);
  }

  private rank({ first, queue, user }: RequestGroup): Borrower {
    const { role } = queue.account;
    const lent = this.deps.ledger.loans.roles.get(role);
    const roleCpus = (lent?.quantities.cpus ?? 0) / role.settings.weight;
    return { entry: first!, roleCpus, userCpus: lent?.byUser.get(user)?.quantities.cpus ?? 0 };
  }

  /** The policy's order, except that loans, which its shares omit, are shared as it shares allocations. */
  private isBefore(a: Borrower, b: Borrower): boolean {
    const policy = this.deps.allocator.currentPolicy;
    if (a.entry.group.queue.account.role !== b.entry.group.queue.account.role) {
      if (policy.rankRole !== undefined && a.roleCpus !== b.roleCpus)
        return a.roleCpus < b.roleCpus;
    } else if (!policy.ignoresUsers && a.entry.priority === b.entry.priority)
      if (a.userCpus !== b.userCpus) return a.userCpus < b.userCpus;
    return isServedBefore(policy, a.entry, b.entry);
  }

  /** Lends from the agent with the most spare cpus. */
  private lend(entry: QueueEntry): Loan | undefined {
    const { ledger, allocator } = this.deps;
    const { request, group } = entry;
    if (this.getPauseMs(entry) > 0 || this.findLimitingRole(entry) !== undefined) return undefined;
    let best: ResourcePool | undefined;
    let mostCpus = 0;
    for (const agentId of ledger.loans.lenders) {
      const spareCpus = ledger.loans.getSpareCpus(agentId);
      const pool = spareCpus > mostCpus ? ledger.get(agentId) : undefined;
      if (pool?.agent !== undefined && this.findObstacle(entry, pool) === undefined)
        [best, mostCpus] = [pool, spareCpus];
    }
    if (best === undefined) return undefined;
    const { resources } = group.requestClass.getRankResources(best);
    const available = this.getAvailable(best, request);
    const taken = pickGpuModels(takeHighestPorts(available, resources), [available]);
    const loan = ledger.lend(best.agentId, request, taken);
    allocator.dequeue(request.requestId);
    return loan;
  }
}

/** Allocations get the lowest ports, and would evict a loan that has one of them. */
function takeHighestPorts(available: Resources, request: ResourceRequest): Resources {
  const ports: PortRange[] = [];
  let missing = request.ports;
  for (const [first, last] of available.ports.toReversed()) {
    const count = Math.min(missing, last - first + 1);
    if (count > 0) ports.push([last - count + 1, last]);
    missing -= count;
  }
  return takeRequested({ ...available, cpus: request.cpus, ports: orderedPorts(ports) }, request)!;
}
