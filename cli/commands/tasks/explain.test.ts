import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { FakeCluster, FakeTask, taskView } from '../../testing/fake-cluster.ts';
import { formatTaskExplanation } from './explain.ts';

test('sentences are wrapped at 100 columns, but never within a word', () => {
  const task = taskView({ taskId: 'a', state: 'TASK_QUEUED' });
  const [half, path] = ['word '.repeat(20).trim(), '/directory'.repeat(11)];
  const reply = {
    taskId: 'a',
    state: task.state,
    summary: `${half} ${half}`,
    remedy: `create ${path}`,
  };
  expect(formatTaskExplanation(task, reply, false)).toContain(
    `\n${half}\n${half}\n\nWhat would let it run: create\n${path}.\n`,
  );
});

function createFailedTask(stderr: string, fields: Partial<TaskView> = {}) {
  const cluster = new FakeCluster();
  const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
  task.step('TASK_FAILED');
  task.view = { ...task.view, attempt: { ...task.view.attempt!, startedAtMs: 1 }, ...fields };
  task.output.stderr = stderr;
  const read = cluster.replies['task.output']!;
  cluster.replies['task.output'] = (range) => {
    const reply = read(range) as { data: Buffer };
    return { ...reply, data: reply.data.subarray(0, range.length as number | undefined) };
  };
  cluster.replies['task.explain'] = () => ({
    taskId: 't1',
    state: task.view.state,
    summary: 'No.',
  });
  const explain = async (...flags: string[]) => {
    const { exitCode, stdout } = await cluster.run('explain', 't1', ...flags);
    expect(exitCode).toBe(0);
    return stdout;
  };
  return { cluster, task, explain };
}

test('a failed task ends with the last 20 lines of its stderr', async () => {
  const lines = Array.from({ length: 5_000 }, (_, index) => `line ${index}`);
  const { explain } = createFailedTask(`${lines.join('\n')}\n`);
  const quoted = lines.slice(-20).map((line) => `┆ ${line}\n`);
  expect((await explain()).split('(mesozoo logs 1):\n')[1]).toBe(quoted.join(''));
  expect(JSON.parse(await explain('--json')).stderr).toEqual({
    task: '1',
    lines: lines.slice(-20),
  });
});

test('control characters and long lines of stderr are made harmless', async () => {
  const text = `\x1b[31mred\x1b[0m\r\n\x1b]0;title\x07a\rb\x08\x9b\u202ec\nfirst${'.'.repeat(9_000)}last`;
  const [red, mixed, long] = (await createFailedTask(text).explain())
    .trimEnd()
    .split('\n')
    .slice(-3);
  expect(red).toBe('┆ red');
  expect(mixed).toMatch(/^┆ a b[^\p{Cc}\u202e]*$/u);
  expect(long).toMatch(/^┆ first\.{195} … \.{196}last$/);
});

test.each<[string, Partial<TaskView>]>([
  ["another user's task", { redacted: true }],
  ['a finished task', { state: 'TASK_FINISHED' }],
  ['a task that never started', { attempt: undefined }],
])('no stderr is read for %s', async (_, fields) => {
  const { cluster, explain } = createFailedTask('secret\n', fields);
  expect(await explain()).not.toContain('stderr');
  expect(cluster.requests.map(({ subject }) => subject)).not.toContain('task.output');
});

test('says why stderr cannot be read', async () => {
  const { cluster, explain } = createFailedTask('');
  cluster.replies['task.output'] = () =>
    Promise.reject(new MesozooError('NO_OUTPUT', 'it is away'));
  expect(await explain()).toMatch(/No\..*The stderr of task 1 cannot be read: it is away\n$/s);
});

test('reads the failed rank of a gang', async () => {
  const { cluster, task, explain } = createFailedTask('boom\n');
  const attempt = task.view.attempt!;
  const ranks = (['TASK_KILLED', 'TASK_FAILED'] as const).map((state) => ({ ...attempt, state }));
  task.view = { ...task.view, attempt: { ...attempt, ranks } };
  expect(await explain()).toContain('(mesozoo logs --rank 1 1):\n┆ boom\n');
  expect(cluster.requests.at(-1)!.request).toMatchObject({ stream: 'stderr', rank: 1 });
});

test('reads the file to which the task has redirected its output', async () => {
  const { cluster, task, explain } = createFailedTask('');
  task.view = { ...task.view, request: { ...task.view.request, output: { stdout: 'job.out' } } };
  const file = Buffer.from(`${'early\n'.repeat(50_000)}boom\n`);
  let readBytes = 0;
  cluster.replies['task.files'] = () => ({ agentId: 'a1', hostname: 'vm', grant: 'g' });
  cluster.replies['task.at.files-a1'] = ({ offset, length }) => {
    const data = file.subarray(Number(offset), Number(offset) + Number(length));
    readBytes += data.length;
    return { data, size: file.length, crc32: crc32(data) };
  };
  expect(await explain()).toMatch(/:\n(┆ early\n){19}┆ boom\n$/);
  expect(readBytes).toBeLessThan(20_000);
});
