/**
 * The first two states of a deployment, in which it replaces no instance. In `waiting`, its image's
 * tag is resolved, and the deployments of its dependencies from the same file finish. In
 * `preparing`, `beforeDeploy` runs: a one-off task with the new version's settings, such as the
 * migration of a database. This file calls that task the *command*.
 */

import type { Obstacle, PlaceDemand } from '#actors/client/system/service-host.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { formatExit } from '#protocol/tasks/text/format-result.ts';
import { buildPayload } from '../instances/payload.ts';
import type { InstanceTask, TaskTemplate } from '../model/contract.ts';
import { isSameCode } from '../model/definitions.ts';
import {
  awaitsImage,
  type Definition,
  type Deployment,
  getCommandPlaceId,
  getDeployment,
  getPlaceId,
  getTargetVersion,
  isPreparing,
  isReady,
  isResolvingImage,
  isRetired,
  listInstances,
  MESSAGE_MAX,
  type Service,
  type Version,
  type Wait,
} from '../model/records.ts';
import { areDependenciesPublished, awaitsDeployment, mayOvertake } from '../needs/dependencies.ts';
import { toProposal } from '../placement/group-room.ts';
import { type NextTask, toRequest } from '../placement/rules.ts';
import { explainUnknownImage, provideCommandVolumes } from '../placement/shared-volumes.ts';
import { findWait, VERSION_CONDITIONS } from '../placement/waits.ts';
import type { Deps } from '../store/deps.ts';

const TASK_NAME_LENGTH_MAX = 63;

type Purpose = 'before-deploy' | 'run';
export type Command = Partial<Version['settings']['beforeDeploy'] & {}>;

/** Whether instances of the version may start: its image is known, and any `beforeDeploy` has succeeded. */
export function isPrepared(service: Service, version: Version): boolean {
  if (version.isUnresolved) return false;
  if (version.settings.beforeDeploy === undefined) return true;
  return (service.preparedVersions ?? []).includes(version.number);
}

/**
 * Whether `beforeDeploy` has succeeded for the definition. A restart or a changed secret makes a new
 * version of it, and a rollback must not run an old migration again because of that.
 */
export function wasPrepared(service: Service, definition: Definition): boolean {
  return (service.preparedVersions ?? []).some((number) => {
    const prepared = service.volatile.versions.get(number);
    return prepared && isSameCode(prepared, definition);
  });
}

/** Decides whether a new deployment runs `beforeDeploy`. */
export function needsBeforeDeploy(
  service: Service,
  version: Version,
  cause: Deployment['cause'],
): boolean {
  if (version.settings.beforeDeploy === undefined) return false;
  if (!wasPrepared(service, version)) return true;
  markPrepared(service, version);
  // The command has succeeded for this definition before. A restart, a rollback or a scaling does
  // not repeat it. Applying a definition other than the last good one does.
  return (cause === 'apply' || cause === 'config') && version.number !== service.stableVersion;
}

/**
 * Takes the next step. Returns whether the deployment's deadline is paused, because it waits for
 * something that has a deadline of its own.
 */
export function advancePreparation(deps: Deps, service: Service): boolean {
  recoverCommand(deps, service);
  observeCommand(deps, service);
  if (!isPreparing(service) || awaitsImage(service)) return false;
  const { chart, preparation } = getDeployment(service);
  if (chart.value === 'waiting') return awaitDeployments(deps, service, preparation!.after);
  if (!preparation!.runsBeforeDeploy) {
    finish(deps, service);
    return false;
  }
  const version = getTargetVersion(service);
  // A command has been submitted: our own, or that of a superseded deployment, which ends first.
  if (service.beforeDeploy !== undefined) return explainCommand(deps, service);
  const task = { owner: service.owner, definition: version };
  const wait = findWait(deps, task) ?? provideVolumesOrWait(deps, task);
  const explain = () => `beforeDeploy cannot start: ${wait!.explain()}`;
  if (wait !== undefined) service.volatile.wait ??= { ...wait, explain };
  else if (deps.serviceHost.isSettled() && areDependenciesPublished(deps, version))
    startCommand(deps, service, version);
  return awaitsDeployment(deps, service);
}

function provideVolumesOrWait(deps: Deps, task: NextTask): Wait | undefined {
  // A new leader is settled once its agents have had time to register. Until then it would choose a
  // volume's agent among too few.
  const reason = deps.serviceHost.isSettled() && provideCommandVolumes(deps, task);
  return reason ? { kind: 'volume', explain: () => reason } : undefined;
}

/** Returns what keeps the queued task of `beforeDeploy` waiting, if there is one. */
export function findCommandObstacle(deps: Deps, service: Service): Obstacle | undefined {
  const taskId = service.beforeDeploy?.taskId;
  const version = getTargetVersion(service);
  const isQueued = taskId !== undefined && deps.tasks.get(taskId)?.state === 'TASK_QUEUED';
  if (!isQueued || version.settings.beforeDeploy === undefined) return undefined;
  const demand = toCommandDemand(deps, service, version);
  return deps.serviceHost.places.findObstacle(getCommandPlaceId(service), demand);
}

export function toCommandDemand(deps: Deps, service: Service, definition: Definition): PlaceDemand {
  const request = buildCommandRequest(
    deps,
    service,
    definition,
    'before-deploy',
    definition.settings.beforeDeploy!,
  );
  return { key: '', getRequest: () => deps.tasks.toResourceRequest(request, service.owner) };
}

/**
 * While `beforeDeploy` waits for the room of instances, those that do not serve give up theirs, one
 * at a time. Otherwise a service in a crash loop could not get the version that repairs it.
 */
export function yieldRoomToCommand(deps: Deps, service: Service): void {
  const { volatile } = service;
  const yielded =
    isPreparing(service) && service.beforeDeploy ? (volatile.yieldedIndexes ?? []) : undefined;
  volatile.yieldedIndexes = yielded;
  if (yielded === undefined || !deps.serviceHost.isSettled()) return;
  const instances = listInstances(service);
  const hasPlace = (index: number) =>
    deps.serviceHost.places.getKept(getPlaceId(service, { index }));
  const running = instances.filter(
    ({ location, taskId }) => location && deps.tasks.get(taskId!)?.state !== 'TASK_UNREACHABLE',
  );
  // The room of an earlier choice is not free yet, and may be all that the command needs.
  if (running.some(isRetired) || yielded.some(hasPlace)) return;
  if (findCommandObstacle(deps, service) !== 'instances') return;
  const byIndex = Map.groupBy(running, ({ index }) => index);
  const index = volatile.indexes.findLast((one) =>
    byIndex.has(one) ? !byIndex.get(one)!.some(isReady) : hasPlace(one),
  );
  if (index === undefined) return;
  volatile.yieldedIndexes = [...yielded, index];
  const message = 'it was not ready, and beforeDeploy needed its room';
  for (const instance of instances)
    if (instance.index === index && !isRetired(instance))
      deps.store.retireInstance(instance, { cause: 'update', message });
  deps.store.changed.add(service);
}

/** Builds a task with the version's settings, but without its checks and the instances' volumes. */
export function buildCommand(
  deps: Deps,
  service: Service,
  version: Version,
  purpose: Purpose,
  command: Command,
): TaskTemplate {
  const request = buildCommandRequest(deps, service, version, purpose, command);
  return { request, payload: buildPayload(deps, version) };
}

export function buildCommandRequest(
  deps: Deps,
  { name, owner }: Service,
  definition: Definition,
  purpose: Purpose,
  { command, argv, resources, timeoutSeconds }: Command,
) {
  const { readinessCheck, timeoutWarning, ...base } = toRequest(deps, { owner, definition });
  // Nobody can type into the command, so it would wait for input forever.
  const parameters = base.container?.parameters?.filter(
    ({ key }) => key !== 'tty' && key !== 'interactive',
  );
  return {
    ...base,
    ...(parameters && { container: { ...base.container, parameters } }),
    name: `${name.slice(0, TASK_NAME_LENGTH_MAX - purpose.length - 1)}.${purpose}`,
    command,
    argv,
    timeoutSeconds,
    resources: { ...base.resources, ...resources },
    env: { ...base.env, MESOZOO_SERVICE: name },
    labels: { ...base.labels, service: name },
  };
}

function awaitDeployments(deps: Deps, service: Service, names: readonly string[]) {
  let reason = explainUnknownImage(deps, toProposal(service));
  for (const name of names) {
    const dependency = deps.store.services.get(name);
    if (dependency && mayOvertake(deps, service, dependency)) continue;
    const chart = dependency && getDeployment(dependency).chart;
    if (chart?.value === 'succeeded' && dependency!.imageCheck === undefined) continue;
    if (chart?.isActive || (dependency && isResolvingImage(dependency)))
      reason ??= `it waits for the deployment of ${name}`;
    else {
      fail(deps, service, `the deployment of its dependency ${name} did not succeed`);
      return false;
    }
  }
  if (reason === undefined) deps.store.sendToDeployment(service, 'DEPENDENCIES_DEPLOYED');
  else service.volatile.wait ??= { kind: 'service', explain: () => reason };
  return reason !== undefined;
}

function startCommand(deps: Deps, service: Service, version: Version): void {
  const deployment = getDeployment(service);
  try {
    const { beforeDeploy } = version.settings;
    const template = buildCommand(deps, service, version, 'before-deploy', beforeDeploy!);
    const taskId = deps.tasks.submit(template, service.owner);
    service.beforeDeploy = { taskId, deployment: deployment.number };
    deployment.beforeDeployTaskId = taskId;
    service.volatile.progress = undefined;
    deps.store.saveService(service);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    failCommand(deps, service, 'could not be started', error.message);
  }
}

/**
 * The writes of a turn may be split, so the previous leader may have cleared `beforeDeploy` in the
 * service's record without committing the end of its task. That task then seems to run. We track it
 * again, so that no second command starts beside it.
 */
function recoverCommand({ tasks, store }: Deps, service: Service): void {
  if (service.beforeDeploy && tasks.get(service.beforeDeploy.taskId)) return;
  for (const { beforeDeployTaskId: taskId, number } of service.deployments) {
    if (taskId === undefined) continue;
    const task = tasks.get(taskId);
    if (task === undefined || isFinal(task.state)) continue;
    service.beforeDeploy = { taskId, deployment: number };
    store.saveService(service);
    return;
  }
}

/** A command that has started is killed only by a stop: half a migration is worse than a late one. */
function observeCommand(deps: Deps, service: Service): void {
  const { tasks, store } = deps;
  const run = service.beforeDeploy;
  if (run === undefined) return;
  const task = tasks.get(run.taskId);
  const isWanted = isPreparing(service) && getDeployment(service).number === run.deployment;
  if (task !== undefined && !isFinal(task.state)) {
    const isQueued = task.state === 'TASK_QUEUED';
    // The command has not started, and its deployment has ended, or something that it needs, such
    // as a dependency, is gone. In the second case it is submitted again later.
    if (isQueued && (!isWanted || findWait(deps, toProposal(service), VERSION_CONDITIONS))) {
      run.isWithdrawn = true;
      store.saveService(service);
    }
    if (run.isWithdrawn || !service.chart.isActive) tasks.kill(run.taskId);
    return;
  }
  service.beforeDeploy = undefined;
  store.saveService(service);
  // A task is missing if the previous leader committed only this record, so it never ran.
  if (!isWanted || task === undefined || (run.isWithdrawn && task.attempt === undefined)) return;
  if (task.state === 'TASK_FINISHED') {
    markPrepared(service, getTargetVersion(service));
    finish(deps, service);
  } else failCommand(deps, service, describeFailure(service, task), task.message, run.taskId);
}

/** Returns whether the command runs. Its agent then enforces `timeoutSeconds`. */
function explainCommand({ tasks }: Deps, service: Service): boolean {
  const { taskId, deployment } = service.beforeDeploy!;
  const { state } = tasks.get(taskId)!;
  const isOwn = deployment === getDeployment(service).number;
  const subject = `beforeDeploy${isOwn ? '' : ` of deployment ${deployment}`} (task ${taskId})`;
  const isRunning = state !== 'TASK_QUEUED' && state !== 'TASK_UNREACHABLE';
  const condition = state === 'TASK_QUEUED' ? 'is queued' : 'is on an unreachable agent';
  const explain = () => {
    const detail = tasks.get(taskId)?.state === 'TASK_QUEUED' && tasks.explain(taskId);
    return `${subject} ${isRunning ? 'is running' : condition}${detail ? `: ${detail}` : ''}`;
  };
  service.volatile.wait ??= { kind: 'beforeDeploy', explain };
  return isRunning;
}

function describeFailure(service: Service, task: InstanceTask): string {
  const { timeoutSeconds } = getTargetVersion(service).settings.beforeDeploy!;
  if (task.reason === 'REASON_MAX_COMPLETION_TIME_REACHED')
    return `did not finish in ${timeoutSeconds} s`;
  if (task.state === 'TASK_KILLED') return 'was killed';
  if (task.state === 'TASK_LOST') return 'was lost, and may have run in part';
  return `failed: ${formatExit(task) ?? task.state}`;
}

function markPrepared(service: Service, { number }: Version): void {
  const others = (service.preparedVersions ?? []).filter(
    (one) => one !== number && service.volatile.versions.has(one),
  );
  service.preparedVersions = [...others, number];
}

function finish({ store }: Deps, service: Service): void {
  store.sendToDeployment(service, 'PREPARED');
  if (!getDeployment(service).preparation!.usesCanaries)
    store.sendToDeployment(service, 'CANARIES_SKIPPED');
}

/** Every user can read `outcome`, but only the service's managers `detail`. */
function failCommand(
  deps: Deps,
  service: Service,
  outcome: string,
  detail = outcome,
  taskId?: string,
): void {
  const message = detail.slice(0, MESSAGE_MAX);
  getDeployment(service).failure = { index: 0, isBeforeDeploy: true, taskId, message };
  fail(deps, service, `beforeDeploy ${outcome}`);
}

function fail({ store }: Deps, service: Service, message: string): void {
  getDeployment(service).message = message;
  store.sendToDeployment(service, 'FAILED');
}
