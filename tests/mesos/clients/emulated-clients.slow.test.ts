/**
 * Emulates mesos-compose, mesos-dns and the traefik provider, which no package registry has. Sends
 * the same requests as they do, and checks the fields that they depend on. Docker containers are
 * tested in tests/executors/.
 */
import { beforeEach, describe, expect, test } from 'vitest';
import { fromJson } from '#protocol/mesos/codec/json-reader.ts';
import type { Json, TestResponse } from '../http-response.ts';
import { type Server, VirtualCluster } from '../virtual-cluster.ts';

/** These clients send an Authorization header even if they have no credentials. */
const headers = {
  Authorization: `Basic ${btoa(':')}`,
  'Content-Type': 'application/json',
  Connection: 'close',
};
const TASK_ID = 'shop_web.1f0e.0';
const labels = [{ key: 'traefik.enable', value: 'true' }];
const discovery = {
  visibility: 'EXTERNAL',
  name: 'shop.web',
  ports: { ports: [{ number: 31_000, name: 'shop:web:80', protocol: 'tcp' }] },
};
const networks = {
  network_infos: [{ ip_addresses: [{ protocol: 'IPv4', ip_address: '127.0.0.1' }] }],
};

let cluster: VirtualCluster;
let compose: Compose;

class Compose {
  readonly stream: TestResponse;
  readonly id: Json;
  private eventsRead = 0;

  constructor(id?: Json) {
    const framework_info = {
      id,
      user: 'root',
      name: 'mc',
      hostname: '',
      webui_url: 'http://:10000',
      principal: '',
      role: 'mc',
      failover_timeout: 5000,
      checkpoint: true,
      capabilities: [{ type: 'GPU_RESOURCES' }],
    };
    const onThisHost = {
      selector: { pseudoattribute_type: 'HOSTNAME' },
      predicate: { text_equals: { value: 'localhost' } },
    };
    const offer_constraints = {
      role_constraints: { mc: { groups: [{ attribute_constraints: [onThisHost] }] } },
    };
    this.stream = post({
      type: 'SUBSCRIBE',
      framework_id: id,
      subscribe: { framework_info, offer_constraints },
    });
    this.id = this.next('SUBSCRIBED', 2000).framework_id;
  }

  /** Waits for an event. Like mesos-compose, it sees an event only when the next one begins. */
  next(type: string, withinMs = 20_000): Json {
    const find = () =>
      this.stream
        .events()
        .slice(0, -1)
        .findIndex((event, index) => index >= this.eventsRead && event.type === type);
    cluster.until(() => find() !== -1, withinMs);
    this.eventsRead = find() + 1;
    return this.stream.events()[this.eventsRead - 1][type.toLowerCase()];
  }

  call(type: string, payload?: object): void {
    const call = { type, framework_id: this.id, [type.toLowerCase()]: payload };
    const { status, text } = post(call, {
      'Mesos-Stream-Id': this.stream.headers['mesos-stream-id'],
    });
    expect({ type, status, text }).toEqual({ type, status: 202, text: '' });
  }

  acknowledgeUntil(target: string): void {
    for (;;) {
      const { state, message, uuid, task_id, agent_id } = this.next('UPDATE').status;
      if (uuid !== undefined) this.call('ACKNOWLEDGE', { uuid, task_id, agent_id });
      if (state === target) return;
      expect(state, message).toMatch(/STARTING|RUNNING/);
    }
  }

  deploy(): void {
    const [{ id, agent_id }, ...others] = this.next('OFFERS', 2000).offers;
    const scalars = Object.entries({ cpus: 0.1, mem: 50, disk: 1000, gpus: 0 });
    const task = {
      name: 'mc:shop:wéb',
      task_id: { value: TASK_ID },
      agent_id,
      discovery,
      labels: { labels },
      command: { shell: true, value: 'sleep 3600', environment: {} },
      resources: [
        ...scalars.map(([name, value]) => ({ name, type: 'SCALAR', scalar: { value } })),
        { name: 'ports', type: 'RANGES', ranges: { range: [{ begin: '31000', end: '31000' }] } },
      ],
    };
    const operations = [{ type: 'LAUNCH', launch: { task_infos: [task] } }];
    this.call('ACCEPT', { offer_ids: [id], operations, filters: { refuse_seconds: 5 } });
    const ids = others.map((offer: Json) => offer.id);
    for (const offer_ids of [ids, ids, undefined])
      this.call('DECLINE', { offer_ids, filters: { refuse_seconds: 120 } });
    this.call('SUPPRESS');
    this.acknowledgeUntil('TASK_RUNNING');
  }
}

function post(call: object, more = {}): TestResponse {
  return cluster.request({
    path: '/api/v1/scheduler',
    headers: { ...headers, ...more },
    body: JSON.stringify(call, null, 2),
  });
}

const read = (method: string, path: string, server?: Server) =>
  cluster.request({ method, path, headers }, server).json;
const findStatus = (task: Json, state: string) =>
  task.statuses.find((status: Json) => status.state === state);

beforeEach(() => {
  cluster = new VirtualCluster({ masters: 2 });
  compose = new Compose();
  compose.call('RECONCILE', {});
  compose.call('SUPPRESS');
  compose.call('REVIVE');
  compose.deploy();
});

describe.each(['the first', 'the next'])('under %s leader', (which) => {
  beforeEach(() => {
    if (which === 'the first') return;
    cluster.leader.process.crash('process');
    cluster.run(60_000);
    compose = new Compose(compose.id);
    compose.call('RECONCILE', { tasks: [{ task_id: { value: TASK_ID } }] });
    compose.acknowledgeUntil('TASK_RUNNING');
  });

  test('mesos-compose finds the address of its task, kills it, and can parse every event strictly', () => {
    const [task] = read(
      'POST',
      `/tasks/?task_id=${TASK_ID}&framework_id=${compose.id.value}`,
    ).tasks;
    expect(findStatus(task, 'TASK_RUNNING').container_status).toMatchObject(networks);
    const agent = read('POST', `/slaves/${task.slave_id}`).slaves.find(
      ({ id }: Json) => id === task.slave_id,
    );
    expect(agent).toMatchObject({
      port: expect.any(Number),
      resources: { cpus: 2, mem: 1024, disk: 4096, gpus: 0, ports: '[31000-32000]' },
      capabilities: expect.arrayContaining(['MULTI_ROLE']),
    });
    expect([agent.attributes, agent.reserved_resources]).toEqual([{}, {}]);
    expect(post({ type: 'REVIVE' }).status).toBe(400);
    compose.call('KILL', { task_id: { value: TASK_ID }, agent_id: { value: agent.id } });
    compose.acknowledgeUntil('TASK_KILLED');
    for (const event of compose.stream.events())
      expect(fromJson('scheduler.Event', event)).toEqual(event);
    expect(compose.stream.text).toMatch(/^[\n -~]*$/);
  });

  test('mesos-dns gets the fields that it needs for DNS records', () => {
    const { leader, slaves, frameworks } = read('GET', '/master/state');
    expect(leader).toBe(`master@127.0.0.1:${cluster.leader.port}`);
    expect(slaves.map(({ pid }: Json) => pid).sort()).toEqual(
      cluster.agents.map(({ port }) => `slave(1)@127.0.0.1:${port}`),
    );
    // mesos-dns uses the part after the last dash to distinguish agents in record names.
    expect(new Set(slaves.map(({ id }: Json) => /-([a-z\d]+)$/i.exec(id)![1])).size).toBe(2);
    for (const framework of frameworks) expect(framework).not.toHaveProperty('pid');
    const [task] = frameworks.find(({ name }: Json) => name === 'mc').tasks;
    expect(task).toMatchObject({
      name: 'mc:shop:wéb',
      state: 'TASK_RUNNING',
      discovery,
      resources: { ports: '[31000-31000]' },
    });
    expect(findStatus(task, 'TASK_RUNNING')).toMatchObject({
      timestamp: expect.any(Number),
      container_status: networks,
    });
  });

  test('traefik gets the fields that it needs for a route', () => {
    const [task] = read('GET', '/tasks?order=asc&limit=-1').tasks;
    expect(task).toMatchObject({ state: 'TASK_RUNNING', labels, discovery });
    expect(findStatus(task, 'TASK_STARTING').container_status).toMatchObject(networks);
    const { hostname, port } = read('GET', '/slaves/').slaves.find(
      ({ id }: Json) => id === task.slave_id,
    );
    expect(hostname).toBe('localhost');
    const agent = cluster.agents.find((each) => each.port === port);
    expect(read('GET', '/containers/', agent)).toMatchObject([{ executor_id: TASK_ID }]);
  });
});

test('a task may use a whole offer with all its ports, as in simple frameworks', () => {
  compose.call('REVIVE');
  const { id, agent_id, resources } = compose
    .next('OFFERS')
    .offers.find((offer: Json) => JSON.stringify(offer).includes('"begin":31000'));
  const task = {
    name: 'all',
    task_id: { value: 'all' },
    agent_id,
    resources,
    command: { value: 'true' },
  };
  compose.call('ACCEPT', {
    offer_ids: [id],
    operations: [{ type: 'LAUNCH', launch: { task_infos: [task] } }],
  });
  compose.acknowledgeUntil('TASK_FINISHED');
});
