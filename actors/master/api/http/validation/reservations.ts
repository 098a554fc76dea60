/**
 * Validates the reservation and volume operations of frameworks and operators, with Mesos' rules
 * and messages.
 */

import type { ReservationOperation } from '#actors/master/model/calls.ts';
import { formatMesosResources } from '#protocol/mesos/resource-format.ts';
import { getReservation, type MesosResource } from '#protocol/resources/mesos-resources.ts';

interface ReservingFramework {
  /** New reservations and volumes must carry this principal. */
  readonly principal?: string | undefined;
  /** The role of the offer. */
  readonly role?: string | undefined;
}

/**
 * Returns an error message, or undefined. The kernel performs the checks that depend on the agent.
 */
export function validateReservationOperation(
  type: ReservationOperation['type'],
  entries: readonly MesosResource[],
  caller: ReservingFramework,
): string | undefined {
  const validate = type === 'CREATE' || type === 'DESTROY' ? validateVolume : validateReservation;
  const isCreating = type === 'CREATE' || type === 'RESERVE';
  return entries.map((entry) => validate(entry, isCreating, caller)).find(Boolean);
}

function validateReservation(
  entry: MesosResource,
  isCreating: boolean,
  { principal, role }: ReservingFramework,
) {
  const text = formatMesosResources([entry], role);
  if (!entry.reservation && entry.reservations?.[0]?.type !== 'DYNAMIC')
    return `Resource ${text.replace('(DYNAMIC', '(STATIC')} is not dynamically reserved`;
  if (entry.disk)
    return isCreating
      ? `A persistent volume ${text} must already be reserved`
      : `A dynamically reserved persistent volume ${text} cannot be unreserved directly. Please destroy the persistent volume first then unreserve the resource`;
  const named = getReservation(entry)?.principal;
  if (!isCreating || principal === undefined || named === principal) return undefined;
  return named === undefined
    ? `A reserve operation was attempted by principal '${principal}', but there is a reserved resource in the request with no principal set`
    : `A reserve operation was attempted by authenticated principal '${principal}', which does not match a reserved resource in the request with principal '${named}'`;
}

function validateVolume(
  entry: MesosResource,
  isCreating: boolean,
  { principal, role }: ReservingFramework,
) {
  if (!entry.disk)
    return `Not a persistent volume: Resource ${formatMesosResources([entry], role)} does not have DiskInfo`;
  const named = entry.disk.persistence.principal;
  if (!isCreating || principal === undefined || named === principal) return undefined;
  return named === undefined
    ? `Create volume operation attempted by principal '${principal}', but there is a volume in the operation with no principal set in 'disk.persistence'`
    : `Create volume operation attempted by authenticated principal '${principal}', which does not match a volume in the operation with principal '${named}' set in 'disk.persistence'`;
}
