/** The main course of a call's archiving. calls.slow.test.ts has the faults and the retention. */

import { expect, test } from 'vitest';
import { ArchiveCluster, Disk, range } from './testing/archive-cluster.ts';

test('ended calls leave the tree, and the next leader has their results, numbers and keys', () => {
  const cluster = new ArchiveCluster((defer) => new Disk(defer));
  cluster.addWorker({ concurrency: 1000 });
  const second = cluster.addMaster('m2');
  const ids = [...cluster.callAll(range(400)), ...cluster.callAll(range(400, 400), {}, 'key')];
  const before = cluster.get(ids[7]!);
  cluster.archive();
  expect(cluster.listSegments()).toEqual([]);
  cluster.switchTo(second);
  expect(cluster.listResults(ids.slice(200, 600))).toEqual(range(400, 200));
  expect(cluster.get(String(before.number))).toMatchObject({
    taskId: ids[7],
    request: before.request,
  });
  expect(cluster.getCode('task.get', { taskId: ids[7]!.replace(/\w+$/, '0123456789') })).toBe(
    'NO_TASK',
  );
  expect(cluster.callAll(range(400, 400), {}, 'key')).toEqual(ids.slice(400));
  expect(
    cluster.getCode('task.submit', { function: 'echo', input: 1, idempotencyKey: 'key3' }),
  ).toBe('IDEMPOTENCY_CONFLICT');
  expect(
    cluster.getCode('task.submit', { name: 'job', command: 'true', idempotencyKey: 'key3' }),
  ).toBe('IDEMPOTENCY_CONFLICT');
  expect(cluster.countUsed()).toBe(800);
  expect(cluster.get(cluster.call()).number).toBe(before.number + 793);
  expect(cluster.crashes).toEqual([]);
});
