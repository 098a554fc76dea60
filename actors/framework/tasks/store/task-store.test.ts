/** Tests the writes for the changes of one turn, and their order. */

import { expect, test } from 'vitest';
import { createCipher } from '#actors/testing/cipher.ts';
import { encodeRecord } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import { ArrayProgress } from '../model/array-progress.ts';
import { type TaskPhase, taskChart } from '../model/chart.ts';
import type { Task } from '../model/task.ts';
import { toStateNode } from '../model/task-codec.ts';
import { TaskStore } from './task-store.ts';

let lastNumber = 0;
function createTask(id: string, value: TaskPhase): Task {
  return {
    id: id as TaskId,
    owner: 'local',
    order: ++lastNumber,
    submittedAtMs: 0,
    request: submitRequest.parse({ name: 't', command: 'true' }),
    chart: taskChart.restore({
      value,
      context: { attemptsLeft: 1, killRequested: false, held: false },
    }),
    attempts: 0,
    history: [],
    pins: 0,
    hasStateZnode: true,
  };
}

function written(taskStore: TaskStore): string[] {
  return [
    ...taskStore.takeChanges(
      [],
      (task) => encodeRecord(toStateNode(task)),
      createCipher(),
      () => [],
    ),
  ].map((group) => {
    const { op, path } = group[0]!;
    return `${op} ${path.replace('/state', '').split('/').at(-1)}`;
  });
}

test('a task that was launched is written after all others', () => {
  const taskStore = new TaskStore((name) => ({ name, allowance: 'all' }));
  const waits = createTask('waits', 'queued');
  const other = createTask('other', 'running');
  for (const task of [waits, other]) taskStore.addRecovered(task);
  taskStore.changed(waits, 'TASK_BLOCKED');
  taskStore.changed(other, 'TASK_RUNNING');
  taskStore.writeLast(waits);
  expect(written(taskStore)).toEqual(['set other', 'set waits']);
});

test('a new task overwrites an orphan that was removed in the same turn', () => {
  const taskStore = new TaskStore((name) => ({ name, allowance: 'all' }));
  for (const id of ['key', 'other']) taskStore.removeOrphan({ id: id as TaskId });
  taskStore.addNew(createTask('key', 'queued'));
  expect(written(taskStore)).toEqual(['delete other', 'set key']);
});

test('an array does not count the elements that are created while its batch waits to be sent', () => {
  const taskStore = new TaskStore((name) => ({ name, allowance: 'all' }));
  const request = submitRequest.parse({ name: 't', command: 'true', array: { indices: '1-9' } });
  const array = new ArrayProgress(request);
  taskStore.addNew({ ...createTask('array', 'queued'), request, array });
  const batch = taskStore.takeChanges(
    [],
    (task) => Uint8Array.of(task.array!.next),
    createCipher(),
    () => [],
  );
  array.next = 1;
  expect([...batch].flat().at(-1)).toMatchObject({ data: Uint8Array.of(0) });
});

test('tasks that exchange their resources release them before either is launched again', () => {
  const taskStore = new TaskStore((name) => ({ name, allowance: 'all' }));
  for (const id of ['one', 'other']) {
    const task = createTask(id, 'queued');
    task.history.push({ state: 'TASK_RUNNING', atMs: 0, attemptId: `${id}.1` });
    taskStore.addRecovered(task);
    taskStore.changed(task, 'TASK_RUNNING');
    taskStore.writeReleaseFirst(task);
    task.chart = createTask(id, 'staging').chart;
    taskStore.writeLast(task);
  }
  const writes = [
    ...taskStore.takeChanges(
      [],
      ({ chart }) => Buffer.from(chart.value),
      createCipher(),
      () => [],
    ),
  ].flat();
  const phases = ['queued', 'queued', 'staging', 'staging'];
  expect(writes).toMatchObject(phases.map((phase) => ({ data: Buffer.from(phase) })));
});

test('an ended task whose dependencies were changed leaves none counted when it is reopened', () => {
  const taskStore = new TaskStore((name) => ({ name, allowance: 'all' }));
  const task = createTask('ended', 'finished');
  const dependsOn = Array.from({ length: 20 }, (_, index) => `other-${index}`);
  task.request = submitRequest.parse({ name: 't', command: 'true', dependsOn });
  taskStore.addRecovered(task);
  expect(taskStore.endedDependencies.usage.total).toBe(20);
  task.request = { ...task.request, dependsOn: task.request.dependsOn.slice(0, 1) };
  task.chart = createTask('ended', 'blocked').chart;
  taskStore.reopened(task, 'TASK_FINISHED');
  expect(taskStore.endedDependencies.usage.total).toBe(0);
});
