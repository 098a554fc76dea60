/** Enforces `dependsOn`: when a service may start an instance, and when it may stop its instances. */

import { collectDependencies } from '#protocol/services/dependency-order.ts';
import { type DependencyCondition, getCondition } from '#protocol/services/spec/lifecycle.ts';
import { findDependents } from '#protocol/services/stop-policy.ts';
import {
  type Definition,
  getDeployment,
  getTargetVersion,
  hasEnded,
  type Instance,
  isPreparing,
  isReady,
  isResolvingImage,
  listInstances,
  listLiveVersions,
  type Service,
} from '../model/records.ts';
import type { Deps } from '../store/deps.ts';
import type { ServiceStore } from '../store/service-store.ts';

const unmetConditions: Readonly<Record<DependencyCondition, string>> = {
  started: 'has not started',
  ready: 'has no ready instance',
  completed: 'has not completed',
};

/** Returns the dependencies of the service's target version, or none for an unknown name. */
export function getDependencies({ services }: ServiceStore, name: string): readonly string[] {
  const service = services.get(name);
  return (service && getTargetVersion(service).settings.dependsOn) ?? [];
}

export function explainUnmet({
  name,
  dependency,
  condition,
}: ReturnType<typeof listUnmet>[number]): string {
  const waits = `it waits for the service ${name}`;
  if (dependency === undefined) return `${waits}, which does not exist: apply it`;
  const { isActive, value } = dependency.chart;
  if (!isActive) return `${waits}, which is ${value}: start it again`;
  if (value === 'failed') return `${waits}, which has failed: apply it again`;
  return `${waits}, which ${unmetConditions[condition]}`;
}

/** Whether the proxies know the dependencies' instances, so that a first connection succeeds. */
export function areDependenciesPublished({ serviceHost }: Deps, { settings }: Definition): boolean {
  return (settings.dependsOn ?? []).every(
    (name) => getCondition(settings, name) === 'completed' || serviceHost.catalog.isApplied(name),
  );
}

/** Whether a dependency that it waits for has a deployment in progress, which has its own deadline. */
export function awaitsDeployment(deps: Deps, service: Service): boolean {
  return listUnmet(deps, getTargetVersion(service)).some(
    ({ dependency }) => dependency && !getDeployment(dependency).chart.isFinal,
  );
}

/** Whether a dependency is on its way to completion, which only its own `timeoutSeconds` limits. */
export function awaitsCompletion(deps: Deps, service: Service): boolean {
  return listIncomplete(deps, service).some(
    (one) => one.chart.value === 'deploying' || listInstances(one).some(({ location }) => location),
  );
}

/** Returns why the deployment fails, if a dependency that must complete has failed instead. */
export function explainFailedDependency(deps: Deps, service: Service): string | undefined {
  const failed = listIncomplete(deps, service).find(
    ({ chart }) => chart.value === 'failed' || chart.value === 'crashLoop',
  );
  return failed && `its dependency ${failed.name} has failed`;
}

/**
 * Whether the service needs only the start of this direct or indirect dependency, whose deployment
 * has got that far. That deployment may be unable to succeed until the service runs.
 */
export function mayOvertake(deps: Deps, service: Service, dependency: Service): boolean {
  const listAwaited = (name: string) =>
    getDependencies(deps.store, name).filter(
      (one) => getCondition(getTargetVersion(deps.store.get(name)).settings, one) !== 'started',
    );
  if (collectDependencies(service.name, listAwaited).has(dependency.name)) return false;
  if (isPreparing(dependency) || dependency.imageCheck !== undefined) return false;
  const { version } = getDeployment(dependency);
  return listInstances(dependency).some((one) => one.version === version && hasStarted(deps, one));
}

/**
 * Returns the services that must finish stopping before this one, which is being stopped, begins.
 * Those of other owners do not count, because they could keep it running against its owner's will.
 */
export function listStoppingDependents(deps: Deps, service: Service): string[] {
  const { store, tasks } = deps;
  if (service.chart.isActive || !listInstances(service).some(isReady)) return [];
  const listDirect = (name: string) => {
    const found = store.services.get(name);
    return found ? listLiveVersions(found).flatMap(({ settings }) => settings.dependsOn ?? []) : [];
  };
  // An unreachable task may never be known to have ended.
  const isRunning = ({ taskId }: { taskId?: string }) =>
    taskId !== undefined && tasks.get(taskId)?.state !== 'TASK_UNREACHABLE';
  const stopping = [...store.services.values()]
    .filter((one) => !one.chart.isActive && one.owner === service.owner)
    .filter((one) => [...listInstances(one), one.beforeDeploy ?? {}].some(isRunning))
    .map(({ name }) => name);
  return findDependents(service.name, stopping, listDirect);
}

/** Returns the dependencies that keep the tasks of the version from starting. */
export function listUnmet(deps: Deps, version: Definition) {
  const { settings } = version;
  return (settings.dependsOn ?? []).flatMap((name) => {
    const dependency = deps.store.services.get(name);
    const condition = getCondition(settings, name);
    if (condition === 'completed' && hasServed(deps.store.get(settings.name), version)) return [];
    const isMet = dependency?.chart.isActive && meetsCondition(deps, dependency, condition);
    return isMet ? [] : { name, dependency, condition };
  });
}

function listIncomplete(deps: Deps, service: Service): Service[] {
  return listUnmet(deps, getTargetVersion(service)).flatMap(({ dependency, condition }) =>
    dependency && condition === 'completed' ? dependency : [],
  );
}

/**
 * Whether the version has served before: it is the last good one, or the target of a rollback. It
 * then does not wait for a dependency that must complete, such as a migration. Otherwise it could
 * not restart while the migration for a later version runs, or has failed.
 */
function hasServed(service: Service, version: Definition): boolean {
  const { isResuming, stableVersion = 0, volatile } = service;
  const isRollback = getDeployment(service).cause === 'rollback';
  return isRollback || (!isResuming && version === volatile.versions.get(stableVersion));
}

function meetsCondition(deps: Deps, service: Service, condition: DependencyCondition) {
  if (condition === 'completed')
    return service.chart.value === 'completed' && !isResolvingImage(service);
  return listInstances(service).some((one) =>
    condition === 'started' ? hasStarted(deps, one) : isReady(one) && isKnownRunning(deps, one),
  );
}

/**
 * An instance that has crashed or ended counts as started too. Its program may crash at once for as
 * long as its dependent is missing, and the two would then wait for each other.
 */
function hasStarted(deps: Deps, instance: Instance): boolean {
  return hasEnded(instance) || instance.chart.context.crashes > 0 || isKnownRunning(deps, instance);
}

/** After a reboot, an instance is still stored as running until its agent has reported its end. */
function isKnownRunning({ tasks, serviceHost }: Deps, instance: Instance): boolean {
  const { location, taskId } = instance;
  return (
    tasks.get(taskId!)?.state === 'TASK_RUNNING' &&
    location !== undefined &&
    serviceHost.isAgentReconciled(location.agentId)
  );
}
