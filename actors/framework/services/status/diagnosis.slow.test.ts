/** One cause gives one alert, on a real master with one agent. */

import { beforeEach, expect, test } from 'vitest';
import { groupByCause } from '#protocol/cluster/problems.ts';
import { formatIncident, listIncidents } from '#protocol/services/service-alerts.ts';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

let world: ServiceCluster;
const db = {
  ...web,
  name: 'db',
  count: 1,
  listen: undefined,
  volumes: [{ name: 'data', sizeMiB: 10 }],
};
const api = { ...web, name: 'api', count: 1, listen: undefined, dependsOn: ['db'] };

beforeEach(() => {
  world = new ServiceCluster([{}]);
});

function applyStack(changes: object = {}, command = 'v1'): void {
  const services = [
    { ...db, ...changes },
    { ...api, command },
    { ...web, count: 1, command, dependsOn: ['api'] },
  ];
  expect(world.cluster.ask('service.applyAll', { services }).error).toBeUndefined();
  world.run(40_000);
}

const searchFailed = () =>
  world.call('task.search', { search: 'state:failed', withoutServices: true, limit: 1 });

/** Also checks that no task of a service would get an alert of its own. */
function listAlerts(): string[] {
  expect(world.call('cluster.overview').unschedulable).toEqual([]);
  expect(searchFailed().rows).toEqual([]);
  const incidents = listIncidents(
    world.call('service.list').services,
    world.cluster.world.clock.wallMs(),
  );
  return incidents.map(
    (one) => `${formatIncident(one)}: ${one.affected.map(({ name }) => name).sort()}`,
  );
}

test('a crash loop is never unschedulable, and its alert ends with the service', () => {
  world.apply({ count: 1, command: 'crash' });
  for (let second = 0; second < 40; second++) {
    world.run(1_000);
    expect(listAlerts().join()).not.toContain('scheduled');
  }
  expect(listAlerts()).toEqual(['service web is in a crash loop: ']);
  world.call('service.remove');
  expect(listAlerts()).toEqual([]);
  world.failOver();
  world.run(5_000);
  expect(listAlerts()).toEqual([]);
});

test('crashes do not hide an earlier failure of a batch task with the same name', () => {
  const taskId = world.cluster.submit({ name: 'web', command: 'crash' });
  world.apply({ command: 'crash' });
  world.run(10_000);
  expect(searchFailed()).toMatchObject({ found: 1, rows: [{ taskId }] });
  expect(searchFailed().counts.failed).toBeGreaterThan(3);
});

test.each([
  [{ command: 'crash' }, 'is in a crash loop'],
  [{ command: 'crash', restart: 'never' }, 'has failed'],
  [{ constraints: [{ attribute: 'rack', equals: 'none' }] }, 'cannot be scheduled'],
  [{ beforeDeploy: { command: 'crash' } }, 'is down'],
])('a dependency with %j has the only alert', (changes, text) => {
  applyStack(changes);
  expect(listAlerts()).toEqual([`service db ${text}: api,web`]);
});

test.each([
  { command: 'crash', readinessCheck: { tcp: {} } },
  { beforeDeploy: { command: 'crash' } },
])('so has its update to %j', (changes) => {
  applyStack();
  expect(listAlerts()).toEqual([]);
  applyStack(changes, 'v2');
  world.run(40_000);
  expect(listAlerts()).toEqual(['service db has a failed deployment: api,web']);
  expect(groupByCause(world.call('cluster.overview').problems)).toMatchObject([
    { code: 'DEPLOYMENT_FAILED', severity: 'warning', object: 'service/db' },
  ]);
});

test('a lost agent is the cause until it is gone, and then its volume is', () => {
  applyStack();
  world.agents[0]!.silent = true;
  for (const waitMs of [20_000, 120_000]) {
    world.run(waitMs);
    expect(listAlerts()).toEqual(['agent a1 is unavailable: api,db,web']);
  }
  world.call('cluster.gone', { agentId: 'a1', loseVolumes: true });
  world.addAgent();
  world.run(10_000);
  expect(listAlerts()).toEqual(['volume db-data-0 is lost or full: api,db,web']);
  expect(groupByCause(world.call('cluster.overview').problems)).toContainEqual(
    expect.objectContaining({
      code: 'VOLUME_LOST',
      object: 'volume/db-data-0',
      affected: expect.arrayContaining(['db', 'web']),
    }),
  );
});

test('an unhealthy agent is the cause of the instances that cannot restart there', () => {
  applyStack();
  world.agents[0]!.withdrawal = { fault: { scope: 'host', reason: 'no disk', sinceMs: 1 } };
  world.run(3_000);
  for (const process of world.running) world.crash(process);
  world.run(10_000);
  expect(listAlerts()).toEqual(['agent a1 is unavailable: api,db,web']);
});

test('a full volume is the cause of a crash loop', () => {
  applyStack({ command: 'crash' });
  world.agents[0]!.volumeUsageMiB = { [world.started[0]!.launch.volumes![0]!.id]: 11 };
  world.run(3_000);
  expect(listAlerts()).toEqual(['volume db-data-0 is lost or full: api,db,web']);
});

test('a Docker engine that has not started, or has stopped, gives one alert', () => {
  world = new ServiceCluster([]);
  const agent = world.addAgent({ docker: 'no' });
  const setEngine = (docker: string) => {
    agent.attributes.docker = docker;
    agent.register();
    world.run(20_000);
  };
  const alerts = [expect.stringMatching(/^agent \S+ has no running Docker engine: a,b$/)];
  for (const name of ['a', 'b']) world.call('service.apply', { name, image: 'app' });
  world.run(20_000);
  expect(listAlerts()).toEqual(alerts);
  setEngine('yes');
  expect(listAlerts()).toEqual([]);
  setEngine('no');
  for (const task of world.running) world.crash(task);
  world.run(20_000);
  expect(listAlerts()).toEqual(alerts);
});
