/** What Mesos finds wrong with an operation on reservations or volumes, of a framework or an operator, in its words. */
import { resourcesText } from '../../../../../protocol/mesos/resource-forms.ts';
import { type MesosResource, reservationOf } from '../../../../../protocol/resources/entries.ts';
import type { Reserving } from '../../../frameworks/calls/reserving.ts';

interface ReservingFramework {
  /** What it makes must bear this name. */
  readonly principal?: string | undefined;
  /** Of the offer. */
  readonly role?: string | undefined;
}

/** Undefined if nothing. What depends on the agent, the kernel finds. */
export function reservingProblem(
  type: Reserving['type'],
  entries: readonly MesosResource[],
  caller: ReservingFramework,
): string | undefined {
  const problemOf = type === 'CREATE' || type === 'DESTROY' ? volumeProblem : reservationProblem;
  const isMade = type === 'CREATE' || type === 'RESERVE';
  return entries.map((entry) => problemOf(entry, isMade, caller)).find(Boolean);
}

function reservationProblem(
  entry: MesosResource,
  isMade: boolean,
  { principal, role }: ReservingFramework,
) {
  const text = resourcesText([entry], role);
  if (!entry.reservation && entry.reservations?.[0]?.type !== 'DYNAMIC')
    return `Resource ${text.replace('(DYNAMIC', '(STATIC')} is not dynamically reserved`;
  if (entry.disk)
    return isMade
      ? `A persistent volume ${text} must already be reserved`
      : `A dynamically reserved persistent volume ${text} cannot be unreserved directly. Please destroy the persistent volume first then unreserve the resource`;
  const named = reservationOf(entry)?.principal;
  if (!isMade || principal === undefined || named === principal) return undefined;
  return named === undefined
    ? `A reserve operation was attempted by principal '${principal}', but there is a reserved resource in the request with no principal set`
    : `A reserve operation was attempted by authenticated principal '${principal}', which does not match a reserved resource in the request with principal '${named}'`;
}

function volumeProblem(
  entry: MesosResource,
  isMade: boolean,
  { principal, role }: ReservingFramework,
) {
  if (!entry.disk)
    return `Not a persistent volume: Resource ${resourcesText([entry], role)} does not have DiskInfo`;
  const named = entry.disk.persistence.principal;
  if (!isMade || principal === undefined || named === principal) return undefined;
  return named === undefined
    ? `Create volume operation attempted by principal '${principal}', but there is a volume in the operation with no principal set in 'disk.persistence'`
    : `Create volume operation attempted by authenticated principal '${principal}', which does not match a volume in the operation with principal '${named}' set in 'disk.persistence'`;
}
