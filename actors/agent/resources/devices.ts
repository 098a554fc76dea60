/**
 * GPUs and ports are given, not only counted: each attempt gets its own GPUs, and nothing that a program outside the
 * cluster uses. That is looked at when a launch needs some. What is found taken is refused, and kept from the master's
 * offers until it is free again.
 */
import type { MasterOrders } from '../../../protocol/agents/orders.ts';
import { fromMesos } from '../../../protocol/resources/entries.ts';
import {
  addResources,
  contains,
  isNothing,
  NOTHING,
  type Resources,
} from '../../../protocol/resources/resources.ts';
import type { Clock, Logger, Timer } from '../../ports/actor.ts';
import { GPU_LOOK_MS, type MachineUse } from '../../ports/machine-use.ts';
import type { Attempts } from '../attempts/attempts.ts';
import { doesNotFit } from '../attempts/refusals.ts';
import type { Status } from '../attempts/status-updates.ts';
import type { OrderedTask } from '../launch/task-process.ts';
import type { Registration } from '../master/registration.ts';
import { type Gpu, givenOf, type MachineGpus } from './gpus.ts';

/** While something is taken. */
const LOOK_AGAIN_MS = 5_000;
/** An order that has waited longer may have been given up since; if not, the master repeats it. */
const ORDER_AGE_MAX_MS = GPU_LOOK_MS + 2_000;

export interface DevicesDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly machineUse?: MachineUse | undefined;
  readonly gpus: MachineGpus | undefined;
  readonly attempts: Attempts;
  readonly registration: Registration;
}

export class Devices {
  private readonly deps: DevicesDeps;
  private takenPorts: readonly number[] = [];
  /** By their ids: who has them. */
  private takenGpus: ReadonlyMap<string, number> = new Map();
  /** For the look at the GPUs that is under way. */
  private waiting: MasterOrders['launch'][] | undefined;
  private timer: Timer | undefined;
  /** By programs outside the cluster; undefined where nothing is. */
  taken: Resources | undefined;

  constructor(deps: DevicesDeps) {
    this.deps = deps;
  }

  /** Hands the order to the attempts: one with GPUs after a look at them. */
  launch(order: MasterOrders['launch']): void {
    const { attempts, gpus, machineUse } = this.deps;
    if (gpus && machineUse && asksForGpus(order)) this.lookAtGpus().push(order);
    else attempts.launch(order);
  }

  /** The task with its GPUs, or why it cannot start now. It must fit into what is available. */
  give(task: OrderedTask): OrderedTask | Status {
    const asked = fromMesos(task.info.resources);
    if (asked.ports.length > 0) {
      this.lookAtPorts();
      const port = this.takenPorts.find((one) => contains(asked, portOf(one)));
      if (port !== undefined)
        return this.refuse(`another program listens on port ${port}; other ports are offered now`);
    }
    const { gpus } = this.deps;
    if (gpus === undefined) return task;
    const count = Math.floor(asked.gpus);
    const free = count === 0 ? [] : this.unheldGpus().filter(({ id }) => !this.takenGpus.has(id));
    if (free.length >= count) return { ...task, gpus: givenOf(gpus, free.slice(0, count)) };
    const users = Array.from(this.takenGpus, ([id, pid]) => `${id} by process ${pid}`).join(', ');
    return this.refuse(
      `GPUs are taken outside the cluster (${users}): end those programs, or start the agent with --busy-gpus give`,
    );
  }

  private refuse(why: string): Status {
    // Before the refusal, after which the master looks for room again.
    this.tell();
    return doesNotFit(why);
  }

  private unheldGpus(): readonly Gpu[] {
    const held = [...this.deps.attempts.live()].flatMap(({ task }) => task?.gpus?.given ?? []);
    return this.deps.gpus!.own.filter(
      ({ id, index }) => !held.some((gpu) => gpu.id === id || gpu.index === index),
    );
  }

  private lookAtPorts(): void {
    const { available } = this.deps.attempts;
    const listening = [...(this.deps.machineUse?.listeningPorts() ?? [])];
    this.takenPorts = listening.filter((port) =>
      available.ports.some(([first, last]) => first <= port && port <= last),
    );
    if (this.taken !== undefined) this.tell();
  }

  /** Gives the list of the orders that go on afterwards. */
  private lookAtGpus(): MasterOrders['launch'][] {
    if (this.waiting !== undefined) return this.waiting;
    const { clock, attempts, registration, machineUse } = this.deps;
    const orders: MasterOrders['launch'][] = [];
    const askedAtMs = clock.monotonicMs();
    // An attempt that ends during the look may still be seen on its GPU.
    const unheld = new Set(this.unheldGpus().map(({ id }) => id));
    const { epoch } = registration;
    machineUse!.busyGpus((pids) => {
      this.waiting = undefined;
      this.takenGpus = new Map([...pids].filter(([id]) => unheld.has(id)));
      if (this.taken !== undefined) this.tell();
      const isLate = clock.monotonicMs() - askedAtMs > ORDER_AGE_MAX_MS;
      if (isLate || registration.epoch !== epoch || !registration.mayLaunch()) return;
      for (const order of orders) attempts.launch(order);
    });
    this.waiting = orders;
    return orders;
  }

  /** Each later pong says it again. */
  private tell(): void {
    const { clock, registration, log } = this.deps;
    const sum = this.takenPorts
      .map(portOf)
      .reduce(addResources, { ...NOTHING, gpus: this.takenGpus.size });
    const taken = isNothing(sum) ? undefined : sum;
    this.taken = taken;
    registration.sayToPartner((epoch) => ({ type: 'pong', epoch, ...(taken && { taken }) }));
    if (taken === undefined) log.info('all GPUs and ports are offered again');
    else this.timer ??= clock.after(LOOK_AGAIN_MS, () => this.lookAgain());
  }

  private lookAgain(): void {
    this.timer = undefined;
    if (this.takenPorts.length > 0) this.lookAtPorts();
    if (this.takenGpus.size > 0) this.lookAtGpus();
  }
}

/** Its `info` has not been checked yet. */
function asksForGpus({ info: { resources } }: MasterOrders['launch']): boolean {
  return Array.isArray(resources) && resources.some((resource) => resource?.name === 'gpus');
}

function portOf(port: number): Resources {
  return { ...NOTHING, ports: [[port, port]] };
}
