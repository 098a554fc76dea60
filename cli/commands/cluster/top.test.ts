import { describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster, FakeTerminal } from '../../testing/fake-cluster.ts';
import { untilTrue } from '../../testing/until.ts';
import { metrics, state, tasks } from '../../top/testing/samples.ts';

const enter = '\u001b[?1049h\u001b[?25l';
const leave = '\u001b[?25h\u001b[?1049l';

function clusterWithScreen() {
  const cluster = new FakeCluster();
  cluster.replies['cluster.state'] = () => state(3);
  cluster.replies['metrics.get'] = () => metrics(['default']);
  cluster.replies['task.list'] = ({ states }) => ({
    tasks: tasks(4).filter((task) => (states as string[]).includes(task.state)),
    more: false,
  });
  cluster.replies['znode.children'] = () => ({ children: ['json.info_1'] });
  cluster.replies['znode.get'] = () => ({
    data: JSON.stringify({ id: 'master-1-7f281730', hostname: 'vm', port: 5050, version: '0.1.0' }),
  });
  const screen = new FakeTerminal();
  cluster.screen = screen;
  const sampleCount = () =>
    cluster.requests.filter(({ subject }) => subject === 'cluster.state').length;
  return { cluster, screen, looks: sampleCount };
}

describe('top', () => {
  test('shows the cluster until q, and restores the terminal', async () => {
    const { cluster, screen, looks: sampleCount } = clusterWithScreen();
    const running = cluster.run('top', '--interval', '0.2');
    await untilTrue(() => sampleCount() >= 3);
    expect(screen.shown()[0]).toMatch(/^mz: master-1-7f281730 leads for .* \d\d:\d\d:\d\d$/);
    expect(screen.shown().filter((line) => /^\d+ +report-/.test(line))).toHaveLength(4);
    // Waiting tasks come first.
    expect(screen.shown().findIndex((line) => /report-2.*queued/.test(line))).toBeLessThan(
      screen.shown().findIndex((line) => /report-1.*running/.test(line)),
    );
    screen.press('q');
    const result = await running;
    expect(result.exitCode).toBe(0);
    expect(result.stdout.startsWith(enter)).toBe(true);
    expect(result.stdout.endsWith(leave)).toBe(true);
    expect(screen.isInUse).toBe(false);
  });

  test.each([
    ['Ctrl-C', (_: FakeCluster, screen: FakeTerminal) => screen.press('\u0003'), 0],
    ['a signal', (cluster: FakeCluster) => cluster.interrupt(), 130],
  ])('%s also quits', async (_, end, exitCode) => {
    const { cluster, screen, looks: sampleCount } = clusterWithScreen();
    const running = cluster.run('top');
    await untilTrue(() => sampleCount() > 0);
    end(cluster, screen);
    const result = await running;
    expect(result.exitCode).toBe(exitCode);
    expect(result.stdout.endsWith(leave)).toBe(true);
    expect(screen.isInUse).toBe(false);
  });

  test('an internal error also restores the terminal', async () => {
    const { cluster, screen } = clusterWithScreen();
    cluster.replies['cluster.state'] = () => {
      throw new TypeError('a bug');
    };
    const result = await cluster.run('top');
    expect(result).toMatchObject({ exitCode: 1, stderr: 'mesozoo: a bug\n' });
    expect(result.stdout.endsWith(leave)).toBe(true);
    expect(screen.isInUse).toBe(false);
  });

  test('a process exit restores the terminal exactly once', async () => {
    const { cluster, screen, looks: sampleCount } = clusterWithScreen();
    const running = cluster.run('top');
    await untilTrue(() => sampleCount() > 0);
    screen.exit();
    expect(screen.written.at(-1)).toBe(leave);
    screen.press('q');
    expect((await running).stdout.split(leave)).toHaveLength(2);
  });

  test('reports a missing leader, keeps the last data, and recovers with the next leader', async () => {
    const { cluster, screen } = clusterWithScreen();
    const respond = cluster.replies['cluster.state']!;
    const running = cluster.run('top', '-i', '0.2');
    await untilTrue(() => /leads for/.test(screen.shown()[0] ?? ''));
    cluster.replies['cluster.state'] = () => {
      throw new MesozooError('UNAVAILABLE');
    };
    await untilTrue(() => /no leader, 1 master is registered/.test(screen.shown()[0] ?? ''));
    expect(screen.shown()[1]).toMatch(/^The data below is \d\.\ds old\.$/);
    expect(screen.shown().some((line) => line.startsWith('agent-0'))).toBe(true);
    cluster.replies['cluster.state'] = respond;
    await untilTrue(() => /leads for/.test(screen.shown()[0] ?? ''));
    expect(screen.shown()[1]).toMatch(/^Quorum/);
    screen.press('q');
    await running;
  });

  test('adapts to a resize immediately, and redraws only changed lines', async () => {
    const { cluster, screen, looks: sampleCount } = clusterWithScreen();
    const running = cluster.run('top', '-i', '0.2');
    await untilTrue(() => sampleCount() >= 2);
    screen.resize(140, 45);
    expect(screen.shown()).toHaveLength(45);
    expect(screen.shown()[44]).toMatch(/^ q quit .{130,}$/);
    const before = sampleCount();
    const pieces = screen.written.length;
    await untilTrue(() => sampleCount() > before + 1);
    for (const piece of screen.written.slice(pieces))
      expect(piece.split('\u001b[2K').length).toBeLessThan(5);
    screen.press('q');
    await running;
  });

  test('space pauses sampling; t and s change the task query', async () => {
    const { cluster, screen, looks: sampleCount } = clusterWithScreen();
    const running = cluster.run('top', '-i', '0.2');
    await untilTrue(() => sampleCount() >= 1);
    const requests = () =>
      cluster.requests.findLast(({ subject }) => subject === 'task.list')?.request;
    expect(requests()).toMatchObject({ order: 'oldest', limit: 24 });
    screen.press('t', 's');
    await untilTrue(() => requests()?.order === 'newest');
    await untilTrue(() => JSON.stringify(requests()?.states) === '["TASK_QUEUED","TASK_BLOCKED"]');
    screen.press(' ');
    await untilTrue(() => /paused/.test(screen.shown()[0] ?? ''));
    await new Promise((resolve) => setTimeout(resolve, 20));
    const paused = sampleCount();
    await new Promise((resolve) => setTimeout(resolve, 500));
    expect(sampleCount()).toBe(paused);
    screen.press(' ');
    await untilTrue(() => sampleCount() > paused);
    screen.press('?');
    expect(screen.shown().join('\n')).toMatch(/pause or resume/);
    screen.press('x');
    expect(screen.shown().join('\n')).not.toMatch(/pause or resume/);
    screen.press('q');
    await running;
  });
});

test('a key pressed during a sample takes effect right after it, not at the next interval', async () => {
  const { cluster, screen, looks: sampleCount } = clusterWithScreen();
  const respond = cluster.replies['cluster.state']!;
  let answer: () => void = () => undefined;
  cluster.replies['cluster.state'] = (request) =>
    new Promise((resolve) => {
      answer = () => resolve(respond(request));
    });
  const running = cluster.run('top', '--interval', '3600');
  await untilTrue(() => sampleCount() === 1);
  screen.press('s');
  cluster.replies['cluster.state'] = respond;
  answer();
  await untilTrue(() => sampleCount() === 2);
  expect(
    cluster.requests.findLast(({ subject }) => subject === 'task.list')?.request,
  ).toMatchObject({
    order: 'newest',
  });
  screen.press('q');
  await running;
});

describe('top without a terminal', () => {
  test('prints one frame without escape sequences', async () => {
    const { cluster } = clusterWithScreen();
    cluster.screen = undefined;
    cluster.env = { COLUMNS: '80' };
    const result = await cluster.run('top');
    expect(result.exitCode).toBe(0);
    expect(result.stdout).not.toContain('\u001b');
    expect(result.stdout).toMatch(/^mz: master-1/);
    for (const line of result.stdout.split('\n')) expect(line.length).toBeLessThanOrEqual(80);
    expect(result.stdout.split('\n').filter((line) => /^\d+ +report-/.test(line))).toHaveLength(4);
  });

  test('--once prints one frame on a terminal; NO_COLOR disables colours', async () => {
    const { cluster } = clusterWithScreen();
    cluster.terminal = true;
    expect((await cluster.run('top', '--once')).stdout).toContain('\u001b[1m');
    cluster.env = { NO_COLOR: '1' };
    expect((await cluster.run('top', '--once')).stdout).not.toContain('\u001b');
  });

  test('--json prints the sample, and the exit code is 1 without a leader', async () => {
    const { cluster } = clusterWithScreen();
    const result = await cluster.run('top', '--json');
    expect(JSON.parse(result.stdout)).toMatchObject({
      state: { cluster: 'mz' },
      metrics: { queues: { default: {} } },
      masters: [{ id: 'master-1-7f281730' }],
      tasks: [{}, {}, {}, {}],
    });
    delete cluster.replies['cluster.state'];
    expect(await cluster.run('top', '--once')).toMatchObject({
      exitCode: 1,
      stdout: expect.stringMatching(/^mz: no leader, 1 master is registered/),
    });
  });

  test.each(['0', '0.1', '2h', 'soon'])('--interval %s is rejected', async (value) => {
    const result = await new FakeCluster().run('top', '--interval', value);
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toMatch(/Expected/);
  });
});
