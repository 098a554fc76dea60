/** `mz.task.ends`, across failovers, archiving and retention. */

import { afterEach, expect, test } from 'vitest';
import { encode } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import type { EndsReply } from '#protocol/tasks/task-ends.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { MemoryHistory } from '../framework/tasks/history/memory-store.ts';
import { deriveTaskId } from '../framework/tasks/model/identity.ts';
import { SmallCluster } from './testing/small-cluster.ts';

let cluster: SmallCluster;
afterEach(() => expect(cluster.crashes).toEqual([]));

function start(options: Parameters<SmallCluster['master']>[1] = {}) {
  cluster = new SmallCluster();
  const master = cluster.master('m1', options);
  cluster.lead(master);
  return master;
}

const createHistory = () => new MemoryHistory((run) => cluster.world.clock.after(1, run));
const read = (after: string, more = {}, prefix = '') =>
  cluster.ask(`${prefix}task.ends`, { after, ...more }) as unknown as EndsReply;
const readIds = (after: string) => read(after).ends.map(({ taskId }) => taskId);
const getErrorCode = (after: string) => cluster.refusal('task.ends', { after })?.code;
const send = (name: string, request: object) => cluster.send(name, encode(request, 'json'));
const listPublished = () => cluster.events.filter(({ position }) => position !== undefined);
const awaitArchived = (id: string) => cluster.world.runUntil(() => !cluster.stateInTree(id));

function endTask(request = {}, prefix = ''): string {
  const { taskId } = cluster.ask(`${prefix}task.submit`, {
    name: 'job',
    command: 'true',
    ...request,
  });
  expect(cluster.refusal('task.kill', { taskId })).toBeUndefined();
  return taskId as string;
}

test('pages equal the live events, also for a requeued task and from the history', () => {
  const master = start({ history: createHistory(), retention: { timeMs: 10_000 } });
  const agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId }) => agent.finish(attemptId);
  const { position } = read('now');
  const taskId = cluster.submit({ name: 'twice', held: true, labels: { order: '7' } });
  cluster.submit({ name: 'dependent', dependsOn: [taskId] });
  cluster.submit({ name: 'array', array: { indices: '1-2' } });
  cluster.ask('task.kill', { taskId });
  for (let run = 0; run < 2; run++) {
    cluster.ask('task.requeue', { taskId, evenIfEnded: true });
    cluster.ask('task.release', { taskId });
    cluster.run(2000);
  }
  const { ends } = read(position);
  expect(ends).toHaveLength(7);
  expect(ends).toEqual(expect.arrayContaining(listPublished()));
  const first = read(position, { limit: 3 });
  expect(first).toEqual({ ends: ends.slice(0, 3), position: ends[2]!.position, more: true });
  awaitArchived(taskId);
  expect(read(first.position)).toMatchObject({ ends: ends.slice(3), more: false });
  expect(read('oldest').ends).toEqual(ends);
});

test('a poll waits for the next end, or until its timeout', () => {
  start();
  const { position, ends } = read('now', { timeoutSeconds: 1 });
  expect(ends).toEqual([]);
  const polls = Array.from({ length: 25 }, () =>
    send('task.ends', { after: position, timeoutSeconds: 60 }),
  );
  const taskId = endTask();
  cluster.run(100);
  for (const { answer } of polls) expect(answer).toMatchObject({ ends: [{ taskId }] });
});

test.each([1, 2, 3, 4, 5])('a batch that is cut after %i multis leaves no gap', (count) => {
  const master = start({ limits: { multiOperationsMax: 2 } });
  const plain = cluster.submit({ name: 'plain' });
  const { position } = read('now');
  const { refuse } = cluster.coord;
  let multis = 0;
  cluster.coord.refuse = (name, request) => {
    if (name !== 'multi' || !JSON.stringify(request).includes(treePaths.tasks)) return undefined;
    return multis++ > count ? 'NO_NODE' : undefined;
  };
  // The requests that arrive during this one's commit form one batch.
  send('task.submit', { name: 'first', command: 'true' });
  cluster.world.runUntil(() => multis === 1);
  const array = deriveTaskId('k', 'local');
  send('task.submit', {
    name: 'a',
    command: 'true',
    array: { indices: '1-3' },
    idempotencyKey: 'k',
  });
  for (const taskId of [array, plain]) send('task.kill', { taskId });
  cluster.world.runUntil(() => multis > count);
  master.kill();
  cluster.run(100);
  cluster.coord.refuse = refuse;
  // With four multis, the end of `plain` follows those of three elements that have no array.
  const ids = count === 5 ? [1, 2, 3].map((index) => `${array}_${index}`).concat(plain, array) : [];
  if (count === 4) ids.push(plain);
  const next = cluster.failOver(master);
  ids.push(endTask());
  expect(readIds(position)).toEqual(ids);
  const page = read(position);
  cluster.failOver(next);
  expect(read(position)).toEqual(page);
});

test('retention invalidates only a position whose consumer has missed an end', () => {
  const master = start({ historyLimits: { timeMs: 5000 } });
  cluster.ask('user.add', { name: 'ada' });
  const readOwn = (after: string) => read(after, {}, 'as.ada.');
  const before = read('now').position;
  endTask({}, 'as.ada.');
  const own = readOwn(before).ends[0]!.position;
  endTask();
  const last = read('now').position;
  cluster.run(80_000);
  cluster.failOver(master);
  expect(readOwn(own)).toEqual({ ends: [], position: last, more: false });
  const taskId = endTask({}, 'as.ada.');
  expect([readIds(last), readIds('oldest')]).toEqual([[taskId], [taskId]]);
  expect(readOwn(readOwn(own).position).ends).toMatchObject([{ taskId }]);
  expect(getErrorCode(own)).toBe('POSITION_EXPIRED');
  expect(readOwn(before)).toMatchObject({ error: { code: 'POSITION_EXPIRED' } });
});

test('a leader that lacks a part of the history skips nothing', () => {
  const history = createHistory();
  const master = start({ history, retention: { count: 0 } });
  const { position } = read('now');
  const archived = endTask();
  awaitArchived(archived);
  cluster.failOver(master);
  const later = endTask();
  expect([position, 'oldest'].map(getErrorCode)).toEqual(['UNAVAILABLE', 'UNAVAILABLE']);
  cluster.run(31_000);
  expect(getErrorCode(position)).toBe('NO_HISTORY');
  cluster.master('m2', { history });
  cluster.run(5000);
  expect(readIds(position)).toEqual([archived, later]);
});

test('a position stays invalid when older data are put back and reuse its number', () => {
  const master = start();
  const taskId = cluster.submit({ name: 'job', held: true });
  const path = treePaths.taskState(taskId as never);
  const { data } = cluster.coord.nodes.get(path)!;
  cluster.ask('task.kill', { taskId });
  const { position } = read('now');
  cluster.coord.write('set', { path, data });
  cluster.failOver(master);
  expect(getErrorCode(position)).toBe('POSITION_INVALID');
  endTask();
  expect([position, '1'].map(getErrorCode)).toEqual(['POSITION_INVALID', 'BAD_REQUEST']);
});

test('a task retains a limited number of ends, and the loss of one affects only its readers', () => {
  start();
  cluster.ask('user.add', { name: 'ada' });
  const earlier = endTask({}, 'as.ada.');
  const { position } = read('now');
  const taskId = endTask();
  for (let count = 0; count < limits.endsPerTask; count++) {
    cluster.ask('task.requeue', { taskId, evenIfEnded: true });
    cluster.ask('task.kill', { taskId });
  }
  expect(getErrorCode(position)).toBe('POSITION_EXPIRED');
  expect(readIds('oldest')).toHaveLength(limits.endsPerTask);
  expect(read('oldest', { owner: 'local' }).ends).toHaveLength(limits.endsPerTask);
  endTask({}, 'as.ada.');
  expect(read('oldest', {}, 'as.ada.')).toMatchObject({ ends: [{ taskId: earlier }], more: true });
});

test('large ends take several pages', () => {
  start();
  const labels = Object.fromEntries(
    [...'abcdefghijklmnopqrst'].map((key) => [key, '語'.repeat(250)]),
  );
  const ids = Array.from({ length: 40 }, () => endTask({ labels }));
  const { ends, position, more } = read('oldest');
  expect(more).toBe(true);
  expect([...ends.map(({ taskId }) => taskId), ...readIds(position)]).toEqual(ids);
});
