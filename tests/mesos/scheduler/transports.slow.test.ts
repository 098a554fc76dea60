/** One master serves HTTP frameworks, NATS frameworks and submitted tasks together. */
import { describe, expect, test } from 'vitest';
import type { Json } from '../http-response.ts';
import { VirtualCluster } from '../virtual-cluster.ts';
import {
  type Framework,
  failOver,
  group,
  HttpFramework,
  launch,
  NatsFramework,
  scalars,
  submit,
  task,
} from './frameworks.ts';

const countCpus = ({ resources }: Json) =>
  resources.find(({ name }: Json) => name === 'cpus')?.scalar.value ?? 0;

test('all three share resources by role weight, before and after a failover', () => {
  const total = { cpus: 6, mem: 65_536, disk: 0, gpus: 0, ports: [] };
  const master = { policy: 'drf', offers: { minAllocatable: [{ cpus: 0.5 }] } } as const;
  const cluster = new VirtualCluster({ masters: 2, agents: 1, agent: { total }, master });
  for (const [role, weight] of Object.entries({ http: 3, nats: 2, jobs: 1 }))
    cluster.requestNats('mz.role.set', { role, weight });
  const frameworks = [new HttpFramework(cluster, 'http'), new NatsFramework(cluster, 'nats')];
  const jobs = Array.from({ length: 12 }, () => submit(cluster, 0.5, { queue: 'jobs' }));
  let count = 0;
  const compete = () => {
    for (let round = 0; round < 20; round++)
      for (const framework of frameworks) {
        framework.run(100);
        for (const offer of framework.offers)
          framework.accept([offer], launch(task(`t${++count}`, offer)));
      }
  };
  const running = (framework: Framework) => {
    const before = framework.received('UPDATE').length;
    framework.call('RECONCILE', { tasks: [] });
    framework.run();
    return framework
      .received('UPDATE')
      .slice(before)
      .filter(({ status }) => status.state === 'TASK_RUNNING').length;
  };
  const shares = () => [
    ...frameworks.map(running),
    jobs.filter((state) => state() === 'TASK_RUNNING').length,
  ];
  compete();
  expect(shares()).toEqual([6, 4, 2]);
  failOver(cluster, ...frameworks);
  expect(shares()).toEqual([6, 4, 2]);
  frameworks.shift()!.call('TEARDOWN');
  compete();
  // The split does not follow the weights: resources are freed gradually, and an outstanding offer
  // counts as allocated.
  const [natsShare, jobsShare] = shares() as [number, number];
  expect([natsShare > 4, jobsShare > 2, natsShare + jobsShare]).toEqual([true, true, 12]);
});

describe.each([
  ['HTTP', HttpFramework],
  ['NATS', NatsFramework],
])('a framework over %s', (_, Kind) => {
  const reservations = [{ type: 'DYNAMIC', role: 'db' }];
  const reserve = {
    type: 'RESERVE',
    reserve: { resources: scalars({ disk: 100 }, { reservations }) },
  };

  test('shares the maximum of its role with submitted tasks', () => {
    const cluster = new VirtualCluster({ agents: 1 });
    cluster.requestNats('mz.role.set', { role: 'db', maximum: 'cpus=1.5' });
    submit(cluster, 1, { queue: 'db' });
    expect(new Kind(cluster, 'db').offers.map(countCpus)).toEqual([0.5]);
  });

  test('launches a task group that is killed as a whole after a failover', () => {
    const cluster = new VirtualCluster({ masters: 2, agents: 1 });
    const framework = new Kind(cluster, 'db');
    const [offer] = framework.offers;
    framework.accept([offer], group([task('a', offer), task('b', offer)]));
    failOver(cluster, framework);
    framework.call('KILL', { task_id: { value: 'a' } });
    framework.run(3_000);
    expect(framework.statuses('b').map(({ state }) => state)).toEqual([
      'TASK_STARTING',
      'TASK_RUNNING',
      'TASK_KILLED',
    ]);
    expect(framework.received('FAILURE')).toMatchObject([{ executor_id: { value: 'pod' } }]);
  });

  test('creates a volume, gets the status until it acknowledges it, and destroys the volume', () => {
    const cluster = new VirtualCluster({ masters: 3, agents: 1 });
    const framework = new Kind(cluster, 'db');
    const disk = { persistence: { id: 'data' }, volume: { container_path: 'data', mode: 'RW' } };
    const volumes = scalars({ disk: 100 }, { reservations, disk });
    const offered = () =>
      framework.offers.flatMap(({ resources }) => resources).filter((one) => one.disk);
    const operationStatuses = () =>
      framework.received('UPDATE_OPERATION_STATUS').map(({ status }) => status);
    framework.accept(framework.offers, reserve, {
      type: 'CREATE',
      id: { value: 'make' },
      create: { volumes },
    });
    expect(operationStatuses()).toMatchObject([
      { state: 'OPERATION_FINISHED', converted_resources: volumes },
    ]);
    const [status] = operationStatuses();
    framework.run(10_000);
    expect(operationStatuses()).toEqual([status, status]);
    failOver(cluster, framework);
    framework.call('RECONCILE_OPERATIONS', {});
    framework.call('ACKNOWLEDGE_OPERATION_STATUS', { ...status, uuid: status.uuid.value });
    framework.run();
    failOver(cluster, framework);
    expect(operationStatuses().slice(2)).toEqual([status, { ...status, uuid: undefined }]);
    expect(offered()).toMatchObject(volumes);
    framework.accept(framework.offers, { type: 'DESTROY', destroy: { volumes: offered() } });
    expect(framework.offers).toHaveLength(1);
    expect(offered()).toEqual([]);
  });

  test('gets only offers that match its latest constraints', () => {
    const cluster = new VirtualCluster({ agents: 1, agent: { attributes: { rack: 'r12' } } });
    const on = (attribute_name: string, predicate: object) => ({
      selector: { attribute_name },
      predicate,
    });
    const anyOf = (...groups: object[][]) => ({
      role_constraints: { db: { groups: groups.map((all) => ({ attribute_constraints: all })) } },
    });
    const [yes, no] = [on('rack', { exists: {} }), on('rack', { not_exists: {} })];
    const framework = new Kind(cluster, 'db', {}, anyOf([no]));
    expect(framework.offers).toEqual([]);
    const host = {
      selector: { pseudoattribute_type: 'HOSTNAME' },
      predicate: { text_equals: { value: 'localhost' } },
    };
    for (const [offer_constraints, count] of [
      [anyOf([host]), 1],
      [anyOf([yes, no]), 0],
      [anyOf([no], [yes]), 1],
      [anyOf([on('rack', { text_matches: { regex: 'r1' } })]), 0],
      [anyOf([on('rack', { text_matches: { regex: 'r\\d+' } })]), 1],
      [anyOf([on('rack', { text_not_equals: { value: 'r12' } })]), 0],
      [anyOf([on('constructor', { text_not_matches: { regex: '.*' } })]), 1],
    ] as const) {
      framework.call('UPDATE_FRAMEWORK', { framework_info: framework.info, offer_constraints });
      framework.accept(framework.offers);
      expect(framework.offers, JSON.stringify(offer_constraints)).toHaveLength(count);
    }
  });

  test('gets no offer below the minimum in its offer filters', () => {
    const minAllocatable = { quantities: [{ quantities: { cpus: { value: 2 } } }] };
    const offer_filters = { db: { min_allocatable_resources: minAllocatable } };
    const framework = new Kind(new VirtualCluster({ agents: 1 }), 'db', { offer_filters });
    framework.accept(framework.offers, launch(task('a', framework.offers[0])));
    expect(framework.offers).toEqual([]);
  });

  test('gets an inverse offer before maintenance, and operators see its response', () => {
    const cluster = new VirtualCluster({ agents: 1 });
    const framework = new Kind(cluster, 'db');
    const unavailability = { start: { nanoseconds: 4e18 } };
    const plan = (...windows: object[]) => {
      cluster.request({ path: '/maintenance/schedule', body: { windows } });
      framework.run(2_000);
    };
    const inverseOffers = () =>
      framework.received('INVERSE_OFFERS').flatMap((event) => event.inverse_offers);
    plan({ machine_ids: [{ hostname: 'localhost' }], unavailability });
    expect(framework.offers).toMatchObject([{ unavailability }]);
    framework.call('DECLINE_INVERSE_OFFERS', { inverse_offer_ids: [inverseOffers()[0].id] });
    framework.run(4_000);
    expect(inverseOffers()).toMatchObject([{ unavailability }]);
    expect(cluster.request({ path: '/maintenance/status' }).text).toContain('"DECLINE"');
    framework.run(3_000);
    plan();
    expect(framework.received('RESCIND_INVERSE_OFFER')).toEqual([
      { inverse_offer_id: inverseOffers()[1].id },
    ]);
  });
});

test('a framework moves from HTTP to NATS with its tasks', () => {
  const cluster = new VirtualCluster({ agents: 1 });
  const first = new HttpFramework(cluster, 'db');
  first.accept(first.offers, launch(task('a', first.offers[0])));
  const second = new NatsFramework(cluster, 'db');
  expect(first.stream.events().at(-1).error).toEqual({ message: 'Framework failed over' });
  expect(first.stream.isEnded).toBe(true);
  expect(first.call('TEARDOWN').status).toBe(403);
  second.call('KILL', { task_id: { value: 'a' } });
  second.run();
  expect(second.lastStatus('a').state).toBe('TASK_KILLED');
});

test('a framework keeps its principal over NATS, so it can resubscribe over HTTP', () => {
  const cluster = new VirtualCluster({ agents: 1 });
  const web = new HttpFramework(cluster, 'web', { principal: 'anna' });
  expect(new NatsFramework(cluster, 'web').received('SUBSCRIBED')).toHaveLength(1);
  web.subscribe();
  web.run();
  expect(web.received('SUBSCRIBED')).toHaveLength(2);
});
