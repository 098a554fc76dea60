/** Calls in the history, across failures of masters and their disks. */

import { afterEach, expect, test } from 'vitest';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { HistoryLimits } from './options.ts';
import { ArchiveCluster, Disk, range } from './testing/archive-cluster.ts';

let cluster: ArchiveCluster;
afterEach(() => expect(cluster.crashes).toEqual([]));

function start(historyLimits: Partial<HistoryLimits> = {}) {
  cluster = new ArchiveCluster((defer) => new Disk(defer), historyLimits);
  const functions = [{ name: 'echo' }, { name: 'brief', retentionSeconds: 120 }];
  return cluster.addWorker({ concurrency: 1000, functions });
}

const keyed = { function: 'echo', input: 1, idempotencyKey: 'k' };

function listEnds(after: string): string[] {
  const ids: string[] = [];
  for (let position = after; ;) {
    const page = cluster.ask('task.ends', {
      after: position,
      timeoutSeconds: 0,
    }) as unknown as TaskReplies['ends'];
    ids.push(...page.ends.map(({ taskId }) => taskId));
    if (!page.more) return ids;
    position = page.position;
  }
}

test('a failover at any moment of the archiving loses no call, and counts each once', () => {
  for (let delayMs = 0; delayMs < 1400; delayMs += delayMs < 300 ? 10 : 100) {
    start();
    const second = cluster.addMaster('m2');
    cluster.call();
    cluster.archive();
    cluster.run(2000);
    const { position } = cluster.ask('task.ends', {
      timeoutSeconds: 0,
    }) as unknown as TaskReplies['ends'];
    const ids = cluster.callAll(range(5));
    cluster.run(delayMs);
    cluster.switchTo(second);
    cluster.run(3000);
    cluster.archive();
    expect(cluster.listResults(ids)).toEqual(range(5));
    expect(listEnds(position)).toEqual(ids);
    expect(cluster.countUsed()).toBe(6);
    expect(cluster.listSegments()).toEqual([]);
    expect(cluster.crashes).toEqual([]);
  }
});

test('a call that runs again while its block is written stays, and its last run counts', () => {
  const worker = start();
  const taskId = cluster.call();
  cluster.world.runUntil(() => cluster.first.history.listBlocks(0, 1).length > 0);
  worker.run = () => ({ result: '"second"' });
  expect(cluster.ask('task.requeue', { taskId, evenIfEnded: true }).error).toBeUndefined();
  cluster.archive();
  expect(cluster.get(taskId).attempts).toBe(2);
  expect(cluster.listResults([taskId])).toEqual(['second']);
  expect(cluster.countUsed()).toBe(1);
});

test('a trickle of calls shares blocks', () => {
  start();
  for (const input of range(200)) {
    cluster.call({ input });
    cluster.run(1000);
  }
  expect(cluster.first.history.listBlocks(0, 1000).length).toBeLessThan(13);
  expect(cluster.getHistory().calls!.inTree).toBeLessThan(32);
});

test('a leader without the blocks refuses new keys until it has them', () => {
  start();
  const taskId = cluster.call(keyed);
  cluster.archive();
  cluster.leader.kill();
  cluster.switchTo(cluster.addMaster('m2'));
  expect(cluster.getCode('task.submit', keyed)).toBe('NO_HISTORY');
  expect(cluster.getCode('task.get', { taskId })).toBe('UNAVAILABLE');
  expect(cluster.getCode('task.submit', { function: 'echo' })).toBeUndefined();
  cluster.addMaster('m1b', cluster.first.history);
  cluster.run(3000);
  expect(cluster.ask('task.submit', keyed)).toEqual({ taskId, state: 'TASK_FINISHED' });
});

test('a call and its key expire after the time of its function, unless a live task depends on it', () => {
  start();
  const brief = { function: 'brief' };
  const lasting = cluster.call();
  const unused = cluster.call({ ...keyed, ...brief });
  cluster.archive();
  const used = cluster.call(brief);
  cluster.archive();
  const dependent = cluster.submit({ name: 'later', held: true, dependsOn: [used] });
  cluster.run(110_000);
  expect(cluster.listResults([unused])).toEqual([1]);
  cluster.run(30_000);
  const listCodes = () =>
    [lasting, used, unused].map((taskId) => cluster.getCode('task.get', { taskId }));
  expect(listCodes()).toEqual([undefined, undefined, 'NO_TASK']);
  cluster.ask('task.kill', { taskId: dependent });
  cluster.run(20_000);
  expect(listCodes()).toEqual([undefined, 'NO_TASK', 'NO_TASK']);
  expect(cluster.listResults([cluster.call({ ...keyed, input: 2 })])).toEqual([2]);
});

test('a full store refuses new calls until some expire, and deletes none early', () => {
  start({ callBytesMax: 2000, bytesMax: 1 });
  const ids = cluster.callAll(range(300), { function: 'brief' });
  cluster.archive();
  expect(cluster.refusal('task.submit', { function: 'echo' }).message).toContain(
    '--call-history-mib',
  );
  cluster.run(100_000);
  expect(cluster.listResults(ids)).toEqual(range(300));
  cluster.run(40_000);
  expect(cluster.getCode('task.submit', { function: 'echo' })).toBeUndefined();
});

test('while the history cannot be written, ended calls stay, and too many refuse new ones', () => {
  start();
  cluster.first.history.isFull = true;
  const input = 'x'.repeat(100_000);
  const ids = range(85).map(() => cluster.call({ input }));
  cluster.run(3000);
  expect(cluster.refusal('task.submit', { function: 'echo' })).toMatchObject({
    code: 'NO_HISTORY',
    message: expect.stringContaining('free space on its disk'),
  });
  expect(JSON.stringify(cluster.ask('cluster.overview', {}).problems)).toContain(
    'new calls are refused',
  );
  expect(cluster.countUsed()).toBe(85);
  cluster.first.history.isFull = false;
  cluster.archive();
  expect(cluster.listResults([ids[0]!, cluster.call({ input: 1 })])).toEqual([input, 1]);
});

test('a task can depend on an archived call, and a pinned call stays in the tree', () => {
  const worker = start();
  const finished = cluster.call();
  cluster.run(100);
  worker.run = () => ({ outcome: 'failed', error: { name: 'Error', message: 'no' } });
  const failed = cluster.call();
  cluster.archive();
  worker.run = ({ input }) => (input === undefined ? {} : undefined);
  const dependents = [finished, failed].map((id) => cluster.call({ dependsOn: [id] }));
  cluster.archive();
  expect(cluster.listCallStates(dependents)).toEqual(['FINISHED', 'ERROR']);
  const [slow, quick] = [cluster.call({ input: 1 }), cluster.call({ held: true })];
  cluster.call({ dependsOn: [slow, quick] });
  cluster.ask('task.release', { taskId: quick });
  cluster.run(60_000);
  expect(cluster.getHistory().calls!.inTree).toBe(1);
  worker.finish(slow);
  cluster.archive();
  expect(cluster.countUsed()).toBe(7);
});

test('the ends of commands and calls have no gap, until a call expires', () => {
  start();
  cluster.host.onLaunch = ({ attemptId }) => cluster.host.finish(attemptId);
  const { position } = cluster.ask('task.ends', {
    timeoutSeconds: 0,
  }) as unknown as TaskReplies['ends'];
  const ids: string[] = [];
  for (const name of ['echo', 'brief', 'echo']) {
    ids.push(...cluster.callAll(range(400), { function: name }), cluster.submit({ name: 'job' }));
    cluster.run(1000);
  }
  cluster.archive();
  expect(listEnds(position)).toEqual(ids);
  cluster.run(140_000);
  expect(listEnds('oldest')).toEqual(ids.slice(801));
});
