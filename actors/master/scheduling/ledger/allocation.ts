/** The ledger's records: the resource pools of agents, and the allocations in them. */

import type { Account as UnixAccount } from '#protocol/auth/accounts.ts';
import type { AgentId, FrameworkId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Reservation } from '#protocol/resources/mesos-resources.ts';
import {
  change,
  type FullQuantities,
  isNothing,
  tally,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import {
  contains,
  isNegative,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import type { Account } from '../roles/role.ts';

/**
 * Below the agent's own limit, because the agent also keeps finished attempts until they are
 * acknowledged.
 */
export const attemptsPerAgentMax = Math.floor(limits.attemptsPerAgent * 0.75);

/** An agent as placement sees it. */
export interface OpenAgent {
  readonly agentId: AgentId;
  readonly hostname: string;
  /** For these two, see `HostNames`. */
  readonly machineName?: string;
  readonly alias?: string | undefined;
  readonly attributes: Readonly<Record<string, string>>;
  readonly total: Resources;
  /** Resources beyond `total` that are in use by programs outside the cluster, or have failed. */
  readonly externallyUsed?: Resources | undefined;
  readonly hasFailedGpus?: boolean;
  /** Has the keys of the prerequisites that it lacks. */
  readonly avoided?: ReadonlyMap<string, unknown> | undefined;
  readonly account?: UnixAccount | undefined;
}

export interface ResourceConsumer {
  readonly frameworkId: FrameworkId;
  readonly role: string;
  /** The submitting user; '' for resources offered to an offer-based framework. */
  readonly user: string;
  /** Tasks of the same kind count against each other in `unique` and `atMost` constraints. */
  readonly kind?: string | undefined;
  /** The request's priority. Lower priorities are preempted first. */
  readonly priority?: number | undefined;
}

export interface Allocation {
  readonly pool: ResourcePool;
  readonly account: Account;
  readonly user: string;
  readonly kind: string | undefined;
  readonly resources: Resources;
  readonly quantities: FullQuantities;
  /**
   * The number of attempts that it counts as: 1 for a launch, one per request for an offer, and 0
   * for an unsolicited offer.
   */
  readonly attempts: number;
  readonly priority: number;
  /** Increases with the time of allocation. */
  readonly order: number;
  /** The wall time at which the task was placed; 0 for an unsolicited offer. */
  readonly startedAtMs: number;
  readonly timeLimitMs: number | undefined;
  /** It belongs to a service's instance, whether a task uses it or not. */
  readonly isInstance?: true;
  /**
   * During an update, a service secures room for an instance's next task while the old one runs.
   * The quotas count only one of the two, and this is the old task's allocation.
   */
  readonly replaces?: Allocation | undefined;
}

/**
 * The unreserved resources of one agent, or one reservation on it, with the allocations made from
 * them.
 */
export interface ResourcePool {
  readonly agentId: AgentId;
  readonly reservation: Reservation | undefined;
  /**
   * Undefined while the pool is closed: the agent is not registered, unreachable, drained or
   * stopping.
   */
  readonly agent: OpenAgent | undefined;
  /**
   * The agent's last known description, even while the pool is closed. Undefined until it registers
   * with this leader.
   */
  readonly lastKnown: OpenAgent | undefined;
  readonly allocated: Resources;
  /**
   * Empty if the pool is overcommitted, which happens when an agent returns with fewer resources.
   */
  readonly free: Resources;
  readonly attempts: number;
  readonly allocations: ReadonlySet<Allocation>;
}

/** Writable views, for the ledger only. */
export type Mutable<Type> = { -readonly [Key in keyof Type]: Type[Key] };
export type MutablePool = Mutable<ResourcePool> & { readonly allocations: Set<Allocation> };
export type MutableAllocation = Mutable<Allocation>;

/**
 * Returns `total` minus `allocated`, or nothing if that is negative: an overcommitted agent gets no
 * new tasks.
 */
export function subtractOrNothing(total: Resources, allocated: Resources): Resources {
  const left = subtractResources(total, allocated);
  return isNegative(left) ? NOTHING : left;
}

/**
 * Checks that a pool's allocations and free resources add up to its total, with each port counted
 * once.
 */
export function isBalanced({
  agent,
  allocations,
  allocated,
  free,
  attempts,
}: ResourcePool): boolean {
  const sum = tally();
  let count = 0;
  for (const allocation of allocations) {
    change(sum, allocation.quantities, 1);
    count += allocation.attempts;
  }
  // A port that is allocated twice appears only once in the pool's sum, so the difference is not
  // zero.
  change(sum, toQuantities(allocated), -1);
  return (
    isNothing(sum) &&
    count === attempts &&
    isEqual(free, agent === undefined ? NOTHING : subtractOrNothing(agent.total, allocated))
  );
}

function isEqual(a: Resources, b: Resources): boolean {
  return contains(a, b) && contains(b, a);
}
