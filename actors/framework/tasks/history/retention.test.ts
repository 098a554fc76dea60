/** Tests which ended tasks are archived, and when. */
import { expect, test } from 'vitest';
import type { TaskId } from '#protocol/core/ids.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import { taskChart } from '../model/chart.ts';
import type { Task } from '../model/task.ts';
import { TaskStore } from '../store/task-store.ts';
import { selectDueTasks } from './retention.ts';

const NOW = 1_000_000;

/**
 * Tasks ended one second apart, oldest first. `-` is running; `+` is pinned by a blocked dependent.
 */
function createStore(tasks: string, getDependencies = (): TaskId[] => []): TaskStore {
  const taskStore = new TaskStore((name) => ({ name, allowance: 'all' }));
  [...tasks].forEach((kind, index) => {
    const value = kind === '-' ? 'running' : 'finished';
    const task: Task = {
      id: `t${index}` as TaskId,
      owner: 'local',
      order: index,
      submittedAtMs: 0,
      request: {
        ...submitRequest.parse({ name: 't', command: 'true' }),
        dependsOn: getDependencies(),
      },
      chart: taskChart.restore({
        value,
        context: { attemptsLeft: 0, killRequested: false, held: false },
      }),
      attempts: 1,
      history: [],
      endedAtMs: kind === '-' ? undefined : NOW - (tasks.length - index) * 1000,
      pins: kind === '+' ? 1 : 0,
    };
    taskStore.addRecovered(task);
  });
  return taskStore;
}

test.each([
  ['none is old, none too many', 'ffff', { timeMs: 10_000, count: 4 }, 't0 t1 t2 t3'],
  ['the oldest of too many', 'ffff', { timeMs: 10_000, count: 3 }, 't1 t2 t3'],
  ['those that are too old', 'ffff', { timeMs: 2_500, count: 10 }, 't2 t3'],
  ['never one that is waited for', '+fff', { timeMs: 500, count: 0 }, 't0'],
  ['never one that has not ended', '-f-f', { timeMs: 500, count: 0 }, 't0 t2'],
])('%s', (_, tasks, retention, left) => {
  const taskStore = createStore(tasks);
  for (const task of selectDueTasks(taskStore, retention, NOW).tasks) taskStore.remove(task);
  expect([...taskStore.all()].map(({ id }) => id).join(' ')).toBe(left);
});

test('many tasks are archived one batch at a time', () => {
  const { tasks, more } = selectDueTasks(
    createStore('f'.repeat(500)),
    { timeMs: 0, count: 0 },
    NOW,
  );
  expect([tasks.length, more]).toEqual([300, true]);
});

test('the oldest tasks are due while the ended ones have too many dependencies', () => {
  const taskStore = createStore('f'.repeat(102), () => Array(10_000).fill('other'));
  const select = () => selectDueTasks(taskStore, { timeMs: 1e9, count: 1000 }, NOW).tasks;
  const due = select();
  expect(due.map(({ id }) => id)).toEqual(['t0', 't1']);
  for (const task of due) taskStore.remove(task);
  expect(select()).toEqual([]);
});
