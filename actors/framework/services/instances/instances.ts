/** Drives each instance's statechart (machines/services/instance.ts) from its task and from time. */

import { MesozooError } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { listPorts } from '#protocol/resources/resources.ts';
import { resolveAuto } from '#protocol/services/auto-values.ts';
import { listForwardedIndexes, SERVICE_PORTS_MAX } from '#protocol/services/ports.ts';
import { joinsNetworks } from '#protocol/services/spec/networks.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { ServiceRegistry } from '../discovery/registry.ts';
import { type InstanceEvent, instanceChart } from '../model/charts.ts';
import type { InstanceTask } from '../model/contract.ts';
import {
  countEvent,
  getDeployment,
  getVersion,
  type Instance,
  isRetired,
  MESSAGE_MAX,
  type Service,
  type Version,
} from '../model/records.ts';
import { toNextTask } from '../placement/rules.ts';
import { recordUnconfirmedEnd } from '../placement/singleton.ts';
import { isQueuedTooEarly } from '../placement/spreading.ts';
import { recordCrash } from '../placement/suspects.ts';
import { hasLostVolume, withdrawIfQueued } from '../placement/waits.ts';
import type { Deps } from '../store/deps.ts';
import { getShutdownDelayMs } from './draining.ts';
import { describeEnd, formatOutcome, listFailureHints, toCause } from './ends.ts';
import {
  countCrash,
  getMinReadyMs,
  hasUsedItsTries,
  isBusy,
  passesChecks,
  STABLE_AFTER_MS,
} from './health.ts';
import { submitInstanceTask } from './launcher.ts';
import { takeRestart } from './restart-policy.ts';

/** Doubles with each consecutive crash, up to 64 s. */
const BACKOFF_MIN_MS = 500;
/**
 * A changed configuration file may come with a signal, which would kill a process that has not
 * installed its handler yet. So an instance that is still starting gets it only after this time.
 */
const SIGNAL_STARTING_AFTER_MS = 30_000;
const FILES_RESEND_MS = 2_000;

export class InstanceController {
  private readonly deps: Deps;
  private readonly registry: ServiceRegistry;

  constructor(deps: Deps, registry: ServiceRegistry) {
    this.deps = deps;
    this.registry = registry;
  }

  /** Brings the instance's chart up to date with its task, and with the time in its state. */
  observe(service: Service, instance: Instance): void {
    const { tasks } = this.deps;
    if (instance.chart.outerState !== 'waiting') {
      // A task is missing if the previous leader committed only its instance.
      const task = tasks.get(instance.taskId!);
      if (task === undefined || isFinal(task.state)) this.onTaskEnded(service, instance, task);
      else if (instance.chart.value === 'stopping')
        tasks.kill(
          instance.taskId!,
          getVersion(service, instance.version).request.killGraceSeconds,
        );
      else if (instance.chart.isActive) this.observeLiveTask(service, instance, task);
    }
    const { event, afterMs } = getTimeout(service, instance) ?? {};
    if (event && this.hasLasted(service, instance, afterMs!))
      this.deps.store.sendToInstance(instance, event);
  }

  /** Submits the task of a pending instance. A rejection counts as a crash, and so is retried. */
  submit(service: Service, instance: Instance): void {
    const { store } = this.deps;
    try {
      const taskId = submitInstanceTask(this.deps, service, instance);
      if (instance.taskId !== undefined) {
        instance.restarts += 1;
        countEvent(service, 'restarts');
      }
      store.setTask(instance, taskId);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      // The instance needs a new volume, and no agent has room for both yet. That is no crash. It
      // stays pending, and its volume is created where it gets room (rollout/places.ts).
      if (error.code === 'NO_AGENT') return;
      this.onCrash(service, instance, `it could not be started: ${error.message}`);
      return;
    }
    instance.filesRevision = this.getLiveFiles(getVersion(service, instance.version)).revision;
    instance.volatile.filesError = undefined;
    store.sendToInstance(instance, 'SUBMITTED');
  }

  /** Lets a draining instance stop once nothing uses it. The catalog's `revision` omits it. */
  awaitDrain(service: Service, instance: Instance, revision: number): void {
    const { timers, serviceHost, store, ports } = this.deps;
    const { volatile, taskId } = instance;
    const version = getVersion(service, instance.version);
    const { delaySeconds, timeoutSeconds } = resolveAuto(version).shutdown;
    if (!this.registry.isListed(service.name, taskId!))
      volatile.withdrawn ??= { atMs: ports.clock.monotonicMs(), revision };
    const isUnused =
      volatile.withdrawn !== undefined &&
      timers.isDue(service, volatile.withdrawn.atMs + getShutdownDelayMs(service, instance)) &&
      serviceHost.catalog.isDrained(taskId!, volatile.withdrawn.revision);
    const timeoutMs = Math.max(delaySeconds, timeoutSeconds) * 1000;
    if (isUnused || this.hasLasted(service, instance, timeoutMs))
      store.sendToInstance(instance, 'DRAINED');
  }

  private observeLiveTask(service: Service, instance: Instance, task: InstanceTask): void {
    const { deps } = this;
    if (
      task.state === 'TASK_QUEUED' &&
      (hasLostVolume(deps, toNextTask(service, instance)) || isQueuedTooEarly(deps, service))
    )
      withdrawIfQueued(deps, instance);
    if (!hasStaleAddress(deps, service, instance)) this.recordLocation(instance, task);
    instance.volatile.isBusy = isBusy(task);
    const event = toCheckEvent(task, getVersion(service, instance.version));
    if (instance.location !== undefined && instanceChart.canHandle(instance.chart, event))
      deps.store.sendToInstance(instance, event);
    if (task.state === 'TASK_RUNNING') this.updateFiles(service, instance, task);
  }

  /** The address is stored, because a new leader learns it only when the agent registers again. */
  private recordLocation(instance: Instance, { attempt }: InstanceTask): void {
    // A task has no attempt while it is queued.
    if (attempt === undefined) return;
    const { agentId, resources } = attempt;
    const address = this.deps.serviceHost.getAgent(agentId)?.address;
    const ports = listPorts(resources.ports).slice(0, SERVICE_PORTS_MAX);
    const known = instance.location;
    // `address` is undefined until the agent has registered with this leader, and after it has
    // left. We then keep a stored location only if it still has this agent and these ports.
    if (known?.agentId === agentId && `${known.ports}` === `${ports}`) {
      if (address === undefined || address === known.address) return;
    } else if (known === undefined && address === undefined) return;
    instance.location = address === undefined ? undefined : { agentId, address, ports };
    this.deps.store.saveInstance(instance);
  }

  private updateFiles(service: Service, instance: Instance, { attempt }: InstanceTask): void {
    const { serviceHost, timers, ports } = this.deps;
    const { revision, files } = this.getLiveFiles(getVersion(service, instance.version));
    // The revision falls when a key is lost. The instance then keeps its files.
    if (revision <= (instance.filesRevision ?? 0)) return;
    const mayDie = instance.chart.value === 'starting' && files.some(({ signal }) => signal);
    if (mayDie && !this.hasLasted(service, instance, SIGNAL_STARTING_AFTER_MS)) return;
    const sent = instance.volatile.filesSent;
    if (sent?.revision === revision && !timers.isDue(service, sent.atMs + FILES_RESEND_MS)) return;
    instance.volatile.filesSent = { atMs: ports.clock.monotonicMs(), revision };
    const attemptId = attempt!.attemptId as AttemptId;
    serviceHost.replaceFiles(attempt!.agentId, { attemptId, revision, files });
  }

  /** Returns the configuration files that change while an instance runs. */
  private getLiveFiles({ settings }: Version) {
    const { config } = this.deps.store;
    let revision = 0;
    const files = settings.config.flatMap(({ key, file, onChange, signal = 'SIGHUP' }) => {
      if (file === undefined || onChange === 'rollout' || !config.has(key)) return [];
      const { value, sequence } = config.get(key);
      revision = Math.max(revision, sequence);
      return { path: file, data: value, ...(onChange === 'signal' && { signal }) };
    });
    return { revision, files };
  }

  private onTaskEnded(service: Service, instance: Instance, task: InstanceTask | undefined): void {
    const { store, ports } = this.deps;
    recordUnconfirmedEnd(this.deps, service, instance, task);
    // A task that has ended in the queue has no attempt, and does not count as the index's last
    // end.
    if (task?.attempt !== undefined)
      store.ends.put(service, describeEnd(instance, task, ports.clock.wallMs()));
    // We have withdrawn this task from the queue ourselves. `submit` counts a restart if the
    // instance has a task id, so we clear it. That is stored, and so holds for a later leader too.
    if (instance.taskId === instance.volatile.withdrawnTaskId) store.setTask(instance, undefined);
    instance.location = instance.stopReason = instance.volatile.crowdedSinceMs = undefined;
    const version = getVersion(service, instance.version);
    const { restart } = version.settings;
    if (task === undefined || isRetired(instance) || !hasEndedByItself(task))
      store.sendToInstance(instance, 'TASK_ENDED');
    // `restart` is undefined for the policy `always`, under which even a clean exit is a crash.
    else if (task.state === 'TASK_FINISHED' && restart !== undefined)
      store.sendToInstance(instance, 'COMPLETED');
    else {
      if (task.attempt) recordCrash(this.deps, service, instance, task.attempt.agentId);
      const hints = listFailureHints(this.deps, service, version, task);
      const cause = [formatOutcome(task), ...hints].join('; ');
      const hasRun = task.attempt !== undefined && toCause(task) !== 'launch';
      const event = !hasRun || takeRestart(service, instance) ? 'CRASHED' : 'FAILED';
      // A port or a path that a launch lacks is that of its agent, and not of the reader's host.
      const where = task.attempt && !hasRun ? ` on ${task.attempt.agentId}` : '';
      this.onCrash(service, instance, `its task ended${where}: ${cause}`, instance.taskId, event);
    }
  }

  private onCrash(
    service: Service,
    instance: Instance,
    message: string,
    taskId?: string,
    event: InstanceEvent = 'CRASHED',
  ): void {
    const { store } = this.deps;
    instance.lastFailure = {
      index: instance.index,
      taskId,
      message: message.slice(0, MESSAGE_MAX),
    };
    countCrash(service, instance, this.deps.ports.clock.wallMs());
    store.sendToInstance(instance, event);
    const deployment = getDeployment(service);
    const { chart, version, failure } = deployment;
    // Nothing replaces the instances of a deployment that has failed without a rollback. It shows
    // their latest crash, because the cause may change, and old output is deleted.
    const keepsCrashing = chart.value === 'failed' && failure?.taskId && !failure.isBeforeDeploy;
    if (!(chart.isActive || keepsCrashing) || version !== instance.version) return;
    if (chart.isActive && hasUsedItsTries(instance)) deployment.crashes = instance.tries!.crashes;
    deployment.failure = instance.lastFailure;
    store.saveService(service);
  }

  private hasLasted(service: Service, { volatile }: Instance, durationMs: number): boolean {
    return this.deps.timers.isDue(service, volatile.enteredAtMs + durationMs);
  }
}

/**
 * Whether Docker has bound the instance's ports to an address that is no longer its agent's, as after
 * a single host has opened its cluster to others. It serves there until it is replaced.
 */
export function hasStaleAddress(
  { serviceHost }: Deps,
  service: Service,
  { location, version }: Instance,
): boolean {
  const { request, settings } = getVersion(service, version);
  if (location === undefined || !request.container?.publish?.length) return false;
  if (joinsNetworks(settings) && listForwardedIndexes(settings).length === 0) return false;
  const address = serviceHost.getAgent(location.agentId)?.address;
  return address !== undefined && address !== location.address;
}

/** Returns the event that the instance's state gets when it has lasted for `afterMs`. */
function getTimeout(
  service: Service,
  instance: Instance,
): { event: InstanceEvent; afterMs: number } | undefined {
  const { chart } = instance;
  const { crashes } = chart.context;
  switch (chart.value) {
    case 'backoff':
    case 'crashLoop':
      return { event: 'BACKOFF_ELAPSED', afterMs: BACKOFF_MIN_MS * 2 ** (crashes - 1) };
    case 'ready':
      return { event: 'MIN_READY_ELAPSED', afterMs: getMinReadyMs(service, instance) };
    case 'available':
      return crashes > 0 ? { event: 'STABILIZED', afterMs: STABLE_AFTER_MS } : undefined;
    default:
      return undefined;
  }
}

function toCheckEvent(task: InstanceTask, version: Version): InstanceEvent {
  if (task.state === 'TASK_UNREACHABLE') return 'AGENT_UNREACHABLE';
  return passesChecks(task, version) ? 'CHECKS_PASSED' : 'CHECKS_FAILED';
}

function hasEndedByItself({ state }: InstanceTask): boolean {
  return state !== 'TASK_LOST' && state !== 'TASK_KILLED';
}
