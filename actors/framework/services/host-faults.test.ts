/** Services on agents that have withdrawn their host or a GPU. */
import { expect, test } from 'vitest';
import { NOTHING } from '#protocol/resources/resources.ts';
import { ServiceCluster, web } from './testing/service-cluster.ts';

const fault = { scope: 'host', reason: 'broken', sinceMs: 0 } as const;

test.each([3, 'per-agent'] as const)(
  'with the count %s, a failing check stops no instance',
  (count) => {
    const world = new ServiceCluster();
    world.deploy({ count });
    world.agents[0]!.withdrawal = { fault };
    world.run(20_000);
    expect([world.running.length, world.started.length]).toEqual([3, 3]);
  },
);

test.each([
  { fault },
  { fault: { ...fault, scope: 'gpus' as const }, externallyUsed: { ...NOTHING, gpus: 1 } },
])('a crashed instance leaves a fault of the scope $fault.scope', (withdrawal) => {
  const world = new ServiceCluster([{ gpus: 1 }, { gpus: 1 }]);
  world.deploy({ count: 1, resources: { ...web.resources, gpus: 1 } });
  const [instance] = world.running;
  Object.assign(instance!.agent, { withdrawal, refusal: 'REASON_INSUFFICIENT_RESOURCES' });
  world.crash(instance!);
  world.run(5_000);
  expect(world.status.ready).toBe(1);
});
