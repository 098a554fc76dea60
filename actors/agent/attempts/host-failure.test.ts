import { expect, test } from 'vitest';
import type { Obstacle } from '#protocol/agents/prerequisites.ts';
import { AgentWorld, launchMessage } from '../testing/world.ts';

const directory = { kind: 'directory', path: '/home/ada' } as const;
const broken: Obstacle = { ...directory, message: 'fails with EIO' };

test.each<[string, { exitCode?: number; diskError?: string; obstacle?: Obstacle }, boolean]>([
  ['a full disk', { diskError: 'the disk is full' }, true],
  ['a broken mount', { obstacle: broken }, true],
  ['a lost account', { obstacle: { kind: 'account', message: 'none', isMissing: true } }, true],
  ['a deleted directory', { obstacle: { ...broken, isMissing: true } }, false],
  ['a sound host', {}, false],
  ['a success on a full disk', { exitCode: 0, diskError: 'the disk is full' }, false],
])('the end of a command with %s', (_, { exitCode = 1, diskError, obstacle }, failedWithHost) => {
  const world = AgentWorld.registered();
  world.sendFromMaster({ ...launchMessage('t1.1'), prerequisites: [directory] });
  world.run(5);
  world.hostUsage.diskError = diskError;
  world.run(30_000);
  world.hostUsage.diskError = undefined;
  world.run(120_000);
  world.processes.obstacle = obstacle;
  world.processes.end('t1.1', { kind: 'exited', exitCode });
  world.run(100);
  const end = world.updates('t1.1').at(-1)!;
  expect([end.exitCode, end.failedWithHost ?? false]).toEqual([exitCode, failedWithHost]);
});

test.each([
  ['MESOZOO_RANK', true],
  ['OTHER', undefined],
])('a killed command with the variable %s reports a broken mount: %s', (name, failedWithHost) => {
  const world = AgentWorld.registered();
  const command = { value: 'serve', environment: { variables: [{ name, value: '1' }] } };
  const launch = launchMessage('t1.1', { info: { command } });
  world.sendFromMaster({ ...launch, prerequisites: [directory] });
  world.run(100);
  world.processes.obstacle = broken;
  world.sendFromMaster({ type: 'kill', attemptId: launch.attemptId, graceMs: 0 });
  world.run(5_000);
  const end = world.updates('t1.1').at(-1)!;
  expect([end.state, end.failedWithHost]).toEqual(['TASK_KILLED', failedWithHost]);
});

test('a nearly full disk starts no task, and is not the cause of a failure', () => {
  const world = AgentWorld.registered();
  world.launch('t1.1');
  world.hostUsage.headroomError = 'the disk is nearly full';
  world.run(2000);
  world.launch('t2.1');
  world.processes.end('t1.1', { kind: 'exited', exitCode: 1 });
  world.run(100);
  expect(world.updates('t1.1').at(-1)).toMatchObject({ exitCode: 1 });
  expect(world.updates('t1.1').at(-1)!.failedWithHost).toBeUndefined();
  expect(world.updates('t2.1').at(-1)!.message).toContain('the disk is nearly full');
  world.hostUsage.headroomError = undefined;
  world.launch('t3.1');
  world.run(100);
  expect(world.updates('t3.1').at(-1)!.state).toBe('TASK_RUNNING');
});
