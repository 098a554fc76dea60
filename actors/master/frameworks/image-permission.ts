/**
 * Applies `mayRunImage` to the current grants and agents (docs/design/access.md#images-need-trust).
 */

import {
  formatImageDenial,
  type ImageOwner,
  mayRunImage,
} from '#protocol/auth/image-permission.ts';
import { createImageProblem } from '#protocol/cluster/problems.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { ImageConstraint } from '#protocol/resources/constraints.ts';
import { getImage } from '#protocol/tasks/spec/container-info.ts';
import type { UserStore } from '../auth/user-store.ts';
import type { Framework } from '../model/framework.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { HostList } from '../state/host-list.ts';
import type { LeaderStatus } from '../state/leader-status.ts';

export interface ImagePermissionDeps {
  readonly users: UserStore;
  readonly agents: AgentRegistry;
  readonly hosts: HostList;
  readonly leader: LeaderStatus;
}

/** See `ServiceHost.isImageAllowed`. */
export function isImageAllowed(
  { users, agents, hosts, leader }: ImagePermissionDeps,
  name: string,
  agentId?: string,
): boolean {
  const owner = toImageOwner(users, name);
  if (agentId !== undefined)
    return mayRunImage(owner, agents.get(agentId as AgentId)?.info?.account);
  // The owner's agent may be about to register. The launch is checked in any case.
  if (mayRunImage(owner) || !leader.isSettled()) return true;
  if (hosts.listAbsentAgents().some(({ account }) => mayRunImage(owner, account))) return true;
  return [...agents.all()].some(({ info }) => mayRunImage(owner, info?.account));
}

/** See `ServiceHost.listPermissionConstraints`. */
export function listPermissionConstraints(users: UserStore, name: string): ImageConstraint[] {
  const owner = toImageOwner(users, name);
  if (mayRunImage(owner)) return [];
  const because = formatImageDenial(name);
  return [{ requirement: 'permission', account: owner.account, because }];
}

/** Names the external frameworks that run an image which they could not launch again. */
export function* listImageProblems(deps: ImagePermissionDeps, frameworks: Iterable<Framework>) {
  for (const { id, owner, isBundled, launches, executors } of frameworks) {
    if (isBundled || !deps.leader.isSettled()) continue;
    const isAffected = [launches, ...executors.values()].some((group) =>
      group
        .values()
        .some(
          ({ info, agentId }) => getImage(info.container) && !isImageAllowed(deps, owner, agentId),
        ),
    );
    if (isAffected) yield createImageProblem(owner, `the containers of the framework ${id}`);
  }
}

function toImageOwner(users: UserStore, name: string): ImageOwner {
  return { mayUseDocker: users.may(name, 'docker'), account: users.getAccount(name) };
}
