/** The members of a replicated store, on a real master whose agents have ten ports each. */
import { beforeEach, expect, test } from 'vitest';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { BatchWork } from '../testing/batch-work.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

const withPorts = (ports: number) => ({ resources: { cpus: 0.1, mem: 64, ports } });
const store = { ...withPorts(2), volumes: [{ name: 'data', sizeMiB: 10 }] };
let world: ServiceCluster;
let batch: BatchWork;

const listPorts = () => world.status.instances.map(({ ports }) => ports);
const redeploy = (changes: Partial<ServiceInput>) => world.deploy({ ...store, ...changes });
const finishBatch = () => {
  while (batch.running.length > 0) batch.finishOne();
};
const stop = () => {
  world.call('service.stop');
  world.run(3_000);
};
const restart = () => {
  world.call('service.restart');
  expect(world.finish().state).toBe('succeeded');
};

/** The members get ports that the allocator would not choose for them again. */
const own = Array(3).fill([31002, 31003]);
beforeEach(() => {
  world = new ServiceCluster();
  batch = new BatchWork(world);
  batch.submit(3, { ...withPorts(2), placement: 'spread' });
  world.deploy(store);
  finishBatch();
  expect(listPorts()).toEqual(own);
});

test('keep their names and ports through a crash, a failover and an update', () => {
  const { agent, index } = world.running[0]!;
  world.crash(world.running[0]!);
  world.run(200);
  expect(agent.catalog.get('web')!.unreadyPeers).toMatchObject([{ index, ports: own[0] }]);
  world.failOver();
  world.run(15_000);
  expect(listPorts()).toEqual(own);
  redeploy({ command: 'v2' });
  expect(listPorts()).toEqual(own);
});

test('get an additional port after the others', () => {
  redeploy(withPorts(3));
  expect(listPorts()).toEqual(Array(3).fill([31002, 31003, 31004]));
});

test('keep their ports from batch work while they are stopped, also under a new leader', () => {
  stop();
  world.failOver();
  world.run(5_000);
  batch.submit(3, withPorts(8));
  expect(batch.running).toHaveLength(3);
  restart();
  expect(listPorts()).toEqual(own);
});

test('start on other ports if a task has needed theirs, and return to them', () => {
  stop();
  batch.submit(3, withPorts(8));
  batch.submit(3, withPorts(1));
  for (let count = 0; count < 3; count++) batch.finishOne();
  restart();
  expect(world.status.warnings[0]).toMatch(/other ports than before.*31002, 31003/);
  finishBatch();
  restart();
  expect(world.status).toMatchObject({ warnings: [], instances: own.map((ports) => ({ ports })) });
});

test('release their ports when the service is removed', () => {
  world.call('service.remove');
  world.run(5_000);
  batch.submit(1, withPorts(4));
  expect(fromMesos(batch.running[0]!.launch.info.resources).ports).toEqual([[31000, 31003]]);
});

test('are replaced one at a time, although they are unready while a peer is away', () => {
  world.apply({ ...store, command: 'v2' });
  for (let step = 0; step < 300 && !world.status.deployment.endedAtMs; step++) {
    world.run(100);
    const away = world.status.instances.filter(
      ({ state }) => !/ready|available/.test(state),
    ).length;
    expect(away).toBeLessThan(2);
    for (const one of world.running)
      if (one.command === 'v1' && one.isReady !== (away === 0)) world.setReady(one, away === 0);
  }
  expect(world.status.deployment.state).toBe('succeeded');
  expect(world.commands).toEqual(['v2', 'v2', 'v2']);
});
