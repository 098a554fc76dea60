/**
 * The authenticated caller of a request. Only the API layer establishes it; handlers never read an
 * identity from the request.
 */

import type { Grant, Permission } from '#protocol/auth/user-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { listRolePath } from '#protocol/resources/role-names.ts';

export interface Caller {
  /** The user name, which becomes the owner of whatever the caller creates. */
  readonly name: string;
  /** The source of the request for the audit log, for example `HTTP 10.0.0.7`. */
  readonly from: string;
  /**
   * Checks the current grants. Without `role` the permission must hold for all roles. Operators
   * have every permission.
   */
  may(right: Permission, role?: string): boolean;
}

/** Without `role` the permission must be granted for all roles. */
export function hasGrant(grants: readonly Grant[], right: Permission, role?: string): boolean {
  return grants.some(
    (grant) =>
      grant.right === 'operate' ||
      (grant.right === right &&
        (grant.role === undefined ||
          (role !== undefined && listRolePath(role).includes(grant.role)))),
  );
}

const ACTIONS: Partial<Record<Permission, string>> = {
  docker: 'run images',
  route: 'choose a Traefik rule or priority',
  'exceed-share': "exceed a user's share",
};

/** Returns the words that follow "may". */
export function toAction(right: Permission): string {
  return ACTIONS[right] ?? right;
}

/** Throws NOT_ALLOWED with the command that would grant the permission. */
export function requirePermission(caller: Caller, right: Permission, role?: string): void {
  if (caller.may(right, role)) return;
  const [where, option] = role === undefined ? ['', ''] : [` in "${role}"`, ` --role ${role}`];
  const lack = right === 'operate' ? 'is not an operator' : `may not ${toAction(right)}${where}`;
  throw new MesozooError(
    'NOT_ALLOWED',
    `permission denied: ${caller.name} ${lack}; an operator can allow it with "mesozoo grant ${caller.name} ${right}${option}"`,
  );
}

/**
 * Only operators and managers of the role may use a priority above `priorityMax`. Throws
 * NOT_ALLOWED.
 */
export function requirePriority(
  caller: Caller,
  role: string,
  priority: number,
  priorityMax = 0,
): void {
  if (priority <= priorityMax || caller.may('manage', role)) return;
  throw new MesozooError(
    'NOT_ALLOWED',
    `priority: ${caller.name} may not use ${priority} in the role "${role}", because only operators and its managers may raise a priority; use ${priorityMax} or less, and lower the priority of the tasks that can wait`,
    { field: 'priority' },
  );
}

/**
 * Whether the caller may inspect and control an object: as its owner, a manager of its role, or an
 * operator.
 */
export function mayManage(caller: Caller, owner: string, role: string): boolean {
  return caller.name === owner || caller.may('manage', role);
}

/**
 * Throws NOT_ALLOWED unless `mayManage`. `what` names the object in the message, for example "task
 * 12".
 */
export function requireManagePermission(
  caller: Caller,
  owner: string,
  role: string,
  what: string,
): void {
  if (mayManage(caller, owner, role)) return;
  throw new MesozooError(
    'NOT_ALLOWED',
    `${what} belongs to ${owner}, and ${caller.name} lacks the "manage" permission in the role "${role}": ask ${owner} or an operator`,
  );
}
