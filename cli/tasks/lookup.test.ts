import { describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster, taskView } from '../testing/fake-cluster.ts';

const OLD_REPORT = 'key-1100000000000000';
const REPORT = 'key-1200000000000000';
const FETCH = 'key-2100000000000000';
const tasks = [
  taskView({ taskId: OLD_REPORT, number: 7, name: 'report', state: 'TASK_FINISHED' }),
  taskView({ taskId: REPORT, number: 8, name: 'report', state: 'TASK_RUNNING' }),
  taskView({ taskId: FETCH, number: 9, name: 'fetch', state: 'TASK_RUNNING' }),
];

function createCluster(): FakeCluster {
  const cluster = new FakeCluster();
  cluster.replies['task.get'] = ({ taskId }) => {
    const found = tasks.find((task) => task.taskId === taskId);
    if (found === undefined) throw new MesozooError('NO_TASK');
    return found;
  };
  cluster.replies['task.list'] = ({ name, numbers, idPrefix = '', order }) => ({
    tasks: (order === 'newest' ? tasks.toReversed() : tasks).filter(
      (task) =>
        task.name === (name ?? task.name) &&
        task.taskId.startsWith(idPrefix as string) &&
        (numbers as number[] | undefined)?.includes(task.number) !== false,
    ),
    more: false,
  });
  cluster.replies['task.explain'] = ({ taskId }) => ({
    taskId,
    state: 'TASK_RUNNING',
    summary: 'so',
  });
  return cluster;
}

describe('task lookup', () => {
  test('an incomplete history is reported for an unknown number, and hides no name', async () => {
    const cluster = createCluster();
    cluster.replies['task.get'] = () => {
      throw new MesozooError('NO_HISTORY', 'a part is missing');
    };
    expect((await cluster.run('explain', '21')).stderr).toMatch(/part is missing/);
    expect((await cluster.run('explain', 'fetch')).stdout).toContain('9 fetch');
  });

  test.each([
    [OLD_REPORT, '7 report'],
    ['7', '7 report'],
    ['report', '8 report'],
    ['key-2', '9 fetch'],
  ])('%s selects task %s', async (word, label) => {
    expect((await createCluster().run('explain', word)).stdout).toBe(`${label} running\nso\n`);
  });

  test.each([
    ['key-1', /"key-1" is an id prefix of 2 tasks: 7 \(report\), 8 \(report\)/],
    ['21', /There is no task "21"/],
    ['reprot', /There is no task "reprot"\. Did you mean "report"\?/],
  ])('%s is rejected', async (word, message) => {
    const result = await createCluster().run('explain', word);
    expect(result).toMatchObject({ exitCode: 1, stderr: expect.stringMatching(message) });
  });

  test.each([
    ['logs 8'],
    ['wait 8'],
    ['kill 8'],
    ['hold 8'],
    ['release 8'],
    ['retry 8'],
    ['change 8 --priority 1'],
    ['exec 8 true'],
    ['attach 8'],
    ['ls 8'],
    ['cp 8:a b'],
    ['ps 8 --json'],
    ['submit -d --depends-on 8 true'],
  ])('%s accepts the number that submit --detach prints', async (line) => {
    const cluster = createCluster();
    // These two would otherwise wait for the task.
    cluster.replies['task.wait'] = () => ({ ended: true, tasks: [] });
    cluster.replies['task.follow'] = () => Promise.reject(new MesozooError('NOT_ALLOWED'));
    const { stdout } = await cluster.run(...line.split(' '));
    expect(JSON.stringify([cluster.requests, stdout])).toContain(REPORT);
  });
});

describe("ids in a master's messages", () => {
  test('become numbers and names in an explanation; --json keeps them', async () => {
    const cluster = createCluster();
    const summary = `${FETCH}_3 runs on agent-1-3e92f5d396224484-S7, key-ffffffffffffffff is unknown`;
    cluster.replies['task.explain'] = ({ taskId }) => ({ taskId, state: 'TASK_BLOCKED', summary });
    expect((await cluster.run('explain', '8')).stdout).toBe(
      '8 report blocked\n9_3 (fetch) runs on agent-1, key-ffffffffffffffff is unknown\n',
    );
    const { stdout } = await cluster.run('explain', '8', '--json');
    expect(JSON.parse(stdout)).toMatchObject({ taskId: REPORT, summary });
  });

  test('become numbers in what an agent lacks', async () => {
    const cluster = createCluster();
    const agents = [{ agentId: 'agent-1', hostname: 'vm', lacks: [`held for ${FETCH}`] }];
    cluster.replies['task.explain'] = () => ({ state: 'TASK_QUEUED', summary: 'so', agents });
    expect((await cluster.run('explain', '8')).stdout).toContain('held for 9 (fetch)');
  });

  test('become numbers in the error of a Slurm command', async () => {
    const cluster = createCluster();
    cluster.replies['task.list'] = () => {
      throw new MesozooError('NOT_ALLOWED', `permission denied: task ${FETCH} is held`);
    };
    expect((await cluster.run('slurm', 'scontrol', 'release', '9')).stderr).toBe(
      'scontrol: error: Access/permission denied: task 9 (fetch) is held\n',
    );
  });

  test('become numbers in an error', async () => {
    const cluster = createCluster();
    cluster.replies['task.kill'] = ({ taskId }) => {
      throw new MesozooError('TASK_ENDED', `task ${taskId} has ended as TASK_FINISHED`);
    };
    expect((await cluster.run('kill', '7')).stderr).toBe(
      'mesozoo: task 7 (report) has ended as finished\n',
    );
  });
});
