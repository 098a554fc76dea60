import { expect, test } from 'vitest';
import { AgentWorld, launchMessage } from '../testing/world.ts';

const id = 'v-0123456789abcdef';

function started(failure?: string) {
  const world = new AgentWorld();
  const bytes = new Map([
    [id, 0],
    ['shared.left', 0],
  ]);
  world.morePorts = {
    volumes: {
      getPath: (one) => `/volumes/${one}`,
      list: () => [...bytes.keys()],
      create: (_ids, _account, done) => done(failure),
      measure: (_, done) => done(new Map(bytes)),
      hasFiles: (id, done) => done(bytes.has(id)),
      remove: (one, done) => done(void bytes.delete(one)),
    },
  };
  world.lead('m1', 10);
  world.restart();
  const runWithVolume = (attemptId: string, mustExist = false, sizeMiB = 1) => {
    world.sendFromMaster({
      ...launchMessage(attemptId),
      volumes: [{ id, name: 'v', path: 'v', sizeMiB, mustExist }],
    });
    world.run(12_000);
    return world.updates(attemptId).at(-1);
  };
  return { world, bytes, runWithVolume };
}

test('a task that grows a volume beyond its size is killed; a cleanup task is not', () => {
  const { world, bytes, runWithVolume } = started();
  runWithVolume('a.1');
  bytes.set(id, 2 ** 21);
  world.run(4_000);
  bytes.set(id, 2 ** 22);
  expect(world.states('a.1').at(-1)).toBe('TASK_FAILED');
  expect(runWithVolume('b.1')?.state).toBe('TASK_RUNNING');
});

test('a volume without a size may grow', () => {
  const { bytes, runWithVolume } = started();
  bytes.set(id, 2 ** 40);
  expect(runWithVolume('a.1', false, 0)?.state).toBe('TASK_RUNNING');
});

test('a directory that cannot be created fails the launch', () => {
  expect(started('ENOSPC').runWithVolume('a.1')).toMatchObject({
    state: 'TASK_FAILED',
    message: expect.stringContaining('ENOSPC'),
  });
});

test('a restart removes unused shared directories; a volume is removed on request once no attempt uses it', () => {
  const { world, bytes, runWithVolume } = started();
  runWithVolume('a.1');
  world.restart();
  world.sendFromMaster({ type: 'removeVolume', volumeId: id });
  expect([...bytes.keys()]).toEqual([id]);
  world.kill('a.1', 0);
  world.run(50);
  world.sendFromMaster({ type: 'removeVolume', volumeId: id });
  expect([bytes.size, world.messages('volumeRemoved').length]).toEqual([0, 1]);
});

test('a ping raises the size of a volume in use, also after a restart, and its pong has the usage', () => {
  const { world, bytes, runWithVolume } = started();
  const ping = () => world.sendFromMaster({ type: 'ping', volumeSizesMiB: { [id]: 8 } });
  runWithVolume('a.1');
  ping();
  bytes.set(id, 2 ** 21);
  world.run(6_000);
  world.restart();
  bytes.set(id, 2 ** 22);
  world.run(6_000);
  ping();
  expect(world.messages('pong').at(-1)).toMatchObject({ volumeUsageMiB: { [id]: 4 } });
  expect(world.states('a.1').at(-1)).toBe('TASK_RUNNING');
  bytes.set(id, 2 ** 24);
  world.run(6_000);
  expect(world.updates('a.1').at(-1)?.message).toContain(
    'is full: it has grown to 16 MiB, and its size is 8 MiB',
  );
});

test("the missing directory of a service's volume is reported, and not created", () => {
  const { bytes, runWithVolume } = started();
  expect(runWithVolume('a.1', true)?.state).toBe('TASK_RUNNING');
  bytes.delete(id);
  expect(runWithVolume('b.1', true)).toMatchObject({ state: 'TASK_FAILED', missingVolumes: [id] });
});

test('a replacement waits for an attempt that was abandoned during its launch', () => {
  const { world } = started();
  const volumes = [{ id, name: 'v', path: 'v', sizeMiB: 1 }];
  const former = { ...launchMessage('a.1'), volumes };
  world.processes.launchMs = 1000;
  world.sendFromMaster(former);
  world.run(100);
  world.sendFromMaster({ type: 'abandon', attemptId: former.attemptId });
  world.sendFromMaster({ ...launchMessage('b.1'), volumes });
  world.run(100);
  expect(world.processes.launches).toHaveLength(1);
  world.run(5000);
  expect(world.states('b.1').at(-1)).toBe('TASK_RUNNING');
});
