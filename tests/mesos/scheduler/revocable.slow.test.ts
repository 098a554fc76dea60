/** Revocable offers and tasks, on an agent whose 2 cpus belong to a task that hardly uses them. */
import { describe, expect, test } from 'vitest';
import { byAgent } from '#actors/framework/sdk/agent-offers.ts';
import { taskInfo } from '#actors/framework/sdk/task-info.ts';
import { CLUSTER } from '#simulation/nodes/node.ts';
import type { Json } from '../http-response.ts';
import { type Server, VirtualCluster } from '../virtual-cluster.ts';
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
  withCapabilities,
} from './frameworks.ts';

const capable = withCapabilities('MULTI_ROLE', 'RESERVATION_REFINEMENT', 'REVOCABLE_RESOURCES');
const revocable = (cpus: number, others = {}) => [
  ...scalars({ cpus }, { revocable: {} }),
  ...scalars(others),
];
const borrower = (id: string, offer: Json, cpus = 1, mem = 64, more = {}) =>
  task(id, offer, { resources: revocable(cpus, { mem }), ...more });
const preempted = { reason: 'REASON_CONTAINER_PREEMPTED' };

function startOwner(command = 'sleep 1000', cpus = 2) {
  const agent = { timing: { starvationMs: 5_000 } };
  const cluster = new VirtualCluster({ masters: 2, agents: 1, lends: true, agent });
  submit(cluster, cpus, { command });
  cluster.run(4_000);
  return cluster;
}

/** Sums the outstanding offers' scalars, with the names of the legacy endpoints. */
function sumOffered({ offers }: Framework): Record<string, number> {
  const sums: Record<string, number> = {};
  for (const { name, scalar, revocable } of offers.flatMap(({ resources }) => resources)) {
    const key = revocable ? `${name}_revocable` : name;
    if (scalar) sums[key] = Math.round(((sums[key] ?? 0) + scalar.value) * 1000) / 1000;
  }
  return sums;
}

const get = (cluster: VirtualCluster, path: string, server: Server = cluster.leader) =>
  JSON.parse(cluster.request({ method: 'GET', path }, server).text);
const listIdle = ({ agents }: VirtualCluster) =>
  agents[0]!.hostProcesses.running().map(({ isIdle }) => isIdle);

describe.each([
  ['HTTP', HttpFramework],
  ['NATS', NatsFramework],
])('over %s', (_, Transport) => {
  test('a task runs on revocable cpus, through a failover, until its memory is needed', () => {
    const cluster = startOwner('sleep 1000', 1.5);
    const framework = new Transport(cluster, 'batch', capable);
    expect(sumOffered(framework)).toEqual({ cpus: 0.5, cpus_revocable: 1.5, mem: 960, disk: 4096 });
    framework.accept(framework.offers, launch(borrower('a', framework.offers[0], 1, 900)));
    expect(framework.lastStatus('a').state).toBe('TASK_RUNNING');
    expect(listIdle(cluster)).toEqual([false, true]);

    failOver(cluster, framework);
    framework.call('SUPPRESS');
    framework.accept(framework.offers);
    framework.call('REVIVE');
    framework.run();
    expect(sumOffered(framework)).toMatchObject({ cpus_revocable: 0.5, mem: 60 });
    framework.call('SUPPRESS');
    framework.accept(framework.offers);
    const getState = submit(cluster, 0.5);
    framework.run();
    expect(getState()).toBe('TASK_RUNNING');
    expect(framework.lastStatus('a')).toMatchObject({ state: 'TASK_LOST', ...preempted });
  });

  test('invalid uses of revocable resources launch and reserve nothing', () => {
    const cluster = startOwner('sleep 1000', 1.5);
    const framework = new Transport(cluster, 'batch', capable);
    const [offer] = framework.offers;
    const reservations = [{ type: 'DYNAMIC', role: 'batch' }];
    const executor = { executor_id: { value: 'e' }, command: { value: 'sleep 1000' } };
    framework.accept(
      framework.offers,
      launch(
        task('mixed', offer, { resources: revocable(0.1, { cpus: 0.1 }) }),
        task('memory', offer, { resources: scalars({ mem: 32 }, { revocable: {} }) }),
        borrower('large', offer, 1.6),
        borrower('executor', offer, 1, 64, {
          command: undefined,
          executor: { ...executor, resources: scalars({ cpus: 0.1 }) },
        }),
      ),
      group([borrower('group', offer)]),
    );
    const ids = ['mixed', 'memory', 'large', 'executor', 'group'];
    expect(ids.map((id) => framework.lastStatus(id).state)).toEqual(ids.map(() => 'TASK_ERROR'));
    if (Transport === HttpFramework) {
      expect(framework.lastStatus('mixed').message).toBe(
        "Task mixes revocable and non-revocable resources: Cannot use both revocable and non-revocable 'cpus' at the same time",
      );
      expect(framework.lastStatus('large').message).toMatch(/\{REV\}:1.6.*available.*\{REV\}:1.5/);
    }
    const resources = scalars({ cpus: 0.5 }, { revocable: {}, reservations });
    framework.accept(framework.offers, { type: 'RESERVE', reserve: { resources } });
    expect(get(cluster, '/slaves').slaves[0].reserved_resources).toEqual({});
    expect(listIdle(cluster)).toEqual([false]);
  });
});

test('a framework without the capability is never offered revocable cpus', () => {
  const framework = new HttpFramework(startOwner(), 'plain');
  framework.accept(framework.offers, launch(borrower('a', framework.offers[0])));
  expect(framework.lastStatus('a').state).toBe('TASK_ERROR');
  expect(JSON.stringify(framework.received('OFFERS'))).not.toContain('revocable');
});

test('revocable cpus come beside an offer that is held, and are rescinded when the owner wakes', () => {
  const cluster = new VirtualCluster({ agents: 1, lends: true });
  const framework = new HttpFramework(cluster, 'batch', capable);
  const command = { value: 'sleep 6; use 2; sleep 1000' };
  const resources = scalars({ cpus: 2, mem: 64 });
  framework.accept(
    framework.offers,
    launch(task('owner', framework.offers[0], { resources, command })),
  );
  framework.run(4_000);
  expect(sumOffered(framework)).toEqual({ cpus_revocable: 2, mem: 960, disk: 4096 });
  expect(framework.received('RESCIND')).toEqual([]);
  framework.run(5_000);
  expect(sumOffered(framework)).toEqual({ mem: 960, disk: 4096 });
});

test('a filter on ordinary resources does not hide revocable cpus, but one on these does', () => {
  const cluster = new VirtualCluster({ agents: 1, lends: true });
  submit(cluster, 2, { command: 'use 2; sleep 3; use 0; sleep 1000' });
  const framework = new HttpFramework(cluster, 'batch', capable);
  const decline = () => {
    const offer_ids = framework.offers.splice(0).map(({ id }) => id);
    framework.call('DECLINE', { offer_ids, filters: { refuse_seconds: 600 } });
    framework.run(7_000);
  };
  decline();
  expect(sumOffered(framework)).toMatchObject({ cpus_revocable: 2, mem: 960 });
  decline();
  decline();
  expect(framework.offers).toEqual([]);
});

test('lent memory is offered for ordinary tasks, which evict, but not for revocable ones', () => {
  const framework = new HttpFramework(startOwner('sleep 1000', 1.5), 'batch', capable);
  const [offer] = framework.offers;
  framework.accept(framework.offers, launch(borrower('a', offer, 0.5, 900)));
  // A declined offer is followed by one with the lent memory, which lasts until the filter ends.
  framework.accept(framework.offers);
  framework.run(2_000);
  expect(framework.received('RESCIND')).toHaveLength(1);
  expect(sumOffered(framework)).toMatchObject({ cpus: 0.5, cpus_revocable: 1, mem: 60 });
  const offer_ids = framework.offers.splice(0).map(({ id }) => id);
  framework.call('DECLINE', { offer_ids });
  framework.run();
  expect(sumOffered(framework)).toEqual({ cpus: 0.5, mem: 960, disk: 4096 });
  framework.accept(framework.offers, launch(task('ordinary', offer)));
  expect(framework.lastStatus('ordinary').state).toBe('TASK_RUNNING');
  expect(framework.lastStatus('a')).toMatchObject(preempted);
});

test('a starved group is gone for a partition-aware framework', () => {
  const cluster = startOwner('sleep 8; use 2; sleep 1000');
  const info = withCapabilities('REVOCABLE_RESOURCES', 'PARTITION_AWARE', 'MULTI_ROLE');
  const framework = new HttpFramework(cluster, 'batch', info);
  const command = { value: 'use 1; sleep 1000' };
  const member = borrower('a', framework.offers[0], 1, 64, { command });
  framework.accept(
    framework.offers,
    group([member], { resources: revocable(0.1, { mem: 32, disk: 32 }) }),
  );
  expect(listIdle(cluster)).toEqual([false, true]);
  framework.run(15_000);
  expect(framework.lastStatus('a')).toMatchObject({
    state: 'TASK_GONE',
    source: 'SOURCE_AGENT',
    ...preempted,
  });
  expect(get(cluster, '/metrics/snapshot')['master/cpus_revocable_used']).toBe(0);
  expect(get(cluster, '/metrics/snapshot', cluster.agents[0])['slave/executors_preempted']).toBe(1);
});

test("a role's maximum bounds revocable offers, and an ordinary offer evicts nothing", () => {
  const cluster = startOwner();
  cluster.requestNats(`${CLUSTER}.role.set`, { role: 'batch', maximum: 'cpus=1,mem=512' });
  const framework = new HttpFramework(cluster, 'batch', capable);
  expect(sumOffered(framework)).toMatchObject({ cpus_revocable: 1, mem: 512 });
  framework.accept(framework.offers, launch(borrower('a', framework.offers[0], 0.5, 400)));
  expect(sumOffered(framework)).toMatchObject({ cpus_revocable: 0.5, mem: 112 });
  framework.run(3_000);
  expect(framework.lastStatus('a').state).toBe('TASK_RUNNING');
  cluster.requestNats(`${CLUSTER}.role.set`, { role: 'batch', maximum: 'cpus=0.1' });
  framework.run();
  expect(framework.lastStatus('a')).toMatchObject({ state: 'TASK_LOST', ...preempted });
});

test('the SDK keeps revocable cpus apart, and every view shows what is lent', () => {
  const cluster = startOwner('use 0.4; sleep 1000');
  const framework = new NatsFramework(cluster, 'batch', capable);
  const agent = byAgent(framework.offers)[0]!;
  expect(agent.allocate({ cpus: 1 })).toBeUndefined();
  const resources = agent.allocateRevocable({ cpus: 1, mem: 256 })!;
  expect(agent.revocableCpus).toBe(0.6);
  const command = 'use 1; sleep 1000';
  framework.accept(
    framework.offers,
    launch(taskInfo({ id: 'a', on: agent, resources, command, usesRevocableCpus: true })),
  );
  framework.run(3_000);

  const lent = { resourceLentRatio: { cpus: 0.5, mem: 0.25 }, revocableUtilization: { cpus: 0.5 } };
  expect(cluster.requestNats(`${CLUSTER}.metrics.get`, {})).toMatchObject({
    ...lent,
    resourceAllocationRatio: { cpus: 1, mem: 0.0625 },
    resourceUtilization: { cpus: 0.7 },
    roles: {
      batch: { ...lent, resourceAllocationRatio: { cpus: 0 }, resourceUtilization: { cpus: 0.5 } },
    },
  });
  expect(cluster.requestNats(`${CLUSTER}.role.list`, {}).roles[0]).toMatchObject({
    role: 'batch',
    lent: { cpus: 1 },
    tasks: 0,
  });
  const lending = { lendableCpus: 1.6, lent: { cpus: 1, mem: 256 }, used: { cpus: 1 } };
  expect(cluster.requestNats(`${CLUSTER}.cluster.overview`, {})).toMatchObject({
    resources: { lending, allocated: { cpus: 2, mem: 768 } },
    columns: { cpus: [{ allocated: 1, used: 0.7, lent: 0.5, revocableUsed: 0.5 }] },
  });
  expect(cluster.request({ method: 'GET', path: '/metrics' }).text).toContain(
    'mesozoo_resource_lent{role="batch",resource="cpus"} 1\n',
  );
  for (const [prefix, server] of [
    ['master', cluster.leader],
    ['slave', cluster.agents[0]],
  ] as const)
    expect(get(cluster, '/metrics/snapshot', server)).toMatchObject({
      [`${prefix}/cpus_used`]: 2,
      [`${prefix}/mem_used`]: 320,
      [`${prefix}/cpus_revocable_total`]: 1.6,
      [`${prefix}/cpus_revocable_used`]: 1,
    });
  const state = get(cluster, '/state');
  expect(state.slaves[0]).toMatchObject({
    resources: { cpus: 2, cpus_revocable: 1.6 },
    used_resources: { cpus: 2, cpus_revocable: 1, mem: 320 },
  });
  expect(state.frameworks[0].tasks[0].resources).toMatchObject({ cpus: 0, cpus_revocable: 1 });
});

test('RAR does not count the loans of an earlier leader', () => {
  const cluster = startOwner();
  const getState = submit(cluster, 2, { revocable: true, command: 'sleep 20' });
  cluster.run(21_000);
  expect(getState()).toBe('TASK_FINISHED');
  failOver(cluster);
  const { lastHour } = cluster.requestNats(`${CLUSTER}.metrics.get`, {});
  expect(lastHour.resourceAllocationRatio.cpus).toBeLessThan(1.1);
});

test('a custom executor is revocable with its first task, and takes no ordinary one later', () => {
  const cluster = startOwner('sleep 1000', 1.5);
  const framework = new HttpFramework(cluster, 'batch', capable);
  const [offer] = framework.offers;
  const executor = { executor_id: { value: 'e' }, command: { value: 'sleep 1000' } };
  const member = { command: undefined, executor };
  framework.accept(framework.offers, launch(borrower('a', offer, 1, 64, member)));
  expect(listIdle(cluster)).toEqual([false, true]);
  framework.accept(framework.offers, launch(task('b', offer, member)));
  expect(framework.lastStatus('b')).toMatchObject({
    state: 'TASK_ERROR',
    message: expect.stringContaining('revocable'),
  });
  cluster.requestNats(`${CLUSTER}.role.set`, { role: 'batch', maximum: 'cpus=0.1' });
  framework.run(2_000);
  expect(framework.lastStatus('a')).toMatchObject({ state: 'TASK_LOST', ...preempted });
  expect(listIdle(cluster)).toEqual([false]);
});
