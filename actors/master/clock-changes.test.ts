/** What the master has stored stays right when the wall clock is set. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { ScheduleView } from '#protocol/tasks/cron-api.ts';
import { MemoryHistory } from '../framework/tasks/history/memory-store.ts';
import type { FakeAgent } from './testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from './testing/small-cluster.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

let cluster: SmallCluster;
let master: RunningMaster;
let agent: FakeAgent;

// The virtual clock begins on 2023-11-14 at 22:13:20 UTC.
beforeEach(() => {
  cluster = new SmallCluster();
  const history = new MemoryHistory((run) => cluster.world.clock.after(1, run));
  master = cluster.master('m1', { history, retention: { timeMs: MINUTE_MS } });
  cluster.lead(master);
  agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId }) => agent.finish(attemptId);
  cluster.run(100);
});
afterEach(() => expect(cluster.crashes).toEqual([]));

function setClock(byMs: number): void {
  cluster.world.clock.wallOffsetMs += byMs;
  cluster.run(2000);
}

const add = (schedule: string, more = {}) =>
  cluster.ask('cron.add', { schedule, task: { name: 'n', command: 'true' }, ...more });
const show = () => cluster.ask('cron.get', { name: 'n' }) as unknown as ScheduleView;
const showNext = () => new Date(show().nextAtMs!).toISOString().slice(8, 16);

test.each([
  // The step forward has caught up with the run of 22:14.
  ['* * * * *', 2 * HOUR_MS, '14T22:15'],
  ['@hourly', 2 * HOUR_MS, '14T23:00'],
  ['0 23 * * *', 2 * HOUR_MS, '15T23:00'],
  ['@daily', 2 * HOUR_MS, '16T00:00'],
  ['0 12 * * *', 400 * DAY_MS, '15T12:00'],
])('%j, after a run with the clock %i ms ahead, is next due at %s', (schedule, aheadMs, next) => {
  add(schedule);
  setClock(aheadMs);
  expect(show().runs).toBe(1);
  setClock(-aheadMs);
  expect(showNext()).toBe(next);
});

test.each([4 * HOUR_MS, 3 * DAY_MS, 400 * DAY_MS])(
  'a run that a clock %i ms ahead has started early is not repeated at its true time',
  (aheadMs) => {
    add('0 2 * * *');
    setClock(aheadMs);
    setClock(-aheadMs);
    master = cluster.failOver(master);
    setClock(4 * HOUR_MS);
    expect(show()).toMatchObject({
      runs: 1,
      lastSkipped: { reason: expect.stringContaining('has run already') },
    });
    setClock(DAY_MS);
    expect(show().runs).toBe(2);
  },
);

test('a schedule goes on if the clock was set back while no master ran, or it was paused', () => {
  setClock(2 * HOUR_MS);
  add('* * * * *');
  cluster.run(MINUTE_MS);
  master.kill();
  cluster.world.clock.wallOffsetMs -= 2 * HOUR_MS;
  cluster.failOver(master);
  cluster.run(MINUTE_MS);
  expect(show().runs).toBe(2);

  cluster.ask('cron.pause', { name: 'n' });
  setClock(-HOUR_MS);
  cluster.ask('cron.resume', { name: 'n' });
  expect(showNext()).toBe('14T21:16');
});

test('a new leader whose clock is half a minute behind does not repeat a run', () => {
  add('* * * * *');
  cluster.run(45_000);
  cluster.world.clock.wallOffsetMs -= 30_000;
  cluster.failOver(master);
  cluster.run(40_000);
  expect(show().runs).toBe(1);
});

test('a retry waits no longer than its delay when the clock is set back before a failover', () => {
  agent.onLaunch = ({ attemptId }) => agent.status(attemptId, 'TASK_FAILED', { exitCode: 1 });
  const id = cluster.submit({ name: 'flaky', retry: { attempts: 2, delaySeconds: 20 } });
  cluster.run(1000);
  setClock(-HOUR_MS);
  cluster.failOver(master);
  cluster.run(25_000);
  expect(cluster.get(id)).toMatchObject({ state: 'TASK_FAILED', attempts: 2 });
});

test('the history survives a clock that is a year ahead for a while', () => {
  const id = cluster.submit({ name: 'old' });
  cluster.run(1000);
  setClock(365 * DAY_MS);
  cluster.world.runUntil(() => cluster.stateInTree(id) === undefined);
  cluster.run(2 * MINUTE_MS);
  setClock(-365 * DAY_MS);
  expect(cluster.get(id)).toMatchObject({ name: 'old', state: 'TASK_FINISHED' });
});
