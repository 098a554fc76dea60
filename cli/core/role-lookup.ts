import type { RoleView } from '#protocol/cluster/role-api.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { readAllPages } from '#runtime/nats/pages.ts';

/** Lists all roles, following pagination. */
export async function listRoles(connection: Connection): Promise<readonly RoleView[]> {
  return (await readAllPages(connection, 'role.list', { limit: limits.listPage })).roles;
}
