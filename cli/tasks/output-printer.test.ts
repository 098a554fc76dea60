/** What each reader gets of a task that starts again while it is followed. */

import { setImmediate } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import type { FakeClock } from '#actors/testing/fake-clock.ts';
import type { AttemptView, TaskView } from '#protocol/tasks/task-views.ts';
import type { OutputChunk } from '../client-types.ts';
import { FakeCluster, FakeTask, taskView } from '../testing/fake-cluster.ts';
import { readOutput } from './follow.ts';
import { parseJob } from './jobs/job.ts';
import { createJobPrinter, runJob } from './jobs/run.ts';

/** An attempt's id, stdout and stderr. One without output has never started. */
type Attempt = readonly [id: string, stdout?: string, stderr?: string];

/** The task has the next list of attempts after each second, and has finished with the last. */
function script(states: readonly (readonly Attempt[])[], request: object = {}) {
  const cluster = new FakeCluster({ skipsWaits: true });
  const { view } = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
  let step = 0;
  let shown = states[0]!;
  const toView = ([attemptId, stdout]: Attempt) =>
    ({ attemptId, ...(stdout !== undefined && { startedAtMs: 1 }) }) as AttemptView;
  const getView = (): TaskView => ({
    ...view,
    request: { ...view.request, ...request },
    state: step === states.length - 1 ? 'TASK_FINISHED' : 'TASK_RUNNING',
    attempts: shown.length,
    attempt: toView(shown.at(-1)!),
    earlierAttempts: shown.slice(0, -1).map(toView),
  });
  const read = (text = '', { offset }: Record<string, unknown>) => {
    const data = Buffer.from(text).subarray(Number(offset));
    return { data, offset, size: Buffer.byteLength(text), crc32: crc32(data) };
  };
  const { clock } = cluster.connection('mz').ports;
  const startMs = clock.monotonicMs();
  cluster.replies['task.submit'] = () => ({ taskId: 't1', number: 1, state: 'TASK_QUEUED' });
  cluster.replies['task.get'] = () => {
    step = Math.min(states.length - 1, Math.floor((clock.monotonicMs() - startMs) / 1000));
    shown = states[step]!;
    return getView();
  };
  cluster.replies['task.output'] = (range) => {
    const [, stdout, stderr] = shown[Number(range.attempt) - 1]!;
    const text = range.stream === 'stdout' ? stdout : stderr;
    return read('output' in request ? '' : text, range);
  };
  cluster.replies['task.files'] = () => ({ agentId: 'a1', hostname: 'vm', grant: 'g' });
  cluster.replies['task.at.files-a1'] = (range) => read(shown.at(-1)![1], range);
  /** Runs the virtual clock, as `cluster.run` does for a command. */
  const finish = async (work: Promise<unknown>) => {
    const ended = work.then(() => true);
    while (!(await Promise.race([ended, setImmediate(false)]))) (clock as FakeClock).advance(100);
  };
  return { cluster, finish };
}

const cut: Attempt = ['a', 'id\n1,'];
const requeued = [[cut], [cut, ['b', 'id\n1,10\n']]] as const;
const LINE = 'mesozoo: task 1 has started again; the output of attempt 2 follows\n';
const commands = [
  [['submit', '--', 'dump']],
  [['attach', '--from-start', 't1']],
  [['logs', '-f', 't1']],
];

test.each(commands)('%j fails if a file has received two attempts', async (args) => {
  const { exitCode, stdout, stderr } = await script(requeued).cluster.run(...args);
  expect([exitCode, stdout]).toEqual([1, 'id\n1,id\n1,10\n']);
  expect(stderr).toContain(LINE);
  expect(stderr).toMatch(/an earlier attempt; .* run: mesozoo logs 1\n$/);
});

test.each(commands)('%j gives a terminal a line between two attempts', async (args) => {
  const { cluster } = script(requeued);
  cluster.terminal = true;
  expect(await cluster.run(...args)).toMatchObject({
    exitCode: 0,
    stdout: `id\n1,\n${LINE}id\n1,10\n`,
  });
});

const silent: Attempt = ['a', '', 'no route\n'];
test.each<[string, Attempt[][], number, string]>([
  ['only the earlier attempt has stdout', [[cut], [cut, ['b', '']]], 1, 'id\n1,'],
  ['only the last attempt has stdout', [[silent], [silent, ['b', 'ok\n']]], 0, 'ok\n'],
  ['an attempt ran between two polls', [[silent], [silent, ['b', 'x'], ['c', 'y']]], 1, 'xy'],
  [
    'the first attempt succeeds late, before the second starts',
    [[cut], [cut, ['b']], [['b'], ['a', 'id\n1,10\n']]],
    0,
    'id\n1,10\n',
  ],
])('submit, if %s', async (_, states, exitCode, stdout) => {
  expect(await script(states).cluster.run('submit', '--', 'dump')).toMatchObject({
    exitCode,
    stdout,
  });
});

test('logs -f --stderr fails too, because it prints that stream to stdout', async () => {
  const { cluster } = script([[silent], [silent, ['b', '', 'fine\n']]]);
  expect((await cluster.run('logs', '-f', '--stderr', 't1')).exitCode).toBe(1);
});

test('logs -f fails if a later attempt overwrites the output file', async () => {
  const { cluster } = script(requeued, { output: { stdout: 'out' } });
  const { exitCode, stdout, stderr } = await cluster.run('logs', '-f', 't1');
  expect([exitCode, stdout, stderr.split(LINE).length]).toEqual([1, 'id\n1,id\n1,10\n', 2]);
});

test('logs -f --json has a record between two attempts', async () => {
  const { exitCode, stdout } = await script(requeued).cluster.run('logs', '-f', '--json', 't1');
  const lines = stdout.trimEnd().split('\n');
  expect([exitCode, ...lines.map((line) => JSON.parse(line))]).toEqual([
    0,
    { stream: 'stdout', data: 'id\n1,' },
    { stream: 'stdout', data: '', newAttempt: 2 },
    { stream: 'stdout', data: 'id\n1,10\n' },
  ]);
});

test("the library's chunks mark a new attempt", async () => {
  const { cluster, finish } = script(requeued);
  const chunks: OutputChunk[] = [];
  const options = { streams: ['stdout'], untilEnd: true } as const;
  await finish(readOutput(cluster.connection('mz'), 't1', options, (one) => chunks.push(one)));
  expect(chunks.map(({ data, newAttempt }) => newAttempt ?? String(data))).toEqual([
    'id\n1,',
    2,
    'id\n1,10\n',
  ]);
});

test('a job has a line between two attempts, and joins no line across them', async () => {
  const { cluster, finish } = script(requeued);
  const task = { name: 'a', command: 'x', retry: { attempts: 2 } };
  const job = parseJob(JSON.stringify({ tasks: [task] }), 'job');
  let text = '';
  const printer = createJobPrinter(job, (output) => (text += output), String);
  await finish(runJob(cluster.connection('mz'), job, { ...printer, gap: expect.unreachable }));
  expect(text).toContain('a  │ 1,\na  started again: attempt 2\na  │ id\n');
});
