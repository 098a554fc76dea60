/** How a real master stops instances: grace periods, and the order on agents that shut down. */
import { beforeEach, expect, test } from 'vitest';
import { treePaths } from '#protocol/znodes/paths.ts';
import { type FakeProcess, ServiceCluster } from './testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
});

function stopService(): number[] {
  world.call('service.stop');
  world.run(2_000);
  return world.agents.flatMap(({ graces }) => graces);
}

/** Changes a record, and has a new leader read it. */
function replaceStored(path: string, from: string, to: string): void {
  const stored = new TextDecoder().decode(world.cluster.coord.nodes.get(path)!.data);
  expect(stored).toContain(from);
  const data = new TextEncoder().encode(stored.replace(from, to));
  world.cluster.coord.write('set', { path, data });
  world.failOver();
  world.run(5_000);
}

function announceShutdown(seconds: number): void {
  for (let second = 0; second < seconds; second++) {
    for (const agent of world.agents)
      agent.send({ type: 'draining', epoch: agent.epoch, instances: [...agent.attempts.keys()] });
    world.run(1_000);
  }
}

test.each([
  [undefined, 30_000],
  [3, 3_000],
])('killGraceSeconds %s gives %i ms', (killGraceSeconds, graceMs) => {
  world.deploy({ count: 1, killGraceSeconds });
  expect(stopService()).toEqual([graceMs]);
});

test('agents that shut down have their instances retired, and dependents first', () => {
  world.apply({ name: 'db', count: 1, command: 'db', listen: 8081 });
  world.deploy({ count: 2, dependsOn: ['db'] });
  const [db, ...webs] = world.running;
  const isKilled = ({ agent, launch }: FakeProcess) => agent.killed.includes(launch.attemptId);
  webs[0]!.agent.slowToKill = true;
  announceShutdown(8);
  expect(world.discovered).toEqual([]);
  expect(db!.agent.catalog.get('db')!.endpoints).toHaveLength(1);

  webs[0]!.agent.slowToKill = false;
  announceShutdown(10);
  expect([db!, ...webs].map(isKilled)).toEqual([true, true, true]);
  expect(world.status.lastEnds).toMatchObject([{ cause: 'stop' }, { cause: 'stop' }]);
});

test("a shutdown waits for another owner's dependent only for two minutes", () => {
  world.apply({ name: 'db', count: 1, command: 'db', listen: 8081 });
  world.deploy({ count: 1, dependsOn: ['db'], shutdown: { delaySeconds: 3600 } });
  replaceStored(`${treePaths.services}/web`, '"owner":"local"', '"owner":"eve"');
  const [db] = world.running;
  announceShutdown(110);
  expect(db!.agent.killed).toEqual([]);
  announceShutdown(20);
  expect(db!.agent.killed).toContain(db!.launch.attemptId);
});
