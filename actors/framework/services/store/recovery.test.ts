/** A new leader survives records that it cannot read, and keeps the routes of the others. */
import { expect, test } from 'vitest';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

const config = [
  { key: 'k', env: 'K' },
  { key: 'k', file: 'k', onChange: 'signal' as const },
];

test.each([
  [`${treePaths.services}/web`, '{', ['other']],
  [`${treePaths.services}/web`, '{"name":"web"}', ['other']],
  [`${treePaths.serviceVersions}/web-2`, 'null', ['other']],
  [`${treePaths.serviceVersions}/web-1`, '', ['other', 'web']],
  [`${treePaths.serviceInstances}/web-1`, '{}', ['other', 'web']],
  [`${treePaths.configVersions}/1`, '[]', ['other', 'web']],
])('%s with the data "%s" is skipped, and can be replaced', (path, text, remaining) => {
  const world = new ServiceCluster();
  world.call('config.set', { key: 'k', value: 'a' });
  world.apply({ name: 'other', count: 0, listen: 8081 });
  world.deploy({ command: 'v0', count: 0 });
  world.deploy({ config });
  world.cluster.coord.write('set', { path, data: new TextEncoder().encode(text) });
  world.failOver();
  world.run(5_000);
  expect(world.call('service.list').services.map(({ name }) => name)).toEqual(remaining);
  expect(world.cluster.coord.nodes.has(`${treePaths.serviceVersions}/web-2`)).toBe(true);

  world.call('config.set', { key: 'k', value: 'b' });
  world.deploy({ config, count: 1 });
  world.failOver();
  world.run(5_000);
  expect(world.status).toMatchObject({ state: 'healthy', instances: [{ index: 0 }] });
  expect(world.cluster.coord.nodes.has(`${treePaths.serviceInstances}/web-3`)).toBe(false);
});

test('no proxy loses a service while a new leader publishes them in slices', () => {
  const world = new ServiceCluster();
  const { cluster, agents, master } = world;
  const names = Array.from({ length: 20 }, (_, index) => `web${index}`);
  for (const [index, name] of names.entries())
    world.apply({ name, count: 0, listen: 8000 + index });
  world.run(1_000);
  const sizes = new Set<number>();
  cluster.world.intercept = () => {
    sizes.add(agents[0]!.catalog.size);
    return 'deliver';
  };
  master.kill();
  cluster.expireSessions(master);
  const next = cluster.master('m2', { limits: { sliceWorkMax: 1 } });
  cluster.lead(next);
  cluster.follow(next);
  for (const agent of agents) agent.register();
  agents[1]!.catalog.clear();
  world.run(2_000);
  expect([...sizes]).toEqual([names.length]);
  expect(agents[1]!.catalog.size).toBe(names.length);
});
