/** Cron schedules, across master failovers. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { TaskId } from '#protocol/core/ids.ts';
import type { ScheduleView } from '#protocol/tasks/cron-api.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { FakeAgent } from './testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from './testing/small-cluster.ts';

let cluster: SmallCluster;
let master: RunningMaster;
let agent: FakeAgent;

// The virtual clock begins at 22:13:20 UTC.
beforeEach(() => {
  cluster = new SmallCluster();
  master = cluster.master('m1');
  cluster.lead(master);
  agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId }) => {
    agent.run(attemptId);
    agent.finish(attemptId);
  };
  cluster.run(100);
});
afterEach(() => expect(cluster.crashes).toEqual([]));

const MINUTE_MS = 60_000;
const task = { name: 'n', command: 'true' };
const add = (more = {}) => cluster.ask('cron.add', { schedule: '* * * * *', task, ...more });
const shown = () => cluster.ask('cron.get', { name: 'n' }) as unknown as ScheduleView;
const tasks = () => cluster.ask('task.list', { order: 'oldest' }).tasks as TaskView[];
const dueTimes = () => tasks().map(({ request }) => request.env.MESOZOO_DUE_AT!.slice(11, 16));

test('each due time has exactly one run across failovers, and its environment stays encrypted', () => {
  add({ task: { ...task, sealedEnv: { TOKEN: 'hush-hush' } } });
  for (let round = 0; round < 3; round++) {
    cluster.run(MINUTE_MS);
    master = cluster.failOver(master);
  }
  expect(dueTimes()).toEqual(['22:14', '22:15', '22:16']);
  expect(tasks()[2]?.payload?.variables).toEqual(['TOKEN']);
  expect(shown()).toMatchObject({ runs: 3, lastRun: { state: 'TASK_FINISHED' } });
  const tree = [...cluster.coord.nodes.values()].map(({ data }) => new TextDecoder().decode(data));
  expect(JSON.stringify([tree, shown()])).not.toContain('hush-hush');
});

test('a run is not repeated if the leader died before recording it in the schedule', () => {
  add();
  const path = treePaths.scheduleState('n');
  const { data } = cluster.coord.nodes.get(path)!;
  cluster.run(MINUTE_MS);
  cluster.coord.write('set', { path, data });
  cluster.failOver(master);
  cluster.run(MINUTE_MS);
  expect(dueTimes()).toEqual(['22:14', '22:15']);
  expect(shown().runs).toBe(2);
});

test.each([
  ['once', 14, ['22:15']],
  ['skip', 14, []],
  ['skip', 12, ['22:25']],
])('missed: %s, after %i minutes without a master', (missed, minutes, expected) => {
  add({ schedule: '*/5 * * * *', missed });
  master.kill();
  cluster.run(minutes * MINUTE_MS);
  cluster.failOver(master);
  expect(dueTimes()).toEqual(expected);
  expect(new Date(shown().nextAtMs!).toISOString()).toContain('22:30:00');
});

test.each([
  [{}, 1],
  [{ overlap: true }, 2],
  [{ overlap: true, task: { ...task, resources: { cpus: 999 } } }, 1],
])('overlap with a run that does not end: %j', (more, runs) => {
  agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
  add(more);
  cluster.run(2 * MINUTE_MS);
  expect(shown().runs).toBe(runs);
  expect(shown().lastSkipped !== undefined).toBe(runs === 1);
});

test('a pause and a removal survive a failover, and no missed run is caught up', () => {
  add();
  cluster.ask('cron.pause', { name: 'n' });
  master = cluster.failOver(master);
  cluster.run(MINUTE_MS);
  cluster.ask('cron.resume', { name: 'n' });
  cluster.run(MINUTE_MS);
  cluster.ask('cron.remove', { name: 'n' });
  cluster.failOver(master);
  cluster.run(MINUTE_MS);
  expect(dueTimes()).toEqual(['22:15']);
  expect(cluster.refusal('cron.pause', { name: 'n' }).code).toBe('NO_SCHEDULE');
  expect(add()).toMatchObject({ runs: 0 });
});

test('adding the same schedule is idempotent; a different one needs an explicit replace', () => {
  expect(add()).toEqual(add());
  expect(add({ schedule: '@daily' }).error).toMatchObject({ code: 'SCHEDULE_EXISTS' });
  add({ schedule: '@daily', replace: true });
  add({ name: 'a' });
  cluster.failOver(master);
  expect(cluster.ask('cron.list', { limit: 1 })).toMatchObject({
    schedules: [{ name: 'a' }],
    more: true,
  });
  expect(cluster.ask('cron.list', { after: 'a' })).toMatchObject({
    schedules: [{ schedule: '@daily' }],
    more: false,
  });
});

test.each([
  [{ schedule: '0 0 30 2 *' }, /never due/],
  [{ schedule: '0 0 0 1 1 * 2020' }, /never due/],
  [{ schedule: '61 * * * *' }, /minute: 61/],
  [{ schedule: '@reboot' }, /not valid/],
  [{ schedule: ' ' }, /not valid/],
  [{ schedule: '2030-01-01T00:00:00' }, /--begin/],
  [{ task: undefined }, /either task or job/],
  [{ timeZone: 'Mars/Olympus' }, /no time zone/],
  [{ task: { ...task, dependsOn: ['x'] } }, /task.dependsOn/],
  [{ task: { ...task, sealedEnv: { A: 'hush\0' } } }, /without NUL$/],
])('%j is rejected, and nothing is stored', (more, message) => {
  expect(add(more).error).toMatchObject({
    code: 'BAD_REQUEST',
    message: expect.stringMatching(message),
  });
  expect(cluster.ask('cron.list', {}).schedules).toEqual([]);
});

test('a manual run works during a pause, does not overlap, and replaces no scheduled run', () => {
  const { nextAtMs } = add({ schedule: '*/5 * * * *' });
  const path = treePaths.scheduleState('n');
  const { data } = cluster.coord.nodes.get(path)!;
  expect(cluster.ask('cron.run', { name: 'n' }).tasks).toMatchObject([{ name: 'n', number: 1 }]);
  cluster.run(1000);
  cluster.coord.write('set', { path, data });
  cluster.failOver(master);
  expect(shown()).toMatchObject({ runs: 1, nextAtMs, lastRun: { state: 'TASK_FINISHED' } });
  cluster.run(2 * MINUTE_MS);
  cluster.ask('cron.pause', { name: 'n' });
  agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
  cluster.ask('cron.run', { name: 'n' });
  expect(cluster.refusal('cron.run', { name: 'n' }).message).toContain('is still');
  expect(dueTimes()).toEqual(['22:13', '22:15', '22:15']);
  expect(shown().nextAtMs).toBeUndefined();
});

describe('a job', () => {
  const step = (name: string, dependsOn: unknown[] = [], more = {}) => ({
    task: { ...task, name, ...more },
    dependsOn,
  });
  const addJob = (...job: object[]) => add({ name: 'n', task: undefined, job });
  const states = () => tasks().map(({ name, state }) => `${name} ${state}`);

  test('runs in dependency order, blocks the next run until all has ended, and shows its first failure', () => {
    agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
    const job = [step('a'), step('b', ['a']), step('tidy', [{ task: 'b', when: 'ended' }])];
    expect(addJob(...job)).toEqual(addJob(...job));
    expect(addJob(step('a'), step('b'), job[2]!).error).toMatchObject({ code: 'SCHEDULE_EXISTS' });
    cluster.run(MINUTE_MS);
    expect(states()).toEqual(['a TASK_RUNNING', 'b TASK_BLOCKED', 'tidy TASK_BLOCKED']);
    const [a, b, tidy] = tasks().map(({ taskId }) => taskId) as [string, string, string];
    agent.finish(cluster.attempt(a));
    cluster.run(100);
    agent.status(cluster.attempt(b), 'TASK_FAILED', { exitCode: 1 });
    cluster.run(MINUTE_MS);
    expect(shown()).toMatchObject({ runs: 1, lastRun: { taskId: tidy, state: 'TASK_RUNNING' } });
    agent.finish(cluster.attempt(tidy));
    cluster.run(100);
    cluster.failOver(master);
    expect(shown().lastRun).toMatchObject({ taskId: b, state: 'TASK_FAILED' });
    cluster.run(MINUTE_MS);
    expect(states().slice(3)).toEqual(['a TASK_RUNNING', 'b TASK_BLOCKED', 'tidy TASK_BLOCKED']);
  });

  test.each([0, 1])('is completed by the next leader if its task %i was not written', (lost) => {
    addJob(step('a', [], { held: true }), step('b', ['a']));
    const path = treePaths.scheduleState('n');
    const { data } = cluster.coord.nodes.get(path)!;
    cluster.run(MINUTE_MS);
    const id = tasks()[lost]!.taskId as TaskId;
    cluster.coord.write('set', { path, data });
    for (const each of [treePaths.taskState(id), treePaths.task(id)])
      cluster.coord.write('delete', { path: each });
    cluster.failOver(master);
    expect(states().sort()).toEqual(['a TASK_BLOCKED', 'b TASK_BLOCKED']);
    expect(shown().runs).toBe(1);
  });

  test('is killed as a whole if one of its tasks is rejected', () => {
    addJob(step('a'), step('b', [{ task: 'a', elements: '1' }]));
    cluster.run(2 * MINUTE_MS);
    expect(states()).toEqual(['a TASK_KILLED', 'a TASK_KILLED']);
    expect(shown().lastSkipped?.reason).toContain('is not an array');
    expect(agent.started).toEqual([]);
  });

  test.each([
    [[step('a', ['b']), step('b')], 'not an earlier task'],
    [[step('a'), step('a')], 'two tasks have this name'],
    [
      [step('a'), step('b', [], { idempotencyKey: 'k' })],
      '"b": idempotencyKey applies to a single run',
    ],
  ])('%j is rejected', (job, message) => {
    expect(addJob(...job).error).toMatchObject({ message: expect.stringContaining(message) });
  });
});
