/** An application with networks whose agent fails, on a real master. */
import { expect, test } from 'vitest';
import { mounts, Shop, volumes } from '../testing/shop.ts';

const fault = { scope: 'host', reason: 'no disk', sinceMs: 1 } as const;
const withParameter = (key: string, value: string) => ({
  container: { parameters: [{ key, value }] },
});
const publishAt = (address: string) => ({ hostPorts: [{ containerPort: 1, port: 5432, address }] });

function cutOff(shop: Shop, forMs = 50_000): Shop {
  shop.agents[0]!.silent = true;
  shop.run(forMs);
  return shop;
}

function failLaunches(shop: Shop, agentIndex: number, command: string): void {
  const agent = shop.agents[agentIndex]!;
  const { onLaunch } = agent;
  agent.onLaunch = (launch) => {
    if (launch.info.command?.value !== command) onLaunch(launch);
    else
      agent.status(launch.attemptId, 'TASK_FAILED', { reason: 'REASON_CONTAINER_LAUNCH_FAILED' });
  };
}

function reconnect(shop: Shop): Shop {
  shop.agents[0]!.silent = false;
  shop.run(20_000);
  return shop;
}

test.each([
  {},
  withParameter('tmpfs', '/data'),
  publishAt('127.0.0.1'),
  {
    files: [{ path: 'key', data: 'x' }],
    container: { mounts: [{ source: 'key', target: '/key' }] },
  },
])('it moves once it is given up, and the returning agent ends its copy: %j', (db) => {
  const shop = new Shop([8, 4]).applyAll(db, { dependsOn: ['shop-db'] });
  expect(cutOff(shop, 20_000).started).toHaveLength(3);
  cutOff(shop, 30_000).expectOn('a2');
  reconnect(shop).expectOn('a2');
  expect(shop.started.slice(3).map(({ command }) => command)).toEqual(['db', 'web', 'web']);
});

test.each([
  [{ volumes }, 'waits for the volume shop-db-data-0 there'],
  [{ image: 'declaring' }, 'waits for the volume shop-db-at.data-0 there'],
  [{ container: { mounts } }, 'waits for the path /srv there'],
  [withParameter('volume', 'old:/data'), 'waits for the Docker volume old there'],
  [withParameter('device', '/dev/sdb'), 'waits for the device /dev/sdb there'],
  [publishAt('10.0.0.1'), 'waits for the address 10.0.0.1 there'],
  [{ image: 'local' }, 'local image local'],
  [{ constraints: [{ attribute: 'agentId', equals: 'a1' }] }, 'for shop-db, the agent a2 is'],
  [{ resources: { cpus: 3, mem: 64 } }, 'none has room'],
])('with %j it waits, and each service says why', (db, reason) => {
  const shop = new Shop([8, 4]);
  shop.agents[0]!.engine.build('local');
  shop.agents[0]!.engine.registry.push('declaring', { volumes: ['/data'] });
  expect(cutOff(shop.applyAll(db)).report).toContain(reason);
  expect(shop.started).toHaveLength(3);
  reconnect(shop).expectOn('a1');
});

test('it stays with the data to which a rollback would return', () => {
  const shop = new Shop([8, 4]).applyAll({ container: { mounts } });
  expect(cutOff(shop).applyAll().report).toContain('waits for the path /srv');
});

test('it moves only to an agent that gets its images', () => {
  const shop = new Shop([8, 6, 4]).applyAll();
  const { registry, images } = shop.agents[0]!.engine;
  registry.error = 'the registry is down';
  expect(cutOff(shop).report).toContain('the registry is down');
  for (const [name, image] of images) shop.agents[2]!.engine.images.set(name, image);
  cutOff(shop, 15_000).expectOn('a3');
});

test('it returns once, and as a whole, if its port is taken on the new agent', () => {
  const shop = new Shop([8, 4]).applyAll(publishAt('127.0.0.1'));
  failLaunches(shop, 1, 'db');
  expect(cutOff(shop, 90_000).reachable.map(({ command }) => command)).toEqual(['web', 'web']);
  shop.failOver();
  reconnect(shop).run(70_000);
  shop.expectOn('a1');
  failLaunches(shop, 0, 'db');
  shop.crash(shop.running.find(({ command }) => command === 'db')!);
  shop.run(120_000);
  expect(shop.started).toHaveLength(3 + 2 + 3);
});

test('it does not return for an update that cannot be launched', () => {
  const shop = reconnect(cutOff(new Shop([8, 4]).applyAll()));
  failLaunches(shop, 1, 'bad');
  shop.applyAll({ command: 'bad' }).run(120_000);
  shop.expectOn('a2');
});

test.each([20_000, 90_000])('it runs again when its only agent was away for %i ms', (awayMs) => {
  reconnect(cutOff(new Shop([8]).applyAll(), awayMs)).expectOn('a1');
});

test('a singleton follows only once its end is confirmed', () => {
  const shop = cutOff(new Shop([8, 4]).applyAll({ singleton: true }));
  expect(shop.reachable.map(({ command }) => command)).toEqual(['web', 'web']);
  reconnect(shop).expectOn('a2');
});

test('a completed dependency does not run again', () => {
  const web = { dependsOn: [{ service: 'shop-db', condition: 'completed' }] };
  const shop = new Shop([8, 4]).applyAll({ restart: 'never' }, web);
  shop.agents[0]!.finish(shop.running[0]!.launch.attemptId);
  shop.run(10_000);
  expect(cutOff(shop).reachable.map(({ command }) => command)).toEqual(['web', 'web']);
});

test.each([{}, { volumes }])('an unhealthy agent is left only for a missing instance: %j', (db) => {
  const shop = new Shop([8, 4]).applyAll(db);
  shop.agents[0]!.withdrawal = { fault };
  shop.run(40_000);
  shop.crash(shop.running.find(({ command }) => command === 'web')!);
  shop.run(20_000);
  expect(shop.commands).toEqual(['db', 'web']);
  shop.run(30_000);
  const agentIds = shop.running.map(({ agent }) => agent.agentId);
  expect(agentIds).toEqual('volumes' in db ? ['a1', 'a1'] : ['a2', 'a2', 'a2']);
});

test('an agent without its engine is left with the last instance', () => {
  const shop = new Shop([8, 4]).applyAll();
  shop.agents[0]!.attributes.docker = 'no';
  shop.agents[0]!.register();
  for (const process of shop.running) {
    shop.crash(process);
    shop.run(8_000);
  }
  shop.expectOn('a2');
});

test('a new leader gives the agent time to register', () => {
  const shop = cutOff(new Shop([8]).applyAll());
  shop.failOver();
  shop.addAgent({ docker: 'yes' });
  shop.run(6_000);
  reconnect(shop).expectOn('a1');
});

test.each([0, 2, 8, 32])('it is whole after a failover %i ms into a move', (delayMs) => {
  const shop = cutOff(new Shop([8, 4], { multiOperationsMax: 4 }).applyAll(), 25_000);
  for (let ms = 0; ms < 30_000 && shop.agents[1]!.engine.images.size === 0; ms++) shop.run(1);
  shop.run(delayMs);
  shop.failOver();
  cutOff(shop).expectOn('a2');
  reconnect(shop).expectOn('a2');
});

test('the first choice is the agent with the written address', () => {
  const shop = new Shop([8, 4]);
  shop.agents[1]!.ip = '10.0.0.2';
  shop.agents[1]!.register();
  shop.applyAll(publishAt('10.0.0.2')).expectOn('a2');
});
