import { beforeEach, expect, test } from 'vitest';
import { ServiceCluster } from '../testing/service-cluster.ts';

const app = { image: 'app', count: 1 };
const podman = { docker: 'yes', 'docker.services': 'no' };
let world: ServiceCluster;

beforeEach(() => {
  world = new ServiceCluster([]);
  world.cluster.registry.push('app', {});
});

test('a new service from an image avoids Podman, and is refused if there is nothing else', () => {
  world.addAgent(podman);
  world.run(60_000);
  expect(() => world.apply(app)).toThrow("Podman's Docker API");
  const { agentId } = world.addAgent({ docker: 'yes' });
  world.run(500);
  world.deploy({ ...app, count: 2 });
  expect(world.status.instances).toMatchObject([{ agentId }, { agentId }]);
});

test('an instance on Podman keeps running, but restarts there only if its agent admits it', () => {
  const agent = world.addAgent({ docker: 'yes' });
  world.run(500);
  world.deploy(app);
  Object.assign(agent.attributes, podman);
  world.failOver();
  world.run(15_000);
  expect(`${world.status.notes}`).toContain('it runs on Podman');
  expect([world.started.length, world.running.length]).toEqual([1, 1]);
  world.crash(world.running[0]!);
  world.run(60_000);
  expect(world.running).toHaveLength(0);
  expect(JSON.stringify(world.status)).toContain('only as tasks');
  agent.attributes['docker.services'] = 'yes';
  agent.register();
  world.run(60_000);
  expect(world.running).toHaveLength(1);
});
