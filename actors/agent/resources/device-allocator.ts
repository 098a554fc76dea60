/**
 * Allocates specific GPUs and checks ports, so that an attempt never gets one that another attempt
 * or a program outside the cluster uses, or that has failed. A launch that conflicts is rejected, as
 * is every launch while the health check fails, and the master stops offering those resources until
 * they are usable again.
 */
import type { MasterMessages, Withdrawal } from '#protocol/agents/messages.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import {
  addResources,
  contains,
  intersectResources,
  isNothing,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import type { Ports, Timer } from '../../ports/actor.ts';
import type { HostUsage } from '../../ports/host-usage.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import type { Registration } from '../master/registration.ts';
import { assignGpus, chooseGpus, type Gpu, isSameGpu, toGpuResources } from '../model/gpus.ts';
import { insufficientResources } from '../model/launch-rejections.ts';
import type { AgentOptions, AgentTiming } from '../model/options.ts';
import type { Status } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';
import { HostMonitor, type HostMonitorDeps } from './host-monitor.ts';

/** The probe interval while some port is used externally. */
const PROBE_INTERVAL_MS = 5_000;

export interface DeviceAllocatorDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly hostUsage?: HostUsage | undefined;
  /** Updated in place by `adoptHostChanges`. */
  readonly options: AgentOptions;
  readonly timing: AgentTiming;
  readonly attempts: AttemptManager;
  readonly registration: Registration;
  readonly sandboxes: HostMonitorDeps['sandboxes'];
}

export class DeviceAllocator {
  readonly monitor: HostMonitor;
  /** What the master must not offer. */
  withdrawal: Withdrawal = {};
  private readonly deps: DeviceAllocatorDeps;
  private busyPorts: readonly number[] = [];
  /** Maps the id of each externally used GPU to the pid that uses it. */
  private busyGpus: ReadonlyMap<string, number> = new Map();
  /**
   * The GPUs that no attempt held when the reading began. An attempt that ends during a reading may
   * still appear on its GPU, and would pass for a program outside the cluster. So only these GPUs
   * can count as externally used.
   */
  private unallocatedBeforeReading: readonly Gpu[] = [];
  /**
   * The launches that wait for a *reading*: one run of `nvidia-smi` and of the operator's health
   * check. A reading is due after a task has failed, because a dead GPU or a lost mount would
   * otherwise fail one queued task after another.
   */
  private readonly waiting = new Map<AttemptId, MasterMessages['launch']>();
  private timer: Timer | undefined;

  constructor(deps: DeviceAllocatorDeps) {
    this.deps = deps;
    this.monitor = new HostMonitor({
      ...deps,
      intervalMs: deps.timing.healthIntervalMs,
      onReadingBegun: () => {
        this.unallocatedBeforeReading = this.getUnallocatedGpus();
      },
      onReading: () => this.onReading(),
    });
  }

  start(): void {
    this.monitor.start();
    this.report();
  }

  /** Passes a launch to the attempt manager, after a reading if it requests GPUs or one is due. */
  launch(message: MasterMessages['launch']): void {
    const { attempts, registration } = this.deps;
    const mayStart = !attempts.has(message.attemptId) && !registration.lifecycle.matches('leaving');
    const needsReading = mayStart && (this.monitor.isStale || requestsGpus(message));
    if (needsReading && this.monitor.read()) this.waiting.set(message.attemptId, message);
    else attempts.launch(message);
  }

  /** Also call at a shutdown, so that the waiting launches are rejected and not lost. */
  releaseWaiting(): void {
    const { attempts, registration } = this.deps;
    const launches = [...this.waiting.values()];
    this.waiting.clear();
    // If we have lost contact with the master meanwhile, it may have given these launches up. So we
    // drop them, and it resends those that it still wants after our registration.
    if (registration.mayLaunch()) for (const message of launches) attempts.launch(message);
  }

  onRegistered(): void {
    // The master resends the launches that it still wants.
    this.waiting.clear();
    this.deps.options.rereadResources?.();
  }

  /** Withdraws a failed GPU that an attempt has released, before the master learns of that end. */
  endTurn(): void {
    if (this.monitor.fault !== undefined) this.report();
  }

  checkDisk(): void {
    if (this.monitor.checkDisk()) this.report();
  }

  /** Returns the status that rejects the task if the host or one of the task's GPUs has failed. */
  checkHealth({ gpus }: AssignedTask): Status | undefined {
    this.checkDisk();
    const { fault } = this.monitor;
    if (fault === undefined) return undefined;
    const isAffected =
      fault.scope === 'host' || gpus?.assigned.some((gpu) => this.monitor.hasFailed(gpu));
    return isAffected ? this.reject(fault.reason) : undefined;
  }

  /**
   * Returns the task with its GPUs, or the status that rejects it. The task must fit into the
   * available resources.
   */
  assign(task: AssignedTask): AssignedTask | Status {
    const rejection = this.checkHealth(task);
    if (rejection !== undefined) return rejection;
    const requested = fromMesos(task.info.resources);
    if (requested.ports.length > 0) {
      this.probePorts();
      const port = this.busyPorts.find((one) => contains(requested, toPortResource(one)));
      if (port !== undefined)
        return this.reject(`another program listens on port ${port}; other ports are offered now`);
    }
    const { gpus } = this.deps.options;
    if (gpus === undefined) return task;
    const count = Math.floor(requested.gpus);
    const free = count === 0 ? [] : this.getUnallocatedGpus().filter((gpu) => this.isUsable(gpu));
    const chosen = chooseGpus(free, requested);
    // There is no list before the first reading, or if the operator has only declared the GPUs.
    const listedIds = this.monitor.reading?.gpus?.samples.keys();
    if (chosen !== undefined)
      return { ...task, gpus: assignGpus(gpus, chosen, listedIds && [...listedIds]) };
    if (this.monitor.fault !== undefined) return this.reject(this.monitor.fault.reason);
    // No GPU has failed or is used outside the cluster, so other tasks hold the requested ones. The
    // master can count a model as free although it is not (see `listUncountedModels`).
    if (this.busyGpus.size === 0) return this.reject('other tasks have the GPUs of this model');
    const users = Array.from(this.busyGpus, ([id, pid]) => `${id} by process ${pid}`).join(', ');
    return this.reject(
      `GPUs are in use outside the cluster (${users}): end those programs, or start the agent with --busy-gpus give`,
    );
  }

  private reject(reason: string): Status {
    // Report before the rejection, which makes the master schedule the task again.
    this.report(true);
    return insufficientResources(reason);
  }

  private isUsable(gpu: Gpu): boolean {
    return !this.busyGpus.has(gpu.id) && !this.monitor.hasFailed(gpu);
  }

  private getUnallocatedGpus(): readonly Gpu[] {
    const { attempts, options } = this.deps;
    if (options.gpus === undefined) return [];
    const held = [...attempts.live()].flatMap(({ task }) => task?.gpus?.assigned ?? []);
    return options.gpus.own.filter((gpu) => !held.some((other) => isSameGpu(gpu, other)));
  }

  /**
   * On a host with several models of GPU, each model is a resource too. A framework may launch with
   * `gpus` alone, and the master then counts the models of the assigned GPUs as free. This returns
   * them, so that `report` withdraws them.
   */
  private listUncountedModels(own: readonly Gpu[]): Resources[] {
    return [...this.deps.attempts.live()].flatMap(({ task, resources }) => {
      if (!task?.gpus?.assigned.length) return [];
      // A task that has run since release 1.1 has no models in its checkpoint.
      const devices = own.filter((gpu) => task.gpus!.assigned.some((one) => isSameGpu(one, gpu)));
      const held = { ...toGpuResources(devices, own), gpus: 0 };
      return subtractResources(held, intersectResources(held, resources));
    });
  }

  private probePorts(): void {
    const { free } = this.deps.attempts.revocable;
    const listening = [...(this.deps.hostUsage?.listeningPorts() ?? [])];
    this.busyPorts = listening.filter((port) =>
      free.ports.some(([first, last]) => first <= port && port <= last),
    );
    if (this.withdrawal.externallyUsed !== undefined) this.report();
  }

  private onReading(): void {
    const pids = [...(this.monitor.reading?.busyGpus ?? [])];
    const unallocated = new Set(this.unallocatedBeforeReading.map(({ id }) => id));
    this.busyGpus = new Map(pids.filter(([id]) => unallocated.has(id)));
    this.adoptHostChanges();
    this.report();
    if (!this.monitor.isStale) this.releaseWaiting();
  }

  /** Registers again if the resources have changed, or the Docker engine has started or stopped. */
  adoptHostChanges(): void {
    const { options, registration, log } = this.deps;
    const detected = options.describeHost?.();
    // A registration in progress may already have sent the old values, so a later call adopts them.
    if (detected === undefined || !registration.isAdmitted) return;
    const hasNewGpus = detected.gpus !== options.gpus;
    const isSame =
      JSON.stringify([detected.total, detected.attributes]) ===
      JSON.stringify([options.total, options.attributes]);
    if (!hasNewGpus && isSame && detected.bridgeAddress === options.bridgeAddress) return;
    Object.assign(options, detected);
    if (hasNewGpus) log.info('GPUs detected', { gpus: detected.total.gpus });
    registration.registerAgain();
  }

  /**
   * Reports a changed withdrawal to the master. Every later pong repeats it. A failed GPU that an
   * attempt holds is left out, because the master would subtract it twice.
   */
  private report(evenIfUnchanged = false): void {
    const { clock, registration } = this.deps;
    const { fault } = this.monitor;
    const unusable = this.getUnallocatedGpus().filter((gpu) => !this.isUsable(gpu));
    const own = this.deps.options.gpus?.own ?? [];
    const externallyUsed = [
      ...this.busyPorts.map(toPortResource),
      ...this.listUncountedModels(own),
    ].reduce(addResources, toGpuResources(unusable, own));
    const before = this.withdrawal;
    this.withdrawal = {
      ...(!isNothing(externallyUsed) && { externallyUsed }),
      ...(fault && { fault }),
    };
    if (evenIfUnchanged || JSON.stringify(before) !== JSON.stringify(this.withdrawal))
      registration.sendToMaster((epoch) => ({ type: 'pong', epoch, ...this.withdrawal }));
    if (this.busyPorts.length === 0) return;
    this.timer ??= clock.after(PROBE_INTERVAL_MS, () => {
      this.timer = undefined;
      this.probePorts();
    });
  }
}

/** `info` has not been validated yet. */
function requestsGpus({ info: { resources } }: MasterMessages['launch']): boolean {
  return Array.isArray(resources) && resources.some((resource) => resource?.name === 'gpus');
}

function toPortResource(port: number): Resources {
  return { ...NOTHING, ports: [[port, port]] };
}
