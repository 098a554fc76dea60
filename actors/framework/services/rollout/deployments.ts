/** Starts deployments, and decides when they have succeeded or failed (machines/services/deployment.ts). */

import { CRASH_LOOP_THRESHOLD } from '#machines/services/instance.ts';
import { listProxiedPorts } from '#protocol/services/ports.ts';
import type { InstanceCount } from '#protocol/services/service-spec.ts';
import { isInStartPeriod, isNewVersion, reviewProbation } from '../instances/health.ts';
import { findFailedInstance } from '../instances/restart-policy.ts';
import { deploymentChart } from '../model/charts.ts';
import {
  isSameCode,
  isSameDefinition,
  listChanges,
  listImageChange,
} from '../model/definitions.ts';
import {
  awaitsImage,
  countUpdated,
  type Definition,
  type Deployment,
  getDeployment,
  getTargetVersion,
  getVersion,
  hasCanaries,
  hasCompleted,
  type Instance,
  isPreparing,
  isReady,
  isResolvingImage,
  isRetired,
  listInstances,
  MESSAGE_MAX,
  type Service,
  type Version,
  type VersionImage,
} from '../model/records.ts';
import { explainFailedDependency } from '../needs/dependencies.ts';
import { hasStaleLinks } from '../needs/links.ts';
import { AGENTS_REGISTER_MS, isBlockedForGood } from '../placement/blockage.ts';
import { needsNewVolume } from '../placement/shared-volumes.ts';
import { explainInstance } from '../placement/waits.ts';
import type { Deps } from '../store/deps.ts';
import { findConfigChange, listSharingDependencies } from './config-changes.ts';
import { resolveImage } from './image-resolution.ts';
import { recordNewVersion } from './last-apply.ts';
import { needsBeforeDeploy } from './preparation.ts';

export interface DeploymentRequest extends Pick<Deployment, 'cause' | 'author' | 'idempotencyKey'> {
  /** Default: the current count. */
  readonly count?: InstanceCount;
  /** The services whose deployments must succeed first. */
  readonly after?: readonly string[];
}

export class DeploymentController {
  private readonly deps: Deps;

  constructor(deps: Deps) {
    this.deps = deps;
  }

  /** Supersedes the current deployment. A definition that equals a retained version keeps its number. */
  start(service: Service, definition: Definition, request: DeploymentRequest): void {
    const { store, ports } = this.deps;
    const previous = service.deployments.at(-1);
    // A restart or a changed configuration value may supersede a deployment that still waits for
    // its image or for other services. The new deployment has the same definition, so it inherits
    // those waits. Otherwise its instances would start too early.
    const isContinued = request.cause === 'restart' || request.cause === 'config';
    const pending =
      previous && isContinued && isPreparing(service) ? previous.preparation : undefined;
    const inherited = previous?.chart.value === 'waiting' ? pending?.after : undefined;
    const { count = service.count, after: awaited = [], ...origin } = request;
    const after = [...new Set([...(inherited ?? []), ...awaited])];
    const number = (previous?.number ?? 0) + 1;
    const before = previous && { ...getTargetVersion(service), count: service.count };
    const version = this.findVersion(service, definition) ?? store.addVersion(service, definition);
    const needsImage = definition.isUnresolved || pending?.awaitsImage;
    // A restart must not promote a version whose canaries are on trial.
    const isUntried =
      origin.cause === 'restart'
        ? hasCanaries(service) || pending?.usesCanaries === true
        : origin.cause === 'apply' || origin.cause === 'config';
    const { usesCanaries, mayRollBack } = chooseSafeguards(service, version, isUntried);
    const runsBeforeDeploy = !needsImage && needsBeforeDeploy(service, version, origin.cause);
    const live = listInstances(service).filter((one) => !isRetired(one));
    const keptCount = Math.max(0, ...live.map(({ index }) => index + 1));
    const preparation =
      needsImage ||
      runsBeforeDeploy ||
      after.length > 0 ||
      needsNewVolume(this.deps, { owner: service.owner, definition: version })
        ? { after, awaitsImage: needsImage, runsBeforeDeploy, usesCanaries, keptCount }
        : undefined;
    if (previous) this.end(service, 'SUPERSEDED', `deployment ${number} superseded it`);
    service.count = count;
    if (!service.chart.isActive) service.isResuming = true;
    service.configSequence = store.config.sequence;
    service.volatile.imageFetches.clear();
    if (origin.cause === 'apply' || origin.cause === 'rollback' || service.imageCheck?.error)
      service.imageCheck = undefined;
    const context = { mayRollBack };
    store.addDeployment(service, {
      ...origin,
      number,
      version: version.number,
      changes: before ? listChanges(before, { ...definition, count }) : [],
      chart: deploymentChart.restore({ value: preparation ? 'waiting' : 'canary', context }),
      preparation,
      startedAtMs: ports.clock.wallMs(),
      sinceMs: ports.clock.wallMs(),
      crashes: 0,
    });
    if (!usesCanaries && !preparation) store.sendToDeployment(service, 'CANARIES_SKIPPED');
    // A user who tries again should not wait for the backoff that earlier crashes have built up.
    for (const instance of listInstances(service))
      if (instance.chart.value === 'crashLoop' || instance.chart.value === 'backoff')
        store.sendToInstance(instance, 'RETIRED');
  }

  /** Takes the next step in resolving the tag of a deployment, or of an unchanged file. */
  advanceResolution(service: Service): void {
    const { store, serviceHost } = this.deps;
    if (!isResolvingImage(service)) return;
    const target = getTargetVersion(service);
    // The file's version has failed meanwhile, and the check is not meant for the last good one.
    if (target.number !== getDeployment(service).version) {
      service.imageCheck = undefined;
      store.saveService(service);
      return;
    }
    const found = resolveImage(this.deps, service, target);
    // Without `check`, a deployment waits for the image. With it, an unchanged file was applied,
    // and a deployment starts only if the tag now names another image.
    const check = awaitsImage(service) ? undefined : service.imageCheck;
    if ('waitingFor' in found) {
      service.volatile.wait = { kind: 'image', explain: found.waitingFor };
      // Unlike a deployment, a check has no deadline that would end the wait for an agent.
      if (!check || !found.lacksAgent || serviceHost.servingForMs() < AGENTS_REGISTER_MS) return;
      check.error = found.waitingFor().slice(0, MESSAGE_MAX);
    } else if ('error' in found) {
      if (check) check.error = found.error;
      else {
        getDeployment(service).message = recordImageFailure(service, found.error);
        store.sendToDeployment(service, 'FAILED');
      }
    } else if (check === undefined) this.adoptImage(service, found.image);
    else {
      service.imageCheck = undefined;
      if (found.image.id === target.image?.id) store.setImage(target, found.image);
      else {
        const { applyNumber, ...request } = check;
        const definition = { ...target, image: found.image };
        if (applyNumber) recordNewVersion(this.deps, service, definition, applyNumber);
        this.start(service, definition, { ...request, cause: 'apply' });
      }
    }
    store.saveService(service);
  }

  /** Ends the current deployment, if it is in progress. */
  end(service: Service, event: 'SUPERSEDED' | 'CANCELLED', message: string): void {
    const deployment = getDeployment(service);
    if (deployment.chart.isFinal) return;
    deployment.message ??= message;
    this.deps.store.sendToDeployment(service, event);
  }

  /** Starts a deployment if a running service has a changed key or secret. */
  deployConfigChange(service: Service): void {
    const { store } = this.deps;
    const change = service.chart.isActive ? findConfigChange(store, service) : undefined;
    if (change === undefined) return;
    const dependencies = listSharingDependencies(store, service, change.keys);
    for (const dependency of dependencies) this.deployConfigChange(dependency);
    const after = dependencies
      .filter((one) => !getDeployment(one).chart.isFinal)
      .map(({ name }) => name);
    this.start(service, change.definition, { cause: 'config', author: change.author, after });
  }

  /** Gives the replacement of instances whose links have changed a deployment that users can follow. */
  deployLinkChange(service: Service): void {
    if (!service.chart.isActive || getDeployment(service).chart.value !== 'succeeded') return;
    if (listInstances(service).some((one) => hasStaleLinks(this.deps.store, one)))
      this.start(service, getTargetVersion(service), { cause: 'config', author: service.owner });
  }

  /** `isComplete`: the instances are as the deployment's state wants them, and discovery shows that. */
  advance(service: Service, isComplete: boolean): void {
    const { store } = this.deps;
    const deployment = getDeployment(service);
    const { value, isFinal } = deployment.chart;
    if (isComplete && service.isResuming) {
      service.isResuming = undefined;
      store.saveService(service);
    }
    // The deployment has ended, but its verdict can still change: a first version that has failed
    // may come to work, and a version that has just succeeded may begin to crash.
    if (isFinal) {
      if (service.stableVersion === undefined) this.reviewFailedFirstVersion(service, isComplete);
      else this.rollBackLateCrash(service);
      return;
    }
    const failure = isComplete ? this.findListenFailure(service) : this.findFailure(service);
    if (failure !== undefined) {
      deployment.message =
        value === 'rollingBack' ? `${deployment.message}; in the rollback, ${failure}` : failure;
      store.sendToDeployment(service, 'FAILED');
    } else if (value === 'awaitingPromotion') {
      const canaries = Math.min(
        getTargetVersion(service).settings.update.canary,
        service.volatile.indexes.length,
      );
      if (countUpdated(service) < canaries) store.sendToDeployment(service, 'CANARY_UNAVAILABLE');
    } else if (isComplete) {
      if (value !== 'rollingBack') deployment.failure = undefined;
      if (value === 'rolling') this.markStable(service);
      store.sendToDeployment(service, value === 'canary' ? 'CANARIES_AVAILABLE' : 'CONVERGED');
    }
  }

  /**
   * The service's first deployment has failed, so there is no version to roll back to. Its
   * instances keep being restarted, and the version becomes the stable one if they all come to
   * work. But if no proxy can listen on the service's port, another program has it. We then stop
   * the service, because the proxies would take the port as soon as that program restarts.
   */
  private reviewFailedFirstVersion(service: Service, isComplete: boolean): void {
    if (this.findListenFailure(service)) this.deps.store.sendToService(service, 'STOP_REQUESTED');
    else if (isComplete) this.markStable(service);
  }

  /**
   * Rolls back a version that goes into a crash loop soon after its deployment has succeeded. Only
   * a deployment in progress can roll back, so we start another one and fail it at once.
   */
  private rollBackLateCrash(service: Service): void {
    const version = getTargetVersion(service);
    const { author } = getDeployment(service);
    const failure = reviewProbation(this.deps, service)?.lastFailure;
    if (failure === undefined) return;
    this.start(service, version, { cause: 'rollback', author });
    const message = `version ${version.number} went into a crash loop right after its deployment`;
    Object.assign(getDeployment(service), { message, failure });
    this.deps.store.sendToDeployment(service, 'FAILED');
  }

  /** Gives the waiting deployment the version with this image, and decides what depends on that. */
  private adoptImage(service: Service, image: VersionImage): void {
    const { store } = this.deps;
    const deployment = getDeployment(service);
    const { cause, changes, preparation } = deployment;
    const assumed = getTargetVersion(service);
    const definition = { ...assumed, image, isUnresolved: undefined };
    const imageChange = listImageChange(assumed, definition);
    const version =
      this.findVersion(service, definition) ??
      (assumed.isUnresolved ? assumed : store.addVersion(service, definition));
    store.setImage(version, image);
    const isUntried = cause !== 'rollback' && cause !== 'scale';
    const { usesCanaries, mayRollBack } = chooseSafeguards(service, version, isUntried);
    const runsBeforeDeploy = needsBeforeDeploy(service, version, cause);
    service.volatile.progress = undefined;
    Object.assign(deployment, {
      version: version.number,
      changes: [...imageChange, ...changes],
      chart: deploymentChart.restore({ value: 'waiting', context: { mayRollBack } }),
      preparation: { ...preparation, awaitsImage: undefined, usesCanaries, runsBeforeDeploy },
    });
  }

  private findVersion(service: Service, definition: Definition) {
    return [...service.volatile.versions.values()].find(
      (version) =>
        (definition.isUnresolved || !version.isUnresolved) &&
        isSameDefinition(version, definition) &&
        version.pins.every((pin) => this.deps.store.config.findPinned(pin)),
    );
  }

  private markStable(service: Service): void {
    const { version } = getDeployment(service);
    if (version === service.stableVersion) return;
    const next = getVersion(service, version);
    const stable = getVersion(service, service.stableVersion ?? version);
    // A restart or a changed secret creates a version with the same code. If the one before it became
    // `previousVersion`, a rollback would return to that code. So we keep the older one.
    const { previousVersion, stableVersion } = service;
    const keepsPrevious = previousVersion !== undefined && isSameCode(stable, next);
    const replacedVersion = keepsPrevious ? stableVersion : undefined;
    service.probation =
      stableVersion !== undefined && isNewVersion(service)
        ? { version, previousVersion, replacedVersion }
        : undefined;
    if (!keepsPrevious) service.previousVersion = stableVersion;
    service.stableVersion = version;
    this.deps.store.saveService(service);
  }

  /** Returns why the deployment has failed, if it has, and records the instance that shows it. */
  private findFailure(service: Service): string | undefined {
    const deployment = getDeployment(service);
    const { number, settings } = getTargetVersion(service);
    const { crashes, chart } = deployment;
    if (chart.isActive && crashes >= CRASH_LOOP_THRESHOLD)
      return `an instance of version ${number} has crashed ${crashes} times in a row`;
    const failed = findFailedInstance(service);
    if (failed !== undefined) {
      deployment.failure ??= failed.lastFailure;
      return `an instance of version ${number} has failed, and is not restarted`;
    }
    const failedDependency = explainFailedDependency(this.deps, service);
    if (failedDependency !== undefined) return failedDependency;
    if (chart.value === 'awaitingPromotion') return undefined;
    const { imageFailure, wait } = service.volatile;
    if (imageFailure !== undefined) return recordImageFailure(service, imageFailure);
    // The deployment is blocked if it lacks room that it would not get even once all batch work has
    // ended. It then fails without waiting for its deadline.
    const isBlocked = isBlockedForGood(this.deps, service);
    if (!this.isPastDeadline(service) && !isBlocked) return undefined;
    service.volatile.blockedSinceMs = undefined;
    if (isPreparing(service)) {
      const message = wait?.explain()?.slice(0, MESSAGE_MAX);
      if (awaitsImage(service) && message) return recordImageFailure(service, message);
      if (message) deployment.failure = { index: 0, isBeforeDeploy: true, message };
      if (isBlocked)
        return 'beforeDeploy does not fit beside the running instances: lower beforeDeploy.resources, or make room';
      return `beforeDeploy could not run for ${settings.update.deadlineSeconds} s`;
    }
    const stuck = listInstances(service).find((one) =>
      one.version === number ? !isReady(one) && !hasCompleted(one) : one.volatile.wait,
    );
    if (stuck !== undefined) {
      const message = explainInstance(this.deps, stuck) ?? `it is ${stuck.chart.value}`;
      const taskId = stuck.location && stuck.taskId;
      deployment.failure ??= { index: stuck.index, taskId, message };
    }
    if (isBlocked)
      return `the next instance of version ${number} does not fit beside those that must keep running: ${hasCanaries(service) ? 'use fewer canaries' : 'raise update.maxUnavailable'}, lower count or resources, or make room`;
    return `no further instance of version ${number} became available in ${settings.update.deadlineSeconds} s`;
  }

  /** Time in which an old instance shuts down is not the new version's fault, and does not count. */
  private isPastDeadline(service: Service): boolean {
    const { timers, ports, tasks } = this.deps;
    const { volatile } = service;
    // The deadline restarts whenever more instances are updated than ever before. Comparing with
    // the highest count keeps an instance that crashes and recovers from restarting it each time.
    // `progress` is unset in a new state, at a new leader, and while the deadline is paused.
    const best = volatile.progress?.updated ?? -1;
    const updated = Math.max(best, countUpdated(service));
    const isShuttingDown = (one: Instance) =>
      isRetired(one) && tasks.get(one.taskId!)?.state !== 'TASK_UNREACHABLE';
    const isExcused = (one: Instance) =>
      isShuttingDown(one) || isInStartPeriod(service, one, ports.clock.monotonicMs());
    // An install has a time limit of its own, so the deadline restarts at its end.
    const isInstalling = listInstances(service).some(
      ({ chart, taskId, version }) =>
        chart.value === 'starting' &&
        getVersion(service, version).request.install !== undefined &&
        tasks.get(taskId!)?.state === 'TASK_STARTING',
    );
    const isPaused = isInstalling || volatile.progress?.isInstalling;
    if (updated > best || isPaused || listInstances(service).some(isExcused))
      volatile.progress = { updated, atMs: ports.clock.monotonicMs(), isInstalling };
    const { deadlineSeconds } = getTargetVersion(service).settings.update;
    return timers.isDue(service, volatile.progress!.atMs + deadlineSeconds * 1000);
  }

  /** A port that only some proxies cannot bind is a warning in the service's status. */
  private findListenFailure(service: Service): string | undefined {
    const reports = this.deps.serviceHost.catalog.listReports();
    for (const { listen } of listProxiedPorts(getTargetVersion(service).settings)) {
      const errors = reports.map((report) => report.errors.find(({ port }) => port === listen));
      if (errors.length > 0 && errors.every(Boolean))
        return `no proxy can listen on port ${listen}: ${errors[0]!.message}`;
    }
    return undefined;
  }
}

function chooseSafeguards(service: Service, version: Version, isUntried: boolean) {
  const stable = getVersion(service, service.stableVersion ?? version.number);
  const { autoRollback, canary } = version.settings.update;
  const isNew = isUntried && version.taskHash !== stable.taskHash;
  return {
    usesCanaries: canary > 0 && isNew && listInstances(service).some(isReady),
    mayRollBack: autoRollback && version !== stable,
  };
}

/** Returns the message that every user can read. Only the service's managers see the cause. */
function recordImageFailure(service: Service, cause: string): string {
  getDeployment(service).failure = { index: 0, isImage: true, message: cause };
  return `the image of version ${getTargetVersion(service).number} could not be fetched`;
}
