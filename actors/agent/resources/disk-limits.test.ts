import { expect, it } from 'vitest';
import { NOTHING } from '#protocol/resources/resources.ts';
import { AgentWorld } from '../testing/world.ts';

const MIB = 1024 * 1024;

it('an attempt is killed when its sandbox exceeds its disk allocation', () => {
  const world = AgentWorld.registered({ total: { ...NOTHING, cpus: 1, disk: 100 } });
  for (const [name, disk] of Object.entries({ 'over.1': 9, 'full.1': 10, 'none.1': 0 })) {
    world.launch(name, { resources: { ...NOTHING, cpus: 0.1, disk } });
    world.processes.sandboxBytes.set(name, 10 * MIB);
  }
  world.run(5000);
  expect(world.updates('over.1').at(-1)).toMatchObject({
    state: 'TASK_FAILED',
    reason: 'REASON_CONTAINER_LIMITATION_DISK',
    message: expect.stringMatching(/takes 10 MiB.*limit is 9 MiB/),
  });
  for (const name of ['full.1', 'none.1'])
    expect(world.updates(name).at(-1)?.state).toBe('TASK_RUNNING');
});
