/**
 * Launches on the revocable cpus of an offer. An executor and its tasks are revocable together. Their
 * other resources move from the offer into loans, so that they delay no ordinary task.
 */
import {
  fromMesos,
  getReservation,
  type MesosResource,
} from '#protocol/resources/mesos-resources.ts';
import {
  addResources,
  contains,
  intersectResources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import type { Launch } from '../../model/launch.ts';
import { findUnreserved, type Offer, setRevocableCpus } from '../../model/offer.ts';
import type { OfferManager } from '../../offers/offer-manager.ts';
import { attemptsPerAgentMax, type Ledger } from '../../scheduling/ledger/ledger.ts';
import { type Rejection, rejectAsInvalid, rejectAsLost } from './rejections.ts';

/** The launches of one operation, and their executor if it runs already. */
export interface LaunchSet {
  readonly plans: readonly Pick<Launch, 'info'>[];
  readonly running: Launch | undefined;
}

export function isRevocableSet(set: LaunchSet): boolean {
  return set.running?.revocable !== undefined || listEntries(set).some((one) => one.revocable);
}

export function validateRevocable(set: LaunchSet): Rejection | undefined {
  const entries = listEntries(set);
  if (fromMesos(entries.filter((one) => !one.revocable)).cpus > 0)
    return rejectAsInvalid('a task and its executor cannot use both revocable and ordinary cpus');
  if (set.running === undefined && sumRevocableCpus(set) === 0)
    return rejectAsInvalid('revocable cpus must be more than 0');
  if (set.running !== undefined && set.running.revocable === undefined)
    return rejectAsInvalid('the task is revocable, but its executor is not: use another executor');
  if (entries.some(getReservation) || set.plans.some(({ info }) => info.volumes?.length))
    return rejectAsInvalid('a revocable task cannot use reserved resources or volumes');
  return undefined;
}

export function sumRevocableCpus(set: LaunchSet): number {
  return fromMesos(listEntries(set)).cpus;
}

/**
 * Exchanges the launches' allocations for loans. Changes nothing if it returns a rejection, as it does
 * for memory that was offered for ordinary tasks only.
 */
export function lendTo(
  { ledger, offers }: { readonly ledger: Ledger; readonly offers: OfferManager },
  offer: Offer,
  launches: readonly Launch[],
): Rejection | undefined {
  const { agentId, framework, role } = offer;
  const pool = ledger.get(agentId)!;
  const needed = launches.map(({ resources }) => resources).reduce(addResources);
  const unused = offers
    .listByAgent(agentId)
    .flatMap(({ allocations, withheld }) => [findUnreserved(allocations) ?? [], ...withheld].flat())
    .map(({ resources }) => resources)
    .reduce(addResources, addResources(pool.free, needed));
  const lent = { ...ledger.loans.sumOn(agentId), cpus: 0 };
  const unlent = subtractResources(unused, intersectResources(unused, lent));
  if (
    !contains(unlent, needed) ||
    pool.attempts + ledger.loans.listOn(agentId).size > attemptsPerAgentMax
  )
    return rejectAsLost(
      'REASON_INSUFFICIENT_RESOURCES',
      `other revocable tasks on agent ${agentId} have the resources: use only those that are offered with revocable cpus`,
    );
  setRevocableCpus(offer, offer.revocableCpus - needed.cpus);
  for (const launch of launches) {
    const consumer = { frameworkId: framework.id, role, user: launch.user, kind: launch.kind };
    launch.loan = ledger.lend(agentId, consumer, launch.resources);
    launch.revocable = 'lent';
    for (const allocation of launch.allocations) ledger.release(allocation);
    launch.allocations = [];
  }
  return undefined;
}

function listEntries({ plans }: LaunchSet): readonly MesosResource[] {
  return plans.flatMap(({ info }) => info.resources);
}
