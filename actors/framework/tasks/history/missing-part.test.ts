/** Requests to a leader whose history lacks a task, because only the former leader's disk has it. */
import { afterEach, expect, test } from 'vitest';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { MemoryHistory } from './memory-store.ts';

let cluster: SmallCluster;
afterEach(() => expect(cluster.crashes).toEqual([]));

const array = { indices: '1-2' };
const acceptLoss = () => cluster.ask('task.history', { acceptLoss: true });

/** Returns the missing array, which has failed, and a task that depends on it. */
function start(condition = {}, request: Partial<SubmitInput> = {}) {
  cluster = new SmallCluster();
  const history = new MemoryHistory((run) => cluster.world.clock.after(0, run));
  const master = cluster.master('m1', { history, retention: { count: 0 } });
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId }) => {
    agent.run(attemptId);
    agent.status(attemptId, 'TASK_FAILED', { exitCode: 1 });
  };
  const missing = cluster.submit({ name: 'first', array });
  cluster.world.runUntil(() => cluster.stateInTree(missing) === undefined);
  const dependsOn = [{ taskId: missing, ...condition }];
  const taskId = cluster.submit({ name: 'second', dependsOn, ...request });
  cluster.run(100);
  cluster.failOver(master);
  return { missing, taskId, history };
}

test('the leader denies that the task exists only once the loss is accepted', () => {
  const { missing } = start();
  const listCodes = () =>
    new Set(
      [missing, `${missing}_1`, '1'].flatMap((taskId) => [
        cluster.refusal('task.get', { taskId }).code,
        cluster.refusal('task.wait', { taskIds: [taskId] }).code,
        cluster.refusal('task.submit', { name: 'n', command: 'true', dependsOn: [taskId] }).code,
      ]),
    );
  expect(listCodes()).toEqual(new Set(['UNAVAILABLE']));
  cluster.run(31_000);
  expect(listCodes()).toEqual(new Set(['NO_HISTORY']));
  acceptLoss();
  expect(listCodes()).toEqual(new Set(['NO_TASK', 'NO_DEPENDENCY']));
});

test('a name, and an element that is not created yet, are still no tasks', () => {
  start();
  const held = cluster.submit({ name: 'sweep', array, held: true });
  for (const taskId of ['sweep', 'sweep_1', `${held}_1`])
    expect(cluster.refusal('task.get', { taskId }).code).toBe('NO_TASK');
});

test('a task that never met the missing dependency does not run without it', () => {
  const { taskId } = start();
  const listCodes = () => [
    cluster.refusal('task.retry', { taskId }).code,
    cluster.refusal('task.requeue', { taskId, evenIfEnded: true }).code,
  ];
  expect(listCodes()).toEqual(['UNAVAILABLE', 'UNAVAILABLE']);
  acceptLoss();
  expect(listCodes()).toEqual(['NO_DEPENDENCY', 'NO_DEPENDENCY']);
});

test.each([{}, { elements: 'same' }])('nor does an array with the condition %j', (condition) => {
  const { taskId } = start(condition, { array });
  acceptLoss();
  expect(cluster.refusal('task.retry', { taskId }).code).toBe('NO_DEPENDENCY');
});

test.each([{}, { array }])('a task with %j that had met it is retried', (request) => {
  const { taskId } = start({ when: 'failed' }, request);
  acceptLoss();
  expect(cluster.ask('task.retry', { taskId })).toHaveProperty('taskId');
});

test('an array waits for its element-wise dependency until a master brings it back', () => {
  const { taskId, history } = start({ when: 'failed', elements: 'same' }, { array, held: true });
  expect(cluster.refusal('task.hold', { taskId: `${taskId}_2` }).code).toBe('UNAVAILABLE');
  cluster.ask('task.release', { taskId });
  cluster.run(5000);
  expect(cluster.get(taskId).state).toBe('TASK_QUEUED');
  cluster.master('m2', { history });
  cluster.run(5000);
  expect([1, 2].map((index) => cluster.get(`${taskId}_${index}`).attempts)).toEqual([1, 1]);
});

const explain = (taskId: string) => cluster.ask('task.explain', { taskId });

test('such an array says why it waits', () => {
  const { taskId } = start({ when: 'failed', elements: 'same' }, { array, held: true });
  cluster.ask('task.release', { taskId });
  const reason = expect.stringContaining('the leading master lacks a part of the history');
  expect(explain(taskId)).toMatchObject({ waitingFor: 'dependencies', summary: reason });
  expect(cluster.ask('task.search', { search: 'second' })).toMatchObject({
    rows: [{ statusText: reason }],
  });
});

test('a bulk retry skips a task whose retry may be in the missing part, but no later one', () => {
  cluster = new SmallCluster();
  const history = new MemoryHistory((run) => cluster.world.clock.after(0, run));
  const master = cluster.master('m1', { history, retention: { count: 0 } });
  cluster.lead(master);
  const submitAndKill = (name: string, request: Partial<SubmitInput> = {}) => {
    const taskId = cluster.submit({ name, held: true, ...request });
    return () => cluster.ask('task.kill', { taskId }).taskId as string;
  };
  const kill = submitAndKill('job', { artifacts: ['out'] });
  // A task that needs the artifacts keeps the first run in the tree, while its retry is archived.
  const taskId = kill();
  cluster.submit({ name: 'user', held: true, dependsOn: [{ taskId, when: 'ended' }] });
  const retried = cluster.ask('task.retry', { taskId }).taskId as string;
  cluster.ask('task.kill', { taskId: retried });
  cluster.world.runUntil(() => cluster.stateInTree(retried) === undefined);
  cluster.failOver(master);
  const later = submitAndKill('job')();
  const reply = cluster.ask('task.bulk', { do: 'retry', name: 'job' });
  expect(reply).toMatchObject({
    count: 1,
    skipped: { count: 1, reason: expect.stringContaining('lacks a part of the history') },
  });
  expect(cluster.get((reply.taskIds as string[])[0]!).request.labels?.retryOf).toBe(later);
});
