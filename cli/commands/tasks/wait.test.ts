import { expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { FakeCluster, taskView } from '../../testing/fake-cluster.ts';

async function awaited(word: string, listed: TaskView[], others: TaskView[] = []) {
  const cluster = new FakeCluster();
  cluster.replies['task.get'] = ({ taskId }) => {
    const found = others.find((task) => task.taskId === taskId);
    if (found === undefined) throw new MesozooError('NO_TASK');
    return found;
  };
  cluster.replies['task.list'] = ({ name }) => ({
    tasks: listed.filter((task) => name === '*' || name === task.name),
  });
  cluster.replies['task.wait'] = () => ({ ended: true, tasks: [] });
  await cluster.run('wait', word);
  return cluster.requests.at(-1)!.request.taskIds;
}

const task = (taskId: string, name: string, minute: number, endMinute?: number) =>
  taskView({
    taskId,
    name,
    number: minute,
    submittedAtMs: minute * 60_000,
    state: endMinute === undefined ? 'TASK_RUNNING' : 'TASK_FAILED',
    endedAtMs: endMinute && endMinute * 60_000,
  });

test('a pattern selects the latest batch, including tasks that failed early', async () => {
  const tasks = [
    task('last-week', 'a', 1, 2),
    task('early', 'b', 9000, 9001),
    task('run-again', 'c', 9002, 9003),
    task('long', 'd', 9004),
    task('again', 'c', 9900),
  ];
  expect(await awaited('*', tasks)).toEqual(['early', 'long', 'again']);
});

test("an element that was not retried is still found by its array's name", async () => {
  const retry = task('second', 'sweep', 5);
  const request = { ...retry.request, array: { indices: '3' }, labels: { retryOf: 'first' } };
  const others = ['first_1', 'first_3', 'second_3'].map((id) => task(id, 'sweep', 1, 2));
  others.push({
    ...task('first', 'sweep', 1, 2),
    request: { ...retry.request, array: { indices: '1-3' } },
  });
  expect(await awaited('sweep_1', [{ ...retry, request }], others)).toEqual(['first_1']);
  expect(await awaited('sweep_3', [{ ...retry, request }], others)).toEqual(['second_3']);
});

test.each([
  [[], 30_000],
  [['--timeout', '1h'], 30_000],
  [['--timeout', '5'], undefined],
])('with %j, the lookup is retried for %s ms', async (options, expected) => {
  const cluster = new FakeCluster();
  cluster.replies['task.get'] = () => task('running', 'a', 1);
  cluster.replies['task.wait'] = () => ({ ended: true, tasks: [] });
  await cluster.run('wait', ...options, 'running');
  expect([...cluster.retryTimeoutsMs]).toContainEqual(['task.get', expected]);
});
