/** The history of archived tasks, across failures of masters and their disks. */

import { afterEach, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { AUTOMATIC_KEY_PREFIX, type HistoryView } from '#protocol/tasks/history-api.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { MemoryHistory } from '../framework/tasks/history/memory-store.ts';
import type { SaveCallback } from '../ports/actor.ts';
import type { HistoryChange } from '../ports/history-store.ts';
import { listServerProblems } from '../testing/server-problems.ts';
import type { FakeAgent } from './testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from './testing/small-cluster.ts';

let cluster: SmallCluster;
let agent: FakeAgent;
afterEach(() => expect(cluster.crashes).toEqual([]));

class Disk extends MemoryHistory {
  isFull = false;

  constructor() {
    super((run) => cluster.world.clock.after(20, run));
  }

  override write(change: HistoryChange, saved: SaveCallback): void {
    if (this.isFull)
      cluster.world.clock.after(1, () => saved({ code: 'DISK_FULL', message: 'full' }));
    else super.write(change, saved);
  }
}

function master(id: string, history = new Disk(), bytesMax = 1e9) {
  const retention = { count: 0, countMax: 2 };
  return { ...cluster.master(id, { retention, historyLimits: { bytesMax }, history }), history };
}

function started(bytesMax?: number) {
  cluster = new SmallCluster();
  const first = master('m1', new Disk(), bytesMax);
  cluster.lead(first);
  agent = cluster.agent('a1', first);
  agent.onLaunch = ({ attemptId }) => agent.finish(attemptId);
  return first;
}

function failOver(from: RunningMaster, to: RunningMaster): void {
  from.kill();
  cluster.expireSessions(from);
  cluster.lead(to);
  cluster.follow(to);
}

/** Runs the task until it is archived. */
function past(request: Partial<SubmitInput> = {}): string {
  const id = cluster.submit({ name: 'job', ...request });
  cluster.world.runUntil(() => cluster.stateInTree(id) === undefined);
  return id;
}

const nightly = { name: 'nightly', command: 'true', idempotencyKey: 'n' };
const health = (request = {}) => cluster.ask('task.history', request) as unknown as HistoryView;
const counted = () => (cluster.ask('task.usage', {}) as TaskReplies['usage']).usage[0]?.tasks;

function listed(filter: object): string[] {
  const ids: string[] = [];
  for (;;) {
    const page = cluster.ask('task.list', { ...filter, after: ids.at(-1) }) as TaskReplies['list'];
    ids.push(...page.tasks.map(({ taskId }) => taskId));
    if (!page.more) return ids;
  }
}

test('the next leader knows a task that was just archived, and does not reuse its number', () => {
  const first = started();
  const second = master('m2');
  const taskId = past({ ...nightly, sealedEnv: { A: 'secret' } });
  const before = cluster.get(taskId);
  failOver(first, second);
  expect(cluster.get(taskId)).toEqual(before);
  expect(cluster.ask('task.explain', { taskId }).summary).toMatch(/has ended/);
  expect(JSON.stringify(cluster.ask('task.wait', { taskIds: [taskId] }))).toContain(
    'TASK_FINISHED',
  );
  expect(cluster.ask('task.submit', nightly)).toEqual({ taskId, state: 'TASK_FINISHED' });
  expect(cluster.refusal('task.submit', { ...nightly, command: 'x' }).code).toBe(
    'IDEMPOTENCY_CONFLICT',
  );
  for (const action of ['kill', 'hold', 'release', 'requeue'])
    expect(cluster.refusal(`task.${action}`, { taskId }).code).toBe('TASK_ENDED');
  const again = cluster.get(cluster.ask('task.retry', { taskId }).taskId as string);
  expect(again).toMatchObject({ number: 2, payload: { variables: ['A'] } });
});

test('task numbers continue above a history that is ahead of a restored tree', () => {
  const { history } = started();
  past();
  cluster = new SmallCluster();
  cluster.lead(master('m1', history));
  expect(cluster.get(cluster.submit({ name: 'next' })).number).toBe(2);
});

test('a list covers live and archived tasks, each once', () => {
  started();
  const held = () => cluster.submit({ name: 'held', held: true });
  const ids = [held(), past(), past({ array: { indices: '8-11' } }), held(), past()];
  expect(listed({ order: 'oldest', limit: 2 })).toEqual(ids);
  expect(listed({ limit: 1 })).toEqual(ids.toSorted());
  expect(listed({ order: 'oldest', limit: 3, array: ids[2] })).toEqual(
    [8, 9, 10, 11].map((index) => `${ids[2]}_${index}`),
  );
  expect(listed({ order: 'oldest', sinceMs: cluster.get(ids[4]!).endedAtMs })).toEqual([
    ids[0],
    ids[3],
    ids[4],
  ]);
});

test('tasks can depend on archived tasks, and continue if the history is lost', () => {
  const first = started();
  const array = { indices: '1-3' };
  const taskId = past({ array });
  const getState = (request: Partial<SubmitInput>) => cluster.get(past(request)).state;
  expect(getState({ dependsOn: [{ taskId, when: 'failed' }] })).not.toBe('TASK_FINISHED');
  expect(getState({ array, dependsOn: [{ taskId, when: 'finished', elements: 'same' }] })).toBe(
    'TASK_FINISHED',
  );
  const gate = cluster.submit({ name: 'gate', held: true });
  const waits = cluster.submit({ name: 'waits', dependsOn: [taskId, gate] });
  failOver(first, master('m2'));
  cluster.ask('task.release', { taskId: gate });
  cluster.world.runUntil(() => cluster.get(waits).state === 'TASK_FINISHED');
});

test('an idempotency key is kept when its task does not fit in the history, also on a later master', () => {
  const first = started(0);
  const taskId = past(nightly);
  const second = master('m2');
  cluster.run(3_000);
  failOver(first, second);
  expect(cluster.ask('task.submit', nightly)).toEqual({ taskId, state: 'TASK_FINISHED' });
  expect(cluster.refusal('task.get', { taskId }).message).toMatch(/only its idempotency key/);
});

test.each([
  ['n', 7 * 24],
  [`${AUTOMATIC_KEY_PREFIX}n`, 1],
])('the idempotency key %s is kept for %i h after the end of its task', (idempotencyKey, hours) => {
  const { history } = started();
  const taskId = past({ idempotencyKey });
  const endedAtMs = cluster.get(taskId).history.at(-1)!.atMs;
  expect(history.get(taskId)!.keyUntilMs).toBeGreaterThanOrEqual(endedAtMs + hours * 3_600_000);
});

test('a leader that lacks idempotency keys rejects only keyed requests until the master that has them returns', () => {
  const first = started();
  past({ array: { indices: '1-510' } });
  const taskId = past(nightly);
  failOver(first, master('m2'));
  expect(cluster.refusal('task.submit', nightly)).toMatchObject({
    code: 'NO_HISTORY',
    message: expect.stringContaining('--accept-loss'),
  });
  expect(listServerProblems(cluster.ask('cluster.state', {}))).toHaveLength(1);
  past({ idempotencyKey: `${AUTOMATIC_KEY_PREFIX}1` });
  expect(counted()).toBe(512);
  master('m3', first.history);
  cluster.run(3_000);
  expect(health()).toMatchObject({ warnings: [], copies: [{ tasks: 513 }, { tasks: 513 }] });
  expect(cluster.ask('task.submit', nightly)).toEqual({ taskId, state: 'TASK_FINISHED' });
});

test('an accepted loss of history stays accepted', () => {
  const first = started();
  past(nightly);
  const second = master('m2');
  failOver(first, second);
  expect(health().warnings).toHaveLength(1);
  expect(health({ acceptLoss: true }).warnings).toEqual([]);
  failOver(second, master('m3'));
  expect(cluster.get(past(nightly)).number).toBe(2);
});

test('with a full disk the znodes stay bounded, keys are kept, and a warning is shown', () => {
  const { history } = started();
  history.isFull = true;
  const keyed = cluster.submit(nightly);
  const ids = [1, 2, 3].map(() => cluster.submit({ name: 'job' }));
  cluster.run(5_000);
  expect([keyed, ...ids].map((id) => cluster.stateInTree(id) !== undefined)).toEqual([
    true,
    false,
    true,
    true,
  ]);
  expect(health().warnings.join()).toMatch(/m1 cannot write.*1 ended tasks have been dropped/);
  history.isFull = false;
  cluster.run(5_000);
  expect(health()).toMatchObject({ warnings: [], tasksInTree: 0, copies: [{ tasks: 3 }] });
  expect(counted()).toBe(4);
});

test("another master's full disk does not block archiving permanently", () => {
  started();
  master('m2').history.isFull = true;
  cluster.submit({ name: 'job' });
  cluster.run(15_000);
  expect(health()).toMatchObject({
    tasksInTree: 0,
    copies: [{ missing: 0 }, { missing: 1, writeError: 'full' }],
  });
});

test('at whatever step of a batch the leader dies, each task is kept and counted once', () => {
  let leader = started();
  let standby = master('m2');
  const ids: string[] = [];
  for (let delayMs = 0; delayMs < 60; delayMs += 3) {
    cluster.run(12_000);
    const id = cluster.submit({ ...nightly, idempotencyKey: `${delayMs}` });
    ids.push(id);
    cluster.world.runUntil(() => leader.history.get(id) !== undefined);
    cluster.run(delayMs);
    failOver(leader, standby);
    expect(listed({ order: 'oldest' })).toEqual(ids);
    expect([counted(), health().warnings]).toEqual([ids.length, []]);
    // It comes back with an empty disk.
    [leader, standby] = [standby, master(`n${delayMs}`)];
  }
});

test('the most recent reports reach the history, and the next leader', () => {
  const first = started();
  const second = master('m2');
  let launches = 0;
  agent.onLaunch = ({ attemptId }) =>
    agent.status(attemptId, 'TASK_FAILED', {
      exitCode: 1,
      report: `attempt ${++launches}`.padEnd(20_000),
    });
  const taskId = past({ keepsReport: true, retry: { attempts: 3 } });
  failOver(first, second);
  const { attempt, earlierAttempts } = cluster.get(taskId);
  expect([...earlierAttempts!, attempt].map((one) => one?.report?.trim())).toEqual([
    undefined,
    'attempt 2',
    'attempt 3',
  ]);
  expect(earlierAttempts!.map((one) => one.reportTruncated)).toEqual([true, false]);
  expect(cluster.ask('task.wait', { taskIds: [taskId] })).toMatchObject({
    tasks: [{ report: attempt!.report }],
  });
});

test('a damaged record is reported, and repaired once a master that has it runs', () => {
  const damaged = new Set<string>();
  const first = started();
  const second = master('m2');
  const [taskId, other] = [past(), past()];
  cluster.run(3_000);
  second.kill();
  const { history } = first;
  const [get, write] = [history.get.bind(history), history.write.bind(history)];
  history.listDamaged = () => [...damaged];
  history.get = (id) => {
    if (damaged.has(get(id)?.id ?? id)) throw new MesozooError('NO_HISTORY');
    return get(id);
  };
  history.write = (change, saved) => {
    for (const { id } of change.records) damaged.delete(id);
    write(change, saved);
  };
  damaged.add(taskId);
  cluster.run(15_000);
  expect(cluster.ask('task.get', { taskId: '1' })).toMatchObject({ error: { code: 'NO_HISTORY' } });
  expect(listed({})).toEqual([other]);
  expect(health().warnings).toEqual([expect.stringContaining(`m1 has damaged records`)]);
  const empty = master('m3');
  cluster.run(10_000);
  expect(empty.history.get(other)).toBeDefined();
  master('m4', second.history);
  cluster.run(10_000);
  expect(cluster.ask('task.get', { taskId: '1' })).toMatchObject({ taskId });
  expect(health().warnings).toEqual([]);
});
