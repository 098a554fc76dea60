/**
 * Decides from checks, time and crashes whether an instance and its version are good
 * (docs/design/services.md#health).
 */

import { CRASH_LOOP_THRESHOLD } from '#machines/services/instance.ts';
import { resolveAuto } from '#protocol/services/auto-values.ts';
import { listProxiedPorts } from '#protocol/services/ports.ts';
import {
  findImageHealthCheck,
  getReadinessCheck,
} from '#protocol/services/spec/image-health-check.ts';
import type { HealthView } from '#protocol/tasks/check-results.ts';
import type { InstanceTask } from '../model/contract.ts';
import {
  countUpdated,
  getDeployment,
  getFallbackVersion,
  getTargetVersion,
  getVersion,
  type Instance,
  isReady,
  isRetired,
  listInstances,
  listLiveVersions,
  type Service,
  type Version,
} from '../model/records.ts';
import type { Deps } from '../store/deps.ts';
import type { ServiceStore } from '../store/service-store.ts';

/** A task that crashes every few seconds must not count as available in between. */
const MIN_READY_AFTER_CRASH_MS = 10_000;
/** An instance that has been available for this long forgets its crashes, and ends a probation. */
export const STABLE_AFTER_MS = 60_000;
/**
 * A program may exit until something that it needs has started, so a few quick crashes must not
 * fail its deployment. They must span this time, which with the backoff is five tries.
 */
const TRIES_SPAN_MS = 7_000;
const TRIES_MAX = 5;

export function passesChecks({ state, attempt }: InstanceTask, version: Version): boolean {
  if (state !== 'TASK_RUNNING' || attempt === undefined) return false;
  // `healthy` and `ready` are absent without such a check, and until its first result has counted.
  const {
    healthy = true,
    ready = getReadinessCheck(version) === undefined,
    suspendedAtMs,
  } = attempt;
  // Whether a slow instance gets requests is left to the readiness check, which has a threshold.
  return ready && (healthy || mayBeTimingOut(attempt)) && suspendedAtMs === undefined;
}

/**
 * Whether a failing check may only be timing out, as under load. If the agent does not say why a
 * check fails, we assume that, and the instance keeps its clients.
 */
function mayBeTimingOut({ healthy, ready, checkTimedOut }: HealthView): boolean {
  return checkTimedOut ?? (healthy === false || ready === false);
}

/** Whether the task's checks fail only by timing out. Its requests may still be answered. */
export function isBusy({ state, attempt }: InstanceTask): boolean {
  const isRunning = state === 'TASK_RUNNING' && attempt?.suspendedAtMs === undefined;
  return isRunning && attempt !== undefined && mayBeTimingOut(attempt);
}

/**
 * Returns how long a ready instance must stay so to become available. The last instance of a new
 * version also waits until one of them has lasted for the trial. That keeps an old instance running,
 * and delays only short deployments.
 */
export function getMinReadyMs(service: Service, { chart, volatile }: Instance): number {
  const target = getTargetVersion(service);
  const { update, trialSeconds } = resolveAuto(target);
  const minReadyMs = update.minReadySeconds * 1000;
  if (chart.context.crashes > 0) return Math.max(minReadyMs, MIN_READY_AFTER_CRASH_MS);
  if (!isNewVersion(service) || countUpdated(service) + 1 < service.volatile.indexes.length)
    return minReadyMs;
  const readySinceMs = listInstances(service)
    .filter((one) => one.version === target.number && one.chart.value === 'available')
    .map((one) => one.volatile.enteredAtMs - minReadyMs);
  const leadMs = volatile.enteredAtMs - Math.min(volatile.enteredAtMs, ...readySinceMs);
  return Math.max(minReadyMs, trialSeconds * 1000 - leadMs);
}

/** Whether the instance is starting, within the time that its image's check allows for that. */
export function isInStartPeriod(service: Service, instance: Instance, nowMs: number): boolean {
  const { chart, location, version, volatile } = instance;
  if (chart.value !== 'starting' || location === undefined) return false;
  const { startPeriodSeconds = 0 } = findImageHealthCheck(getVersion(service, version)) ?? {};
  return nowMs - volatile.enteredAtMs < startPeriodSeconds * 1000;
}

/** Whether the deployment in progress brings a task that differs from that of the last good version. */
export function isNewVersion(service: Service): boolean {
  const { chart, cause, version } = getDeployment(service);
  // No version has the number 0, so a service that has no good version yet finds none.
  const stable = service.volatile.versions.get(service.stableVersion ?? 0);
  const isChange = cause === 'apply' || cause === 'config';
  return chart.isActive && isChange && getVersion(service, version).taskHash !== stable?.taskHash;
}

/** Whether a rollback may need the resources that an instance of a new version leaves unused. */
export function mayBeRolledBack(service: Service, { chart, version }: Instance): boolean {
  const deployment = getDeployment(service);
  return (
    deployment.chart.isActive &&
    deployment.version === version &&
    chart.value !== 'available' &&
    chart.value !== 'completed' &&
    resolveAuto(getVersion(service, version)).update.maxSurge === 0
  );
}

/** Must be called before the instance's chart gets the crash. */
export function countCrash(service: Service, instance: Instance, nowMs: number): void {
  const { number: deployment } = getDeployment(service);
  const { tries, chart } = instance;
  const earlier = tries?.deployment === deployment && chart.context.crashes > 0 ? tries : undefined;
  instance.hasCrashedLate = chart.value === 'available';
  const firstAtMs = earlier?.firstAtMs ?? nowMs;
  instance.tries = { deployment, crashes: (earlier?.crashes ?? 0) + 1, firstAtMs, lastAtMs: nowMs };
}

export function hasUsedItsTries({ tries }: Instance): boolean {
  if (tries === undefined || tries.crashes < CRASH_LOOP_THRESHOLD) return false;
  return tries.lastAtMs - tries.firstAtMs >= TRIES_SPAN_MS || tries.crashes >= TRIES_MAX;
}

/**
 * Ends the probation of the last good version once an instance is stable. If all instances crash
 * before that, the version before it becomes the last good one again, and this returns the instance
 * that is in a crash loop.
 */
export function reviewProbation({ store, timers }: Deps, service: Service): Instance | undefined {
  const { probation, stableVersion } = service;
  if (probation === undefined) return undefined;
  const instances = listInstances(service).filter((one) => !isRetired(one));
  const isStable = ({ chart, volatile: { enteredAtMs } }: Instance) =>
    chart.value === 'available' && timers.isDue(service, enteredAtMs + STABLE_AFTER_MS);
  const previous = getFallbackVersion(service);
  const isOver =
    probation.version !== stableVersion ||
    previous === undefined ||
    instances.some(isStable) ||
    lacksDependency(store, service);
  const looping = instances.every(({ chart }) => chart.context.crashes > 0)
    ? instances.find((one) => one.chart.value === 'crashLoop' && hasUsedItsTries(one))
    : undefined;
  if (!isOver && looping === undefined) return undefined;
  service.probation = undefined;
  store.saveService(service);
  if (isOver || hasLostPort(store, service, previous)) return undefined;
  service.stableVersion = previous.number;
  service.previousVersion = probation.previousVersion;
  return looping;
}

/** While a dependency is down, crashes say nothing about the version. */
function lacksDependency(store: ServiceStore, service: Service): boolean {
  const { dependsOn = [] } = getTargetVersion(service).settings;
  return dependsOn.some((name) => {
    const dependency = store.services.get(name);
    if (dependency?.chart.value === 'completed') return false;
    return dependency === undefined || !listInstances(dependency).some(isReady);
  });
}

/** Whether another service has taken a port or a domain of the previous version, which then cannot return. */
function hasLostPort(store: ServiceStore, service: Service, previous: Version): boolean {
  const listPorts = ({ settings }: Version) =>
    listProxiedPorts(settings).flatMap(({ listen, domains = [] }) => [listen, ...domains]);
  const others = [...store.services.values()].filter((one) => one !== service);
  const taken = others.flatMap(listLiveVersions).flatMap(listPorts);
  return listPorts(previous).some((port) => taken.includes(port));
}
