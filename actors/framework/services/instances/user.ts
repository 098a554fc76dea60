/**
 * Decides as whom a version's image runs, and explains that decision
 * (docs/design/services.md#an-image-runs-as-it-declares).
 */

import {
  type AccountId,
  isAccount,
  isRoot,
  parseRequestedAccount,
  parseUid,
} from '#protocol/auth/accounts.ts';
import type { ContainerUser } from '#protocol/services/spec/container-user.ts';
import { getParameterValues } from '#protocol/tasks/spec/docker-parameters.ts';
import { type Definition, hasWorked, listLiveVersions, type Service } from '../model/records.ts';
import { IMPLIED_RULES, listAllowedAgents, type NextTask } from '../placement/rules.ts';
import type { Deps } from '../store/deps.ts';

/** Returns the `containerUser` of a file. Only `runAs` changes that of a service that has worked. */
export function chooseContainerUser(
  deps: Deps,
  definition: Definition,
  owner: string,
  service: Service | undefined,
): ContainerUser | undefined {
  const { request, settings } = definition;
  if (request.image === undefined) return undefined;
  if (settings.runAs === 'account') return 'account';
  const current = service && listLiveVersions(service)[0];
  const isEstablished = service !== undefined && hasWorked(service);
  const kept = isEstablished ? current!.containerUser : undefined;
  if (settings.runAs === undefined && current !== undefined) {
    if (current.request.image !== undefined && current.containerUser === undefined)
      return 'account';
    if (kept === 'auto' || kept === 'account') return kept;
    // The files of the command that the image replaces belong to the account.
    if (isEstablished && kept === undefined && current.settings.volumes?.length) return 'account';
  }
  if (findOrdinaryAccount(deps, { owner, definition }) === undefined)
    return kept === 'image' ? kept : 'auto';
  return (settings.runAs ?? kept) === undefined && request.user !== undefined ? 'auto' : 'image';
}

/** Returns a clause if the image runs as another user than it declares, and the file did not ask for that. */
export function explainUser(deps: Deps, definition: Definition, owner: string): string | undefined {
  const { request, settings, image, containerUser } = definition;
  if (image === undefined || containerUser === 'image' || settings.runAs === 'account') return;
  const ordinary = findOrdinaryAccount(deps, { owner, definition });
  const isOverridden = getParameterValues(request.container?.parameters, 'user').length > 0;
  if (ordinary === undefined && (containerUser === 'auto' || isOverridden)) return;
  const account = parseRequestedAccount(request.user, owner, deps.getAccount(owner));
  const expected = image.declarations.user ?? 'root';
  const declared = expected.split(':')[0]!;
  if (account !== undefined && isRoot(account) && isRoot(parseUid(declared) ?? declared)) return;
  return `the image expects to run as ${expected}, but runs as the account ${account ?? 'of the agent'}; to change that, set runAs: image`;
}

/** Returns the service's account, unless that is root or the agents' own, for which `auto` suffices. */
function findOrdinaryAccount(deps: Deps, task: NextTask): AccountId | undefined {
  const { owner, definition } = task;
  const account = parseRequestedAccount(definition.request.user, owner, deps.getAccount(owner));
  if (account === undefined || isRoot(account)) return undefined;
  const agents = listAllowedAgents(deps, [task], IMPLIED_RULES);
  const isOwn = agents.length > 0 && agents.every((agent) => isAccount(agent.account, account));
  return isOwn ? undefined : account;
}
