import { expect, it } from 'vitest';
import { NOTHING } from '#protocol/resources/resources.ts';
import { AgentWorld } from '../testing/world.ts';
import { SandboxGarbageCollector } from './sandbox-gc.ts';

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

it('under disk pressure large sandboxes are removed first, no more than needed, and none that is being read', () => {
  const world = AgentWorld.registered();
  const { processes, clock } = world;
  const sandboxes = new SandboxGarbageCollector(
    processes,
    { clock },
    {
      countMax: 9,
      bytesMax: 1e9,
      lowDiskBytesMax: 1e9,
    },
  );
  for (const [name, bytes] of Object.entries({ small: 1, read: MIB, old: MIB, young: MIB })) {
    processes.sandboxBytes.set(name, bytes);
    sandboxes.keep(name);
  }
  sandboxes.collect(true);
  world.run(6000);
  sandboxes.markRead('read');
  expect(sandboxes.evict(MIB, false)).toEqual([]);
  sandboxes.evict(MIB, true);
  expect(processes.removed).toEqual(['old']);
  world.run(601_000);
  sandboxes.evict(9 * MIB, false);
  expect(processes.removed).toEqual(['old', 'read', 'young', 'small']);
});
