/** A test framework with the same interface over HTTP and NATS, and builders for its calls. */
import { NatsLink } from '#actors/framework/sdk/nats-link.ts';
import { inboxPrefixes } from '#protocol/nats/subjects.ts';
import { CLUSTER } from '#simulation/nodes/node.ts';
import { SimulatedProcess } from '#simulation/world/process.ts';
import type { Json, TestResponse } from '../http-response.ts';
import type { VirtualCluster } from '../virtual-cluster.ts';

export const path = '/api/v1/scheduler';
export const withCapabilities = (...types: string[]) => ({
  capabilities: types.map((type) => ({ type })),
});

export function scalars(amounts: Record<string, number>, more: object = {}): Json[] {
  return Object.entries(amounts).map(([name, value]) => ({
    name,
    type: 'SCALAR',
    scalar: { value },
    ...more,
  }));
}

export function task(id: string, { agent_id }: Json, more: object = {}): Json {
  const defaults = { resources: scalars({ cpus: 0.5, mem: 64 }), command: { value: 'sleep 1000' } };
  return { name: id, task_id: { value: id }, agent_id, ...defaults, ...more };
}

export const launch = (...task_infos: Json[]) => ({ type: 'LAUNCH', launch: { task_infos } });

export function group(tasks: Json[], more: object = {}) {
  const resources = scalars({ cpus: 0.1, mem: 32, disk: 32 });
  const executor = { type: 'DEFAULT', executor_id: { value: 'pod' }, resources, ...more };
  return { type: 'LAUNCH_GROUP', launch_group: { executor, task_group: { tasks } } };
}

export abstract class Framework {
  /** Outstanding offers. */
  offers: Json[] = [];
  readonly info: Json;
  protected readonly cluster: VirtualCluster;
  private readonly events: Json[] = [];

  /** `name` is also the framework's ID and role. */
  constructor(cluster: VirtualCluster, name: string, info: object) {
    this.cluster = cluster;
    this.info = {
      user: 'root',
      name,
      id: { value: name },
      roles: [name],
      failover_timeout: 600,
      ...withCapabilities('MULTI_ROLE', 'RESERVATION_REFINEMENT'),
      ...info,
    };
  }

  abstract call(type: string, payload?: object): unknown;
  protected abstract drainEvents(): Json[];

  /** Advances time, and acknowledges task updates. */
  run(forMs = 1_000): void {
    for (let ms = 0; ms < forMs; ms += 100) {
      this.cluster.run(100);
      for (const event of this.drainEvents()) this.receive(event);
    }
  }

  accept(offers: Json[], ...operations: object[]): void {
    this.offers = this.offers.filter((offer) => !offers.includes(offer));
    this.call('ACCEPT', {
      offer_ids: offers.map(({ id }) => id),
      operations,
      filters: { refuse_seconds: 0 },
    });
    this.run();
  }

  /** Returns the payloads of the received events of one type. */
  received(type: string): Json[] {
    return this.events
      .filter((event) => event.type === type)
      .map((event) => event[type.toLowerCase()]);
  }

  statuses(taskId: string): Json[] {
    return this.received('UPDATE').flatMap(({ status }) =>
      status.task_id.value === taskId ? status : [],
    );
  }

  lastStatus(taskId: string): Json {
    return this.statuses(taskId).at(-1);
  }

  private receive(event: Json): void {
    this.events.push(event);
    const rescinded = event.rescind?.offer_id.value;
    this.offers = this.offers.filter(({ id }) => !event.subscribed && id.value !== rescinded);
    this.offers.push(...(event.offers?.offers ?? []));
    if (event.update?.status.uuid) this.call('ACKNOWLEDGE', event.update.status);
  }
}

export class HttpFramework extends Framework {
  stream!: TestResponse;
  private readonly constraints: Json;
  private readonly headers: Readonly<Record<string, string>>;
  private eventsRead = 0;

  constructor(
    cluster: VirtualCluster,
    name: string,
    info: object = {},
    constraints?: Json,
    headers = {},
  ) {
    super(cluster, name, info);
    this.constraints = constraints;
    this.headers = { 'Content-Type': 'application/json', ...headers };
    this.subscribe();
    this.run(500);
  }

  subscribe(): void {
    const subscribe = { framework_info: this.info, offer_constraints: this.constraints };
    this.stream = this.cluster.request({
      path,
      body: this.buildCall('SUBSCRIBE', subscribe),
      headers: this.headers,
    });
    this.eventsRead = 0;
  }

  call(type: string, payload?: object): TestResponse {
    return this.send(this.buildCall(type, payload));
  }

  buildCall(type: string, payload?: object): Json {
    return { type, framework_id: this.info.id, [type.toLowerCase()]: payload };
  }

  send(body: unknown, contentType = 'application/json'): TestResponse {
    const streamId = this.stream.headers['mesos-stream-id']!;
    return this.cluster.request({
      path,
      body,
      headers: { ...this.headers, 'Content-Type': contentType, 'Mesos-Stream-Id': streamId },
    });
  }

  protected drainEvents(): Json[] {
    const events = this.stream.records.slice(this.eventsRead).map(({ event }) => event);
    this.eventsRead += events.length;
    return events;
  }
}

export class NatsFramework extends Framework {
  private link!: NatsLink;
  private readonly pendingEvents: Json[] = [];

  constructor(cluster: VirtualCluster, name: string, info: object = {}, offerConstraints?: Json) {
    super(cluster, name, info);
    new SimulatedProcess({
      world: cluster.world,
      name,
      inboxPrefix: inboxPrefixes.client,
      create: (ports) => {
        this.link = new NatsLink(ports, { cluster: CLUSTER, info: this.info, offerConstraints });
        this.link.onEvent((event) => this.pendingEvents.push(event));
        return { start: () => this.link.open(), endTurn: () => undefined, stop: (done) => done() };
      },
    }).start();
    this.run(500);
  }

  call(type: string, payload?: object): void {
    this.link.call({ type, [type.toLowerCase()]: payload } as Json, () => undefined);
  }

  protected drainEvents(): Json[] {
    return this.pendingEvents.splice(0);
  }
}

/**
 * Kills the leader and resubscribes HTTP frameworks. NATS frameworks find the new leader
 * themselves.
 */
export function failOver(cluster: VirtualCluster, ...frameworks: Framework[]): void {
  cluster.leader.process.crash('process');
  cluster.run(12_000);
  for (const framework of frameworks) {
    if (framework instanceof HttpFramework) framework.subscribe();
    framework.run();
  }
}

/** Submits a task through the task API. Returns a function that reads its current state. */
export function submit(cluster: VirtualCluster, cpus: number, more: object = {}): () => string {
  const request = { name: 'job', command: 'sleep 1000', resources: { cpus, mem: 64 }, ...more };
  const { taskId } = cluster.requestNats(`${CLUSTER}.task.submit`, request);
  return () => cluster.requestNats(`${CLUSTER}.task.get`, { taskId }).state;
}
