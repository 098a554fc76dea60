/**
 * Changes made through the Mesos operator API apply to frameworks and submitted tasks, and survive
 * a failover.
 */

import { expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import {
  failOver,
  HttpFramework,
  launch,
  NatsFramework,
  scalars,
  submit,
  task,
} from '../scheduler/frameworks.ts';
import {
  cpus,
  machines,
  reserved,
  schedule,
  startOperatorCluster,
  unavailability,
  volume,
} from './calls.ts';

test("a quota limit rescinds offers, and also caps the role's submitted tasks", () => {
  const { cluster, change, call, get, read } = startOperatorCluster();
  const web = new HttpFramework(cluster, 'web');
  const limit = (maximum: number) => ({ quota_configs: [{ role: 'web', limits: cpus(maximum) }] });
  change('UPDATE_QUOTA', limit(1));
  web.run();
  expect(web.received('RESCIND')).toHaveLength(1);
  web.accept(web.offers, launch(task('a', web.offers[0])));
  expect(call('UPDATE_QUOTA', limit(0.1)).text).toMatch(/already consuming 'cpus:0.5; mem:64'/);
  failOver(cluster);
  expect(get('/roles').roles).toMatchObject([
    { quota: { limit: { cpus: 1 }, consumed: { cpus: 0.5 } } },
  ]);
  expect(get('/weights')).toEqual([]);
  const state = submit(cluster, 1, { queue: 'web' });
  cluster.run(2_000);
  expect(state()).toBe('TASK_QUEUED');
  expect(cluster.request({ method: 'DELETE', path: '/master/quota/web' }).status).toBe(200);
  cluster.run(2_000);
  expect([state(), read('GET_QUOTA'), get('/weights')]).toEqual([
    'TASK_RUNNING',
    { status: {} },
    [],
  ]);
});

test('the quotas of one call are validated together and applied atomically', () => {
  const { cluster, change, call, get } = startOperatorCluster();
  const quotas = (a: number, b: number) => ({
    quota_configs: Object.entries({ a, b }).map(([role, one]) => ({ role, guarantees: cpus(one) })),
  });
  change('UPDATE_QUOTA', quotas(0.5, 1.5));
  change('UPDATE_QUOTA', quotas(1.5, 0.5));
  expect(call('UPDATE_QUOTA', quotas(1, 2)).text).toMatch(
    /'cpus:3' exceed cluster capacity 'cpus:2; /,
  );
  const body = { role: 'c', guarantee: scalars({ cpus: 1 }) };
  expect(cluster.request({ path: '/quota', body }).status).toBe(409);
  expect(get('/quota').configs).toEqual(quotas(1.5, 0.5).quota_configs);
  expect(cluster.request({ path: '/quota', body: { ...body, force: true } }).status).toBe(200);
});

test('a volume is created from offered resources, can be resized, and cannot be destroyed while in use', () => {
  const { cluster, change, call, get, agent_id } = startOperatorCluster();
  const web = new HttpFramework(cluster, 'web');
  const [source, resources] = [reserved({ disk: 100 }, 'other'), reserved({ disk: 100 })];
  const body = `slaveId=${agent_id.value}&resources=${JSON.stringify(source)}`;
  expect(cluster.request({ path: '/reserve', body }).status).toBe(202);
  change('RESERVE_RESOURCES', { agent_id, source, resources });
  change('CREATE_VOLUMES', { agent_id, volumes: [volume(10)] });
  change('GROW_VOLUME', { agent_id, volume: volume(10), addition: reserved({ disk: 30 })[0] });
  change('SHRINK_VOLUME', { agent_id, volume: volume(40), subtract: { value: 15 } });
  failOver(cluster, web);
  expect(cluster.requestNats('mz.volume.list', {}).volumes).toMatchObject([{ sizeMiB: 25 }]);
  const volumes = [volume(25)];
  cluster.agents[0]!.process.pause();
  web.accept(
    web.offers,
    launch(task('a', { agent_id }, { resources: [...volumes, ...scalars({ cpus: 1 })] })),
  );
  expect(call('DESTROY_VOLUMES', { agent_id, volumes }).text).toMatch(/in use/);
  expect(
    call('RESERVE_RESOURCES', { agent_id, resources: reserved({ mem: 1, cpus: 2 }) }).status,
  ).toBe(409);
  cluster.agents[0]!.process.resume();
  change('DRAIN_AGENT', { agent_id });
  web.run();
  change('DESTROY_VOLUMES', { agent_id, volumes });
  change('UNRESERVE_RESOURCES', { agent_id, resources });
  expect(get('/slaves').slaves[0].reserved_resources).toEqual({});
});

test('a machine that is down for maintenance loses its tasks, and cannot register until it is up', () => {
  const { cluster, change, call, get, agent_id } = startOperatorCluster();
  const web = new HttpFramework(cluster, 'web');
  web.accept(web.offers, launch(task('a', { agent_id })));
  expect(call('START_MAINTENANCE', { machines }).text).toMatch(
    /not part of a maintenance schedule/,
  );
  change('UPDATE_MAINTENANCE_SCHEDULE', { schedule });
  web.run(2_000);
  expect(web.offers).toMatchObject([{ unavailability }]);
  const [{ id }] = web.received('INVERSE_OFFERS')[0].inverse_offers;
  web.call('DECLINE_INVERSE_OFFERS', { inverse_offer_ids: [id] });
  expect(get('/maintenance/status').draining_machines).toMatchObject([
    { statuses: [{ status: 'DECLINE' }] },
  ]);
  change('START_MAINTENANCE', { machines });
  failOver(cluster, web);
  expect([web.lastStatus('a').state, cluster.agents[0]!.hostProcesses.running()]).toEqual([
    'TASK_LOST',
    [],
  ]);
  expect([get('/slaves').slaves, get('/maintenance/status')]).toEqual([
    [],
    { down_machines: machines },
  ]);
  expect(call('UPDATE_MAINTENANCE_SCHEDULE', { schedule: {} }).status).toBe(400);
  expect(cluster.request({ path: '/machine/up', body: machines }).status).toBe(200);
  web.run(2_000);
  expect([web.offers.length, get('/maintenance/schedule')]).toEqual([1, {}]);
});

test('a drain caps the grace period, and the next leader marks the agent as gone', () => {
  const { cluster, change, read, agent_id } = startOperatorCluster();
  const web = new HttpFramework(cluster, 'web');
  const command = { value: "trap '' TERM; sleep 1000" };
  const kill_policy = { grace_period: { nanoseconds: 900e9 } };
  web.accept(web.offers, launch(task('a', { agent_id }, { command, kill_policy })));
  change('DRAIN_AGENT', { agent_id, max_grace_period: { seconds: 20 }, mark_gone: true });
  failOver(cluster, web);
  expect(read('GET_AGENTS').agents).toMatchObject([{ drain_info: { state: 'DRAINING' } }]);
  web.run(10_000);
  expect(web.lastStatus('a')).toMatchObject({
    state: 'TASK_KILLED',
    reason: 'REASON_AGENT_DRAINING',
  });
  expect(cluster.requestNats('mz.cluster.agents', {}).agents).toMatchObject([{ state: 'gone' }]);
});

test('operators can tear down a NATS framework, but not the built-in one', () => {
  const { cluster, get, agent_id } = startOperatorCluster();
  const web = new NatsFramework(cluster, 'web');
  web.accept(web.offers, launch(task('a', { agent_id })));
  const tearDown = (id: string) =>
    cluster.request({ path: '/teardown', body: `frameworkId=${id}` }).status;
  expect(['web', 'web', 'tasks'].map(tearDown)).toEqual([200, 400, 400]);
  cluster.run(5_000);
  expect(cluster.agents[0]!.hostProcesses.running()).toEqual([]);
  expect(get('/frameworks').completed_frameworks).toMatchObject([
    { id: 'web', tasks: [], completed_tasks: [{ state: 'TASK_KILLED' }] },
  ]);
});

test('the reservation limit also applies to operators, and creating a volume does not evade it', () => {
  const { change, call, agent_id } = startOperatorCluster();
  const reserve = (role: string) =>
    call('RESERVE_RESOURCES', { agent_id, resources: reserved({ disk: 1 }, role) }).text;
  expect(reserve('web')).toBe('');
  change('CREATE_VOLUMES', { agent_id, volumes: [volume(1)] });
  for (let count = 1; count < limits.reservationsPerAgent; count++)
    expect(reserve(`role-${count}`)).toBe('');
  expect(reserve('one-more')).toMatch(/at most \d+ different reservations/);
  change('DESTROY_VOLUMES', { agent_id, volumes: [volume(1)] });
});
