/** The handler of `mz.service.rollbackAll`, which undoes the last apply of an application, or nothing. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import type { RequestContext } from '#actors/shared/scheduler/handlers.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { collectDependencies, sortByDependencies } from '#protocol/services/dependency-order.ts';
import type { ApplicationRollback } from '#protocol/services/service-views.ts';
import { forService } from '../admission/application.ts';
import { getManaged } from '../admission/checks.ts';
import { isSameCode } from '../model/definitions.ts';
import {
  type Definition,
  getDeployment,
  getTargetVersion,
  getVersion,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import { lookUpIn, type SettingsLookup } from '../needs/links.ts';
import { listMembers } from '../needs/membership.ts';
import { listLastApplied } from '../rollout/last-apply.ts';
import { keepSecrets } from '../rollout/rollback.ts';
import { admitStored } from './redeployments.ts';
import { toReply } from './replies.ts';
import type { HandlerDeps } from './service-handlers.ts';

type Definitions = ReadonlyMap<string, Definition>;

export function rollBackApplication(
  deps: HandlerDeps,
  application: string,
  context: RequestContext<ApplicationRollback>,
): void {
  const { caller, respond, refuse } = context;
  const applied = requireEarlierState(deps, application, caller);
  const outdated = applied.filter(needsDeployment);
  const describe = (services: readonly Service[]) =>
    services.map((one) => `${one.name} ${getDeployment(one).number}`).join();
  const described = describe(applied);
  const definitions = new Map<string, Definition>();
  const mergeNext = () => {
    // Another deployment has started while the secrets were being stored.
    if (describe(listLastApplied(deps, application)) !== described)
      return rollBackApplication(deps, application, context);
    const service = outdated[definitions.size];
    if (service === undefined) return respond(undo(deps, application, definitions, caller));
    const earlier = getVersion(service, service.lastApply!.version!);
    const onMerged = (definition: Definition) => {
      definitions.set(service.name, definition);
      mergeNext();
    };
    const today = getTargetVersion(service);
    keepSecrets(deps, { earlier, today, owner: service.owner }, onMerged, refuse);
  };
  mergeNext();
}

/** Returns the services that the last apply has changed. Throws NO_SERVICE, NOT_ALLOWED or NO_VERSION. */
function requireEarlierState(deps: HandlerDeps, application: string, caller: Caller): Service[] {
  const members = listMembers(deps.store, application);
  if (members.length === 0)
    throw new MesozooError('NO_SERVICE', `there is no service of the application ${application}`);
  for (const { name } of members) getManaged(deps, name, caller);
  const applied = listLastApplied(deps, application);
  const isFirst = applied.length === members.length && applied.every(isAdded);
  const isKept = ({ lastApply, volatile }: Service) =>
    lastApply!.schedules && (!lastApply!.version || volatile.versions.has(lastApply!.version));
  if (applied.length > 0 && !isFirst && applied.every(isKept)) return applied;
  throw new MesozooError(
    'NO_VERSION',
    `no earlier state of the application ${application} is retained: apply an earlier file, or roll back single services`,
  );
}

function isAdded({ lastApply }: Service): boolean {
  return lastApply!.version === undefined;
}

/** A service that has rolled back by itself needs none, and neither does a repeated request. */
function needsDeployment(service: Service): boolean {
  if (isAdded(service)) return false;
  const target = getTargetVersion(service);
  const hasOtherInstances =
    getDeployment(service).chart.isFinal &&
    listInstances(service).some((one) => one.version !== target.number && !isRetired(one));
  return hasOtherInstances || !isSameCode(getVersion(service, service.lastApply!.version!), target);
}

/** Checks all changes before it makes the first. */
function undo(
  deps: HandlerDeps,
  application: string,
  definitions: Definitions,
  caller: Caller,
): ApplicationRollback {
  const { store, deployments } = deps;
  const applied = listLastApplied(deps, application);
  const lookUp: SettingsLookup = (name) => definitions.get(name)?.settings ?? lookUpIn(store)(name);
  const getDependencies = (name: string) => lookUp(name)?.dependsOn ?? [];
  const names = sortByDependencies([...definitions.keys()], getDependencies);
  const pinned = names.map((name) =>
    forService(name, () => {
      const definition = store.config.pinSecrets(definitions.get(name)!);
      admitStored(deps, store.get(name), definition, caller, { cause: 'rollback', lookUp });
      return definition;
    }),
  );
  const { changes, commit } = prepareSchedules(deps, applied, caller);

  for (const [at, name] of names.entries()) {
    const dependencies = collectDependencies(name, getDependencies);
    const after = names.filter((one) => dependencies.has(one));
    deployments.start(store.get(name), pinned[at]!, {
      cause: 'rollback',
      author: caller.name,
      after,
    });
  }
  const added = applied.filter(isAdded);
  for (const service of added.filter(({ chart }) => chart.isActive)) {
    deployments.end(service, 'CANCELLED', `${caller.name} rolled the application back`);
    service.imageCheck = undefined;
    store.sendToService(service, 'STOP_REQUESTED');
  }
  commit();
  for (const service of applied) {
    service.lastApply = { ...service.lastApply!, isUndone: true };
    store.saveService(service);
  }
  const services = applied.filter((one) => {
    const { cause, chart } = getDeployment(one);
    return cause === 'rollback' && chart.isActive;
  });
  return {
    services: services.map((one) => toReply(deps, one, true, caller)),
    stopped: added.map(({ name }) => name),
    schedules: changes.filter(({ action }) => action !== 'none'),
  };
}

function prepareSchedules({ schedules }: HandlerDeps, applied: readonly Service[], caller: Caller) {
  const scope = new Map(
    applied.map((one) => [
      one.name,
      { owner: one.owner, queue: getTargetVersion(one).request.queue },
    ]),
  );
  const earlier = applied.flatMap(({ lastApply }) => Object.entries(lastApply!.schedules!));
  return schedules.prepare(scope, Object.fromEntries(earlier), caller);
}
