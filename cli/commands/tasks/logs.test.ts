import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { FakeCluster, FakeTask, taskView } from '../../testing/fake-cluster.ts';
import { untilTrue } from '../../testing/until.ts';

test('logs prints both streams, each to its own; -f follows it to the end', async () => {
  const cluster = new FakeCluster();
  const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
  task.step('TASK_RUNNING');
  task.write('stdout', 'so far\n', false);
  task.write('stderr', 'err\n', false);
  for (const [flags, stdout, stderr] of [
    [[], 'so far\n', 'err\n'],
    [['--both'], 'so far\n', 'err\n'],
    [['--stdout', '--stderr'], 'so far\n', 'err\n'],
    [['--stdout'], 'so far\n', ''],
    [['--stderr'], 'err\n', ''],
  ] as const)
    expect(await cluster.run('logs', 't1', ...flags)).toEqual({ exitCode: 0, stdout, stderr });
  const following = cluster.run('logs', '-f', 't1');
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
  const { stdout } = await cluster.run('logs', '--json', '--stdout', 't1');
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

/** An ended array, of which earlier elements answer later. */
function createArray(outputs: readonly (string | MesozooError)[]) {
  const cluster = new FakeCluster();
  const array = { elements: outputs.length } as TaskView['array'];
  const { view } = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_FINISHED', array }));
  const elements = outputs.map((_, index) => {
    const taskId = `t1_${index}`;
    const used = { stderrBytes: 0 };
    const attempt = { attemptId: `${taskId}.1`, startedAtMs: 1, used } as TaskView['attempt'];
    return taskView({ taskId, state: 'TASK_FINISHED', attempts: 1, attempt });
  });
  const reads = { now: 0, most: 0 };
  cluster.replies['task.list'] = ({ array }) => ({ tasks: array ? elements : [view], more: false });
  cluster.replies['task.output'] = async ({ taskId, offset }) => {
    const index = Number(String(taskId).split('_')[1]);
    reads.most = Math.max(reads.most, ++reads.now);
    for (let turns = index; turns < outputs.length; turns++) await nextTurn();
    reads.now -= 1;
    const output = outputs[index]!;
    if (output instanceof MesozooError) throw output;
    const data = output.slice(Number(offset), Number(offset) + 20_000);
    return { data, offset, size: output.length };
  };
  return { cluster, reads };
}

test('the elements of an array are read side by side, and printed in order', async () => {
  const outputs = Array.from({ length: 60 }, (_, index) =>
    `${index}\n`.repeat(index % 7 === 3 ? 40_000 : 1),
  );
  const { cluster, reads } = createArray(outputs);
  const { exitCode, stdout, stderr } = await cluster.run('logs', 't1');
  expect([exitCode, stdout === outputs.join('')]).toEqual([0, true]);
  expect(stderr).toBe(outputs.map((_, index) => `==> 1_${index} <==\n`).join(''));
  expect(reads.most).toBe(24);
  expect(cluster.requests.filter(({ subject }) => subject === 'task.get').length).toBeLessThan(2);
});

test.each([
  ['NO_AGENT', 'abd'],
  ['NOT_ALLOWED', 'ab'],
] as const)('an element that answers %s fails the command, which prints %s', async (code, text) => {
  const { cluster } = createArray(['a', 'b', new MesozooError(code, 'the cause'), 'd']);
  const { exitCode, stdout, stderr } = await cluster.run('logs', 't1');
  expect(exitCode).not.toBe(0);
  expect(stdout).toBe(text);
  expect(stderr).toMatch(/1_1 <==\n.*the cause/);
});

test.each([
  [{ stdoutBytes: 9 }, 1],
  [{ stdoutBytes: 4 }, 0],
  [undefined, 0],
])('-f and an unreadable earlier attempt that has used %j: exit code %i', async (used, code) => {
  const cluster = new FakeCluster();
  const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
  task.step('TASK_RUNNING');
  const first = task.view.attempt!;
  cluster.replies['task.output'] = ({ attempt, offset }) => {
    if (attempt !== task.view.attempts) throw new MesozooError('NO_AGENT', 'the host is away');
    if (attempt === 2) return { data: 'two\n'.slice(Number(offset)), offset, size: 4 };
    task.step('TASK_FINISHED', {
      attempts: 2,
      attempt: { ...first, attemptId: 't1.2' },
      earlierAttempts: [{ ...first, used } as typeof first],
    });
    return { data: 'one\n', offset, size: 4 };
  };
  cluster.terminal = true;
  const { exitCode, stdout, stderr } = await cluster.run('logs', '-f', '--stdout', 't1');
  expect([exitCode, stdout]).toEqual([code, expect.stringMatching(/^one\n.*attempt 2.*\ntwo\n$/)]);
  expect(stderr.includes('the host is away')).toBe(code === 1);
});
