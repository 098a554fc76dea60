import { expect, test } from 'vitest';
import { FakeCluster, taskView } from '../testing/fake-cluster.ts';

test.each([
  ['was cancelled before its creation', 0, '1_1|CANCELLED\n1_2|RUNNING\n'],
  ['has failed and was evicted', 1, '1_2|RUNNING\n'],
])('sacct, for an element that %s', async (_, failures, rows) => {
  const running = { number: 1, state: 'TASK_RUNNING' } as const;
  const counts = { elements: 2, expanded: 2, waiting: 0, running: 1, finished: 0, unsuccessful: 1 };
  const array = { ...counts, unsuccessfulIndices: '1', failures };
  const cluster = new FakeCluster();
  cluster.replies['task.list'] = (request) => ({
    tasks: [
      taskView({ ...running, ...(request.array ? { taskId: 'a_2' } : { taskId: 'a', array }) }),
    ],
    more: false,
  });
  const { stdout, stderr } = await cluster.run('slurm', 'sacct', '-nPXj1', '-oJobID,State');
  expect(stdout.split('\n').sort()).toEqual(rows.split('\n').sort());
  expect(stderr.includes('is unknown')).toBe(failures > 0);
});
