import { expect, test } from 'vitest';
import { CallCluster } from './testing/call-cluster.ts';

test('atOnce holds across workers, commands and a failover, and a full key delays no other', () => {
  const cluster = new CallCluster();
  const workers = [cluster.addWorker(), cluster.addWorker()];
  for (const worker of workers) worker.run = () => undefined;
  const throttle = { key: 'db', atOnce: 2 };
  const command = cluster.submit({ name: 'dump', throttle });
  const ids = [1, 2, 3].map(() => cluster.call({ throttle }));
  const other = cluster.call({ throttle: { ...throttle, key: 'other' } });
  cluster.changeLeader();
  expect(cluster.listCallStates([...ids, other])).toEqual([
    'RUNNING',
    'QUEUED',
    'QUEUED',
    'RUNNING',
  ]);
  expect(cluster.ask('task.explain', { taskId: ids[1] })).toMatchObject({
    waitingFor: 'throttle',
    summary: 'it waits, with 1 other task, because the throttle "db" allows 2 at once; 2 run',
  });
  cluster.ask('task.hold', { taskId: ids[1] });
  cluster.host.finish(cluster.attempt(command));
  cluster.run(500);
  expect(cluster.listCallStates(ids)).toEqual(['RUNNING', 'BLOCKED', 'RUNNING']);
});

test('the elements of an array take permits one by one', () => {
  const cluster = new CallCluster();
  const throttle = { key: 'db', atOnce: 2 };
  const array = cluster.submit({ name: 'all', array: { indices: '1-5' }, throttle });
  for (let ended = 0; ended < 5; ended++) {
    cluster.run(500);
    expect(cluster.host.started).toHaveLength(Math.min(5, ended + 2));
    cluster.host.finish(cluster.host.started[ended]!);
  }
  cluster.run(500);
  expect(cluster.get(array).state).toBe('TASK_FINISHED');
});

test.each([
  [5, 1000],
  [0.1, 10_000],
])('no more than %d a second start, also after a stall and a failover', (perSecond, windowMs) => {
  const cluster = new CallCluster();
  const functions = [{ name: 'echo', throttle: { by: 'user.id', perSecond } }];
  cluster.addWorker({ functions }).crash();
  const starts = Math.max(1, perSecond);
  for (let count = 0; count < 6 * starts; count++) cluster.call({ input: { user: { id: 7 } } });
  cluster.run(5 * windowMs);
  const worker = cluster.addWorker({ functions });
  cluster.changeLeader();
  cluster.run(6 * windowMs);
  const times = worker.started.map(({ taskId }) => cluster.get(taskId).attempt!.stagedAtMs);
  expect(times).toHaveLength(6 * starts);
  for (const [index, atMs] of times.slice(starts).entries())
    expect(atMs - times[index]!).toBeGreaterThanOrEqual(windowMs);
});

test("a caller can neither replace a function's throttle nor omit its field", () => {
  const cluster = new CallCluster();
  cluster.addWorker({ functions: [{ name: 'echo', throttle: { by: 'user', atOnce: 1 } }] });
  expect(() => cluster.call({ input: {} })).toThrow('input.user: the function');
  const throttle = { key: 'mine', atOnce: 9 };
  expect(() => cluster.call({ input: { user: 1 }, throttle })).toThrow('has its own');
});

test('jitter shortens each delay by up to its fraction', () => {
  const cluster = new CallCluster();
  cluster.addWorker().run = () => ({ outcome: 'failed' });
  const retry = { attempts: 2, delaySeconds: 100, jitter: 0.5 };
  const ids = Array.from({ length: 10 }, () => cluster.call({ retry }));
  cluster.run(100);
  const delays = ids
    .map((taskId) => cluster.get(taskId))
    .map(({ expectedStartMs, history }) => expectedStartMs! - history.at(-1)!.atMs);
  expect(new Set(delays).size).toBe(10);
  expect(delays.every((delayMs) => delayMs >= 50_000 && delayMs <= 100_000)).toBe(true);
});
