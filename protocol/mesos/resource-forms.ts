/** Resources as Mesos shows them: in the form that the reader understands, and as text in its messages. */

import { getReservation, type MesosResource } from '../resources/mesos-resources.ts';
import { DEFAULT_ROLE } from '../resources/role-names.ts';

export type ShownResource = MesosResource & {
  readonly allocation_info?: { readonly role: string };
};

export interface ResourceForm {
  /** The role that holds them, where the reader is to know it (MULTI_ROLE). */
  readonly allocatedTo?: string | undefined;
  /** False: `role` and `reservation` in place of `reservations`, for those without RESERVATION_REFINEMENT. */
  readonly isRefined?: boolean;
}

export function mesosRole(role: string): string {
  return role === DEFAULT_ROLE ? '*' : role;
}

/** Of entries in either form. */
export function resourcesInForm(
  entries: readonly MesosResource[],
  { allocatedTo, isRefined = true }: ResourceForm = {},
): ShownResource[] {
  return entries.map((entry) => {
    const { name, disk } = entry;
    const shown: MesosResource & { allocation_info?: { role: string } } =
      entry.type === 'SCALAR'
        ? { name, type: entry.type, scalar: entry.scalar }
        : { name, type: entry.type, ranges: entry.ranges };
    const reserved = getReservation(entry);
    if (!isRefined) shown.role = reserved?.role ?? '*';
    if (allocatedTo !== undefined) shown.allocation_info = { role: mesosRole(allocatedTo) };
    if (reserved === undefined) return shown;
    const { role, principal, labels } = reserved;
    const by = { ...(principal !== undefined && { principal }), ...(labels && { labels }) };
    if (isRefined) shown.reservations = [{ type: 'DYNAMIC', role, ...by }];
    else shown.reservation = by;
    if (disk) shown.disk = disk;
    return shown;
  });
}

/** The order in which an agent of Mesos with default ports has them. */
export function portsFirst(entries: readonly MesosResource[]): readonly MesosResource[] {
  return entries.toSorted((a, b) => Number(b.name === 'ports') - Number(a.name === 'ports'));
}

/** `cpus(allocated: web)(reservations: [(DYNAMIC,web)]):2; ports(allocated: web):[31000-32000]`, or `{}`. */
export function resourcesText(entries: readonly MesosResource[], allocatedTo?: string): string {
  const allocated = allocatedTo === undefined ? '' : `(allocated: ${mesosRole(allocatedTo)})`;
  const texts = entries.map((entry) => {
    const amount =
      entry.type === 'SCALAR'
        ? entry.scalar.value
        : `[${entry.ranges.range.map(({ begin, end }) => `${begin}-${end}`).join(', ')}]`;
    return `${entry.name}${allocated}${reservationText(entry)}:${amount}`;
  });
  return texts.join('; ') || '{}';
}

function reservationText(entry: MesosResource): string {
  const reserved = getReservation(entry);
  if (reserved === undefined) return '';
  const { role, principal, labels, volume } = reserved;
  const pairs = labels?.labels.map(({ key, value }) => (value ? `${key}: ${value}` : key));
  const parts = ['DYNAMIC', role, principal, pairs && `{${pairs.join(', ')}}`];
  const disk = volume ? `[${volume.persistence.id}:${volume.volume.container_path}]` : '';
  return `(reservations: [(${parts.filter((part) => part !== undefined).join(',')})])${disk}`;
}
