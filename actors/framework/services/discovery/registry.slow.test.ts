/** The registry against three real coords, in virtual time. */
import { describe, expect, test } from 'vitest';
import type { CoordClient } from '#actors/client/contract.ts';
import { discover, Registration } from '#actors/client/recipes/services.ts';
import { recipeWorld } from '#actors/client/recipes/testing/recipe-world.ts';
import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import { LeadershipScope } from '#actors/client/system/leadership-scope.ts';
import { systemAcl } from '#actors/client/system-acl.ts';
import { SYSTEM_DIGEST } from '#actors/coord/testing/cluster.ts';
import { connectAs, LOCAL_SECRET } from '#actors/coord/testing/logins.ts';
import { ServiceRegistry } from './registry.ts';
import { getServersPath } from './traefik.ts';

const digest = SYSTEM_DIGEST;
const foreignAcl = [{ permissions: 31, scheme: 'digest', id: 'ann:hash' }];
const SERVERS = getServersPath('web');

const entry = (name: string, ...ports: number[]) => ({
  name,
  listeners: [],
  endpoints: ports.map((port) => ({
    id: `t${port}`,
    index: 0,
    version: 1,
    address: 'h',
    ports: [port],
  })),
  countsRequests: false,
});

function setUp() {
  const world = recipeWorld();
  let leaders = 0;
  const lead = (guards: WriteGroup = []) => {
    const program = world.open(`leader-${++leaders}`, { digest });
    const traffic = { names: [] as string[], inFlight: 0, inFlightMax: 0 };
    const request: CoordClient['request'] = (name, body, done) => {
      traffic.names.push(name);
      traffic.inFlightMax = Math.max(traffic.inFlightMax, ++traffic.inFlight);
      program.client.request(name, body, (result) => {
        traffic.inFlight -= 1;
        done(result);
      });
    };
    const scope = new LeadershipScope(program.ports, { request } as CoordClient);
    const registry = new ServiceRegistry({
      ...scope.ports,
      client: scope.client,
      acl: systemAcl(digest),
      afterSend: (writer) => scope.ports.clock.after(0, () => writer(guards)),
      onWritten: () => undefined,
    });
    const settle = (name = 'web') =>
      world.cluster.until(`${name} is written`, () => registry.isWritten(name), 20_000);
    return { registry, traffic, settle, program, scope };
  };
  const readSlot = (slot: string) =>
    ['url', 'weight'].map((field) => world.read(`${SERVERS}/${slot}/${field}`).data).join(' ');
  return { ...world, ...lead(), lead, listSlots: () => world.children(SERVERS).map(readSlot) };
}

describe('instances', () => {
  test('cause no requests while there are none, or nothing changes', () => {
    const { cluster, registry, traffic, settle } = setUp();
    cluster.run(1000);
    expect(traffic.names).toEqual([]);
    registry.publish(entry('web', 1), {});
    settle();
    traffic.names = [];
    registry.publish(entry('web', 1), {});
    registry.withdraw('other');
    expect([registry.isWritten('web'), registry.isWritten('other')]).toEqual([true, true]);
    cluster.run(1000);
    expect(traffic.names).toEqual([]);
  });

  test('of many services are written and removed together', () => {
    const { cluster, registry, traffic, children } = setUp();
    const names = Array.from({ length: 20 }, (_, index) => `s${index}`);
    const settleAll = () =>
      cluster.until('all are written', () => names.every((name) => registry.isWritten(name)));
    for (const name of names) registry.publish(entry(name, 1), {});
    settleAll();
    expect(names.map((name) => children(`/services/${name}`))).toEqual(names.map(() => ['t1']));
    expect(children('/traefik/http/routers')).toHaveLength(20);
    for (const name of names) registry.withdraw(name);
    settleAll();
    expect([children('/services'), children('/traefik/http')]).toEqual([[], ['middlewares']]);
    expect(traffic.names.filter((name) => name === 'multi').length).toBeLessThan(12);
  });

  test('that share a failed write with a blocked service are written, and only that is reported', () => {
    const { cluster, registry, settle, write, children, open } = setUp();
    registry.publish(entry('first'), undefined);
    settle('first');
    write('create', { path: '/services/web', acl: foreignAcl, data: 'own' });
    open('other').client.request('create', { path: '/services/db' }, () => undefined);
    cluster.run(200);
    const names = ['api', 'web', 'db', 'last'];
    for (const name of names) registry.publish(entry(name, 1), undefined);
    for (const name of names) settle(name);
    expect(names.filter((name) => registry.listErrors(name).length > 0)).toEqual(['web']);
    for (const name of ['api', 'db', 'last']) expect(children(`/services/${name}`)).toEqual(['t1']);
  });

  test('are found by the recipe, and cannot be changed by clients', () => {
    const { cluster, registry, open, write } = setUp();
    // As Curator's cache does when it starts before the service.
    for (const path of ['/services', '/services/web']) write('create', { path, container: true });
    const found: unknown[] = [];
    discover(open('reader').client, 'web', (instances) => found.push(...instances));
    registry.publish(entry('web', 1), undefined);
    cluster.until('it is found', () => found.length > 0);
    expect(found).toMatchObject([{ id: 't1', hostname: 'h', ports: [1] }]);
    const refused = { error: { code: 'NO_AUTH' } };
    expect(write('create', { path: '/services/web/injected' })).toMatchObject(refused);
    expect(write('set', { path: '/services/web/t1', data: '' })).toMatchObject(refused);
    expect(write('delete', { path: '/services/web/t1' })).toMatchObject(refused);
    expect(write('create', { path: '/services/own' }).error).toBeUndefined();
  });

  test('are listed from the request that creates them to the reply that removes them', () => {
    const { cluster, registry, traffic, settle, children } = setUp();
    registry.publish(entry('web', 1), undefined);
    cluster.until('it is being written', () => traffic.names.includes('multi'));
    registry.publish(entry('web'), undefined);
    expect(registry.isListed('web', 't1')).toBe(true);
    settle();
    expect([registry.isListed('web', 't1'), children('/services/web')]).toEqual([false, []]);
  });

  test('are neither added nor removed unless the state that says so is committed', () => {
    const { registry, settle, lead, children } = setUp();
    registry.publish(entry('web', 1), undefined);
    settle();
    const rejected = lead([{ op: 'check', path: '/services', version: 7 }]);
    rejected.registry.publish(entry('web', 2), undefined);
    rejected.settle();
    expect(children('/services/web')).toEqual(['t1']);
  });

  test('are written after an operator has deleted their parents, and a coord has died', () => {
    const { cluster, registry, settle, children, program } = setUp();
    registry.publish(entry('web'), undefined);
    settle();
    for (const path of ['/services/web', '/services'])
      expect(connectAs(cluster, LOCAL_SECRET)('delete', { path }).error).toBeUndefined();
    program.owner().process.crash('process');
    registry.publish(entry('web', 1), undefined);
    settle();
    expect([children('/services/web'), registry.listErrors('web')]).toEqual([['t1'], []]);
  });

  test.each([
    ['has an ACL', { acl: foreignAcl }],
    ['is ephemeral', { ephemeral: true }],
  ])("are written although a client's znode is in the way, and %s", (_, options) => {
    const { cluster, registry, settle, write, children, open } = setUp();
    write('create', { path: '/services' });
    const { client } = open('other');
    client.request('create', { path: '/services/web', ...options }, () => undefined);
    client.request('acl.set', { path: '/services', acl: foreignAcl }, () => undefined);
    cluster.run(200);
    registry.publish(entry('web', 1), undefined);
    settle();
    expect([children('/services/web'), registry.listErrors('web')]).toEqual([['t1'], []]);
  });

  test("that an ephemeral znode with a client's data blocks delay nothing, and are written later", () => {
    const { cluster, registry, settle, write, children, open } = setUp();
    write('create', { path: '/services' });
    const request = { path: '/services/web', ephemeral: true, data: 'own' };
    open('other').client.request('create', request, () => undefined);
    cluster.run(200);
    registry.publish(entry('web', 1), undefined);
    registry.publish(entry('api', 2), undefined);
    settle();
    settle('api');
    expect(registry.listErrors('web').join()).toContain('cannot write /services/web (NO_CHILDREN');
    expect(children('/services/api')).toEqual(['t2']);
    write('delete', { path: '/services/web' });
    cluster.until('it is retried', () => registry.listErrors('web').length === 0, 40_000);
    expect(children('/services/web')).toEqual(['t1']);
  });
});

test("an existing /traefik becomes the cluster's, and its other routers are reported and kept", () => {
  const { cluster, registry, settle, write, read, children } = setUp();
  const operator = connectAs(cluster, LOCAL_SECRET);
  const routers = '/traefik/http/routers';
  for (const path of ['/traefik', '/traefik/http', routers, `${routers}/other`, `${routers}/web`])
    operator('create', { path });
  operator('create', { path: `${routers}/web/rule`, data: 'Host(`other`)', acl: foreignAcl });
  registry.publish(entry('web', 1), { rule: 'Host(`web`)' });
  settle();
  expect([read(`${routers}/web/rule`).data, children(routers)]).toEqual([
    'Host(`web`)',
    ['other', 'web'],
  ]);
  expect(registry.listErrors('web').join()).toContain(`${routers}/other belongs to another client`);
  expect(write('create', { path: `${routers}/other/rule` })).toMatchObject({
    error: { code: 'NO_AUTH' },
  });
  operator('delete', { path: `${routers}/other` });
  cluster.until('the warning ends', () => registry.listErrors('web').length === 0, 40_000);
});

test('a configuration key whose znode a client has taken is reported until that is deleted', () => {
  const { cluster, lead, write } = setUp();
  write('create', { path: '/config' });
  write('create', { path: '/config/colour', data: 'red' });
  const { registry } = lead();
  registry.publishConfig('colour', 'blue');
  cluster.until('the warning begins', () => registry.listConfigErrors().length > 0);
  expect(registry.listConfigErrors().join()).toContain('/config/colour belongs to another client');
  write('delete', { path: '/config/colour' });
  cluster.until('the warning ends', () => registry.listConfigErrors().length === 0, 40_000);
});

describe('a new leader', () => {
  test('rewrites nothing, and bounds its requests', () => {
    const { cluster, lead, children } = setUp();
    const ports = Array.from({ length: 170 }, (_, at) => at + 1);
    const [, second] = [lead(), lead()].map(({ registry, traffic, settle, scope }) => {
      registry.publish(entry('web', ...ports.reverse()), { entryPoints: ['a', 'b'] });
      for (let key = 0; key < 20; key++) registry.publishConfig(`a/${key}`, 'é'.repeat(32_000));
      registry.removeStale();
      settle();
      cluster.run(1000);
      scope.end();
      return traffic;
    });
    expect([children(SERVERS).length, children('/config/a').length]).toEqual([170, 20]);
    expect(second!.names).not.toContain('multi');
    expect(second!.inFlightMax).toBeLessThanOrEqual(48);
  });

  test("reads only a part of the clients' znodes, and all that it publishes", () => {
    const { cluster, registry, scope, lead, open, write, read } = setUp();
    for (const path of ['/config', '/config/topics']) write('create', { path });
    for (const key of ['a', 'topics/a']) registry.publishConfig(key, 'old');
    cluster.run(1000);
    scope.end();
    const { client } = open('other');
    for (const parent of ['/config', '/config/topics'])
      for (let batch = 0; batch < 40; batch++) {
        const paths = Array.from({ length: 500 }, (_, at) => `${parent}/b${batch}-${at}`);
        let isCreated = false;
        const operations = paths.map((path) => ({ op: 'create' as const, path }));
        client.request('multi', { operations }, ({ ok }) => {
          isCreated = ok;
        });
        cluster.until('the znodes exist', () => isCreated);
      }
    const next = lead();
    const keys = ['a', 'topics/a', 'z'];
    for (const key of keys) next.registry.publishConfig(key, 'new');
    cluster.until('all is written', () => read('/config/z').data === 'new', 60_000);
    expect(keys.map((key) => read(`/config/${key}`).data)).toEqual(['new', 'new', 'new']);
    expect(next.traffic.names.length).toBeLessThan(11_000);
  });

  test('deletes leftovers, and no znode of a client', () => {
    const { cluster, registry, scope, lead, open, write, children } = setUp();
    new Registration(open('other'), 'old', { id: 'own' });
    cluster.run(500);
    registry.publish(entry('web', 1, 2), undefined);
    registry.publish(entry('old', 3), {});
    registry.publishConfig('old/key', 'value');
    cluster.run(500);
    expect(children('/services/old')).toEqual(['own', 't3']);
    expect(registry.listErrors('old').join()).toContain(
      '/services/old/own belongs to another client',
    );
    expect(write('create', { path: '/services/old/more' })).toMatchObject({
      error: { code: 'NO_AUTH' },
    });
    scope.end();
    write('create', { path: '/config/open' });
    write('create', { path: '/config/private', acl: foreignAcl });
    const next = lead().registry;
    next.publish(entry('web', 1), undefined);
    next.removeStale();
    expect(next.isListed('web', 't2')).toBe(true);
    cluster.run(2000);
    expect(['/services/web', '/services/old', '/config', '/traefik/http'].map(children)).toEqual([
      ['t1'],
      ['own'],
      ['open', 'private'],
      ['middlewares'],
    ]);
  });
});

test("Traefik's slots are reused instead of deleted, and each change fires the root's watch", () => {
  const { cluster, registry, settle, listSlots, open } = setUp();
  const roots: unknown[] = [];
  open('traefik').client.follow('children', '/traefik', (result) => roots.push(result));
  const publish = (...ports: number[]) => {
    roots.length = 0;
    registry.publish(entry('web', ...ports), {});
    settle();
    cluster.run(200);
    expect(roots.at(-1)).toMatchObject({ value: { children: ['http'] } });
    return listSlots();
  };
  expect(publish()).toEqual(['http://127.0.0.1:1 0']);
  expect(publish(1, 2)).toEqual(['http://h:1 1', 'http://h:2 1']);
  expect(publish(2)).toEqual(['http://h:2 0', 'http://h:2 1']);
  expect(publish(2, 3)).toEqual(['http://h:3 1', 'http://h:2 1']);
});

test("nested keys are independent, and a client's value is not overwritten", () => {
  const { cluster, registry, read, write, children } = setUp();
  const set = (key: string, value?: string) => {
    registry.publishConfig(key, value);
    cluster.run(1000);
    return [read('/config/a').data, read('/config/a/b').data];
  };
  expect(set('a/b', '2')).toEqual(['', '2']);
  expect(set('a', '1')).toEqual(['1', '2']);
  expect(set('a')).toEqual(['', '2']);
  set('a/b');
  expect(children('/config')).toEqual([]);
  write('create', { path: '/config/a', data: 'own' });
  expect(set('a', '1')).toEqual(['own', undefined]);
  expect(set('a/b', '2')).toEqual(['own', '2']);
});
