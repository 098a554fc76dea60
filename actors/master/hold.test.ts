/** Held tasks and bulk actions, on one master. */
import { expect, test } from 'vitest';
import { SmallCluster } from './testing/small-cluster.ts';

function started() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 2 });
  cluster.run(100);
  const submit = (name: string, more = {}) =>
    cluster.submit({ name, resources: { cpus: 1 }, ...more });
  return { cluster, master, agent, submit };
}

test('a held task waits until it is released, also under the next leader', () => {
  const { cluster, master, submit } = started();
  const running = [submit('a'), submit('b')];
  const id = submit('c');
  cluster.run(50);
  expect(cluster.ask('task.hold', { taskId: id })).toEqual({ taskId: id, state: 'TASK_BLOCKED' });
  expect(cluster.refusal('task.hold', { taskId: running[0] }).message).toMatch(
    /is already running/,
  );
  for (const taskId of running) cluster.ask('task.kill', { taskId });
  cluster.failOver(master);
  cluster.run(1_000);
  expect(cluster.ask('task.explain', { taskId: id })).toMatchObject({ waitingFor: 'release' });
  cluster.ask('task.release', { taskId: id });
  cluster.run(100);
  expect(cluster.get(id).state).toBe('TASK_STAGING');
  expect(cluster.crashes).toEqual([]);
});

test('a task that is held while blocked stays held when its dependency finishes', () => {
  const { cluster, agent, submit } = started();
  const first = submit('first');
  const id = submit('second', { dependsOn: [first] });
  cluster.run(50);
  cluster.ask('task.hold', { taskId: id });
  agent.run(cluster.attempt(first));
  agent.finish(cluster.attempt(first));
  cluster.run(500);
  expect(cluster.get(id).state).toBe('TASK_BLOCKED');
  cluster.ask('task.release', { taskId: id });
  cluster.run(100);
  expect(cluster.get(id).state).toBe('TASK_STAGING');
});

test('many are held, released and killed at once, by pattern, queue and state', () => {
  const { cluster, submit } = started();
  const ids = ['sim-1', 'sim-2', 'sim-3', 'other'].map((name) => submit(name));
  submit('sim-x', { queue: 'night' });
  cluster.run(50);
  const many = (request: object) => cluster.ask('task.bulk', request);
  expect(many({ do: 'hold', name: 'sim-?' })).toMatchObject({ count: 2 });
  expect(many({ do: 'release', queue: 'night' })).toMatchObject({ count: 1 });
  expect(many({ do: 'kill', name: 'sim-*', queue: 'default', states: ['TASK_BLOCKED'] })).toEqual({
    count: 1,
    taskIds: [ids[2]],
  });
  expect(many({ do: 'kill' })).toMatchObject({ count: 4 });
  expect(many({ do: 'kill', name: 'no.such' })).toEqual({ count: 0, taskIds: [] });
});
