/** An application with networks on a real master. */
import { describe, expect, test } from 'vitest';
import { serviceSpec } from '#protocol/services/service-spec.ts';
import { define, mounts, ports, Shop, volumes } from '../testing/shop.ts';

describe('the agent', () => {
  test('has room for all services', () => {
    const shop = new Shop([2, 2]).applyAll();
    expect(shop.report).toContain('none has room for all its instances');
    const { agentId } = shop.addAgent({ docker: 'yes' }, { cpus: 3 });
    shop.run(5_000);
    shop.expectOn(agentId);
  });

  test('satisfies the constraints of all, and stays through a failover and an update', () => {
    const shop = new Shop([8, 4]);
    const { agentId } = shop.agents[1]!;
    shop.applyAll({}, { constraints: [{ attribute: 'agentId', equals: agentId }] });
    shop.failOver();
    shop.applyAll({ command: 'db2' }, { command: 'web2' }).run(10_000);
    shop.expectOn(agentId);
    expect([shop.commands, shop.bounds.runningMax]).toEqual([['db2', 'web2', 'web2'], 3]);
  });

  test('has the local images of all', () => {
    const shop = new Shop([8, 4]);
    shop.agents[1]!.engine.build('local', {});
    shop.applyAll({}, { image: 'local' }).expectOn(shop.agents[1]!.agentId);
  });

  test('with a host path is awaited in an outage, until it is marked as gone', () => {
    const db = { container: { mounts } };
    const shop = new Shop([8, 4]).applyAll(db);
    const [lost, other] = shop.agents;
    lost!.silent = true;
    shop.run(60_000);
    shop.failOver();
    shop.stopAll();
    shop.applyAll(db).run(30_000);
    expect(shop.started).toHaveLength(3);
    expect(shop.report).toContain('mesozoo agent gone');
    lost!.attempts.clear();
    shop.call('cluster.gone', { agentId: lost!.agentId });
    shop.run(5_000);
    shop.expectOn(other!.agentId);
  });

  test('is left in a drain only once all services have stopped', () => {
    const shop = new Shop([8, 4]).applyAll();
    shop.call('cluster.drain', { agentId: shop.agents[0]!.agentId });
    shop.crash(shop.running.find(({ command }) => command === 'web')!);
    shop.run(10_000);
    expect(shop.commands).toEqual(['db', 'web']);
    expect(shop.report).toContain('which is drained');
    shop.stopAll();
    shop.applyAll().expectOn(shop.agents[1]!.agentId);
  });

  test.each<[object, object, string[]]>([
    [{}, {}, ['a2', 'a2', 'a2']],
    [{ volumes }, {}, ['a1']],
    [{ volumes }, { update: { maxUnavailable: 2 } }, []],
    [{ container: { mounts } }, {}, ['a1']],
    [{}, { update: { maxUnavailable: 1 } }, ['a1']],
    [{}, { constraints: [{ attribute: 'agentId', equals: 'a1' }] }, ['a1']],
  ])("is left at a drain's deadline only if all can move: %j, %j", (db, web, agentIds) => {
    const shop = new Shop([8, 4]).applyAll(db, web);
    shop.call('cluster.drain', { agentId: 'a1', withinSeconds: 2 });
    shop.run(20_000);
    expect(shop.running.map(({ agent }) => agent.agentId)).toEqual(agentIds);
    expect(shop.report.includes('moves only as a whole')).toBe(agentIds.includes('a1'));
  });

  test('stays beside the data of a service that is scaled to 0', () => {
    const shop = new Shop([8, 4]).applyAll({ volumes });
    shop.call('cluster.drain', { agentId: 'a1' });
    shop.stopAll();
    shop.applyAll({ volumes, count: 0 });
    shop.call('cluster.undrain', { agentId: 'a1' });
    shop.applyAll({ volumes, count: 1 }).expectOn('a1');
  });

  test('is the one with its host paths if a running application gets networks', () => {
    const [db, without] = [{ container: { mounts } }, { networks: undefined }];
    const shop = new Shop([4]).applyAll({ ...db, ...without }, without);
    shop.addAgent({ docker: 'yes' }, { cpus: 8 });
    shop.run(1_000);
    shop.applyAll(db).run(10_000);
    shop.expectOn('a1');
  });
});

test('a written default restarts nothing, but a newly published port does', () => {
  const inner = { name: 'sql', containerPort: 5432 };
  const shop = new Shop().applyAll({ ports: [inner], readinessCheck: { tcp: { port: 'sql' } } });
  const db = {
    networks: { default: { internal: false, aliases: [] } },
    readinessCheck: { tcp: { port: 'sql' } },
  };
  expect(shop.applyAll({ ...db, ports: [inner] }).started).toHaveLength(3);
  expect(shop.applyAll({ ...db, ports: [{ ...inner, listen: 5432 }] }).started).toHaveLength(4);
});

test.each([undefined, { default: {} }])(
  "an instance with a bound port serves at its agent's old address until it is replaced: %j",
  (networks) => {
    const shop = new Shop([8]).applyAll({ networks }, { networks });
    const agent = shop.agents[0]!;
    const listAddresses = () => agent.catalog.get('shop-web')!.endpoints.map((one) => one.address);
    agent.ip = '10.0.0.1';
    agent.register();
    shop.run(1_500);
    expect(listAddresses()).toContain('a1.host');
    shop.run(15_000);
    expect(listAddresses()).toEqual(['10.0.0.1', '10.0.0.1']);
    expect(shop.started.slice(3).map(({ command }) => command)).toEqual(['web', 'web']);
  },
);

test('a port of hostPorts belongs to one service', () => {
  const shop = new Shop().applyAll({ hostPorts: [{ containerPort: 1, port: 5432 }] });
  const add = (port: number, protocol = 'tcp') =>
    shop.call('service.apply', define('x', { hostPorts: [{ containerPort: 1, port, protocol }] }));
  for (const port of [5432, 8080, 4222]) expect(() => add(port)).toThrow('PORT_IN_USE');
  expect(add(8080, 'udp').changed).toBe(true);
  expect(() => shop.call('service.scale', { name: 'shop-db', count: 2 })).toThrow('only one');
});

test.each([
  [{ update: { maxSurge: 1 } }, 'update.maxSurge'],
  [{ update: { canary: 1 } }, 'update.canary'],
  [{ count: 'per-agent' }, 'count'],
  [{ application: undefined }, 'networks'],
  [{ image: undefined }, 'networks'],
  [{ container: { network: 'host' } }, 'container.network'],
  [{ container: { publish: [{ port: 80 }] } }, 'container.publish'],
  [{ listen: 80, resources: { ports: 1 } }, 'ports'],
  [{ ports, networks: { back: { internal: true } } }, 'networks'],
  [{ hostPorts: [{ containerPort: 1 }], networks: {} }, 'hostPorts'],
])('%o is refused', (fields, path) => {
  const { error } = serviceSpec.safeParse(define('web', fields));
  expect(error?.issues[0]?.path.join('.')).toBe(path);
});
