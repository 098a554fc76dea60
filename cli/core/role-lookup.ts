import type { RoleReplies, RoleView } from '#protocol/cluster/role-api.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

/** Lists all roles, following pagination. */
export async function listRoles({ request, subjects }: Connection): Promise<readonly RoleView[]> {
  const all: RoleView[] = [];
  for (;;) {
    const page = await request<RoleReplies['list']>(
      subjects.role('list'),
      { limit: limits.listPage, ...(all.length > 0 && { after: all.at(-1)!.role }) },
      { idempotent: true },
    );
    all.push(...page.roles);
    if (!page.more || page.roles.length === 0) return all;
  }
}
