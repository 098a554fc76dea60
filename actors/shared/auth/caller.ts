/** Who asks, as a door of the master has made sure. Nothing behind a door takes that from a request. */

import type { Grant, Right } from '../../../protocol/auth/user-api.ts';
import { rolesDownTo } from '../../../protocol/cluster/role-names.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';

export interface Caller {
  /** The owner of what he makes. */
  readonly name: string;
  /** For the audit: `HTTP 10.0.0.7`. */
  readonly from: string;
  /** As it is granted at this moment. Without `role`: for all roles. An operator may do everything. */
  may(right: Right, role?: string): boolean;
}

/** Without `role`: for all roles. */
export function allows(grants: readonly Grant[], right: Right, role?: string): boolean {
  return grants.some(
    (grant) =>
      grant.right === 'operate' ||
      (grant.right === right &&
        (grant.role === undefined ||
          (role !== undefined && rolesDownTo(role).includes(grant.role)))),
  );
}

/** Throws NOT_ALLOWED, with the command that would allow it. */
export function demand(caller: Caller, right: Right, role?: string): void {
  if (caller.may(right, role)) return;
  const [where, option] = role === undefined ? ['', ''] : [` in "${role}"`, ` --role ${role}`];
  const lack = right === 'operate' ? 'is no operator' : `may not ${right}${where}`;
  throw new MesozooError(
    'NOT_ALLOWED',
    `${caller.name} ${lack}: an operator allows it with "mesozoo grant ${caller.name} ${right}${option}"`,
  );
}

/** Whether he may see into it and steer it: it is his, he manages its role, or he is an operator. */
export function mayManage(caller: Caller, owner: string, role: string): boolean {
  return caller.name === owner || caller.may('manage', role);
}

/** `what`: "task 12", for the message. Throws NOT_ALLOWED. */
export function demandToManage(caller: Caller, owner: string, role: string, what: string): void {
  if (mayManage(caller, owner, role)) return;
  throw new MesozooError(
    'NOT_ALLOWED',
    `${what} belongs to ${owner}: ask ${owner}, an operator, or somebody who manages the role "${role}"`,
  );
}
