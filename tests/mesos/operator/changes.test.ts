/** What operators change through Mesos' door holds for frameworks and submitted tasks, and under the next leader. */

import { expect, test } from 'vitest';
import { limits } from '../../../protocol/core/limits.ts';
import {
  failOver,
  HttpFramework,
  launch,
  NatsFramework,
  scalars,
  submit,
  task,
} from '../scheduler/frameworks.ts';
import { cpus, machines, operated, reserved, schedule, unavailability, volume } from './calls.ts';

test('a limit takes offers back, and is the maximum of the role for submitted tasks too', () => {
  const { cluster, change, call, get, read } = operated();
  const web = new HttpFramework(cluster, 'web');
  const limit = (most: number) => ({ quota_configs: [{ role: 'web', limits: cpus(most) }] });
  change('UPDATE_QUOTA', limit(1));
  web.run();
  expect(web.heard('RESCIND')).toHaveLength(1);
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
  expect(cluster.ask({ method: 'DELETE', path: '/master/quota/web' }).status).toBe(200);
  cluster.run(2_000);
  expect([state(), read('GET_QUOTA'), get('/weights')]).toEqual([
    'TASK_RUNNING',
    { status: {} },
    [],
  ]);
});

test('the quotas of one call are judged together, and set all or not at all', () => {
  const { cluster, change, call, get } = operated();
  const of = (a: number, b: number) => ({
    quota_configs: Object.entries({ a, b }).map(([role, one]) => ({ role, guarantees: cpus(one) })),
  });
  change('UPDATE_QUOTA', of(0.5, 1.5));
  change('UPDATE_QUOTA', of(1.5, 0.5));
  expect(call('UPDATE_QUOTA', of(1, 2)).text).toMatch(/'cpus:3' exceed cluster capacity 'cpus:2; /);
  const body = { role: 'c', guarantee: scalars({ cpus: 1 }) };
  expect(cluster.ask({ path: '/quota', body }).status).toBe(409);
  expect(get('/quota').configs).toEqual(of(1.5, 0.5).quota_configs);
  expect(cluster.ask({ path: '/quota', body: { ...body, force: true } }).status).toBe(200);
});

test('a volume is made of what is on offer, changes its size, and stays while a task has it', () => {
  const { cluster, change, call, get, agent_id } = operated();
  const web = new HttpFramework(cluster, 'web');
  const [source, resources] = [reserved({ disk: 100 }, 'other'), reserved({ disk: 100 })];
  const body = `slaveId=${agent_id.value}&resources=${JSON.stringify(source)}`;
  expect(cluster.ask({ path: '/reserve', body }).status).toBe(202);
  change('RESERVE_RESOURCES', { agent_id, source, resources });
  change('CREATE_VOLUMES', { agent_id, volumes: [volume(10)] });
  change('GROW_VOLUME', { agent_id, volume: volume(10), addition: reserved({ disk: 30 })[0] });
  change('SHRINK_VOLUME', { agent_id, volume: volume(40), subtract: { value: 15 } });
  failOver(cluster, web);
  expect(cluster.askNats('mz.volume.list', {}).volumes).toMatchObject([{ sizeMiB: 25 }]);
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

test('a machine that is down loses its tasks and stays out until it is up', () => {
  const { cluster, change, call, get, agent_id } = operated();
  const web = new HttpFramework(cluster, 'web');
  web.accept(web.offers, launch(task('a', { agent_id })));
  expect(call('START_MAINTENANCE', { machines }).text).toMatch(
    /not part of a maintenance schedule/,
  );
  change('UPDATE_MAINTENANCE_SCHEDULE', { schedule });
  web.run(2_000);
  expect(web.offers).toMatchObject([{ unavailability }]);
  const [{ id }] = web.heard('INVERSE_OFFERS')[0].inverse_offers;
  web.call('DECLINE_INVERSE_OFFERS', { inverse_offer_ids: [id] });
  expect(get('/maintenance/status').draining_machines).toMatchObject([
    { statuses: [{ status: 'DECLINE' }] },
  ]);
  change('START_MAINTENANCE', { machines });
  failOver(cluster, web);
  expect([web.last('a').state, cluster.agents[0]!.machine.running()]).toEqual(['TASK_LOST', []]);
  expect([get('/slaves').slaves, get('/maintenance/status')]).toEqual([
    [],
    { down_machines: machines },
  ]);
  expect(call('UPDATE_MAINTENANCE_SCHEDULE', { schedule: {} }).status).toBe(400);
  expect(cluster.ask({ path: '/machine/up', body: machines }).status).toBe(200);
  web.run(2_000);
  expect([web.offers.length, get('/maintenance/schedule')]).toEqual([1, {}]);
});

test('a drain bounds the grace period, and the next leader marks the agent as gone', () => {
  const { cluster, change, read, agent_id } = operated();
  const web = new HttpFramework(cluster, 'web');
  const command = { value: "trap '' TERM; sleep 1000" };
  const kill_policy = { grace_period: { nanoseconds: 900e9 } };
  web.accept(web.offers, launch(task('a', { agent_id }, { command, kill_policy })));
  change('DRAIN_AGENT', { agent_id, max_grace_period: { seconds: 20 }, mark_gone: true });
  failOver(cluster, web);
  expect(read('GET_AGENTS').agents).toMatchObject([{ drain_info: { state: 'DRAINING' } }]);
  web.run(10_000);
  expect(web.last('a')).toMatchObject({ state: 'TASK_KILLED', reason: 'REASON_AGENT_DRAINING' });
  expect(cluster.askNats('mz.cluster.agents', {}).agents).toMatchObject([{ state: 'gone' }]);
});

test("a framework of either door can be torn down, the cluster's own cannot", () => {
  const { cluster, get, agent_id } = operated();
  const web = new NatsFramework(cluster, 'web');
  web.accept(web.offers, launch(task('a', { agent_id })));
  const tearDown = (id: string) =>
    cluster.ask({ path: '/teardown', body: `frameworkId=${id}` }).status;
  expect(['web', 'web', 'tasks'].map(tearDown)).toEqual([200, 400, 400]);
  cluster.run(5_000);
  expect(cluster.agents[0]!.machine.running()).toEqual([]);
  expect(get('/frameworks').completed_frameworks).toMatchObject([
    { id: 'web', tasks: [], completed_tasks: [{ state: 'TASK_KILLED' }] },
  ]);
});

test('operators reserve within the bounds of frameworks, and a volume makes no room', () => {
  const { change, call, agent_id } = operated();
  const reserve = (role: string) =>
    call('RESERVE_RESOURCES', { agent_id, resources: reserved({ disk: 1 }, role) }).text;
  expect(reserve('web')).toBe('');
  change('CREATE_VOLUMES', { agent_id, volumes: [volume(1)] });
  for (let count = 1; count < limits.reservationsPerAgent; count++)
    expect(reserve(`role-${count}`)).toBe('');
  expect(reserve('one-more')).toMatch(/at most \d+ different reservations/);
  change('DESTROY_VOLUMES', { agent_id, volumes: [volume(1)] });
});
