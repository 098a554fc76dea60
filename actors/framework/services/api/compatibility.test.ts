/** What an upgrade leaves in place: the stored versions of services. */
import { beforeEach, expect, test } from 'vitest';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
});

test('a version whose tag was never resolved runs until its file is applied again', () => {
  world.addAgent({ docker: 'yes' });
  const reference = world.cluster.registry.push('app');
  world.deploy({ image: 'app' });
  const { coord } = world.cluster;
  const path = `${treePaths.serviceVersions}/web-1`;
  const { image, containerUser, ...record } = JSON.parse(
    Buffer.from(coord.nodes.get(path)!.data).toString(),
  );
  coord.write('set', { path, data: JSON.stringify(record) });
  world.failOver();
  world.run(5_000);
  expect([world.status.state, world.status.image, world.started.length]).toEqual([
    'healthy',
    undefined,
    3,
  ]);
  world.deploy({ image: 'app' });
  expect(world.status.image).toEqual({ name: 'app', reference });
});
