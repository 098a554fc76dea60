/** Several services, their dependencies and `beforeDeploy`, against a real master. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

const db = { ...web, name: 'db', count: 1, command: 'db', listen: 5432 };
const app = { ...web, count: 1, dependsOn: ['db'] };
const beforeDeploy = { command: 'migrate' };
let c: ServiceCluster;
beforeEach(() => {
  c = new ServiceCluster();
});

const applyAll = (...services: ServiceInput[]) => c.cluster.ask('service.applyAll', { services });
const find = (command: string) => c.running.find((one) => one.command === command)!;
const countMigrations = () => c.started.filter(({ command }) => command === 'migrate').length;

function finishMigration(): void {
  const { agent, launch } = find('migrate');
  agent.status(launch.attemptId, 'TASK_FINISHED', { exitCode: 0 });
  c.run(1_500);
}

describe('an application', () => {
  test.each<[Partial<ServiceInput>, string, RegExp]>([
    [{ listen: 5432 }, 'PORT_IN_USE', /^services.web: listen: the service db/],
    [{ listen: 4222 }, 'PORT_IN_USE', /^services.web: listen: .*own servers/],
    [{ config: [{ key: 'a', env: 'A' }] }, 'NO_CONFIG_KEY', /^services.web: /],
    [{ dependsOn: ['db', 'cache'] }, 'NO_SERVICE', /^services.web: dependsOn.1: /],
    [{ dependsOn: ['web'] }, 'DEPENDENCY_CYCLE', /web → web/],
    [{ interpolate: true, command: '${{ config.a }}' }, 'NO_CONFIG_KEY', /^services.web: /],
    [{ interpolate: true, command: '${{ service.db.x.port }}' }, 'BAD_REQUEST', /no port x/],
  ])('is refused whole if its last service has %j', (change, code, message) => {
    const { error } = applyAll(db, { ...app, ...change });
    expect(error).toMatchObject({ code, message: expect.stringMatching(message) });
    expect(c.call('service.list').services).toEqual([]);
  });

  test('is planned with the sum of its services', () => {
    const resources = { cpus: 2, mem: 1, ports: 1 };
    const services = [app, db].map((one) => ({ ...one, count: 4, resources }));
    expect(c.cluster.ask('service.planAll', { services }).services).toMatchObject([
      { name: 'db', fits: true, errors: [] },
      { name: 'web', fits: false, errors: [], capacity: expect.stringMatching(/together/) },
    ]);
  });

  test('is deployed in the order of its dependencies, also across a failover', () => {
    applyAll(app, db);
    expect(c.finish().state).toBe('succeeded');
    applyAll({ ...app, command: 'v2' }, { ...db, command: 'db2', update: { minReadySeconds: 30 } });
    c.run(5_000);
    c.failOver();
    c.run(5_000);
    expect(c.status.waitingFor).toBe('it waits for the deployment of db');
    expect(c.finish().state).toBe('succeeded');
    expect(c.started.map(({ command }) => command)).toEqual(['db', 'v1', 'db2', 'v2']);
    expect(() => c.apply({ ...db, dependsOn: ['web'] })).toThrow(/db → web → db/);
  });

  test('keeps the old version of a dependent if the new dependency fails', () => {
    applyAll(db, app);
    c.finish();
    applyAll({ ...db, command: 'crash' }, { ...app, command: 'v2' });
    expect(c.finish()).toMatchObject({
      state: 'rolledBack',
      message: expect.stringMatching(/dependency db/),
    });
    expect(c.started.map(({ command }) => command)).not.toContain('v2');
  });

  test('stops a dependency last, and keeps it in discovery until then', () => {
    applyAll(db, { ...app, shutdown: { delaySeconds: 10 } });
    c.finish();
    for (const name of ['web', 'db']) c.call('service.remove', { name });
    c.run(5_000);
    expect(c.commands).toEqual(['db', 'v1']);
    expect(c.agents[0]!.catalog.get('db')).toMatchObject({ listeners: [{}], endpoints: [{}] });
    c.run(15_000);
    expect(c.call('service.list').services).toEqual([]);
  });

  test('replaces the instances that refer to a changed listen port', () => {
    const client = { ...app, interpolate: true, env: { DB: '${{ service.db.address }}' } };
    applyAll(db, client);
    c.finish();
    const before = find('v1');
    const listPorts = () => c.agents[0]!.catalog.get('db')!.listeners.map(({ port }) => port);
    c.apply({ ...db, listen: 5433 });
    c.run(1_500);
    expect(c.call('service.status', { name: 'db' }).deployment.state).toBe('succeeded');
    expect(listPorts()).toEqual([5433, 5432]);
    expect(c.finish()).toMatchObject({ number: 2, version: 1, state: 'succeeded' });
    expect(c.running).not.toContain(before);
    c.run(1_500);
    expect(listPorts()).toEqual([5433]);
    c.apply({ ...db, listen: undefined });
    c.run(5_000);
    expect(c.status).toMatchObject({ ready: 1, warnings: [expect.stringMatching(/service.db/)] });
  });

  test('rolls out a configuration key that a reference names', () => {
    c.call('config.set', { key: 'a', value: '1' });
    c.deploy({ count: 1, interpolate: true, env: { A: '${{ config.a }}' } });
    c.call('config.set', { key: 'a', value: '2' });
    expect(c.finish()).toMatchObject({ cause: 'config', version: 2, state: 'succeeded' });
  });
});

test('a one-off command runs with the last good version, and takes its arguments literally', () => {
  c.deploy({ count: 1, interpolate: true, env: { A: 'old' } });
  c.apply({ count: 1, command: 'never-ready', env: { A: 'new' } });
  c.call('service.run', { argv: ['echo', '${{ index }}'] });
  c.run(1_000);
  expect(find('echo').launch.info.command).toMatchObject({
    arguments: ['echo', '$${{ index }}'],
    environment: { variables: expect.arrayContaining([{ name: 'A', value: 'old' }]) },
  });
});

describe('dependsOn', () => {
  test('holds back a restart, but stops no running instance', () => {
    applyAll(db, { ...app, count: 2 });
    c.finish();
    c.setReady(find('db'), false);
    c.run(500);
    c.crash(find('v1'));
    c.run(10_000);
    expect(c.commands).toEqual(['db', 'v1']);
    expect(JSON.stringify(c.status.instances)).toMatch(/waits for the service db, which has no/);
    c.setReady(find('db'), true);
    c.run(3_000);
    expect(c.commands).toEqual(['db', 'v1', 'v1']);
  });

  test('holds back a task that was queued while the dependency was ready', () => {
    c.apply(db);
    c.apply({ ...app, constraints: [{ attribute: 'zone', equals: 'b' }] });
    c.run(5_000);
    c.setReady(find('db'), false);
    c.run(1_500);
    c.addAgent({ zone: 'b' });
    c.run(5_000);
    expect(c.commands).toEqual(['db']);
    c.setReady(find('db'), true);
    expect(c.finish().state).toBe('succeeded');
    expect(c.status.instances).toMatchObject([{ restarts: 0 }]);
  });

  test('does not trust a readiness that was stored before a reboot', () => {
    applyAll(db, app);
    c.finish();
    const [dependency, dependent] = [find('db'), find('v1')];
    // The agent registers again before it has noticed that the dependency's process is gone.
    dependency.agent.restart();
    c.run(200);
    c.crash(dependent);
    c.run(1_600);
    c.crash(dependency);
    c.run(20_000);
    expect(c.started.map(({ command }) => command)).toEqual(['db', 'v1', 'db', 'v1']);
  });

  test("pauses the deadline during the dependency's deployment, and only then", () => {
    c.apply({ ...db, command: 'never-ready', update: { deadlineSeconds: 30 } });
    c.apply({ ...app, update: { deadlineSeconds: 10 } });
    c.run(35_000);
    expect(c.status.deployment.state).toBe('rolling');
    expect(c.finish()).toMatchObject({
      state: 'failed',
      failure: { message: expect.stringMatching(/waits for/) },
    });
  });
});

describe('beforeDeploy', () => {
  test('runs once for a version, across a failover, and not for scale, restart or rollback', () => {
    c.apply({ beforeDeploy, update: { deadlineSeconds: 5 } });
    c.run(2_000);
    c.failOver();
    c.run(10_000);
    expect(c.commands).toEqual(['migrate']);
    finishMigration();
    expect(c.finish().state).toBe('succeeded');
    c.apply({ beforeDeploy, command: 'v2' });
    c.run(5_000);
    expect(c.commands).toEqual(['migrate', 'v1', 'v1', 'v1']);
    finishMigration();
    c.finish();
    for (const name of ['service.scale', 'service.restart', 'service.rollback'] as const) {
      c.call(name, name === 'service.scale' ? { count: 1 } : {});
      expect(c.finish().state).toBe('succeeded');
    }
    expect([countMigrations(), c.commands]).toEqual([2, ['v1']]);
  });

  test('fails the deployment, and the old version keeps serving', () => {
    c.deploy();
    c.apply({ command: 'v2', beforeDeploy: { command: 'crash' } });
    expect(c.finish()).toMatchObject({
      state: 'rolledBack',
      message: 'beforeDeploy failed: exit code 3',
      failure: { isBeforeDeploy: true, taskId: expect.any(String) },
    });
    expect(c.started.map(({ command }) => command)).toEqual(['v1', 'v1', 'v1', 'crash']);
  });

  test('lets no instance of a first version start until it has succeeded', () => {
    c.apply({ beforeDeploy: { command: 'crash' } });
    for (const name of ['service.restart', 'service.scale', 'service.status'] as const) {
      expect(c.finish().state).toBe('failed');
      c.call(name, name === 'service.scale' ? { count: 1 } : {});
    }
    c.run(5_000);
    expect(c.started.map(({ command }) => command)).toEqual(['crash', 'crash', 'crash']);
  });

  test('of a superseded deployment finishes before the next one starts; a stop kills it', () => {
    c.apply({ beforeDeploy });
    c.run(2_000);
    c.apply({ beforeDeploy, command: 'v2' });
    c.run(5_000);
    expect([countMigrations(), c.commands]).toEqual([1, ['migrate']]);
    finishMigration();
    expect([countMigrations(), c.commands]).toEqual([2, ['migrate']]);
    c.call('service.remove');
    c.run(5_000);
    expect([c.commands, c.call('service.list').services]).toEqual([[], []]);
  });

  test('precedes the canaries', () => {
    c.deploy();
    c.apply({ beforeDeploy, command: 'v2', update: { canary: 1 } });
    c.run(2_000);
    finishMigration();
    c.run(3_000);
    expect(c.status.deployment.state).toBe('awaitingPromotion');
  });
});
