import { describe, expect, test } from 'vitest';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { FakeCluster, FakeTask, taskView } from '../../testing/fake-cluster.ts';
import { untilTrue } from '../../testing/until.ts';

describe('submit', () => {
  const submitted = (
    cluster: FakeCluster,
    task = taskView({ taskId: 't1', state: 'TASK_QUEUED' }),
  ) => {
    cluster.replies['task.submit'] = () => ({
      taskId: task.taskId,
      number: task.number,
      state: task.state,
    });
    return new FakeTask(cluster, task);
  };

  test("prints the task's output, and exits with its exit code", async () => {
    const cluster = new FakeCluster();
    const task = submitted(cluster);
    const running = cluster.run('submit', '--', 'echo', 'hi');
    await untilTrue(() => cluster.requests.length > 1);
    task.step('TASK_RUNNING');
    await untilTrue(() => cluster.requests.some(({ subject }) => subject === 'task.output'));
    task.write('stdout', 'one\n');
    task.write('stderr', 'oops\n');
    task.write('stdout', 'lost\n', false);
    task.write('stdout', 'three\n');
    task.step('TASK_FINISHED', { exitCode: 0 });
    expect(await running).toEqual({ exitCode: 0, stdout: 'one\nlost\nthree\n', stderr: 'oops\n' });
  });

  test('reports dropped output, and exits with 1', async () => {
    const cluster = new FakeCluster();
    submitted(cluster).step('TASK_FINISHED', { exitCode: 0 });
    cluster.replies['task.output'] = ({ stream }) =>
      stream === 'stdout' ? { data: 'end', offset: 70, size: 73 } : { offset: 0, size: 0 };
    expect(await cluster.run('submit', '--', 'cat', 'big')).toEqual({
      exitCode: 1,
      stdout: 'end',
      stderr: expect.stringMatching(/70 bytes of the stdout of task 1 were dropped.*incomplete/s),
    });
  });

  test.each([
    ['TASK_FINISHED', { exitCode: 0 }, 0, ''],
    ['TASK_FAILED', { exitCode: 42 }, 42, 'mesozoo: task 1 (t1) failed: exit code 42\n'],
    ['TASK_FAILED', { signal: 'SIGKILL' }, 137, 'mesozoo: task 1 (t1) failed: SIGKILL\n'],
    ['TASK_KILLED', { signal: 'SIGTERM' }, 143, 'mesozoo: task 1 (t1) killed: SIGTERM\n'],
    ['TASK_KILLED', { exitCode: 0 }, 1, 'mesozoo: task 1 (t1) killed: exit code 0\n'],
    ['TASK_FAILED', { message: 'no such user' }, 1, 'mesozoo: task 1 (t1) failed: no such user\n'],
    [
      'TASK_FAILED',
      { reason: 'REASON_DEPENDENCY_FAILED' },
      1,
      'mesozoo: task 1 (t1) failed: REASON_DEPENDENCY_FAILED\n',
    ],
  ] as const)('%s %j exits with %i', async (state, more, exitCode, stderr) => {
    const cluster = new FakeCluster();
    submitted(cluster).step(state, more);
    expect(await cluster.run('submit', '--', 'x')).toEqual({ exitCode, stdout: '', stderr });
  });

  test.each([
    ['--mpi', true],
    ['--no-mpi', false],
  ])('%s sets gang.mpi', async (option, mpi) => {
    const cluster = new FakeCluster();
    submitted(cluster);
    await cluster.run('submit', '-d', '--nodes', '2', option, '--', 'x', 'y');
    const { gang } = cluster.requests.at(-1)!.request as SubmitInput;
    expect(gang).toEqual({ ranks: 2, perAgent: 1, mpi });
  });

  test("names --mpi if a gang ends with the exit code of Open MPI 5's MPI_Init", async () => {
    const cluster = new FakeCluster();
    submitted(cluster).step('TASK_FAILED', { exitCode: 14 });
    expect((await cluster.run('submit', '--nodes', '2', '--', 'x')).stderr).toContain('--mpi');
    expect((await cluster.run('submit', '--', 'x')).stderr).not.toContain('--mpi');
  });

  test('--detach prints the task number, and with --json also the id', async () => {
    const cluster = new FakeCluster();
    submitted(
      cluster,
      taskView({ taskId: 'key-fa5289175db524a2', number: 12, state: 'TASK_QUEUED' }),
    );
    expect((await cluster.run('submit', '-d', '--', 'true')).stdout).toBe('12\n');
    const { stdout } = await cluster.run('submit', '-d', '--json', '--', 'true');
    expect(JSON.parse(stdout)).toMatchObject({ taskId: 'key-fa5289175db524a2', number: 12 });
  });

  test('warns of a requested limit that an agent does not enforce', async () => {
    const cluster = new FakeCluster();
    submitted(cluster);
    const agents = [
      { hostname: 'a', state: 'active', attributes: { 'limits.mem': 'no', 'limits.cpus': 'yes' } },
      { hostname: 'b', state: 'active', attributes: { 'limits.mem': 'yes' } },
    ];
    cluster.replies['cluster.agents'] = () => ({ agents, more: false });
    const submit = (options: string) => cluster.run('submit', '-d', ...options.split(' '), 'true');
    expect(await submit('--mem 32')).toMatchObject({
      exitCode: 0,
      stderr:
        'mesozoo: warning: no memory limit is enforced on a; run "mesozoo doctor" there for the remedy, or add --where limits.mem=yes\n',
    });
    for (const options of [
      '--cpus 1',
      '--limit-cpus 1',
      '--mem 32 --limit-mem none',
      '--mem 32 --where limits.mem=yes',
      '--mem 32 --image debian',
    ])
      expect(await submit(options), options).toMatchObject({ exitCode: 0, stderr: '' });
  });

  test('warns of a revocable task to which no agent can lend', async () => {
    const cluster = new FakeCluster();
    submitted(cluster);
    const agents = [{ hostname: 'a', state: 'active', attributes: { revocable: 'no' } }];
    cluster.replies['cluster.agents'] = () => ({ agents, more: false });
    const readWarning = async (options: string) =>
      (await cluster.run('submit', '-d', ...options.split(' '), 'true')).stderr;
    expect(await readWarning('--revocable')).toBe(
      'mesozoo: warning: no agent can lend cpus, so a revocable task waits like any other; run "mesozoo doctor" on a for the reason\n',
    );
    expect(await readWarning('--mem 32')).toBe('');
    agents.push({ hostname: 'b', state: 'active', attributes: { revocable: 'yes' } });
    expect(await readWarning('--revocable')).toBe('');
    expect(await readWarning('--revocable --image debian')).toContain('to a container');
  });

  test('turns its options into a request', async () => {
    const cluster = new FakeCluster();
    submitted(cluster);
    cluster.env = { HOME: '/home/me' };
    cluster.replies['task.get'] = ({ taskId }) =>
      taskView({ taskId: String(taskId), state: 'TASK_RUNNING' });
    const options =
      '-d -n build -c 2 -m 1.5g --disk 100 --gpus 1 --ports 2 -e A=1 -e HOME --depends-on a,b -q ci --priority 5 --retry 3 --timeout 5m --grace 1m --warning usr1@2m -u me -k key1';
    const result = await cluster.run('submit', ...options.split(' '), './build.sh', '--all', '-e');
    expect(result).toEqual({ exitCode: 0, stdout: '1\n', stderr: '' });
    expect(cluster.requests.at(-1)?.request).toEqual({
      name: 'build',
      argv: ['./build.sh', '--all', '-e'],
      resources: { cpus: 2, mem: 1536, disk: 100, gpus: 1, ports: 2 },
      env: { A: '1', HOME: '/home/me' },
      dependsOn: ['a', 'b'],
      queue: 'ci',
      priority: 5,
      retry: { attempts: 3 },
      timeoutSeconds: 300,
      killGraceSeconds: 60,
      timeoutWarning: { signal: 'SIGUSR1', beforeSeconds: 120 },
      user: 'me',
      idempotencyKey: 'key1',
    });
  });

  test.each([
    [['echo hi | wc -l'], { name: 'echo', command: 'echo hi | wc -l' }],
    [['/usr/bin/my prog', 'x'], { name: 'my', argv: ['/usr/bin/my prog', 'x'] }],
    [['./run.sh', 'x'], { name: 'run.sh', argv: ['./run.sh', 'x'] }],
    [['(cd /; ls)'], { name: 'cd', command: '(cd /; ls)' }],
    [['$(x)'], { name: 'x-', command: '$(x)' }],
    [['"'], { name: 'task', command: '"' }],
    [['python3', 'src/train.py', '--fast'], { name: 'train.py' }],
    [['python3 -m http.server 80'], { name: 'http.server' }],
    [['env', 'SEED=1', 'sh', 'report.sh'], { name: 'report.sh' }],
    [['sh', '-c', 'date'], { name: 'sh' }],
    [['bash'], { name: 'bash' }],
  ])('%j becomes %j', async (words, request) => {
    const cluster = new FakeCluster();
    submitted(cluster);
    await cluster.run('submit', '-d', '--', ...words);
    expect(cluster.requests[0]?.request).toMatchObject(request);
  });

  test('kills a task that cannot be interrupted at Ctrl-C, and waits for its end', async () => {
    const cluster = new FakeCluster();
    const task = submitted(cluster);
    task.step('TASK_RUNNING');
    cluster.replies['task.kill'] = () => {
      setTimeout(() => task.step('TASK_KILLED', { signal: 'SIGTERM' }), 5);
      return { taskId: 't1', state: 'TASK_KILLING' };
    };
    const running = cluster.run('submit', '--', 'sleep', '100');
    await untilTrue(() => cluster.requests.length > 2);
    cluster.interrupt();
    expect(await running).toMatchObject({ exitCode: 143 });
  });

  test('detaches at the next Ctrl-C', async () => {
    const cluster = new FakeCluster();
    submitted(cluster).step('TASK_RUNNING');
    cluster.replies['task.kill'] = () => ({ taskId: 't1', state: 'TASK_KILLING' });
    const running = cluster.run('submit', '--', 'sleep', '100');
    await untilTrue(() => cluster.requests.length > 2);
    cluster.interrupt();
    await untilTrue(() => cluster.requests.some(({ subject }) => subject === 'task.kill'));
    cluster.interrupt();
    const result = await running;
    expect(result.exitCode).toBe(130);
    expect(result.stderr).toMatch(/task 1 keeps running/);
  });
});

describe('the input of submit', () => {
  const piped = () => {
    const nothing = () => undefined;
    return { start: nothing, pause: nothing, resume: nothing, stop: nothing };
  };
  test.each([
    ['the piped input', [], true, { stdin: 'stream' }],
    ['absent without piped input', [], false, {}],
    ['absent with --detach', ['-d'], true, {}],
    [
      'a default terminal with --detach --pty',
      ['-d', '--pty'],
      false,
      { terminal: { columns: 80, rows: 24 } },
    ],
  ])('is %s', async (_, options, isPiped, expected) => {
    const cluster = new FakeCluster();
    if (isPiped) cluster.piped = piped();
    const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_QUEUED' }));
    cluster.replies['task.submit'] = () => ({ taskId: 't1', state: 'TASK_QUEUED' });
    task.step('TASK_FINISHED');
    expect((await cluster.run('submit', ...options, '--', 'x')).exitCode).toBe(0);
    const { stdin, terminal } = cluster.requests[0]!.request;
    expect({
      ...(stdin !== undefined && { stdin }),
      ...(terminal !== undefined && { terminal }),
    }).toEqual(expected);
  });

  test('--pty is rejected without a terminal', async () => {
    const result = await new FakeCluster().run('submit', '--pty', '--', 'bash');
    expect(result).toMatchObject({
      exitCode: 2,
      stderr: expect.stringContaining('requires a terminal'),
    });
  });
});

describe('submit | head', () => {
  test('reports that the task keeps running when stdout is closed', async () => {
    const cluster = new FakeCluster();
    cluster.replies['task.submit'] = () => ({ taskId: 't1', number: 1, state: 'TASK_QUEUED' });
    const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
    const running = cluster.run('submit', '--', 'yes');
    await untilTrue(() => cluster.outputClosedHandlers.size > 0);
    for (const handler of cluster.outputClosedHandlers) handler();
    task.step('TASK_FINISHED');
    expect((await running).stderr).toMatch(/task 1 keeps running; .*mesozoo kill 1$/m);
    expect(cluster.outputClosedHandlers.size).toBe(0);
  });
});
