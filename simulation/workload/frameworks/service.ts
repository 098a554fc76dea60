/**
 * Workload of a service framework, which keeps a changing number of instances running while its own
 * process crashes and restarts under the same id. In the end the desired number of instances must
 * run, under unique names, on the hosts that the registry lists.
 */

import { NatsLink } from '../../../actors/framework/sdk/nats-link.ts';
import { ServiceController } from '../../../actors/framework/services/controller.ts';
import type { InstanceRecord, ServiceSpec } from '../../../actors/framework/services/spec.ts';
import type { Actor, Ports } from '../../../actors/ports/actor.ts';
import type { SeededRandom } from '../../core/random.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { ProcessOracle } from '../../oracles/process-oracle.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import { taskEnvironment } from '../../records/task-records.ts';
import type { World } from '../../world/world.ts';
import type { Workload } from '../workload.ts';

const KEY = 'service';
const CPUS = 0.25;
const MEM_MIB = 32;
/** Longer than any run, so that an orphaned instance does not exit by itself. */
const RUN_SECONDS = 86_400;
const INSTANCES_MAX = 4;
const RESCALE_MS = [1000, 6000] as const;

const spec: ServiceSpec = {
  name: 'web',
  command: `sleep ${RUN_SECONDS}`,
  env: {
    [taskEnvironment.key]: KEY,
    [taskEnvironment.cpus]: String(CPUS),
    [taskEnvironment.mem]: String(MEM_MIB),
  },
  resources: { cpus: CPUS, mem: MEM_MIB, disk: 0, gpus: 0, ports: 1 },
  killGraceSeconds: 1,
};

/** State that survives a crash of the framework's process. */
interface DurableState {
  readonly registered: Map<string, InstanceRecord>;
  desired: number;
  issuing: boolean;
  /** The message with which the master unexpectedly ended the framework. */
  endMessage: string | undefined;
}

class ServiceProcess implements Actor {
  private readonly ports: Ports;
  private readonly durable: DurableState;
  private readonly random: SeededRandom;
  private link: NatsLink | undefined;
  private controller: ServiceController | undefined;

  constructor(ports: Ports, durable: DurableState, random: SeededRandom) {
    this.ports = ports;
    this.durable = durable;
    this.random = random;
  }

  get ids(): readonly string[] {
    return this.controller?.ids ?? [];
  }

  start(): void {
    const { clock, random, log } = this.ports;
    const { registered } = this.durable;
    this.link = new NatsLink(this.ports, {
      cluster: CLUSTER,
      info: {
        user: '',
        name: 'service',
        id: { value: 'service-web' },
        failover_timeout: 86_400,
        capabilities: [{ type: 'PARTITION_AWARE' }],
      },
    });
    this.controller = new ServiceController(this.link, {
      clock,
      random,
      log,
      spec,
      records: new Map(registered),
      registry: {
        register: (record) => void registered.set(record.id, record),
        withdraw: (id) => void registered.delete(id),
      },
      onEnded: (message) => {
        this.durable.endMessage ??= message;
      },
    });
    this.controller.scaleTo(this.durable.desired);
    this.link.open();
    this.rescale();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.controller?.stop();
    this.link?.close();
    done();
  }

  private rescale(): void {
    this.ports.clock.after(this.random.between(...RESCALE_MS), () => {
      if (this.durable.issuing) {
        this.durable.desired = Math.floor(this.random.between(0, INSTANCES_MAX + 1));
        this.controller?.scaleTo(this.durable.desired);
      }
      this.rescale();
    });
  }
}

export class ServiceWorkload implements Workload {
  readonly node: ClusterNode<ServiceProcess>;
  private readonly world: World;
  private readonly processes: ProcessOracle;
  private readonly durable: DurableState = {
    registered: new Map(),
    desired: INSTANCES_MAX,
    issuing: true,
    endMessage: undefined,
  };

  constructor(world: World, processes: ProcessOracle) {
    this.world = world;
    this.processes = processes;
    const random = world.random.fork('service workload');
    this.node = makeClientNode(
      world,
      'service',
      (ports, run) => new ServiceProcess(ports, this.durable, random.fork(run)),
    );
  }

  stopIssuing(): void {
    this.durable.issuing = false;
  }

  probe(): void {
    const { endMessage: over } = this.durable;
    if (over !== undefined)
      this.world.violations.report('liveness', `the service's framework was ended: ${over}`);
  }

  isDone(): boolean {
    const { registered, desired } = this.durable;
    const running = [...registered.values()].filter(({ state }) => state === 'running');
    return (
      registered.size === desired &&
      haveSameItems(this.live().map(getInstanceName), [...(this.node.process.actor?.ids ?? [])]) &&
      haveSameItems(
        this.live().map((process) => `${getInstanceName(process)} ${process.hostname}`),
        running.map(({ id, hostname }) => `${id} ${hostname}`),
      )
    );
  }

  describeIncomplete(): string {
    const { desired, registered } = this.durable;
    return `${desired} instances of the service: running ${this.live().map(getInstanceName)}; registered ${[...registered.keys()]}; known to the controller ${this.node.process.actor?.ids}`;
  }

  check(): void {
    const started = new Map<string, VirtualProcess>();
    for (const process of this.processes.byKey.get(KEY) ?? []) {
      const duplicate = started.get(getInstanceName(process));
      if (duplicate !== undefined)
        this.world.violations.report(
          'no-second-live-attempt',
          `the instance ${getInstanceName(process)} was started on ${duplicate.hostname} and on ${process.hostname}`,
        );
      started.set(getInstanceName(process), process);
    }
  }

  private live(): readonly VirtualProcess[] {
    return this.processes.listLive(KEY);
  }
}

function getInstanceName(process: VirtualProcess): string {
  return process.spec.env.MESOZOO_INSTANCE ?? process.sandbox;
}

function haveSameItems(one: readonly string[], other: readonly string[]): boolean {
  return JSON.stringify([...one].sort()) === JSON.stringify([...other].sort());
}
