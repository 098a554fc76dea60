import { describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster, FakeTask, taskView } from '../../testing/fake-cluster.ts';
import { settle, untilTrue } from '../../testing/until.ts';

describe('events --servers', () => {
  test("prints all servers' events in order, and names a server that does not answer", async () => {
    const cluster = new FakeCluster({ skipsWaits: true });
    const coord = (id: number) => ({
      kind: 'coord',
      server: `coord-${id}`,
      process: `coord-${id}`,
    });
    const exit = { kind: 'exited', server: 'coord-1', atMs: 1_000, cause: 'SIGKILL' };
    const children = [1, 2].map((id) => ({ ...coord(id), runs: id === 2 }));
    cluster.serverReports = [
      { ...coord(2), events: [{ kind: 'elected', server: 'coord-2', atMs: 2_000 }, { kind: '?' }] },
      { kind: 'supervisor', server: 'supervisor', process: 'supervisor', children, events: [exit] },
      { events: 'none' },
    ];
    expect(await cluster.run('events', '--servers')).toEqual({
      exitCode: 0,
      stdout:
        '1970-01-01 00:00:01  coord-1 exited: SIGKILL\n1970-01-01 00:00:02  coord-2 was elected leader\n',
      stderr: 'coord-1 does not answer, so the events that it has recorded are missing\n',
    });
    const { stdout } = await cluster.run('events', '--servers', '--json');
    expect(JSON.parse(stdout.split('\n')[0]!)).toMatchObject({ servers: ['coord-1'], atMs: 1_000 });
  });

  test.each([
    [[], 'no server answers on mz.server.events'],
    [['7'], 'omit the task'],
  ])('fails with %j', async (args, message) => {
    const result = await new FakeCluster({ skipsWaits: true }).run('events', '--servers', ...args);
    expect(result.exitCode).not.toBe(0);
    expect(result.stderr).toContain(message);
  });
});

describe('events', () => {
  test('prints each state change until Ctrl-C', async () => {
    const cluster = new FakeCluster();
    const running = cluster.run('events');
    await untilTrue(() => cluster.isSubscribed('task.events.'));
    cluster.publish('task.events.t1', {
      taskId: 't1',
      number: 4,
      name: 'x',
      state: 'TASK_RUNNING',
      atMs: 0,
      agentId: 'agent-1',
    });
    cluster.publish('task.events.t1', {
      taskId: 't1',
      number: 4,
      name: 'x',
      state: 'TASK_FAILED',
      atMs: 1500,
      exitCode: 3,
    });
    cluster.interrupt();
    expect(await running).toEqual({
      exitCode: 130,
      stdout: '00:00:00.000  4  x  running  on agent-1\n00:00:01.500  4  x  failed  exit code 3\n',
      stderr: '',
    });
  });

  test('--after continues through a failover, and reports a position that has expired', async () => {
    const cluster = new FakeCluster();
    const end = { taskId: 't1', number: 4, name: 'x', state: 'TASK_KILLED', atMs: 0 };
    const asked: unknown[] = [];
    cluster.replies['task.ends'] = ({ after }) => {
      asked.push(after);
      if (after === 'p0') return { ends: [{ ...end, position: 'p1' }], position: 'p2' };
      throw new MesozooError(asked.length === 2 ? 'TIMEOUT' : 'POSITION_EXPIRED');
    };
    const { exitCode, stdout, stderr } = await cluster.run('events', '--after', 'p0');
    expect(asked).toEqual(['p0', 'p2', 'p2']);
    expect(stdout).toBe('p1  00:00:00.000  4  x  killed\n');
    expect(stderr).toContain('no longer retained');
    expect(exitCode).not.toBe(0);
  });

  test('exits when the selected task ends', async () => {
    const cluster = new FakeCluster();
    const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
    const running = cluster.run('events', 't1', '--json');
    await untilTrue(() => cluster.requests.length > 0);
    await settle();
    task.step('TASK_FINISHED', { exitCode: 0 });
    const result = await running;
    expect(result.exitCode).toBe(0);
    expect(JSON.parse(result.stdout)).toMatchObject({ taskId: 't1', state: 'TASK_FINISHED' });
  });

  test('exits even if the last event is lost', async () => {
    const cluster = new FakeCluster();
    const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
    const running = cluster.run('events', 't1', '--json');
    await untilTrue(() => cluster.isSubscribed('task.events.'));
    cluster.publish = () => undefined;
    const labels = { order: '7' };
    task.step('TASK_FAILED', { exitCode: 3, request: { ...task.view.request, labels } });
    const { stdout } = await running;
    expect(JSON.parse(stdout)).toMatchObject({
      taskId: 't1',
      state: 'TASK_FAILED',
      exitCode: 3,
      labels,
    });
  }, 20_000);
});
