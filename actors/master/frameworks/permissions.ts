/** Authorization of frameworks (docs/design/access.md#ownership-and-redaction). */
import { MesozooError } from '#protocol/core/errors.ts';
import type { Reservation } from '#protocol/resources/mesos-resources.ts';
import {
  type Caller,
  requireManagePermission,
  requirePermission,
} from '../../shared/auth/caller.ts';
import { requireUsableRole } from '../auth/role-admission.ts';
import type { Framework } from '../model/framework.ts';
import type { Roles } from '../scheduling/roles/roles.ts';

/**
 * Not even an operator may act as another user's framework, since its tasks run under that user's
 * account. Throws NOT_ALLOWED.
 */
export function checkOwner(caller: Caller, { id, owner }: Framework): void {
  if (caller.name === owner) return;
  throw new MesozooError(
    'NOT_ALLOWED',
    `the framework ${id} belongs to ${owner}: subscribe without an id to get one of your own`,
  );
}

/** A known framework keeps its roles, even if they are not configured. Throws NOT_ALLOWED. */
export function checkRoles(
  roles: Roles,
  caller: Caller,
  names: readonly string[],
  known: Framework | undefined,
): void {
  const kept = new Set(known?.roles);
  for (const role of names) {
    requirePermission(caller, 'submit', role);
    if (!kept.has(role)) requireUsableRole(roles, caller, role, 'role');
  }
}

/**
 * The owner, or a user who manages all its roles, may tear a framework down. Throws NOT_ALLOWED.
 */
export function checkTeardown(caller: Caller, { id, owner, roles }: Framework): void {
  if (caller.name !== owner && roles.length === 0) requirePermission(caller, 'manage');
  for (const role of roles) requireManagePermission(caller, owner, role, `the framework ${id}`);
}

/**
 * Returns an error message if the owner may no longer submit in a role in which the framework is
 * subscribed, or has requests or offers.
 */
export function findRevocationReason(
  owner: Caller,
  { roles, requests, offers }: Framework,
): string | undefined {
  if (owner.may('submit')) return undefined;
  const all = [...roles, ...[...requests.values(), ...offers].map(({ role }) => role)];
  const role = all.find((one) => !owner.may('submit', one));
  return role && `${owner.name} may not submit in the role "${role}" any more`;
}

/**
 * Returns an error message if the owner may not make or undo the reservation. A role's reservations
 * are also offered to its subroles. `volumeOwner` is the owner of an existing volume.
 */
export function authorizeReservation(
  owner: Caller,
  { role, principal = owner.name }: Reservation,
  isUndone: boolean,
  volumeOwner = owner.name,
): string | undefined {
  if (owner.may('manage', role)) return undefined;
  if (!owner.may('submit', role)) return `${owner.name} may not submit in the role "${role}"`;
  if (volumeOwner !== owner.name) return `the volume belongs to ${volumeOwner}`;
  return isUndone && principal !== owner.name
    ? `the resources were reserved by ${principal}`
    : undefined;
}
