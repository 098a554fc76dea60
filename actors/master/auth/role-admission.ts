/**
 * Keeps users from avoiding the limits of roles by naming a new role
 * (docs/design/scheduling.md#limits-of-roles).
 */
import { MesozooError } from '#protocol/core/errors.ts';
import { DEFAULT_ROLE, normalizeRole } from '#protocol/resources/role-names.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import type { Roles } from '../scheduling/roles/roles.ts';

const LISTED_ROLES_MAX = 20;

/**
 * Returns an error message if the caller may not add work to the role. Unlike a permission, this is
 * checked only for requests: schedules, services and frameworks that were admitted earlier go on.
 */
export function findRoleRefusal(roles: Roles, caller: Caller, role: string): string | undefined {
  const isOpen =
    roles.limited.size === 0 ||
    normalizeRole(role) === DEFAULT_ROLE ||
    roles.find(role)?.isConfigured;
  if (isOpen || caller.may('operate')) return undefined;
  const configured = [...roles.all()].filter((one) => one.isConfigured).map(({ name }) => name);
  const names = [...new Set([DEFAULT_ROLE, ...configured.sort()])];
  const more = names.length > LISTED_ROLES_MAX ? '; "mesozoo role ls" has more' : '';
  return `the role "${role}" is not configured, and this cluster has limits: use a role that exists (${names.slice(0, LISTED_ROLES_MAX).join(', ')}${more}), or ask an operator to add it with "mesozoo role set ${role}"`;
}

/** Throws NOT_ALLOWED with `field`, by which clients tell it from a missing permission. */
export function requireUsableRole(roles: Roles, caller: Caller, role: string, field: string): void {
  const refusal = findRoleRefusal(roles, caller, role);
  if (refusal !== undefined) throw new MesozooError('NOT_ALLOWED', refusal, { field });
}
