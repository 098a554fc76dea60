/** Splits resources by reservation: the ledger accounts for each reservation on an agent separately. */
import type { AgentId } from '#protocol/core/ids.ts';
import {
  fromMesos,
  getReservation,
  type MesosResource,
  type Reservation,
  reservationKey,
  splitByReservation,
} from '#protocol/resources/mesos-resources.ts';
import { isNothing, type Resources } from '#protocol/resources/resources.ts';
import type { Allocation, Ledger, ResourceConsumer } from './ledger.ts';

const UNRESERVED_KEY = '';

export function getPoolKey({ reservation }: Pick<Allocation['pool'], 'reservation'>): string {
  return reservation === undefined ? UNRESERVED_KEY : reservationKey(reservation);
}

/** Sums a task's resources by reservation key. */
export function sumByReservation(
  resources: readonly MesosResource[],
): ReadonlyMap<string, Resources> {
  const { common, reserved } = splitByReservation(resources);
  const used = new Map<string, Resources>();
  if (!isNothing(common) || reserved.size === 0) used.set(UNRESERVED_KEY, common);
  for (const [key, one] of reserved) used.set(key, one.resources);
  return used;
}

/** Allocates the resources of a recovered launch. `sum` is their total, if the caller already has it. */
export function allocateRecovered(
  ledger: Ledger,
  agentId: AgentId,
  consumer: ResourceConsumer,
  resources: readonly MesosResource[],
  sum = fromMesos(resources),
): readonly Allocation[] {
  if (!resources.some(getReservation)) return [ledger.allocate(agentId, consumer, sum, 1)];
  const { reserved } = splitByReservation(resources);
  return [...sumByReservation(resources)].map(([key, used]) =>
    ledger.allocate(agentId, consumer, used, 1, reserved.get(key)?.reservation),
  );
}

/**
 * Adds the reservation as a pseudo-resource, for comparison with offer filters: a framework that has declined plain disk
 * must still be offered its volume when that becomes free.
 */
export function toFilterResources(
  resources: Resources,
  reservation: Reservation | undefined,
): Resources {
  if (reservation === undefined || isNothing(resources)) return resources;
  return { ...resources, [reservationKey(reservation)]: 1 };
}
