import { describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { FakeCluster, taskView } from '../../testing/fake-cluster.ts';

function createCluster(tasks: readonly TaskView[]): FakeCluster {
  const cluster = new FakeCluster();
  cluster.replies['task.get'] = ({ taskId }) => {
    const found = tasks.find((task) => task.taskId === taskId);
    if (found === undefined) throw new MesozooError('NO_TASK');
    return found;
  };
  cluster.replies['task.list'] = ({ name }) => ({
    tasks: tasks.filter(
      (task) => name === undefined || name === task.name || String(name).includes('*'),
    ),
    more: false,
  });
  cluster.replies['task.bulk'] = () => ({ count: tasks.length, taskIds: [] });
  for (const action of ['kill', 'hold', 'release', 'requeue'])
    cluster.replies[`task.${action}`] = ({ taskId }) => ({ taskId, state: 'TASK_KILLING' });
  return cluster;
}
const running = (count: number, name = 'sim') =>
  Array.from({ length: count }, (_, index) =>
    taskView({ taskId: `${name}-${index}`, number: index + 1, name, state: 'TASK_RUNNING' }),
  );
const getRequests = (cluster: FakeCluster, subject: string) =>
  cluster.requests.filter((one) => one.subject === subject).map(({ request }) => request);

test('requeue sends a request for each task, and goes on after one that is unknown', async () => {
  const cluster = createCluster([...running(1, 'sim'), ...running(1, 'other')]);
  expect(await cluster.run('requeue', 'sim', 'typo', 'other')).toMatchObject({ exitCode: 1 });
  expect(getRequests(cluster, 'task.requeue')).toEqual([
    { taskId: 'sim-0' },
    { taskId: 'other-0' },
  ]);
});

describe('kill', () => {
  test('a name selects its only active task, and is rejected if there are several', async () => {
    const one = createCluster([...running(1, 'sim'), ...running(1, 'other')]);
    expect(await one.run('kill', 'sim')).toMatchObject({ exitCode: 0 });
    expect(getRequests(one, 'task.kill')).toEqual([{ taskId: 'sim-0' }]);
    const several = createCluster(running(3));
    expect(await several.run('kill', 'sim')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/3 active tasks are named "sim": 1, 2, 3; select one/),
    });
    expect(getRequests(several, 'task.kill')).toEqual([]);
  });

  test('accepts elements of an array', async () => {
    const array = {
      elements: 100,
      expanded: 100,
      waiting: 99,
      running: 1,
      finished: 0,
      unsuccessful: 0,
    };
    const cluster = createCluster([{ ...running(1)[0]!, array }]);
    await cluster.run('kill', 'sim_[51-100]');
    expect(getRequests(cluster, 'task.kill')).toEqual([{ taskId: 'sim-0', elements: '51-100' }]);
  });

  test('a filter acts in bulk; more than ten tasks need --yes', async () => {
    const few = createCluster(running(10));
    expect((await few.run('kill', 'si*', '--queue', 'q', '--state', 'queued')).stdout).toBe(
      'kill: 10 tasks\n',
    );
    expect(getRequests(few, 'task.bulk')).toEqual([
      expect.objectContaining({ dryRun: true }),
      { do: 'kill', name: 'si*', queue: 'q', states: ['TASK_QUEUED'] },
    ]);
    const more = createCluster(running(11));
    expect(await more.run('hold', '--all')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('11 tasks match; nothing was changed. Add --yes'),
    });
    expect(getRequests(more, 'task.bulk')).toEqual([{ do: 'hold', dryRun: true }]);
    expect(await more.run('release', '--all', '--yes')).toMatchObject({ exitCode: 0 });
  });

  test('without a selector is a usage error', async () => {
    expect(await createCluster([]).run('kill')).toMatchObject({ exitCode: 2 });
  });
});

test('--search sends its query, and is rejected if empty or combined with other selectors', async () => {
  const cluster = createCluster(running(3));
  expect(await cluster.run('hold', '--search', 'sim owner:me', '--yes')).toMatchObject({
    exitCode: 0,
  });
  for (const invalid of [[' '], ['sim', '--all'], ['sim', 'other']])
    expect((await cluster.run('hold', '--search', ...invalid)).stderr).toContain('--search takes');
  expect(getRequests(cluster, 'task.bulk')).toEqual([{ do: 'hold', search: 'sim owner:me' }]);
});

test('kill prints the number, name and new state of each task', async () => {
  const cluster = new FakeCluster();
  cluster.replies['task.get'] = ({ taskId }) =>
    taskView({
      taskId: String(taskId),
      number: taskId === 'a' ? 1 : 2,
      name: 'x',
      state: 'TASK_RUNNING',
    });
  cluster.replies['task.kill'] = ({ taskId }) => ({ taskId, state: 'TASK_KILLING' });
  const result = await cluster.run('kill', 'a', 'b', '--grace', '10s');
  expect(result.stdout).toBe('1 x killing\n2 x killing\n');
  expect(cluster.requests.filter(({ subject }) => subject === 'task.kill')[1]?.request).toEqual({
    taskId: 'b',
    graceSeconds: 10,
  });
});
