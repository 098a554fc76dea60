import { expect, test } from 'vitest';
import { FakeCluster, FakeTask, taskView } from '../../testing/fake-cluster.ts';
import { untilTrue } from '../../testing/until.ts';

test('logs prints the existing output; -f follows it to the end', async () => {
  const cluster = new FakeCluster();
  const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
  task.step('TASK_RUNNING');
  task.write('stdout', 'so far\n', false);
  task.write('stderr', 'err\n', false);
  expect(await cluster.run('logs', 't1')).toMatchObject({ exitCode: 0, stdout: 'so far\n' });
  expect((await cluster.run('logs', 't1', '--stderr')).stdout).toBe('err\n');
  const following = cluster.run('logs', '-f', 't1', '--both');
  await untilTrue(() => cluster.isSubscribed('task.logs.'));
  task.write('stdout', 'more\n');
  task.step('TASK_FINISHED');
  expect(await following).toEqual({ exitCode: 0, stdout: 'so far\nmore\n', stderr: 'err\n' });
});

test('logs --json never splits a character', async () => {
  const cluster = new FakeCluster();
  const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
  task.step('TASK_RUNNING');
  const all = Buffer.from('größe');
  cluster.replies['task.output'] = ({ offset }) => {
    const from = Number(offset);
    return { data: all.subarray(from, from + 3), offset, size: all.length };
  };
  const { stdout } = await cluster.run('logs', '--json', 't1');
  const pieces = stdout.trimEnd().split('\n');
  expect(pieces.map((piece) => JSON.parse(piece).data).join('')).toBe('größe');
});

test.each([[[]], [['--json']], [['-f']]])(
  'logs %j prints what is left, and fails',
  async (flags) => {
    const cluster = new FakeCluster();
    new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' })).step('TASK_FINISHED');
    cluster.replies['task.output'] = () => ({ data: 'end', offset: 70, size: 73 });
    const { exitCode, stdout } = await cluster.run('logs', ...flags, 't1');
    expect([exitCode, stdout]).toEqual([1, expect.stringContaining('end')]);
  },
);
