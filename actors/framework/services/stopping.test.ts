/** How a real master stops instances: grace periods, and the order on agents that shut down. */
import { beforeEach, expect, test } from 'vitest';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import { ServiceCluster } from './testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
});

function stopService(): number[] {
  world.call('service.stop');
  world.run(2_000);
  return world.agents.flatMap(({ graces }) => graces);
}

test.each([
  [undefined, 30_000],
  [3, 3_000],
])('killGraceSeconds %s gives %i ms', (killGraceSeconds, graceMs) => {
  world.deploy({ count: 1, killGraceSeconds });
  expect(stopService()).toEqual([graceMs]);
});

test('a version with the default of 1.0 gets the new one, and its file is unchanged', () => {
  world.deploy({ count: 1 });
  const path = `${treePaths.serviceVersions}/web-1`;
  const stored = new TextDecoder().decode(world.cluster.coord.nodes.get(path)!.data);
  const old = stored.replace('"killGraceSeconds":30', '"killGraceSeconds":3');
  expect(old).not.toBe(stored);
  world.cluster.coord.write('set', { path, data: new TextEncoder().encode(old) });
  world.failOver();
  world.run(5_000);
  expect(world.apply({ count: 1 }).changed).toBe(false);
  expect(stopService()).toEqual([30_000]);
  expect(world.started).toHaveLength(1);
});
