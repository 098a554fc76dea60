/** A framework for tests that is the same through either door, and the parts of its calls. */
import { NatsLink } from '../../../actors/framework/sdk/nats-link.ts';
import { inboxPrefixes } from '../../../protocol/nats/subjects.ts';
import { CLUSTER } from '../../../simulation/nodes/node.ts';
import { SimulatedProcess } from '../../../simulation/process.ts';
import type { Answer, Json } from '../answer.ts';
import type { VirtualCluster } from '../virtual-cluster.ts';

export const path = '/api/v1/scheduler';
export const capable = (...types: string[]) => ({ capabilities: types.map((type) => ({ type })) });

export function scalars(amounts: Record<string, number>, more: object = {}): Json[] {
  return Object.entries(amounts).map(([name, value]) => ({
    name,
    type: 'SCALAR',
    scalar: { value },
    ...more,
  }));
}

export function task(id: string, { agent_id }: Json, more: object = {}): Json {
  const what = { resources: scalars({ cpus: 0.5, mem: 64 }), command: { value: 'sleep 1000' } };
  return { name: id, task_id: { value: id }, agent_id, ...what, ...more };
}

export const launch = (...task_infos: Json[]) => ({ type: 'LAUNCH', launch: { task_infos } });

export function group(tasks: Json[], more: object = {}) {
  const resources = scalars({ cpus: 0.1, mem: 32, disk: 32 });
  const executor = { type: 'DEFAULT', executor_id: { value: 'pod' }, resources, ...more };
  return { type: 'LAUNCH_GROUP', launch_group: { executor, task_group: { tasks } } };
}

export abstract class Framework {
  /** Open ones. */
  offers: Json[] = [];
  readonly info: Json;
  protected readonly cluster: VirtualCluster;
  private readonly events: Json[] = [];

  /** `name` is its id and its role too. */
  constructor(cluster: VirtualCluster, name: string, info: object) {
    this.cluster = cluster;
    this.info = {
      user: 'root',
      name,
      id: { value: name },
      roles: [name],
      failover_timeout: 600,
      ...capable('MULTI_ROLE', 'RESERVATION_REFINEMENT'),
      ...info,
    };
  }

  abstract call(type: string, payload?: object): unknown;
  protected abstract takeEvents(): Json[];

  /** Lets time pass, and acknowledges the updates of tasks. */
  run(forMs = 1_000): void {
    for (let ms = 0; ms < forMs; ms += 100) {
      this.cluster.run(100);
      for (const event of this.takeEvents()) this.receive(event);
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

  /** The payloads of these events. */
  heard(type: string): Json[] {
    return this.events
      .filter((event) => event.type === type)
      .map((event) => event[type.toLowerCase()]);
  }

  statuses(taskId: string): Json[] {
    return this.heard('UPDATE').flatMap(({ status }) =>
      status.task_id.value === taskId ? status : [],
    );
  }

  last(taskId: string): Json {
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
  stream!: Answer;
  private readonly constraints: Json;
  private readonly headers: Readonly<Record<string, string>>;
  private taken = 0;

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
    this.stream = this.cluster.ask({
      path,
      body: this.bodyOf('SUBSCRIBE', subscribe),
      headers: this.headers,
    });
    this.taken = 0;
  }

  call(type: string, payload?: object): Answer {
    return this.send(this.bodyOf(type, payload));
  }

  bodyOf(type: string, payload?: object): Json {
    return { type, framework_id: this.info.id, [type.toLowerCase()]: payload };
  }

  send(body: unknown, contentType = 'application/json'): Answer {
    const streamId = this.stream.headers['mesos-stream-id']!;
    return this.cluster.ask({
      path,
      body,
      headers: { ...this.headers, 'Content-Type': contentType, 'Mesos-Stream-Id': streamId },
    });
  }

  protected takeEvents(): Json[] {
    const events = this.stream.records.slice(this.taken).map(({ event }) => event);
    this.taken += events.length;
    return events;
  }
}

export class NatsFramework extends Framework {
  private link!: NatsLink;
  private readonly come: Json[] = [];

  constructor(cluster: VirtualCluster, name: string, info: object = {}, offerConstraints?: Json) {
    super(cluster, name, info);
    new SimulatedProcess({
      world: cluster.world,
      name,
      inboxPrefix: inboxPrefixes.client,
      create: (ports) => {
        this.link = new NatsLink(ports, { cluster: CLUSTER, info: this.info, offerConstraints });
        this.link.onEvent((event) => this.come.push(event));
        return { start: () => this.link.open(), endTurn: () => undefined, stop: (done) => done() };
      },
    }).start();
    this.run(500);
  }

  call(type: string, payload?: object): void {
    this.link.call({ type, [type.toLowerCase()]: payload } as Json, () => undefined);
  }

  protected takeEvents(): Json[] {
    return this.come.splice(0);
  }
}

/** Kills the leader. Over NATS a framework finds the next one by itself. */
export function failOver(cluster: VirtualCluster, ...frameworks: Framework[]): void {
  cluster.leader.process.crash('process');
  cluster.run(12_000);
  for (const framework of frameworks) {
    if (framework instanceof HttpFramework) framework.subscribe();
    framework.run();
  }
}

/** Through the third door; says the task's state whenever it is called. */
export function submit(cluster: VirtualCluster, cpus: number, more: object = {}): () => string {
  const request = { name: 'job', command: 'sleep 1000', resources: { cpus, mem: 64 }, ...more };
  const { taskId } = cluster.askNats(`${CLUSTER}.task.submit`, request);
  return () => cluster.askNats(`${CLUSTER}.task.get`, { taskId }).state;
}
