/** Handlers for the endpoints that manage roles, the policy, agents, volumes and users. */

import type { BundledFramework } from '#actors/client/system/bundled-framework.ts';
import type { EndpointHandlers, EndpointsIn } from '#actors/shared/scheduler/handlers.ts';
import { policyNames, type RoleReplies } from '#protocol/cluster/role-api.ts';
import { limits } from '#protocol/core/limits.ts';
import type { UserShare } from '#protocol/resources/user-share.ts';
import type { AuditLog } from '../../auth/audit-log.ts';
import type { UserStore } from '../../auth/user-store.ts';
import type { AgentController } from '../../operators/agent-controller.ts';
import type { Operators } from '../../operators/operators.ts';
import { describeIgnored } from '../../operators/role-settings.ts';
import type { Allocator } from '../../scheduling/allocator/allocator.ts';
import { type AcceptanceDeps, acceptVolume } from '../../volumes/acceptance.ts';
import { cancelMove, type MoveRequestDeps, startMove } from '../../volumes/move-requests.ts';

export function createRoleHandlers({
  roles,
  policy,
}: Pick<Operators, 'roles' | 'policy'>): EndpointHandlers<
  Exclude<EndpointsIn<'role' | 'policy'>, 'role.shares'>
> {
  return {
    'role.set': (request) => roles.set(request),
    'role.remove': ({ role }) => roles.remove(role),
    'role.list': (request) => roles.list(request),
    'role.apply': (changes) => {
      roles.setAll(changes.roles);
      if (changes.policy !== undefined) policy.set(changes.policy);
      const notes = changes.roles.flatMap((role) => describeIgnored(policy.current.policy, role));
      return { notes: [...new Set(notes)] };
    },
    'policy.get': () => ({ ...policy.current, policies: policyNames }),
    'policy.set': (request) => policy.set(request),
  };
}

/** Lists the users' shares, ordered by role and user. */
export function listShares(
  { fairShare, isStrict }: Allocator,
  {
    after = { role: '', user: '' },
  }: { readonly after?: Pick<UserShare, 'role' | 'user'> | undefined },
): RoleReplies['shares'] {
  const shares: UserShare[] = [];
  for (const role of fairShare.listRoles().toSorted()) {
    if (role < after.role) continue;
    const users = fairShare
      .listShares(role)
      .filter(({ user }) => role > after.role || user > after.user);
    shares.push(...users.sort((a, b) => (a.user < b.user ? -1 : 1)));
    if (shares.length > limits.listPage) break;
  }
  return {
    isEnabled: !isStrict,
    halfLifeSeconds: fairShare.halfLifeMs / 1000,
    shares: shares.slice(0, limits.listPage),
    more: shares.length > limits.listPage,
  };
}

export function createAgentHandlers(
  agents: AgentController,
): EndpointHandlers<`cluster.${'agents' | 'drain' | 'undrain' | 'gone' | 'unreserve'}`> {
  return {
    'cluster.agents': (request) => agents.list(request),
    'cluster.drain': (request) => agents.drain(request),
    'cluster.undrain': (request) => agents.undrain(request),
    'cluster.gone': (request) => agents.markGone(request),
    'cluster.unreserve': (request) => agents.unreserve(request),
  };
}

export function createVolumeHandlers(
  deps: MoveRequestDeps & AcceptanceDeps,
  tasks: BundledFramework,
): EndpointHandlers<EndpointsIn<'volume'>> {
  const volumes = deps.volumeController;
  return {
    'volume.create': (request, caller) => volumes.create(request, caller),
    'volume.list': (request) => volumes.list(request),
    'volume.grow': (request, caller) => volumes.grow(request, caller),
    'volume.accept': { handle: (request, context) => acceptVolume(deps, request, context) },
    'volume.move': (request, caller) => startMove(deps, request, caller),
    'volume.cancelMove': (request, caller) => cancelMove(deps, request, caller),
    'volume.remove': (request, caller) => volumes.remove(request, caller, tasks),
  };
}

export function createUserHandlers(
  users: UserStore,
  audit: AuditLog,
): EndpointHandlers<EndpointsIn<'user'> | 'agent.request.login'> {
  return {
    'user.add': (request) => users.add(request),
    'user.remove': ({ name }) => users.remove(name),
    'user.grant': (grant) => users.grant(grant),
    'user.revoke': (grant) => users.revoke(grant),
    'user.list': (request) => users.list(request),
    'user.grants': () => ({ grants: users.allGrants() }),
    'user.get': ({ name }, caller) => users.view(name ?? caller.name),
    'user.password': ({ name, renew }, caller) => users.password(name ?? caller.name, renew),
    'user.audit': (filter, caller) =>
      audit.list(caller.may('operate') ? filter : { ...filter, user: caller.name }),
    'agent.request.login': (login) => users.authenticateAtAgent(login),
  };
}
