/** Cron schedules, across master failovers. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { ScheduleView } from '../../protocol/tasks/cron-api.ts';
import type { TaskView } from '../../protocol/tasks/task-views.ts';
import { treePaths } from '../../protocol/znodes/paths.ts';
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
