import { expect, test } from 'vitest';
import { NOTHING } from '#protocol/resources/resources.ts';
import { AgentWorld } from '../testing/world.ts';

test('an attempt is protected from the OOM killer only while it is within its allocation', () => {
  const world = new AgentWorld();
  const protections: number[] = [];
  Object.assign(world.processes, {
    protectFromOom: (_sandbox: string, mib: number) => protections.push(mib),
  });
  world.lead('m1', 10);
  world.start();
  world.run(1000);
  const info = { limits: { mem: { value: 'Infinity' } } };
  world.launch('a.1', { resources: { ...NOTHING, cpus: 1, mem: 100 }, info });
  for (const usedMiB of [1, 50, 60, 150, 90]) {
    world.processes.usages.set('a.1', { cpuSeconds: 0, memBytes: usedMiB * 2 ** 20, processes: 1 });
    for (let second = 0; second < 10; second++) {
      world.sendFromMaster({ type: 'ping' });
      world.run(1000);
    }
  }
  expect(protections).toEqual([100, 0, 100]);
});
