/** The leader's list of problems, on a real master in virtual time. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { getProblemKey, type Problem } from '#protocol/cluster/problems.ts';
import { encode } from '#protocol/core/codec.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { MemoryHistory } from '../../framework/tasks/history/memory-store.ts';
import type { FakeAgent } from '../testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from '../testing/small-cluster.ts';

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

let cluster: SmallCluster;
let master: RunningMaster;
let agent: FakeAgent;
let running: AttemptId[];

// The virtual clock begins at 22:13:20 UTC.
beforeEach(() => {
  cluster = new SmallCluster();
  const history = new MemoryHistory((run) => cluster.world.clock.after(1, run));
  master = cluster.master('m1', { history, retention: { timeMs: 10_000 } });
  cluster.lead(master);
  agent = cluster.agent('a1', master);
  running = [];
  agent.onLaunch = ({ attemptId }) => {
    agent.run(attemptId);
    running.push(attemptId);
  };
  cluster.run(5_000);
});
afterEach(() => expect(cluster.crashes).toEqual([]));

const listProblems = () => cluster.ask('cluster.overview', {}).problems as Problem[];
const listKeys = () => listProblems().map(getProblemKey);
const readMetric = (name: string) =>
  master.actor.metricFamilies().find((one) => one.name === name)!.samples;

describe('a schedule', () => {
  const task = { name: 'n', command: 'true' };
  const add = (more = {}) =>
    expect(
      cluster.ask('cron.add', { name: 'n', schedule: '* * * * *', task, ...more }).error,
    ).toBeUndefined();
  const listCodes = () =>
    listProblems().flatMap(({ code, object }) => (object === 'schedule/local/n' ? code : []));
  const readSuccess = () => readMetric('mesozoo_schedule_last_success_timestamp_seconds')[0]!.value;

  function endOldest(hasSucceeded: boolean): void {
    const attemptId = running.shift()!;
    if (hasSucceeded) agent.finish(attemptId);
    else agent.status(attemptId, 'TASK_FAILED', { exitCode: 1, message: 'hush-hush' });
    cluster.run(500);
  }

  test('is failing until a run succeeds, despite archiving, a failover and the next start', () => {
    add({ schedule: '*/5 * * * *' });
    cluster.run(2 * MINUTE_MS);
    const taskId = running[0]!.split('.')[0]!;
    endOldest(false);
    expect(JSON.stringify(listProblems())).not.toContain('hush-hush');
    expect(readMetric('mesozoo_problem')).toMatchObject([
      { labels: { code: 'SCHEDULE_FAILING', severity: 'warning', muted: 'false' } },
    ]);
    cluster.run(2 * MINUTE_MS);
    expect(cluster.stateInTree(taskId)).toBeUndefined();
    master = cluster.failOver(master);
    cluster.run(3 * MINUTE_MS);
    expect([listCodes(), readSuccess()]).toEqual([['SCHEDULE_FAILING'], 0]);
    endOldest(true);
    const successSeconds = readSuccess();
    expect(successSeconds).toBeGreaterThan(0);
    master = cluster.failOver(master);
    expect([listCodes(), readSuccess()]).toEqual([[], successSeconds]);
  });

  test.each([
    ['running', {}],
    ['waiting', { resources: { cpus: 999 } }],
  ])('is overdue while its run is still %s, unless it is paused', (state, more) => {
    add({ task: { ...task, ...more } });
    cluster.run(2 * MINUTE_MS);
    expect(listCodes()).toEqual([]);
    cluster.failOver(master);
    cluster.run(MINUTE_MS);
    expect(listCodes()).toEqual(['SCHEDULE_OVERDUE']);
    expect(JSON.stringify(listProblems())).toContain(`is still ${state}`);
    cluster.ask('cron.pause', { name: 'n' });
    expect(listCodes()).toEqual([]);
  });

  test('is failing if its run is refused', () => {
    cluster.ask('role.set', { role: 'short', timeoutSecondsMax: 100 });
    add({ task: { ...task, queue: 'short', timeoutSeconds: 100 } });
    expect(cluster.ask('role.set', { role: 'short', timeoutSecondsMax: 10 }).error).toBeUndefined();
    cluster.run(MINUTE_MS);
    expect(listProblems()).toMatchObject([{ message: expect.stringMatching(/was refused$/) }]);
    expect(listProblems()[0]!.remedy).toContain('mesozoo cron rm n@local');
  });

  test('may always take longer than its period', () => {
    add();
    cluster.run(5 * MINUTE_MS);
    endOldest(true);
    cluster.run(6 * MINUTE_MS);
    expect(listCodes()).toEqual([]);
    cluster.run(6 * MINUTE_MS);
    expect(listCodes()).toEqual(['SCHEDULE_OVERDUE']);
  });

  test('counts the runs that end after the next has started', () => {
    add({ overlap: true });
    cluster.run(3 * MINUTE_MS);
    endOldest(false);
    expect(listCodes()).toEqual(['SCHEDULE_FAILING']);
    endOldest(true);
    expect(listCodes()).toEqual([]);
  });

  test('with a handler of failures fails only if that is needed', () => {
    const handler = { task: { ...task, name: 'h' }, dependsOn: [{ task: 'n', when: 'failed' }] };
    add({ task: undefined, job: [{ task }, handler] });
    cluster.run(MINUTE_MS);
    endOldest(true);
    expect([listCodes(), readSuccess() > 0]).toEqual([[], true]);
    cluster.run(MINUTE_MS);
    endOldest(false);
    endOldest(true);
    expect(listCodes()).toEqual(['SCHEDULE_FAILING']);
  });

  test('is not overdue because the cluster was suspended for a month', () => {
    add({ schedule: '@daily' });
    for (let month = 0; month < 2; month++) {
      cluster.world.clock.wallOffsetMs += 30 * DAY_MS;
      cluster.run(2_000);
      expect(listCodes()).toEqual([]);
      endOldest(true);
    }
  });
});

test('the leader notices a silent coord, and its return', () => {
  const { transport } = cluster.world.ports('coords');
  let ids = [1, 2];
  transport.subscribe(createSubjects('mz').quorumState(), ({ reply }) => {
    const report = { role: 'following', isServing: true, members: [1, 2, 3], observers: [] };
    for (const id of ids) transport.publish(reply!, encode({ ...report, id }, 'msgpack'));
  });
  cluster.run(20_000);
  expect(listKeys()).toEqual(['COORD_FAILED coords']);
  ids = [1, 2, 3];
  cluster.run(20_000);
  expect(listKeys()).toEqual([]);
});

test('the leader notices a missing standby, and its return', () => {
  const standalone = { name: 'a', address: 'a', coords: [1], masters: 2, agents: 0 };
  const data = JSON.stringify({ hosts: [], standalone });
  cluster.coord.write('create', { path: treePaths.hostRegistry, data });
  cluster.run(1_000);
  expect(listKeys()).toEqual(['MASTER_MISSING masters']);
  cluster.master('m2');
  cluster.run(5_000);
  expect(listKeys()).toEqual([]);
});

test("a step of the leader's clock is listed with the name of its host", () => {
  const standalone = { name: 'n1', address: 'localhost', coords: [1], masters: 1, agents: 0 };
  const data = JSON.stringify({ hosts: [], standalone });
  cluster.coord.write('create', { path: treePaths.hostRegistry, data });
  agent.silent = true;
  cluster.world.clock.wallOffsetMs -= 365 * DAY_MS;
  cluster.run(2_000);
  expect(JSON.stringify(listProblems())).toContain('the clock of n1 is 365 days behind');
});

test('a table is a problem from 80 % of its limit', () => {
  const addRole = (at: number) => cluster.ask('role.set', { role: `r${at}`, weight: 2 });
  for (let at = 1; at < 0.8 * limits.roles; at++) addRole(at);
  expect(listKeys()).toEqual([]);
  addRole(0);
  expect(listKeys()).toEqual(['TABLE_FILLING table/roles']);
});

test('the loss of the only agent, which was started by hand, outlasts its removal', () => {
  agent.silent = true;
  cluster.run(2 * MINUTE_MS);
  expect(listProblems()).toMatchObject([{ code: 'AGENT_UNREACHABLE', severity: 'warning' }]);
  cluster.submit({ name: 'waits' });
  expect(listKeys()).toContain('TASK_UNSCHEDULABLE cluster');
});
