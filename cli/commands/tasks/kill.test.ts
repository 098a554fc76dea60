import { describe, expect, test } from 'vitest';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { TaskView } from '../../../protocol/tasks/task-api.ts';
import { FakeCluster, taskView } from '../../testing/fake-cluster.ts';

function clusterWith(tasks: readonly TaskView[]): FakeCluster {
  const cluster = new FakeCluster();
  cluster.answers['task.get'] = ({ taskId }) => {
    const found = tasks.find((task) => task.taskId === taskId);
    if (found === undefined) throw new MesozooError('NO_TASK');
    return found;
  };
  cluster.answers['task.list'] = ({ name }) => ({
    tasks: tasks.filter(
      (task) => name === undefined || name === task.name || String(name).includes('*'),
    ),
    more: false,
  });
  cluster.answers['task.many'] = () => ({ count: tasks.length, taskIds: [] });
  for (const deed of ['kill', 'hold', 'release'])
    cluster.answers[`task.${deed}`] = ({ taskId }) => ({ taskId, state: 'TASK_KILLING' });
  return cluster;
}
const running = (count: number, name = 'sim') =>
  Array.from({ length: count }, (_, index) =>
    taskView({ taskId: `${name}-${index}`, name, state: 'TASK_RUNNING' }),
  );
const asked = (cluster: FakeCluster, subject: string) =>
  cluster.asked.filter((one) => one.subject === subject).map(({ request }) => request);

describe('kill', () => {
  test('takes the one task of a name, and none where there are several', async () => {
    const one = clusterWith([...running(1, 'sim'), ...running(1, 'other')]);
    expect(await one.run('kill', 'sim')).toMatchObject({ exitCode: 0 });
    expect(asked(one, 'task.kill')).toEqual([{ taskId: 'sim-0' }]);
    const several = clusterWith(running(3));
    expect(await several.run('kill', 'sim')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/3 tasks .* are called "sim": sim-0, sim-1, sim-2; name one/),
    });
    expect(asked(several, 'task.kill')).toEqual([]);
  });

  test('takes elements of an array', async () => {
    const array = {
      elements: 100,
      passed: 100,
      waiting: 99,
      running: 1,
      finished: 0,
      unfinished: 0,
    };
    const cluster = clusterWith([{ ...running(1)[0]!, array }]);
    await cluster.run('kill', 'sim_[51-100]');
    expect(asked(cluster, 'task.kill')).toEqual([{ taskId: 'sim-0', elements: '51-100' }]);
  });

  test('takes all that a filter names; more than ten only with --yes', async () => {
    const few = clusterWith(running(10));
    expect((await few.run('kill', 'si*', '--queue', 'q', '--state', 'queued')).stdout).toBe(
      'kill: 10 tasks\n',
    );
    expect(asked(few, 'task.many')).toEqual([
      expect.objectContaining({ dryRun: true }),
      { do: 'kill', name: 'si*', queue: 'q', states: ['TASK_QUEUED'] },
    ]);
    const more = clusterWith(running(11));
    expect(await more.run('hold', '--all')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('11 tasks are meant, and nothing was done; --yes does it'),
    });
    expect(asked(more, 'task.many')).toEqual([{ do: 'hold', dryRun: true }]);
    expect(await more.run('release', '--all', '--yes')).toMatchObject({ exitCode: 0 });
  });

  test('without anything says what is missing', async () => {
    expect(await clusterWith([]).run('kill')).toMatchObject({ exitCode: 2 });
  });
});

test('--search sends its words, and is refused when it is empty or not alone', async () => {
  const cluster = clusterWith(running(3));
  expect(await cluster.run('hold', '--search', 'sim owner:me', '--yes')).toMatchObject({
    exitCode: 0,
  });
  for (const wrong of [[' '], ['sim', '--all'], ['sim', 'other']])
    expect((await cluster.run('hold', '--search', ...wrong)).stderr).toContain('--search takes');
  expect(asked(cluster, 'task.many')).toEqual([{ do: 'hold', search: 'sim owner:me' }]);
});
