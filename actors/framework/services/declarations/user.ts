/** Decides as whom a version's image runs, and explains that decision (decision 128). */

import { requirePermission } from '#actors/shared/auth/caller.ts';
import { canRunAs, isRoot } from '#protocol/auth/accounts.ts';
import { isFeatureEnabled } from '#protocol/core/cluster-version.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ContainerUser } from '#protocol/services/application/container-user.ts';
import { listMounts } from '#protocol/services/application/mounts.ts';
import { PRIVATE_NETWORK } from '#protocol/services/application/networks.ts';
import type { WrittenService } from '#protocol/services/auto-values.ts';
import { getNetwork } from '#protocol/tasks/spec/container-request.ts';
import { getParameterValues, isOperatorParameter } from '#protocol/tasks/spec/docker-parameters.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { ServiceDeps } from '../model/contract.ts';
import { hasWorked, listLiveVersions, type Service } from '../model/records.ts';

/**
 * Returns the `containerUser` of a file. Only `runAs` changes that of a service that has worked.
 * Throws NOT_ALLOWED.
 */
export function chooseContainerUser(
  deps: ServiceDeps,
  { request, settings }: WrittenService,
  owner: string,
  service: Service | undefined,
): ContainerUser | undefined {
  if (request.image === undefined) return undefined;
  if (!isFeatureEnabled('applications', deps.serviceHost.clusterVersion())) return undefined;
  if (settings.runAs === 'account') return 'account';
  const current = service && listLiveVersions(service)[0];
  const isEstablished = service !== undefined && hasWorked(service);
  const kept = isEstablished ? current!.containerUser : undefined;
  if (settings.runAs === undefined && current !== undefined) {
    if (current.request.image !== undefined && current.containerUser === undefined)
      return undefined;
    if (kept === 'auto' || kept === 'account') return kept;
    // The files of the command that the image replaces belong to the account.
    if (isEstablished && kept === undefined && current.settings.volumes?.length) return 'account';
  }
  if (findOrdinaryAccount(deps, request, owner) === undefined)
    return kept === 'image' ? kept : 'auto';
  const caller = deps.getCaller(owner);
  const hostAccess = findHostAccess(request);
  if (settings.runAs === undefined && kept === undefined) {
    const isAllowed = caller.may('image-user', request.queue) && hostAccess === undefined;
    return isAllowed && request.user === undefined ? 'image' : 'auto';
  }
  requirePermission(caller, 'image-user', request.queue);
  if (hostAccess === undefined) return 'image';
  throw new MesozooError(
    'NOT_ALLOWED',
    `runAs: as the image's user, a container of this account gets only its sandbox and volumes: ${hostAccess}, or set runAs: account`,
  );
}

/**
 * Throws NOT_ALLOWED for an option that every agent would refuse at the launch, when the old
 * instance may have stopped already.
 */
export function checkOperatorOptions(
  deps: ServiceDeps,
  { request, containerUser }: WrittenService,
  owner: string,
): void {
  const { privileged, parameters = [] } = request.container ?? {};
  const index = parameters.findIndex((one) => isOperatorParameter(one, containerUser === 'image'));
  if (!privileged && index < 0) return;
  const account = findOrdinaryAccount(deps, request, owner);
  if (account === undefined) return;
  const agents = listAgentsFor(deps, request, account);
  if (agents.length === 0 || agents.some(runsWithoutRoot)) return;
  const subject = privileged
    ? 'privileged: a privileged container'
    : `parameters.${index}: the parameter ${parameters[index]!.key}`;
  throw new MesozooError(
    'NOT_ALLOWED',
    `container.${subject} is not allowed for the account ${account}: remove it, or have an operator run the service as root`,
  );
}

/** Returns a clause if the image runs as another user than it declares, and the file did not ask for that. */
export function explainUser(
  deps: ServiceDeps,
  { request, settings, image, containerUser }: WrittenService,
  owner: string,
): string | undefined {
  if (image === undefined || containerUser === 'image' || settings.runAs === 'account') return;
  const ordinary = findOrdinaryAccount(deps, request, owner);
  const isOverridden = getParameterValues(request.container?.parameters, 'user').length > 0;
  if (ordinary === undefined && (containerUser === 'auto' || isOverridden)) return;
  const account = request.user ?? deps.getAccount(owner);
  const expected = image.declarations.user ?? 'root';
  if (account !== undefined && isRoot(account) && isRoot(expected.split(':')[0]!)) return;
  const needsGrant = ordinary && !deps.getCaller(owner).may('image-user', request.queue);
  const steps = [
    needsGrant && `ask an operator for "mesozoo grant ${owner} image-user"`,
    ordinary && findHostAccess(request),
    'set runAs: image',
  ];
  return `the image expects to run as ${expected}, but runs as the account ${account ?? 'of the agent'}; to change that, ${steps.filter(Boolean).join(', and ')}`;
}

/** Returns the service's account, unless that is root or the agents' own, which can use the engine anyway. */
function findOrdinaryAccount(
  deps: ServiceDeps,
  request: TaskRequest,
  owner: string,
): string | undefined {
  const account = request.user ?? deps.getAccount(owner);
  if (account === undefined || isRoot(account)) return undefined;
  const agents = listAgentsFor(deps, request, account);
  return agents.length > 0 && agents.every(runsWithoutRoot) ? undefined : account;
}

function listAgentsFor({ serviceHost }: ServiceDeps, request: TaskRequest, account: string) {
  return serviceHost
    .listAgents(request.constraints)
    .filter((agent) => canRunAs(agent.account, account));
}

function runsWithoutRoot({ account }: ReturnType<typeof listAgentsFor>[number]): boolean {
  return (account?.uid ?? 0) !== 0;
}

/** Returns the remedy if the request reaches beyond its sandbox and volumes. */
function findHostAccess(request: TaskRequest): string | undefined {
  const mount = listMounts(request).find(({ kind }) => kind !== 'sandbox');
  if (mount !== undefined) return `use a volume instead of ${mount.source}`;
  if (request.uris?.length) return 'remove uris';
  if (request.cwd !== undefined) return 'remove cwd';
  if (request.output !== undefined) return 'remove output';
  const hasOwnNetwork = ['bridge', 'none', PRIVATE_NETWORK].includes(getNetwork(request));
  return hasOwnNetwork ? undefined : 'set container.network: bridge';
}
