/** Queue positions in `explain` and `plan`, on one master with fake agents of 4 cpus. */
import { expect, test } from 'vitest';
import { SmallCluster } from './testing/small-cluster.ts';

/** Each agent has one cpu free. */
function nearlyFull(agents: number) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  for (let index = 0; index < agents; index++) cluster.agent(`a${index}`, master);
  cluster.run(4_000);
  const submit = (cpus: number, queue = 'default') => {
    const id = cluster.submit({ name: 't', queue, resources: { cpus } });
    cluster.run(50);
    return id;
  };
  for (let index = 0; index < agents; index++) submit(3);
  const explain = (taskId: string) => cluster.ask('task.explain', { taskId });
  const plan = () =>
    cluster.ask('task.plan', { name: 't', command: 'true', resources: { cpus: 1 } });
  return { cluster, submit, explain, plan };
}

test('tasks of other roles count as ahead, but not those that can never run', () => {
  const { submit, explain } = nearlyFull(1);
  submit(100, 'b');
  const before = [
    { id: submit(4, 'a'), role: 'a' },
    { id: submit(2, 'b'), role: 'b' },
  ];
  submit(4, 'a');
  expect(explain(submit(2, 'b'))).toMatchObject({ ahead: 3, before });
});

test('a dry run accounts for the backfill reservation of an earlier task', () => {
  const { submit, explain, plan } = nearlyFull(1);
  const large = submit(4);
  const reported = { waitingFor: 'queue', ahead: 1, agents: [{ lacks: [`held for ${large}`] }] };
  expect(plan()).toMatchObject({ ...reported, runsNow: false });
  expect(explain(submit(1))).toMatchObject(reported);
});

test('a dry run overtakes no task under a strict policy', () => {
  const { cluster, submit, plan } = nearlyFull(2);
  submit(4);
  expect(plan().runsNow).toBe(true);
  cluster.ask('policy.set', { policy: 'fcfs', strict: true });
  expect(plan()).toMatchObject({ runsNow: false, remedy: expect.stringContaining('not strict') });
});

test('a role maximum is explained with its numbers, and whether waiting helps', () => {
  const { cluster, submit, explain } = nearlyFull(1);
  cluster.ask('role.set', { role: 'default', maximum: { cpus: 3.5 } });
  expect(explain(submit(1))).toMatchObject({
    summary: 'role default has a maximum of cpus=3.5 and holds 3; this one needs 1',
    remedy: 'a greater "maximum" of role default, or the end of its tasks',
  });
  expect(explain(submit(4)).remedy).toContain('waiting does not help');
});

test('fields say whether a task is too large, and whose quota it waits for', () => {
  const { cluster, submit, explain } = nearlyFull(1);
  const read = (cpus: number) => {
    const { tooLarge, quotaRole } = explain(submit(cpus));
    return { tooLarge, quotaRole };
  };
  expect(read(2)).toEqual({});
  expect(read(5)).toEqual({ tooLarge: true });
  cluster.ask('role.set', { role: 'default', maximum: { cpus: 3.5 } });
  expect(read(1)).toEqual({ quotaRole: 'default' });
  expect(read(4)).toEqual({ tooLarge: true, quotaRole: 'default' });
});

test.each([
  ['resources', { resources: { cpus: 2 } }],
  ['constraints', { constraints: [{ attribute: 'rack', equals: '9' }] }],
  ['release', { held: true }],
  ['begin', { beginAtMs: 4e12 }],
])('an array waits for %s, like its elements', (waitingFor, request) => {
  const { cluster, explain } = nearlyFull(1);
  const taskId = cluster.submit({ name: 'map', array: { indices: '1-3' }, ...request });
  cluster.run(50);
  expect(explain(taskId)).toMatchObject({ waitingFor });
});

test('an array explains an element that has already run, and its own limit', () => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
  const retry = { attempts: 2, delaySeconds: 600 };
  const taskId = cluster.submit({ name: 'map', array: { indices: '1-2', atOnce: 1 }, retry });
  const explain = () => {
    cluster.run(1000);
    return cluster.ask('task.explain', { taskId });
  };
  expect.soft(explain()).toMatchObject({
    waitingFor: 'end',
    summary: expect.stringContaining('1 waiting; it runs 1 at a time'),
  });
  agent.status(cluster.attempt(`${taskId}_1`), 'TASK_FAILED', { exitCode: 1 });
  expect(explain()).toMatchObject({
    waitingFor: 'retry',
    summary: expect.stringContaining('next element: attempt 1 of 2 did not finish'),
  });
});
