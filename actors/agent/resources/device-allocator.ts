/**
 * Allocates specific GPUs and checks ports, so that an attempt never gets one that another attempt
 * or a program outside the cluster uses. The host is probed when a launch needs them. A launch that
 * conflicts is rejected, and the master stops offering the busy resources until they are free
 * again.
 */
import type { MasterMessages } from '#protocol/agents/messages.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import {
  addResources,
  contains,
  isNothing,
  NOTHING,
  type Resources,
} from '#protocol/resources/resources.ts';
import type { Clock, Logger, Timer } from '../../ports/actor.ts';
import { GPU_PROBE_TIMEOUT_MS, type HostUsage } from '../../ports/host-usage.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import type { Registration } from '../master/registration.ts';
import { assignGpus, type Gpu, type HostGpus } from '../model/gpus.ts';
import { insufficientResources } from '../model/launch-rejections.ts';
import type { Status } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';

/** The probe interval while some resource is used externally. */
const PROBE_INTERVAL_MS = 5_000;
/**
 * A launch that has waited longer may have been abandoned, and is dropped. The master resends it if
 * it still wants it.
 */
const LAUNCH_AGE_MAX_MS = GPU_PROBE_TIMEOUT_MS + 2_000;

export interface DeviceAllocatorDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly hostUsage?: HostUsage | undefined;
  readonly gpus: HostGpus | undefined;
  readonly attempts: AttemptManager;
  readonly registration: Registration;
}

export class DeviceAllocator {
  private readonly deps: DeviceAllocatorDeps;
  private busyPorts: readonly number[] = [];
  /** Maps the id of each externally used GPU to the pid that uses it. */
  private busyGpus: ReadonlyMap<string, number> = new Map();
  /** The launches that wait for the GPU probe in progress. */
  private waiting: MasterMessages['launch'][] | undefined;
  private timer: Timer | undefined;
  /** The resources that programs outside the cluster use. Undefined if there are none. */
  externallyUsed: Resources | undefined;

  constructor(deps: DeviceAllocatorDeps) {
    this.deps = deps;
  }

  /** Passes a launch to the attempt manager, after a GPU probe if it requests GPUs. */
  launch(message: MasterMessages['launch']): void {
    const { attempts, gpus, hostUsage } = this.deps;
    if (gpus && hostUsage && requestsGpus(message)) this.probeGpus().push(message);
    else attempts.launch(message);
  }

  /**
   * Returns the task with its GPUs, or the status that rejects it. The task must fit into the
   * available resources.
   */
  assign(task: AssignedTask): AssignedTask | Status {
    const requested = fromMesos(task.info.resources);
    if (requested.ports.length > 0) {
      this.probePorts();
      const port = this.busyPorts.find((one) => contains(requested, toPortResource(one)));
      if (port !== undefined)
        return this.reject(`another program listens on port ${port}; other ports are offered now`);
    }
    const { gpus } = this.deps;
    if (gpus === undefined) return task;
    const count = Math.floor(requested.gpus);
    const free =
      count === 0 ? [] : this.getUnallocatedGpus().filter(({ id }) => !this.busyGpus.has(id));
    if (free.length >= count) return { ...task, gpus: assignGpus(gpus, free.slice(0, count)) };
    const users = Array.from(this.busyGpus, ([id, pid]) => `${id} by process ${pid}`).join(', ');
    return this.reject(
      `GPUs are in use outside the cluster (${users}): end those programs, or start the agent with --busy-gpus give`,
    );
  }

  private reject(reason: string): Status {
    // Report before the rejection, which makes the master schedule the task again.
    this.report();
    return insufficientResources(reason);
  }

  private getUnallocatedGpus(): readonly Gpu[] {
    const held = [...this.deps.attempts.live()].flatMap(({ task }) => task?.gpus?.assigned ?? []);
    return this.deps.gpus!.own.filter(
      ({ id, index }) => !held.some((gpu) => gpu.id === id || gpu.index === index),
    );
  }

  private probePorts(): void {
    const { free } = this.deps.attempts.revocable;
    const listening = [...(this.deps.hostUsage?.listeningPorts() ?? [])];
    this.busyPorts = listening.filter((port) =>
      free.ports.some(([first, last]) => first <= port && port <= last),
    );
    if (this.externallyUsed !== undefined) this.report();
  }

  /** Starts a probe unless one is running. Returns the list of launches that continue after it. */
  private probeGpus(): MasterMessages['launch'][] {
    if (this.waiting !== undefined) return this.waiting;
    const { clock, attempts, registration, hostUsage } = this.deps;
    const launches: MasterMessages['launch'][] = [];
    const startedAtMs = clock.monotonicMs();
    // An attempt that ends during the probe may still appear on its GPU.
    const unheld = new Set(this.getUnallocatedGpus().map(({ id }) => id));
    const { epoch } = registration;
    hostUsage!.busyGpus((pids) => {
      this.waiting = undefined;
      this.busyGpus = new Map([...pids].filter(([id]) => unheld.has(id)));
      if (this.externallyUsed !== undefined) this.report();
      const isLate = clock.monotonicMs() - startedAtMs > LAUNCH_AGE_MAX_MS;
      if (isLate || registration.epoch !== epoch || !registration.mayLaunch()) return;
      for (const message of launches) attempts.launch(message);
    });
    this.waiting = launches;
    return launches;
  }

  /** Reports the externally used resources to the master. Every later pong repeats them. */
  private report(): void {
    const { clock, registration, log } = this.deps;
    const sum = this.busyPorts
      .map(toPortResource)
      .reduce(addResources, { ...NOTHING, gpus: this.busyGpus.size });
    const externallyUsed = isNothing(sum) ? undefined : sum;
    this.externallyUsed = externallyUsed;
    registration.sendToMaster((epoch) => ({
      type: 'pong',
      epoch,
      ...(externallyUsed && { externallyUsed }),
    }));
    if (externallyUsed === undefined) log.info('all GPUs and ports are offered again');
    else this.timer ??= clock.after(PROBE_INTERVAL_MS, () => this.probeAgain());
  }

  private probeAgain(): void {
    this.timer = undefined;
    if (this.busyPorts.length > 0) this.probePorts();
    if (this.busyGpus.size > 0) this.probeGpus();
  }
}

/** `info` has not been validated yet. */
function requestsGpus({ info: { resources } }: MasterMessages['launch']): boolean {
  return Array.isArray(resources) && resources.some((resource) => resource?.name === 'gpus');
}

function toPortResource(port: number): Resources {
  return { ...NOTHING, ports: [[port, port]] };
}
