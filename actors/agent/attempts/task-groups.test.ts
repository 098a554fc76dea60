import { expect, test } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { AgentWorld, launchMessage, type TaskOverrides, total } from '../testing/world.ts';

const group = ['a.1', 'b.1', 'c.1'] as AttemptId[];
const membership = { executor: 'e.1' as AttemptId, executorId: 'e', isCustom: false, group };

function launch(world: AgentWorld, ids: readonly string[], overrides: TaskOverrides = {}) {
  for (const id of ids) world.sendFromMaster({ ...launchMessage(id, overrides), membership });
  world.run(50);
}
const ends = (world: AgentWorld) => group.map((id) => world.states(id).at(-1));

test('no member starts before all have arrived, even across a restart', () => {
  const world = AgentWorld.registered();
  launch(world, ['c.1', 'a.1']);
  world.restart();
  expect(world.processes.launches).toEqual([]);
  launch(world, ['b.1']);
  expect(ends(world)).toEqual(Array(3).fill('TASK_RUNNING'));
});

test('no member starts if one does not fit', () => {
  const world = AgentWorld.registered();
  launch(world, ['a.1', 'b.1']);
  launch(world, ['c.1'], { resources: total });
  expect(ends(world)).toEqual(['TASK_KILLED', 'TASK_KILLED', 'TASK_LOST']);
  expect(world.processes.launches).toEqual([]);
});

test('a finished member kills no other; a failed one kills the rest, whose statuses name it', () => {
  const world = AgentWorld.registered();
  launch(world, group);
  world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
  world.run(50);
  expect(ends(world)).toEqual(['TASK_FINISHED', 'TASK_RUNNING', 'TASK_RUNNING']);
  world.processes.end('b.1', { kind: 'exited', exitCode: 4 });
  world.run(50);
  expect(world.updates('c.1').at(-1)).toMatchObject({
    state: 'TASK_KILLED',
    message: 'Its group has ended with b.1: Command exited with status 4',
  });
});

test.each(Array.from({ length: 12 }, (_, at) => at))(
  'each starts once and all end, when the agent is killed at write %i',
  (write) => {
    const world = AgentWorld.registered();
    world.storage.crashAt = world.storage.done + 1 + write;
    const fail = () => world.processes.end('b.1', { kind: 'exited', exitCode: 4 });
    for (const step of [() => launch(world, group), () => launch(world, group), fail]) {
      step();
      world.run(50);
      if (!world.isUp) world.restart();
    }
    expect(ends(world)).toEqual(['TASK_KILLED', 'TASK_FAILED', 'TASK_KILLED']);
    expect(world.processes.launches).toHaveLength(3);
  },
);

test('each member gets its framework and executor ids, as in Mesos', () => {
  const world = AgentWorld.registered();
  const framework = { id: { value: 'fw' }, user: '', name: 'fw', failover_timeout: 0 };
  for (const id of group)
    world.sendFromMaster({ ...launchMessage(id), membership, origin: { role: 'db', framework } });
  world.run(50);
  expect(world.processes.launches[0]!.env).toMatchObject({
    MESOS_FRAMEWORK_ID: 'fw',
    MESOS_EXECUTOR_ID: 'e',
  });
});
