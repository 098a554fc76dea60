/** Enforces `dependsOn`: when a service may start an instance, and when it may stop its instances. */

import { findDependents } from '#protocol/services/stop-policy.ts';
import type { ServiceDeps } from '../model/contract.ts';
import {
  type Definition,
  getDeployment,
  getTargetVersion,
  getVersion,
  type Instance,
  isReady,
  listInstances,
  listLiveVersions,
  type Service,
} from '../model/records.ts';
import { explainBindingWait } from '../networks/binding.ts';
import type { ServiceStore } from '../store/service-store.ts';
import { explainBrokenLink } from './links.ts';

export interface ApplicationDeps extends ServiceDeps {
  readonly store: ServiceStore;
}

/** Returns the dependencies of the service's target version, or none for an unknown name. */
export function getDependencies({ services }: ServiceStore, name: string): readonly string[] {
  const service = services.get(name);
  return (service && getTargetVersion(service).settings.dependsOn) ?? [];
}

/** Returns why no task of the version may start now, if none may. */
export function explainWait(deps: ApplicationDeps, version: Definition): string | undefined {
  const agentWait = explainBindingWait(deps, version);
  if (agentWait !== undefined) return agentWait;
  for (const name of version.settings.dependsOn ?? []) {
    const dependency = deps.store.services.get(name);
    const waits = `it waits for the service ${name}`;
    if (dependency === undefined) return `${waits}, which does not exist: apply it`;
    if (!dependency.chart.isActive)
      return `${waits}, which is ${dependency.chart.value}: start it again`;
    if (!listInstances(dependency).some((one) => isKnownReady(deps, one)))
      return `${waits}, which has no ready instance`;
  }
  return explainBrokenLink(deps.store, version);
}

/** Whether the proxies know the dependencies' instances, so that a first connection succeeds. */
export function areDependenciesPublished(
  { serviceHost }: ApplicationDeps,
  { settings }: Definition,
): boolean {
  return (settings.dependsOn ?? []).every((name) => serviceHost.catalog.isApplied(name));
}

/**
 * Returns the pending instances that may be submitted, and records why the others wait. A task that
 * is still queued when a dependency fails is killed: it would otherwise start first after a reboot.
 */
export function selectStartable(deps: ApplicationDeps, service: Service): Instance[] {
  const { tasks } = deps;
  const byVersion = Map.groupBy(listInstances(service), ({ version }) => version);
  return [...byVersion].flatMap(([number, instances]) => {
    const version = getVersion(service, number);
    const reason = explainWait(deps, version);
    const pending = instances.filter(({ chart }) => chart.value === 'pending');
    for (const { volatile, chart, taskId } of instances) {
      const waitingFor = chart.value === 'pending' ? reason : undefined;
      // The deployment gets its whole deadline once the wait is over.
      if (volatile.waitingFor && !waitingFor) service.volatile.progress = undefined;
      volatile.waitingFor = waitingFor;
      if (!reason || !chart.isActive || tasks.get(taskId!)?.state !== 'TASK_QUEUED') continue;
      volatile.withdrawnTaskId = taskId;
      tasks.kill(taskId!);
    }
    return reason === undefined && areDependenciesPublished(deps, version) ? pending : [];
  });
}

/** Whether a dependency that is not ready has a deployment in progress, which has its own deadline. */
export function awaitsDeployment(deps: ApplicationDeps, service: Service): boolean {
  return getDependencies(deps.store, service.name).some((name) => {
    const dependency = deps.store.services.get(name);
    if (dependency === undefined || getDeployment(dependency).chart.isFinal) return false;
    return !listInstances(dependency).some((one) => isKnownReady(deps, one));
  });
}

/**
 * Returns the services that must finish stopping before this one, which is being stopped, begins.
 * Those of other owners do not count, because they could keep it running against its owner's will.
 */
export function listStoppingDependents(deps: ApplicationDeps, service: Service): string[] {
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

/** After a reboot, an instance is still stored as ready until its agent has reported its end. */
function isKnownReady({ tasks, serviceHost }: ApplicationDeps, instance: Instance): boolean {
  const { location, taskId } = instance;
  return (
    isReady(instance) &&
    tasks.get(taskId!)?.state === 'TASK_RUNNING' &&
    location !== undefined &&
    serviceHost.isAgentReconciled(location.agentId)
  );
}
