/** An outstanding resource offer. */
import type { AgentId } from '#protocol/core/ids.ts';
import {
  type MesosResource,
  toMesos,
  toRevocableCpus,
} from '#protocol/resources/mesos-resources.ts';
import { addResources, NOTHING, type Resources } from '#protocol/resources/resources.ts';
import { toFilterResources } from '../scheduling/ledger/by-reservation.ts';
import type { Allocation } from '../scheduling/ledger/ledger.ts';
import type { PendingRequest } from '../scheduling/placement/request.ts';
import type { Framework } from './framework.ts';

export interface Offer {
  readonly id: string;
  readonly framework: Framework;
  readonly agentId: AgentId;
  readonly role: string;
  /** The unused allocations. ACCEPT merges those of one pool. */
  readonly allocations: Set<Allocation>;
  /** The requests that the offer satisfies. They are queued again if it is rescinded. */
  readonly requests: readonly PendingRequest[];
  readonly madeAtMs: number;
  /** The unreserved resources as they were offered. */
  readonly unreserved: Resources;
  /** The offer was optimistic at some time, so it may hold less than `unreserved`. */
  wasOptimistic: boolean;
  /** The unused revocable cpus (offers/revocable-offers.ts). */
  revocableCpus: number;
  /** What revocable tasks use. It is allocated like the rest, so that no other offer lists it. */
  withheld: readonly Allocation[];
}

export function setRevocableCpus(offer: Offer, cpus: number): void {
  offer.revocableCpus = Math.round(cpus * 1000) / 1000;
}

/** Adds the cpus as a pseudo-resource, for comparison with offer filters. No real name has a space. */
export function withRevocableCpus(resources: Resources, cpus: number): Resources {
  return cpus > 0 ? { ...resources, 'revocable cpus': cpus } : resources;
}

export function findUnreserved(allocations: Iterable<Allocation>): Allocation | undefined {
  for (const allocation of allocations)
    if (allocation.pool.reservation === undefined) return allocation;
  return undefined;
}

/** Returns the offer's remaining resources, in the form that offer filters compare. */
export function getFilterResources({ allocations, revocableCpus }: Offer): Resources {
  let sum = NOTHING;
  for (const { resources, pool } of allocations)
    sum = addResources(sum, toFilterResources(resources, pool.reservation));
  return withRevocableCpus(sum, revocableCpus);
}

export function listRemainingResources({
  allocations,
  revocableCpus,
}: Offer): readonly MesosResource[] {
  return [...allocations].flatMap(toMesosResources).concat(toRevocableCpus(revocableCpus));
}

export function toMesosResources({ resources, pool }: Allocation): readonly MesosResource[] {
  return toMesos(resources, pool.reservation);
}
