import { expect, test } from 'vitest';
import { comparisons, type ListPosition } from '#actors/ports/history-store.ts';
import { createCipher } from '#actors/testing/cipher.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { taskRequests } from '#protocol/tasks/task-api.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import { MemoryHistory } from '../history/memory-store.ts';
import { createTaskChart } from '../model/chart.ts';
import { toTaskView } from '../model/task-view.ts';
import { ArchivedTasks } from '../store/archived-tasks.ts';
import { createMatcher, toColumns } from '../store/filter.ts';
import { TaskStore } from '../store/task-store.ts';
import { listTasks as listInSteps, selectPage } from './list.ts';

const listTasks = (...args: Parameters<typeof listInSteps>) => finish(listInSteps(...args));

function finish<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** The tasks are submitted in the order of the arguments. */
function createStore(...ids: string[]): TaskStore {
  const taskStore = new TaskStore((name) => ({ name, allowance: 'all' }));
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
      toTaskView,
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
    listTasks(taskStore, taskRequests.list.parse({ order, limit: 40 }), toTaskView).tasks.map(
      (t) => t.taskId,
    );
  expect(firstPage('id')).toEqual([...ids].sort().slice(0, 40));
  expect(firstPage('oldest')).toEqual(ids.slice(0, 40));
  expect(firstPage('newest')).toEqual([...ids].reverse().slice(0, 40));
});

test('a cursor for a deleted task works in id order, and is rejected in submission order', () => {
  const taskStore = createStore('a', 'c');
  const list = (order: string) =>
    listTasks(taskStore, taskRequests.list.parse({ order, after: 'b' }), toTaskView).tasks.map(
      (t) => t.taskId,
    );
  expect(list('id')).toEqual(['c']);
  expect(() => list('newest')).toThrow(/task b no longer exists/);
});

/** Archives a copy of the first task under each id. Their numbers are `getNumber` of their positions. */
function addHistory(taskStore: TaskStore, ids: string[], getNumber: (at: number) => number) {
  const history = new MemoryHistory(() => undefined);
  const [first] = taskStore.all();
  const records = ids.map((id, at) => ({
    ...toColumns(first!),
    ...{ id, number: getNumber(at), name: 'old', state: 'TASK_FINISHED' as const, endedAtMs: 1 },
    ...{ epoch: 1, serial: at, digest: '', keyUntilMs: 0, body: '' },
  }));
  history.write({ records, nowMs: 0, oldestMs: 0, bytesMax: 1e9 }, () => undefined);
  taskStore.archived = new ArchivedTasks(history, createCipher(), () => undefined);
  return records;
}

const createIds = (count: number, suffix = '') =>
  Array.from({ length: count }, (_, index) => `t${(index * 7919) % count}${suffix}`);

test('a step of a list examines a part of the tasks and of the history', () => {
  const taskStore = createStore(...createIds(3500));
  const countSteps = () =>
    [...listInSteps(taskStore, taskRequests.list.parse({ name: 'none' }), toTaskView)].length;
  // The first list also sorts the tasks.
  expect([countSteps(), countSteps()]).toEqual([3 + 3, 3]);
  const small = createStore('a');
  addHistory(small, createIds(5000), (at) => at + 2);
  expect([...selectPage(small, { order: 'id', limit: 1, name: 'none' })]).toHaveLength(2);
});

test('a step of a list with fields reads few archived records', () => {
  const taskStore = createStore('a');
  const ids = createIds(100);
  addHistory(taskStore, ids, (at) => at + 2);
  const [first] = taskStore.all();
  let reads = 0;
  taskStore.archived!.get = (id) => {
    reads += 1;
    return { ...first!, id, order: ids.indexOf(id) + 2 };
  };
  const steps = listInSteps(taskStore, taskRequests.list.parse({ fields: [] }), toTaskView);
  steps.next();
  expect(reads).toBe(20);
  expect(finish(steps).tasks).toHaveLength(100);
});

test.each(['id', 'oldest', 'newest'] as const)(
  'all pages by %s together examine each task about once',
  (order) => {
    const taskStore = createStore(...createIds(3000));
    let reads = 0;
    for (const task of taskStore.all()) {
      const { chart } = task;
      Object.defineProperty(task, 'chart', { get: () => ++reads && chart });
    }
    pages(taskStore, { order, limit: 500 });
    const readsInLargePages = reads;
    reads = 0;
    expect(pages(taskStore, { order, limit: 50 })).toHaveLength(60);
    expect(reads).toBeLessThan(1.1 * readsInLargePages);
  },
);

test.each(['id', 'oldest', 'newest'] as const)(
  'pages by %s merge the tasks in memory with the history',
  (order) => {
    const taskStore = createStore(...createIds(2200));
    // Both orders interleave the two kinds.
    const archived = addHistory(taskStore, createIds(2500, 'x'), (at) => at + 0.5);
    const all = [...[...taskStore.all()].map(toColumns), ...archived].sort(comparisons[order]);
    for (const name of [undefined, 'old', 't*7']) {
      const listed: ListPosition[] = [];
      for (let more = true; more;) {
        const found = finish(
          selectPage(taskStore, { order, name, limit: 900, after: listed.at(-1) }),
        );
        more = found.length > 900;
        listed.push(...found.slice(0, 900));
      }
      const expected = all.filter(createMatcher({ order, name, limit: 1 }));
      expect(listed.map(({ id }) => id)).toEqual(expected.map(({ id }) => id));
    }
  },
);
