/** Running an ended task again under its id, on one master with a fake agent. */
import { afterEach, expect, test } from 'vitest';
import { encode } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SmallCluster } from './testing/small-cluster.ts';

let cluster: SmallCluster;
afterEach(() => expect(cluster.crashes).toEqual([]));

/** First attempts fail at once, and later ones keep running. */
function start(retention = {}) {
  cluster = new SmallCluster();
  const master = cluster.master('m1', { retention });
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  const restarts: { count: string; hasPayload: boolean }[] = [];
  agent.onLaunch = ({ attemptId, info: { command } }) => {
    const count = command?.environment?.variables.find(
      ({ name }) => name === 'MESOZOO_RESTARTS',
    )?.value;
    agent.run(attemptId);
    if (count === undefined) agent.status(attemptId, 'TASK_FAILED', { exitCode: 1 });
    else restarts.push({ count, hasPayload: command?.sealed !== undefined });
  };
  const submit = (more = {}) => {
    const taskId = cluster.submit({ name: 'n', sealedEnv: { A: 'a' }, ...more });
    cluster.run(500);
    return taskId;
  };
  const finish = (taskId: string) => {
    cluster.run(100);
    agent.finish(cluster.attempt(taskId, 2));
    cluster.run(100);
  };
  return { master, restarts, submit, finish };
}
const requeue = (taskId: string) => cluster.ask('task.requeue', { taskId, evenIfEnded: true });

test('a task continues with its id, number and payload, also across a failover', () => {
  const { master, restarts, submit, finish } = start();
  const taskId = submit();
  expect(requeue(taskId)).toMatchObject({ taskId });
  cluster.run(100);
  cluster.failOver(master);
  const running = cluster.get(taskId);
  expect([running.state, running.endedAtMs, running.exitCode]).toEqual([
    'TASK_RUNNING',
    undefined,
    undefined,
  ]);
  const dependent = submit({ dependsOn: [taskId] });
  expect(cluster.get(dependent).state).toBe('TASK_BLOCKED');
  finish(taskId);
  expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_FINISHED', number: 1, attempts: 2 });
  expect(cluster.get(dependent).attempts).toBe(1);
  expect(restarts).toEqual([{ count: '1', hasPayload: true }]);
});

test('a task that was killed while it waited waits for all its dependencies again', () => {
  const { submit } = start();
  const [first, second] = [submit({ held: true }), submit({ held: true })];
  const taskId = submit({
    dependsOn: [first, second].map((id) => ({ taskId: id, when: 'ended' })),
  });
  cluster.ask('task.kill', { taskId });
  requeue(taskId);
  cluster.ask('task.kill', { taskId: first });
  expect(cluster.get(taskId).state).toBe('TASK_BLOCKED');
  cluster.ask('task.kill', { taskId: second });
  cluster.run(100);
  expect(cluster.get(taskId).attempts).toBe(1);
});

function expectUnmetDependencies(taskId: string): void {
  const refusal = { error: { message: expect.stringContaining('are not met') } };
  cluster.run(500);
  expect(requeue(taskId)).toMatchObject(refusal);
  expect(cluster.ask('task.retry', { taskId })).toMatchObject(refusal);
}

test('an element of a blocked array runs again only once the dependency is met', () => {
  const { submit } = start();
  const first = submit({ held: true });
  const id = submit({ array: { indices: '1-3' }, dependsOn: [{ taskId: first, when: 'ended' }] });
  const taskId = `${id}_2`;
  // This makes the element a task of its own while the array is still blocked.
  cluster.ask('task.hold', { taskId });
  cluster.ask('task.release', { taskId });
  cluster.ask('task.kill', { taskId: id });
  expectUnmetDependencies(taskId);

  cluster.ask('task.kill', { taskId: first });
  requeue(taskId);
  cluster.run(500);
  expect(cluster.get(taskId).attempts).toBe(1);
});

test('a queued element does not run again if its array has got a dependency that fails', () => {
  const { submit } = start();
  const first = submit({ held: true });
  const id = submit({ array: { indices: '1-3' }, resources: { cpus: 64 } });
  cluster.ask('task.change', { taskId: id, changes: { dependsOn: [first] } });
  cluster.ask('task.kill', { taskId: first });
  expectUnmetDependencies(`${id}_1`);
});

test('elements reopen their array, which finishes when they have', () => {
  const { master, restarts, submit, finish } = start();
  const id = submit({ array: { indices: '1-3' } });
  requeue(`${id}_2`);
  expect(cluster.get(id)).toMatchObject({
    state: 'TASK_RUNNING',
    array: { running: 1, unsuccessfulIndices: '1,3' },
  });
  const path = treePaths.taskState(id as TaskId);
  const { data } = cluster.coord.nodes.get(path)!;
  for (const index of [1, 3]) requeue(`${id}_${index}`);
  cluster.run(100);
  // The leader dies after it has written the elements, but not the array.
  cluster.coord.write('set', { path, data });
  cluster.failOver(master);
  for (const index of [1, 2, 3]) finish(`${id}_${index}`);
  expect(cluster.get(id)).toMatchObject({
    state: 'TASK_FINISHED',
    array: { finished: 3, running: 0 },
  });
  expect(restarts).toEqual(Array(3).fill({ count: '1', hasPayload: true }));
});

test('reopened elements wait for the concurrency limit, and for a requested hold', () => {
  const { submit, finish } = start();
  const id = submit({ array: { indices: '1-3', atOnce: 1 } });
  cluster.ask('task.requeue', { taskId: `${id}_1`, evenIfEnded: true, held: true });
  for (const index of [2, 3]) requeue(`${id}_${index}`);
  const listAttempts = () => [1, 2, 3].map((index) => cluster.get(`${id}_${index}`).attempts);
  cluster.run(500);
  expect(listAttempts()).toEqual([1, 2, 1]);
  finish(`${id}_2`);
  expect(listAttempts()).toEqual([1, 2, 2]);
});

test('a task that must not run again is left as it is', () => {
  const { restarts, submit } = start({ timeMs: 10_000 });
  const once = submit({ requeue: false });
  const array = submit({ array: { indices: '1' } });
  const old = submit();
  const getRefusal = (taskId: string) => JSON.stringify(requeue(taskId).error);
  expect(getRefusal(once)).toContain('--no-requeue');
  expect(getRefusal(array)).toContain('is an array');
  expect(cluster.refusal('task.requeue', { taskId: old }).code).toBe('TASK_ENDED');
  cluster.run(20_000);
  expect(getRefusal(old)).toContain('has been archived');
  expect(restarts).toEqual([]);
});

test('a reopened task is not archived while it runs', () => {
  const { submit, finish } = start({ timeMs: 10_000 });
  const taskId = submit();
  requeue(taskId);
  cluster.run(20_000);
  expect(cluster.stateInTree(taskId)).toBe('TASK_RUNNING');
  finish(taskId);
  cluster.run(20_000);
  expect(cluster.stateInTree(taskId)).toBeUndefined();
  expect(cluster.get(taskId).state).toBe('TASK_FINISHED');
});

test('a task with a notification is archived after it has ended twice in one millisecond', () => {
  const { submit } = start({ timeMs: 10_000 });
  const taskId = submit({ notify: 'https://hooks.example/a', dependsOn: [submit()] });
  const request = encode({ taskId, evenIfEnded: true }, 'json');
  const replies = [cluster.send('task.requeue', request), cluster.send('task.requeue', request)];
  cluster.run(500);
  expect(replies).toMatchObject([{ answer: { taskId } }, { answer: { taskId } }]);
  cluster.run(20_000);
  expect(cluster.stateInTree(taskId)).toBeUndefined();
});
