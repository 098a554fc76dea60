import { expect, onTestFinished, test, vi } from 'vitest';
import { FakeCluster, FakeTask, taskView } from '../../testing/fake-cluster.ts';
import { untilTrue } from '../../testing/until.ts';

/** Returns the task of the command's request. The fake cluster fails that request. */
async function readTask(...words: string[]) {
  const cluster = new FakeCluster();
  cluster.env = { STAGE: 'shell' };
  await cluster.run(...words, '--', 'true');
  const { request } = cluster.requests.findLast(({ subject }) => /submit|cron/.test(subject))!;
  const { idempotencyKey: _, ...task } = (request.task ?? request) as Record<string, unknown>;
  return task;
}

test.each([
  '-e STAGE=test -e STAGE2=a --env OTHER=b',
  '-e STAGE',
  '-e logs/%j.err -o logs/%j.out --append',
  '--export NONE --no-cwd --no-requeue --no-revocable',
  '--secret STAGE --cwd /srv -n name -u ada -q night --priority 1 --singleton',
  '-c 2 -m 1g --disk 5 --gpus a100:2 --ports 1 --resource licence=1 --exclusive --place pack',
  '--nodes 2 --tasks-per-node 2 --no-mpi --where rack=r1',
  '--array 1-9 --at-once 2 --max-fails 1 --retry 2 --timeout 5m --grace 9',
  '--image busybox --volume data:/data --artifact out --notify http://a/b',
])('cron add builds the same task as submit from %s', async (line) => {
  const options = line.split(' ');
  const submitted = await readTask('submit', ...options);
  expect(submitted).not.toEqual(await readTask('submit'));
  expect(await readTask('cron', 'add', '@daily', ...options)).toEqual(submitted);
  expect(await readTask('cron', 'add', ...options, '@daily')).toEqual(submitted);
});

test('cron add refuses the options of a single run', async () => {
  const { stderr } = await new FakeCluster().run('cron', 'add', '@daily', '--hold', '--', 'true');
  expect(stderr).toContain("unknown option '--hold'");
});

test('cron run --wait prints the output, and exits with the code of the run', async () => {
  const cluster = new FakeCluster();
  const view = taskView({ taskId: 't1', state: 'TASK_QUEUED' });
  cluster.replies['cron.run'] = () => ({ tasks: [view] });
  const task = new FakeTask(cluster, view);
  const running = cluster.run('cron', 'run', '--wait', 'backup');
  await untilTrue(() => cluster.requests.length > 1);
  task.step('TASK_RUNNING');
  await untilTrue(() => cluster.requests.some(({ subject }) => subject === 'task.output'));
  task.write('stdout', 'dumped\n');
  task.step('TASK_FAILED', { exitCode: 3 });
  expect(await running).toMatchObject({ stdout: 'dumped\n', exitCode: 3 });
});

test.each([
  ['ls', 2],
  ['show backup', 4],
  ['resume backup', 1],
])("cron %s prints the reader's offset after each time", async (line, count) => {
  vi.stubEnv('TZ', 'Asia/Kolkata');
  onTestFinished(() => void vi.unstubAllEnvs());
  const atMs = Date.parse('2027-01-31T02:30-05:00');
  const view = {
    id: 'backup',
    schedule: '30 2 * * *',
    timeZone: 'America/New_York',
    task: { command: 'true' },
    nextAtMs: atMs,
    lastRun: { dueAtMs: atMs, taskId: '1', state: 'TASK_FINISHED' },
    lastSuccess: { atMs },
    lastSkipped: { dueAtMs: atMs, reason: 'the previous run has not ended' },
  };
  const cluster = new FakeCluster();
  cluster.replies['cron.list'] = () => ({ schedules: [view], more: false });
  cluster.replies['cron.get'] = cluster.replies['cron.resume'] = () => view;
  const { stdout } = await cluster.run('cron', ...line.split(' '));
  expect(stdout).toContain('America/New_York');
  expect(stdout.match(/\d\d:\d\d:\d\d( \S+)?/g)).toEqual(Array(count).fill('13:00:00 +05:30'));
});
