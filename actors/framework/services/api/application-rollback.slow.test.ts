/** `service.rollbackAll`, against a real master. */
import { beforeEach, expect, test } from 'vitest';
import { ServiceCluster } from '../testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster([{}]);
});

const define = (name: string, command: string, fields: object = {}) => ({
  name: `shop-${name}`,
  application: 'shop',
  command,
  resources: { cpus: 0.1, mem: 64, ports: 1 },
  update: { minReadySeconds: 1 },
  ...fields,
});
const db = (command: string) => define('db', command);
const api = (command: string, fields: object = {}) => define('api', command, fields);
const web = (command: string) => define('web', command, { dependsOn: ['shop-api'] });
const worker = (command: string) => define('worker', command);

function apply(services: object[], schedules: object = {}): void {
  world.call('service.applyAll', { services, schedules });
  world.run(60_000);
}

function rollBack() {
  const reply = world.call('service.rollbackAll', { application: 'shop' });
  world.run(20_000);
  return { ...reply, services: reply.services.map(({ name }) => name) };
}

const listSchedules = () =>
  world.call('cron.list').schedules.map(({ name, task }) => `${name} ${task.command}`);

test('takes back what the last apply has changed, and not what an earlier one has', () => {
  apply([db('db1'), api('api1'), web('web1')]);
  apply([db('db2'), api('api1'), web('web1')]);
  apply([db('db2'), api('api2'), web('web2')]);
  // Neither the same file again, nor a restart, nor a failover is another state.
  apply([db('db2'), api('api2'), web('web2')]);
  world.call('service.restart', { name: 'shop-db' });
  world.run(10_000);
  world.failOver();
  world.run(10_000);
  expect(rollBack().services).toEqual(['shop-api', 'shop-web']);
  expect(world.commands).toEqual(['api1', 'db2', 'web1']);
  expect(world.started.slice(-2).map(({ command }) => command)).toEqual(['api1', 'web1']);

  expect(rollBack()).toMatchObject({ services: [], stopped: [], schedules: [] });
  expect(world.commands).toEqual(['api1', 'db2', 'web1']);
});

test('after an apply that has failed in part, leaves alone what has rolled back by itself', () => {
  apply([api('api0'), worker('worker0')]);
  apply([api('api1'), worker('worker1')]);
  apply([api('crash'), worker('worker2')]);
  expect(world.commands).toEqual(['api1', 'worker2']);
  expect(rollBack().services).toEqual(['shop-worker']);
  expect(world.commands).toEqual(['api1', 'worker1']);
});

test('undoes a failed apply together with the one that has repaired it', () => {
  apply([api('api1'), worker('worker1')]);
  apply([api('crash'), worker('worker2')]);
  apply([api('api2'), worker('worker3')]);
  rollBack();
  expect(world.commands).toEqual(['api1', 'worker1']);
});

test('stops an added service, each time that it is added, and restores the schedules', () => {
  const report = { cron: '@daily', service: 'shop-api', command: 'report1' };
  apply([api('api1')], { 'shop-report': report, 'shop-old': report });
  for (let round = 0; round < 2; round++) {
    apply([api('api1'), worker('worker1')], {
      'shop-report': { ...report, command: 'report2' },
      'shop-new': { ...report, service: 'shop-worker' },
    });
    expect(rollBack()).toMatchObject({ services: [], stopped: ['shop-worker'] });
    expect(world.commands).toEqual(['api1']);
    expect(listSchedules()).toEqual(['shop-old report1', 'shop-report report1']);
  }
});

test('an unchanged schedule does not make the same file another state', () => {
  const schedules = { 'shop-report': { cron: '@daily', service: 'shop-api', argv: ['report'] } };
  apply([api('api1'), worker('worker1')], schedules);
  apply([api('api1'), worker('worker2')], schedules);
  apply([api('api1'), worker('worker2')], schedules);
  expect(rollBack()).toMatchObject({ services: ['shop-worker'], schedules: [] });
});

test("keeps today's secrets", () => {
  apply([api('api1', { secrets: { TOKEN: 'old' } }), worker('worker1')]);
  apply([api('api2', { secrets: { TOKEN: 'new' } }), worker('worker2')]);
  rollBack();
  const services = [api('api1', { secrets: { TOKEN: 'new' } }), worker('worker1')];
  const plans = world.call('service.planAll', { services }).services;
  expect(plans.map(({ action }) => action)).toEqual(['none', 'none']);
});

test('changes nothing if one service cannot go back', () => {
  apply([worker('worker1'), api('api1', { listen: 8080 })]);
  apply([worker('worker2'), api('api2', { listen: 8081 })]);
  world.deploy({ count: 1 });
  expect(rollBack).toThrow('PORT_IN_USE: services.shop-api: listen: port 8080 belongs to');
  world.run(20_000);
  expect(world.commands).toEqual(['api2', 'v1', 'worker2']);
});

test('refuses an application without an earlier state', () => {
  expect(rollBack).toThrow('NO_SERVICE: there is no service of the application shop');
  apply([api('api1'), worker('worker1')]);
  expect(rollBack).toThrow('NO_VERSION: no earlier state of the application shop');
  expect(world.commands).toEqual(['api1', 'worker1']);
});
