import { describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskView, WaitView } from '#protocol/tasks/task-views.ts';
import { FakeCluster, taskView } from '../../testing/fake-cluster.ts';

describe('ps', () => {
  const tasks = [
    taskView({ taskId: 'b', number: 2, name: 'later', state: 'TASK_QUEUED', submittedAtMs: 2_000 }),
    taskView({
      taskId: 'a',
      name: 'first',
      state: 'TASK_FAILED',
      exitCode: 3,
      attempts: 2,
      attempt: {
        attemptId: 'a.2',
        agentId: 'agent-1-3e92f5d396224484-S7',
        hostname: 'vm',
        resources: { cpus: 0.1, mem: 32, disk: 0, gpus: 0, ports: [] },
        stagedAtMs: 1_000,
        startedAtMs: 1_500,
        endedAtMs: 2_700,
      },
    }),
  ];

  async function runPs(listed: readonly TaskView[], ...args: string[]): Promise<string[]> {
    const cluster = new FakeCluster();
    cluster.replies['task.list'] = () => ({ tasks: listed, more: false });
    return (await cluster.run('ps', '--all', ...args)).stdout.trimEnd().split('\n');
  }
  const joinCells = (line: string) => line.replace(/\d+d( \d+h)?/, 'AGE').replace(/ {2,}/g, '|');

  test('shows numbers, agent names and short states, oldest task first', async () => {
    expect((await runPs(tasks)).map(joinCells)).toEqual([
      'TASK|NAME|STATE|AGENT|AGE|TIME|DETAILS',
      '1|first|failed|agent-1|AGE|1.2s|exit code 3',
      '2|later|queued|-|AGE|-|-',
    ]);
  });

  test('marks a suspended task, and leaves its suspensions out of its time', async () => {
    const attempt = { ...tasks[1]!.attempt!, suspendedAtMs: 2_000, suspendedMs: 200 };
    const [, row] = await runPs([taskView({ taskId: 'a', state: 'TASK_RUNNING', attempt })]);
    expect(row).toMatch(/ running .* 0\.3s +suspended$/);
  });

  test('-o wide adds users, queues, resources, attempts and ids', async () => {
    expect((await runPs(tasks, '-o', 'wide')).map(joinCells)).toEqual([
      'TASK|NAME|USER|STATE|AGENT|AGE|TIME|ROLE|CPUS|MEM|ATTEMPTS|USED|ID|DETAILS',
      '1|first|local|failed|agent-1|AGE|1.2s|default|0.1|32 MiB|2|-|a|exit code 3',
      '2|later|local|queued|-|AGE|-|default|0.1|32 MiB|0|-|b|-',
    ]);
  });

  test('fits 100 columns without cutting the number or the state; -o wide cuts nothing', async () => {
    const name = 'n'.repeat(63);
    const long = taskView({
      taskId: 'key-fa5289175db524a2_999999',
      number: 1_234_567,
      name,
      owner: 'u'.repeat(32),
      state: 'TASK_FAILED',
      message: 'm'.repeat(200),
    });
    const lines = await runPs([...tasks, long]);
    expect(Math.max(...lines.map(({ length }) => length))).toBe(100);
    expect(lines.join('\n')).toMatch(/^1234567_999999 +n+… +u+… +failed /m);
    expect((await runPs([long], '-o', 'wide'))[1]).toContain(name);
  });

  test.each([
    ['agent-1', 'agent-1-3e92f5d396224484-S7'],
    ['removed-0000000000000000-S1', 'removed-0000000000000000-S1'],
  ])('--agent %s selects %s', async (word, agentId) => {
    const cluster = new FakeCluster();
    const agents = [
      { agentId: 'agent-1-3e92f5d396224484-S7', hostname: 'vm', state: 'active' },
      { agentId: 'agent-1-49a9353864d0035a-S3', hostname: 'vm', state: 'gone' },
    ];
    cluster.replies['cluster.agents'] = () => ({ agents, more: false });
    await cluster.run('ps', '--agent', word);
    expect(cluster.requests.at(-1)).toMatchObject({ subject: 'task.list', request: { agentId } });
  });

  describe('with a long history', () => {
    const history = Array.from({ length: 4500 }, (_, at) =>
      taskView({
        taskId: `t${at + 1}`,
        number: at + 1,
        name: at === 0 ? 'the-longest-name' : 'x',
        owner: at < 4000 ? 'local' : 'ada',
        state: 'TASK_FAILED',
      }),
    );
    const readPage = (from: number) => ({
      tasks: history.slice(from, from + 500),
      more: from + 500 < history.length,
    });
    const createCluster = (list: (fromNumber: number) => object) => {
      const cluster = new FakeCluster();
      cluster.replies['task.list'] = ({ fromNumber = 1 }) => list(fromNumber as number);
      return cluster;
    };

    test('prints one aligned table, which shows a user who appears late', async () => {
      const { stdout } = await createCluster((from) => readPage(from - 1)).run('ps', '--all');
      const [head, ...rows] = stdout.trimEnd().split('\n');
      expect(rows.map((row) => Number.parseInt(row, 10))).toEqual(
        history.map(({ number }) => number),
      );
      expect(new Set(rows.map((row) => row.indexOf('failed')))).toEqual(
        new Set([head!.indexOf('STATE')]),
      );
      expect(rows.at(-1)).toContain(' ada ');
    });

    test('prints one JSON array, and passes the filter', async () => {
      const cluster = createCluster((from) => readPage(from - 1));
      const { stdout } = await cluster.run(
        'ps',
        '--json',
        '-s',
        'queued,TASK_FAILED',
        '--name',
        'x',
      );
      expect(stdout).toBe(`${JSON.stringify(history, undefined, 2)}\n`);
      for (const { request } of cluster.requests)
        expect(request).toMatchObject({ states: ['TASK_QUEUED', 'TASK_FAILED'], name: 'x' });
    });

    test('prints before it has read everything, and fails if the rest cannot be read', async () => {
      const cluster = createCluster((from) => {
        if (from > 3000) throw new MesozooError('NO_HISTORY', 'the disk has failed');
        return readPage(from - 1);
      });
      const { stdout, exitCode } = await cluster.run('ps', '--all');
      expect(stdout).toMatch(/^2000 /m);
      expect(exitCode).not.toBe(0);
    });
  });

  test('suggests --all if no task is active', async () => {
    const cluster = new FakeCluster();
    cluster.replies['task.list'] = () => ({ tasks: [], more: false });
    expect(await cluster.run('ps')).toMatchObject({
      exitCode: 0,
      stdout: '',
      stderr: expect.stringContaining('mesozoo ps --all'),
    });
    expect(JSON.parse((await cluster.run('ps', '--json')).stdout)).toEqual([]);
  });
});

test.each<[Pick<TaskView, 'state' | 'held'>, WaitView | undefined, string]>([
  [{ state: 'TASK_QUEUED' }, { waitingFor: 'resources' }, 'waits for resources'],
  [
    { state: 'TASK_QUEUED' },
    { waitingFor: 'resources', hasOthersAhead: true },
    'waits for its turn',
  ],
  [{ state: 'TASK_QUEUED' }, { waitingFor: 'resources', tooLarge: true }, 'too large to start'],
  [{ state: 'TASK_QUEUED' }, { waitingFor: 'constraints' }, 'waits for a matching agent'],
  [{ state: 'TASK_BLOCKED' }, undefined, 'waits for dependencies'],
  [{ state: 'TASK_BLOCKED', held: true }, undefined, 'held'],
])('ps says why %j waits with %j', async (task, wait, details) => {
  const cluster = new FakeCluster();
  cluster.replies['task.list'] = ({ fields }) => ({
    tasks: [
      { ...taskView({ taskId: 'a', ...task }), ...(String(fields).includes('wait') && { wait }) },
    ],
    more: false,
  });
  expect((await cluster.run('ps')).stdout.trimEnd().split('  ').at(-1)?.trim()).toBe(details);
});

test.each<[WaitView['waitingFor'], string]>([
  ['event', 'waits for a step, a timer or an event'],
  ['release', 'stopped by an error'],
  ['dependencies', 'waits for dependencies'],
])('ps says why a blocked run of a workflow waits for %s', async (waitingFor, details) => {
  const cluster = new FakeCluster();
  const view = taskView({ taskId: 'a', state: 'TASK_BLOCKED' });
  cluster.replies['task.list'] = () => ({
    tasks: [{ ...view, attempt: { agentId: 'agent-1' }, wait: { waitingFor } }],
    more: false,
  });
  expect((await cluster.run('ps')).stdout).toContain(details);
});
