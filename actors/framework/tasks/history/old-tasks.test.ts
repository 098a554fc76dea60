/** Tasks that ended more than seven days ago, as users and other masters see them. */
import { afterEach, expect, test, vi } from 'vitest';
import { getTrustedClock } from '#actors/core/retention-clock.ts';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import { unpack } from '#protocol/core/codec.ts';
import type { MasterId } from '#protocol/core/ids.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { MemoryHistory } from './memory-store.ts';
import type { ReplicaStatus } from './messages.ts';
import type { HistoryLimits } from './options.ts';
import { HistoryReplica } from './replica.ts';

let cluster: SmallCluster;
afterEach(() => expect(cluster.crashes).toEqual([]));

function addMaster(id: string, historyLimits: Partial<HistoryLimits> = {}) {
  const history = new MemoryHistory((run) => cluster.world.clock.after(1, run));
  return { ...cluster.master(id, { history, historyLimits, retention: { count: 0 } }), history };
}

function start(limits: Partial<HistoryLimits> = {}) {
  cluster = new SmallCluster();
  const master = addMaster('m1', limits);
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId }) => agent.finish(attemptId);
  return master;
}

function archive(request: Partial<SubmitInput> = {}): string {
  const id = cluster.submit({ name: 'job', idempotencyKey: 'k', ...request });
  cluster.world.runUntil(() => cluster.stateInTree(id) === undefined);
  return id;
}

function pass(days: number): void {
  cluster.world.clock.suspend(days * DAY_MS);
  cluster.run(70_000);
}

/** Reads pages of one task, so that each serves as a cursor. */
function list(filter: object = {}) {
  const tasks: TaskReplies['list']['tasks'] = [];
  for (;;) {
    const request = { order: 'oldest', limit: 1, after: tasks.at(-1)?.taskId, ...filter };
    const page = cluster.ask('task.list', request) as TaskReplies['list'];
    tasks.push(...page.tasks);
    if (!page.more) return tasks;
  }
}

test('an old task is listed for three years, and says why it cannot run again', () => {
  start();
  const taskId = archive();
  const before = list();
  pass(1095);
  expect(list()).toEqual(before);
  for (const { message } of [
    cluster.refusal('task.retry', { taskId }),
    cluster.refusal('task.requeue', { taskId, evenIfEnded: true }),
    cluster.refusal('task.payload', { taskId, path: 'script' }),
  ])
    expect(message).toMatch(/dropped its script, environment and files/);
  pass(2);
  expect(list()).toEqual([]);
});

test.each([
  ['a deposed leader', (epoch: number) => ({ epoch: epoch - 1, serial: 9 }), 1],
  ['the time before its archiving', (epoch: number) => ({ epoch, serial: 0 }), 1],
  ['the time after it', (epoch: number) => ({ epoch, serial: 1 }), 0],
])('a task that seems old, under a report from %s', (_, getPosition, kept) => {
  const { history } = start();
  const record = history.get(archive())!;
  const { clock } = cluster.world;
  const store = new MemoryHistory((run) => clock.after(1, run));
  const ports = { ...cluster.world.ports('standby'), history: store };
  const options = { cluster: 'other', masterId: 'standby' as MasterId };
  const replica = new HistoryReplica(ports, options);
  vi.spyOn(getTrustedClock(ports), 'nowMs').mockReturnValue(ports.clock.wallMs());
  replica.confirmUse({ ...getPosition(record.epoch), nowMs: ports.clock.wallMs(), inUse: [] });
  replica.write([{ ...record, endedAtMs: 0 }], history.summary().watermarks[0], () => undefined);
  cluster.run(70_000);
  expect(store.summary().tasks).toBe(kept);
});

test('a reused key runs again, and each array keeps its own elements', () => {
  start();
  const id = archive({ array: { indices: '1-3' } });
  pass(9);
  archive({ array: { indices: '1-2' } });
  pass(9);
  expect(cluster.submit({ name: 'new', idempotencyKey: 'k', held: true })).toBe(id);
  expect(list().map(({ taskId }) => list({ array: taskId }).length)).toEqual([3, 2, 0]);
  expect(list({ order: 'id' }).map(({ number }) => number)).toEqual([3, 2, 1]);
  expect(cluster.get('1_2')).toMatchObject({ taskId: `${id}-0000000001_2`, number: 1 });
  expect(cluster.get(id).number).toBe(3);
});

test('a configured retention keeps its effect on keys and retries', () => {
  start({ timeMs: 30 * DAY_MS });
  const taskId = archive();
  pass(29);
  archive();
  expect(list()).toMatchObject([{ number: 1 }]);
  expect(cluster.ask('task.retry', { taskId })).toHaveProperty('taskId');
});

test('new masters copy old epochs once, which are then no longer announced', () => {
  const first = start();
  const id = archive();
  pass(400);
  const second = addMaster('m2');
  cluster.run(15_000);
  expect(second.history.get(id)).toEqual({ ...first.history.get(id), isCompacted: true });
  const counts = new Set<number>();
  cluster.world
    .ports('observer')
    .transport.subscribe(createSubjects('mz').historyAll(), ({ payload }) => {
      counts.add((unpack(payload) as ReplicaStatus).watermarks.length);
    });
  cluster.run(5000);
  expect([...counts]).toEqual([0]);
  // This master deletes what it fetches at once.
  const write = vi.spyOn(addMaster('m3', { timeMs: DAY_MS }).history, 'write');
  cluster.run(70_000);
  expect(write.mock.calls.flatMap(([{ records }]) => records)).toHaveLength(1);
});

test('a lost part blocks new keys only until its own keys have expired', () => {
  const master = start();
  archive();
  cluster.failOver(master);
  const request = { name: 'n', command: 'true', idempotencyKey: 'new' };
  pass(6);
  expect(cluster.refusal('task.submit', request).code).toBe('NO_HISTORY');
  pass(2);
  expect(cluster.ask('task.submit', request)).toHaveProperty('taskId');
});

test('the old retry of an element still stands for that element', () => {
  start();
  const array = archive({ array: { values: ['a', 'b'] }, env: { OTHER: 'dropped' } });
  const { taskId } = cluster.ask('task.retry', { taskId: `${array}_1` }) as TaskReplies['retry'];
  cluster.world.runUntil(() => cluster.stateInTree(taskId) === undefined);
  const { MESOZOO_VALUE } = cluster.get(taskId).request.env;
  pass(9);
  const dependent = { name: 'next', command: 'true', dependsOn: [{ taskId, elements: '1' }] };
  expect(cluster.refusal('task.submit', dependent)).toBeUndefined();
  expect(cluster.get(taskId).request.env).toEqual({
    MESOZOO_ARRAY_ID: array,
    MESOZOO_INDEX: '1',
    MESOZOO_VALUE,
  });
});

test('an expired key is not reused while a live task depends on its id', () => {
  start();
  const old = archive();
  pass(9);
  const gate = cluster.submit({ name: 'gate', held: true });
  const taskId = cluster.submit({ name: 'next', dependsOn: [old, gate] });
  const request = { name: 'new', command: 'false', idempotencyKey: 'k' };
  expect(cluster.refusal('task.submit', request)?.code).toBe('IDEMPOTENCY_CONFLICT');
  cluster.ask('task.kill', { taskId });
  expect(cluster.refusal('task.submit', request)).toBeUndefined();
});

test("a leader that lacks a key's latest task does not run a dependent on the earlier one", () => {
  const first = start();
  const id = archive();
  pass(9);
  const records = [first.history.get(id)!];
  archive();
  first.kill();
  cluster.expireSessions(first);
  const second = addMaster('m2');
  second.history.write({ records, nowMs: 0, oldestMs: 0, bytesMax: 1e9 }, () => undefined);
  cluster.lead(second);
  cluster.run(31_000);
  const dependent = { name: 'next', command: 'true', dependsOn: [id] };
  expect(cluster.refusal('task.submit', dependent)?.code).toBe('NO_HISTORY');
});
