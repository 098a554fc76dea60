/** The handlers that deploy a stored version again: `mz.service.restart` and `mz.service.rollback`. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import type { RequestContext } from '#actors/shared/scheduler/handlers.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MasterRequest } from '#protocol/nats/endpoints.ts';
import type { ServiceChangeReply } from '#protocol/services/service-views.ts';
import { type AdmissionOptions, getManaged, requireDeployable } from '../admission/checks.ts';
import { isSameDefinition } from '../model/definitions.ts';
import {
  type Definition,
  getDeployment,
  getTargetVersion,
  listInstances,
  listLiveVersions,
  type Service,
  type Version,
} from '../model/records.ts';
import { getLatestDefinition } from '../rollout/config-changes.ts';
import type { DeploymentRequest } from '../rollout/deployments.ts';
import { keepSecrets } from '../rollout/rollback.ts';
import { createNoVersionError, toReply } from './replies.ts';
import type { HandlerDeps } from './service-handlers.ts';

/** Also deploys the named secrets that an earlier deployment has failed to. */
export function restart(
  deps: HandlerDeps,
  { name, idempotencyKey }: MasterRequest<'service.restart'>,
  caller: Caller,
): ServiceChangeReply {
  return deployOnce(deps, name, { cause: 'restart', idempotencyKey }, caller, (service) => ({
    ...deps.store.config.pinSecrets(getLatestDefinition(deps.store, service)),
    restartedBy: getDeployment(service).number + 1,
  }));
}

export function rollBack(
  deps: HandlerDeps,
  request: MasterRequest<'service.rollback'>,
  context: RequestContext<ServiceChangeReply>,
): void {
  const { name, version, idempotencyKey } = request;
  const { caller, respond, refuse } = context;
  const service = getManaged(deps, name, caller);
  const repeated = findRepeated(service, idempotencyKey);
  if (repeated) {
    respond(toReply(deps, service, true, caller, repeated));
    return;
  }
  const [earlier, today] = [getRollbackVersion(service, version), getTargetVersion(service)];
  const deploy = (merged: Definition) => {
    // Another deployment has started while the secrets were being stored.
    if (deps.store.get(name) !== service || getTargetVersion(service) !== today)
      return rollBack(deps, request, context);
    const definition = deps.store.config.pinSecrets(merged);
    // The deployment would change nothing, except to end the trial of a secret's canaries.
    if (earlier !== today && isSameDefinition(definition, today))
      throw new MesozooError(
        'BAD_REQUEST',
        `version ${earlier.number} of ${name} differs from version ${today.number} only in its secrets, which a rollback keeps: set or apply the earlier value again`,
      );
    respond(
      deployOnce(deps, name, { cause: 'rollback', idempotencyKey }, caller, () => definition),
    );
  };
  keepSecrets(deps, { earlier, today, owner: service.owner }, deploy, refuse);
}

/** Finds the deployment of a request that was sent again, for example because a failover lost our reply. */
function findRepeated({ deployments }: Service, key: string | undefined) {
  return key && deployments.find(({ idempotencyKey }) => idempotencyKey === key);
}

/** Starts a deployment, unless one has the request's idempotency key. */
function deployOnce(
  deps: HandlerDeps,
  name: string,
  request: Omit<DeploymentRequest, 'author'>,
  caller: Caller,
  getDefinition: (service: Service) => Definition,
): ServiceChangeReply {
  const service = getManaged(deps, name, caller);
  const repeated = findRepeated(service, request.idempotencyKey);
  if (repeated) return toReply(deps, service, true, caller, repeated);
  const definition = getDefinition(service);
  admitStored(deps, service, definition, caller, { cause: request.cause });
  deps.deployments.start(service, definition, { ...request, author: caller.name });
  return toReply(deps, service, true, caller);
}

/** Throws unless the caller may deploy a stored version now. */
export function admitStored(
  deps: HandlerDeps,
  service: Service,
  definition: Definition,
  caller: Caller,
  options: AdmissionOptions,
): void {
  const { queue } = definition.request;
  // A rollback may return to a version in another role, and is then admitted like a new service.
  const staysInRole = listLiveVersions(service).some((one) => one.request.queue === queue);
  const candidate = { request: definition.request, owner: service.owner };
  deps.tasks.admit(staysInRole ? 'serviceTask' : 'service', candidate, caller);
  requireDeployable(deps, definition, service.owner, service.count, options);
}

/** By default: the last good version while another one is on trial, otherwise the good one before. */
function getRollbackVersion(service: Service, requested: number | undefined): Version {
  const { name, stableVersion, previousVersion, volatile } = service;
  const { chart, version } = getDeployment(service);
  const isOnTrial =
    (version !== stableVersion && chart.value !== 'rolledBack') ||
    listInstances(service).some((one) => one.version !== stableVersion);
  const found = volatile.versions.get(
    requested ?? (isOnTrial ? stableVersion : undefined) ?? previousVersion ?? 0,
  );
  if (found !== undefined) return found;
  throw createNoVersionError(name, requested ? `version ${requested}` : 'earlier good version');
}
