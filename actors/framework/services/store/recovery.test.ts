/** A new leader survives records that it cannot read. */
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
