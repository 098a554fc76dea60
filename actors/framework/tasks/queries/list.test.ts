import { expect, test } from 'vitest';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { taskRequests } from '../../../../protocol/tasks/task-api.ts';
import { submitRequest } from '../../../../protocol/tasks/task-request.ts';
import { localCaller } from '../../../master/testing/local-caller.ts';
import { MemoryHistory } from '../history/memory-store.ts';
import { createTaskChart } from '../model/chart.ts';
import { ArchivedTasks } from '../store/archived-tasks.ts';
import { toColumns } from '../store/filter.ts';
import { TaskStore } from '../store/task-store.ts';
import { listTasks as listInSteps } from './list.ts';

function listTasks(...args: Parameters<typeof listInSteps>) {
  const steps = listInSteps(...args);
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** The tasks are submitted in the order of the arguments. */
function createStore(...ids: string[]): TaskStore {
  const taskStore = new TaskStore();
  for (const [index, id] of ids.entries())
    taskStore.addRecovered({
      id: id as TaskId,
      owner: 'local',
      order: index + 1,
      submittedAtMs: index,
      request: submitRequest.parse({ name: id, command: 'true' }),
      chart: createTaskChart(1),
      attempts: 0,
      history: [],
      openDependencies: 0,
      pins: 0,
    });
  return taskStore;
}

function pages(taskStore: TaskStore, filter: object): string[] {
  const found: string[] = [];
  let after: string | undefined;
  for (;;) {
    const { tasks, more } = listTasks(
      taskStore,
      taskRequests.list.parse({ ...filter, after }),
      localCaller,
    );
    found.push(tasks.map(({ taskId }) => taskId).join(''));
    after = tasks.at(-1)?.taskId;
    if (!more) return found;
  }
}

test.each([
  [{ limit: 2 }, ['ab', 'cd', 'e']],
  [{ limit: 2, order: 'oldest' }, ['ca', 'eb', 'd']],
  [{ limit: 2, order: 'newest' }, ['db', 'ea', 'c']],
  [{ numbers: [1, 4, 9] }, ['bc']],
  [{ idPrefix: 'e', owner: 'local', sinceMs: 99 }, ['e']],
  [{ owner: 'another' }, ['']],
  [{ limit: 5 }, ['abcde']],
  [{ limit: 1, name: 'd' }, ['d']],
  [{ limit: 1, name: 'none' }, ['']],
])('%j comes in pages, each task once', (filter, expected) => {
  expect(pages(createStore('c', 'a', 'e', 'b', 'd'), filter)).toEqual(expected);
});

test('a page equals the beginning of the whole list, sorted', () => {
  const ids = Array.from({ length: 500 }, (_, index) => `t${(index * 7919) % 500}`);
  const taskStore = createStore(...ids);
  const firstPage = (order: string) =>
    listTasks(taskStore, taskRequests.list.parse({ order, limit: 40 }), localCaller).tasks.map(
      (t) => t.taskId,
    );
  expect(firstPage('id')).toEqual([...ids].sort().slice(0, 40));
  expect(firstPage('oldest')).toEqual(ids.slice(0, 40));
  expect(firstPage('newest')).toEqual([...ids].reverse().slice(0, 40));
});

test('a cursor for a deleted task works in id order, and is rejected in submission order', () => {
  const taskStore = createStore('a', 'c');
  const list = (order: string) =>
    listTasks(taskStore, taskRequests.list.parse({ order, after: 'b' }), localCaller).tasks.map(
      (t) => t.taskId,
    );
  expect(list('id')).toEqual(['c']);
  expect(() => list('newest')).toThrow(/task b no longer exists/);
});

test('a step of a list examines a part of the tasks and of the history', () => {
  const taskStore = createStore(...Array.from({ length: 3000 }, (_, index) => `t${index}`));
  const history = new MemoryHistory(() => undefined);
  const records = Array.from({ length: 5000 }, (_, number) => ({
    ...toColumns(taskStore.get('t0' as TaskId)!),
    ...{ id: `old${number}`, epoch: 1, serial: number, digest: '', keyUntilMs: 0, body: '' },
  }));
  history.write({ records, nowMs: 0, oldestMs: 0, bytesMax: 1e9 }, () => undefined);
  taskStore.archived = new ArchivedTasks(history, () => undefined);
  const steps = listInSteps(taskStore, taskRequests.list.parse({ name: 'none' }), localCaller);
  expect([...steps]).toHaveLength(3 + 2);
});
