/** A passive framework for SDK tests. It records every event and launches nothing by itself. */
import type { MesozooError } from '#protocol/core/errors.ts';
import type { Offer, TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { toMesos } from '#protocol/resources/mesos-resources.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import type { VirtualTransport, VirtualWorld } from '../../testing/virtual-world.ts';
import { NatsLink, type NatsLinkOptions } from '../sdk/nats-link.ts';
import { Scheduler, type TaskInfoInput } from '../sdk/scheduler.ts';

export class TestFramework {
  readonly link: NatsLink;
  readonly scheduler: Scheduler;
  readonly transport: VirtualTransport;
  /** One short entry per event, in delivery order. */
  readonly received: string[] = [];
  readonly updates: TaskStatus[] = [];
  /** Errors of calls that had no reply callback. */
  readonly failures: MesozooError[] = [];
  readonly errors: string[] = [];
  offers: Offer[] = [];
  /** The ids of the masters that the framework has subscribed to. */
  readonly masters: string[] = [];

  constructor(
    world: Pick<VirtualWorld, 'ports'>,
    name: string,
    info: Partial<NatsLinkOptions['info']> = {},
    format: 'json' | 'msgpack' = 'msgpack',
    suppressedRoles: readonly string[] = [],
  ) {
    const ports = world.ports(name);
    this.transport = ports.transport;
    this.link = new NatsLink(ports, {
      cluster: 'mz',
      info: { user: 'nobody', name: 'test', failover_timeout: 60, ...info },
      format,
      suppressedRoles: () => suppressedRoles,
    });
    this.scheduler = new Scheduler(this.link, {
      subscribed: ({ masterInfo }) => {
        this.received.push('subscribed');
        this.masters.push(masterInfo.id);
        this.offers = [];
      },
      offers: (offers) => {
        this.received.push('offers');
        this.offers.push(...offers);
      },
      rescinded: (id) => {
        this.received.push('rescinded');
        this.offers = this.offers.filter((offer) => offer.id.value !== id);
      },
      update: (status) => {
        this.received.push(`${status.task_id.value} ${status.state}`);
        this.updates.push(status);
      },
      failure: (agentId) => this.received.push(`failure ${agentId}`),
      executorEnded: ({ executor_id, status }) =>
        this.received.push(`${executor_id!.value} ended with ${status}`),
      message: ({ executor_id, data }) => this.received.push(`${executor_id.value} says ${data}`),
      error: (message) => this.errors.push(message),
      callFailed: (_call, error) => this.failures.push(error),
    });
    this.link.open();
  }

  /** Removes and returns the outstanding offers. */
  take(): Offer[] {
    return this.offers.splice(0);
  }

  task(id: string, agentId: string, cpus = 1): TaskInfoInput {
    return {
      name: id,
      task_id: { value: id },
      agent_id: { value: agentId },
      resources: toMesos({ ...NOTHING, cpus }),
      command: { value: 'true' },
    };
  }
}
