/** What live work refers to is kept, and everything else expires by the trusted clock. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Problem } from '#protocol/cluster/problems.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import { AUTOMATIC_KEY_PREFIX } from '#protocol/tasks/history-api.ts';
import type { UseReply } from '#protocol/tasks/in-use.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { MemoryHistory } from '../framework/tasks/history/memory-store.ts';
import { Seal } from '../shared/auth/seal.ts';
import type { FakeAgent } from './testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from './testing/small-cluster.ts';

const WEEK_MS = 7 * DAY_MS;
let cluster: SmallCluster;
let master: RunningMaster;
let agent: FakeAgent;
let history: MemoryHistory;

function start(id: string): RunningMaster {
  history = new MemoryHistory((run) => cluster.world.clock.after(1, run));
  return cluster.master(id, {
    history,
    retention: { count: 0 },
    historyLimits: { timeMs: WEEK_MS },
  });
}

beforeEach(() => {
  cluster = new SmallCluster();
  master = start('m1');
  cluster.lead(master);
  agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId }) => agent.finish(attemptId);
});
afterEach(() => expect(cluster.crashes).toEqual([]));

function failOver(): void {
  const next = start(`${master.id}x`);
  cluster.run(10_000);
  master.kill();
  cluster.expireSessions(master);
  cluster.lead(next);
  cluster.follow(next);
  master = next;
}

function passDays(days: number): void {
  cluster.run(5000);
  cluster.world.clock.suspend(days * DAY_MS);
  cluster.run(70_000);
}

function askUse(more = {}) {
  const signature = new Seal('system:secret').signAttempt('a1');
  const request = { agentId: 'a1', signature, keptMs: WEEK_MS, evicted: [], ...more };
  return cluster.ask('agent.request.use', request) as unknown as UseReply;
}

const hasRecord = (id: string) => 'body' in (history.get(id) ?? {});

/** Each returns the task that is in use, and the live task that uses it. */
const uses: Record<string, () => [string, string]> = {
  array() {
    const id = cluster.submit({ name: 'sweep', held: true, array: { indices: '1,3' } });
    cluster.ask('task.release', { taskId: `${id}_1` });
    return [`${id}_1`, id];
  },
  workflow: () => [
    cluster.submit({ name: 'a', idempotencyKey: `${AUTOMATIC_KEY_PREFIX}run/a` }),
    cluster.submit({ name: 'b', idempotencyKey: `${AUTOMATIC_KEY_PREFIX}run/b`, held: true }),
  ],
  'workflow, in which it has its own key'() {
    const id = cluster.submit({ name: 'a', idempotencyKey: 'own' });
    const key = `${AUTOMATIC_KEY_PREFIX}run`;
    cluster.submit({ name: 'b', idempotencyKey: `${key}/b`, dependsOn: [id] });
    return [id, cluster.submit({ name: 'c', idempotencyKey: `${key}/c`, held: true })];
  },
  dependent() {
    const id = cluster.submit({ name: 'prepare' });
    passDays(1);
    return [id, cluster.submit({ name: 'train', dependsOn: [id], held: true })];
  },
};

test.each(Object.keys(uses))('a record stays for a week after its %s, across failovers', (kind) => {
  const [used, user] = uses[kind]!();
  const unused = cluster.submit({ name: 'unused' });
  failOver();
  passDays(30);
  expect([used, unused].map(hasRecord)).toEqual([true, false]);
  cluster.ask('task.kill', { taskId: user });
  failOver();
  passDays(6);
  expect(hasRecord(used)).toBe(true);
  expect(askUse()).toMatchObject({ live: [], inUse: [[1, expect.any(Number)]] });
  passDays(2);
  expect(hasRecord(used)).toBe(false);
  expect([askUse().inUse.length, askUse({ keptMs: 30 * DAY_MS }).inUse.length]).toEqual([0, 1]);
  const paths = [...cluster.coord.nodes.keys()];
  expect(paths.filter((path) => path.startsWith(`${treePaths.uses}/key`))).toEqual([]);
});

test('tasks with one long list of dependencies keep them until the last has ended', () => {
  const dependsOn = Array.from({ length: 20 }, () => cluster.submit({ name: 'prepare' }));
  passDays(1);
  const users = ['a', 'b', 'c'].map((name) => cluster.submit({ name, dependsOn, held: true }));
  cluster.ask('task.kill', { taskId: users[0] });
  expect(askUse().live).toEqual([
    [1, 20],
    [22, 23],
  ]);
  failOver();
  cluster.ask('task.kill', { taskId: users[1] });
  passDays(30);
  expect(dependsOn.every(hasRecord)).toBe(true);
  cluster.ask('task.kill', { taskId: users[2] });
  expect(askUse().live).toEqual([]);
  passDays(8);
  expect(dependsOn.some(hasRecord)).toBe(false);
});

test('the uses of many days take a bounded number of znodes, and none is forgotten', () => {
  for (let day = 0; day < 60; day++) {
    cluster.submit({ name: 'sweep', array: { indices: '1' } });
    cluster.run(2000);
    cluster.world.clock.suspend(DAY_MS);
  }
  const paths = [...cluster.coord.nodes.keys()];
  expect(paths.filter((path) => path.startsWith(`${treePaths.uses}/`))).toHaveLength(32);
  expect([askUse().inUse, askUse({ keptMs: 99 * DAY_MS }).inUse]).toEqual([[[55, 60]], [[1, 60]]]);
});

test('a standby deletes nothing while no master leads', () => {
  const id = cluster.submit({ name: 'old' });
  start('m2');
  cluster.run(10_000);
  master.kill();
  passDays(30);
  expect(hasRecord(id)).toBe(true);
});

test('a task that has run while the clock was a year behind keeps its week', () => {
  const listCodes = () =>
    (cluster.ask('cluster.state', {}).problems as Problem[]).map((one) => one.code);
  cluster.world.clock.wallOffsetMs -= 365 * DAY_MS;
  const id = cluster.submit({ name: 'pay', idempotencyKey: 'invoice' });
  passDays(2);
  expect(listCodes()).toContain('CLOCK_UNTRUSTED');
  cluster.world.clock.wallOffsetMs += 365 * DAY_MS;
  passDays(4);
  expect(listCodes()).not.toContain('CLOCK_UNTRUSTED');
  expect(hasRecord(id)).toBe(true);
  passDays(2);
  expect(history.get(id)).toBeUndefined();
});

test('a dependent says that its inputs were evicted, but not upon a forged report', () => {
  const id = cluster.submit({ name: 'prepare', artifacts: ['data'] });
  const taskId = cluster.submit({ name: 'train', dependsOn: [id], held: true });
  const explain = () => cluster.ask('task.explain', { taskId }).summary;
  cluster.run(5000);
  expect(askUse({ evicted: [1], agentId: 'a2' })).toMatchObject({ error: { code: 'AUTH_FAILED' } });
  expect(explain()).not.toContain('artifacts');
  askUse({ evicted: [1] });
  failOver();
  expect(explain()).toContain('artifacts of prepare (task 1), which it needs, were deleted');
});
