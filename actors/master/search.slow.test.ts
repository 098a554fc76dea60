/** Task search on a real master: counts, listed rows and bulk actions agree. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { newAgentId } from '#protocol/agents/agent-ids.ts';
import { encode } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { SearchReply, TaskRow } from '#protocol/tasks/task-search.ts';
import type { FakeAgent } from './testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from './testing/small-cluster.ts';

let cluster: SmallCluster;
let leader: RunningMaster;
let agent: FakeAgent;

/** Two cpus; ended tasks are archived at once. */
beforeEach(() => {
  cluster = new SmallCluster();
  leader = cluster.master('m1', { retention: { count: 0 } });
  cluster.lead(leader);
  agent = cluster.agent('a1', leader, { cpus: 2 });
  agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
});
afterEach(() => expect(cluster.crashes).toEqual([]));

const search = (words: string, more: object = {}) =>
  cluster.ask('task.search', { search: words, ...more }) as unknown as SearchReply;
const findRows = (reply: SearchReply) => reply.rows as TaskRow[];
const findNames = (reply: SearchReply) =>
  findRows(reply)
    .map(({ name, arrayId, taskId }) => (arrayId ? taskId.slice(arrayId.length) : name))
    .join(' ');
const many = (action: string, words: string, more: object = {}) =>
  cluster.ask('task.bulk', { do: action, search: words, ...more }) as TaskReplies['bulk'];

function end(id: string, state: 'TASK_FINISHED' | 'TASK_FAILED'): void {
  cluster.world.runUntil(() => cluster.get(id).state === 'TASK_RUNNING');
  agent.status(cluster.attempt(id), state, { exitCode: state === 'TASK_FAILED' ? 3 : 0 });
  cluster.run(100);
}

function fiveTasks(): Record<'done' | 'broken' | 'runs' | 'large' | 'held', string> {
  const done = cluster.submit({ name: 'Report-done', queue: 'team' });
  end(done, 'TASK_FINISHED');
  cluster.run(120_000);
  const broken = cluster.submit({ name: 'report-broken', queue: 'team/night' });
  end(broken, 'TASK_FAILED');
  cluster.world.runUntil(() => cluster.stateInTree(broken) === undefined);
  const runs = cluster.submit({ name: 'runs', queue: 'teams' });
  const large = cluster.submit({ name: 'large', resources: { cpus: 64 } });
  const held = cluster.submit({ name: 'held', held: true });
  cluster.run(500);
  return { done, broken, runs, large, held };
}

test('a query selects among live and archived tasks', () => {
  const { done, runs } = fiveTasks();
  const rows = [
    ['', 'held large runs report-broken Report-done'],
    ['rePORT', 'report-broken Report-done'],
    ['r*n', 'runs report-broken Report-done'],
    ['port bro', 'report-broken'],
    ['3', 'runs'],
    [done, 'Report-done'],
    [`id:${done},${runs}`, 'runs Report-done'],
    ['role:team', 'report-broken Report-done'],
    ['role:team/night,teams', 'runs report-broken'],
    ['state:failed,running', 'runs report-broken'],
    ['state:failed,running state:TASK_RUNNING', 'runs'],
    ['agent:a1 since:1m', 'runs report-broken'],
    ['before:1m', 'Report-done'],
    ['owner:me state:waiting', 'held large'],
    ['owner:ada', ''],
    ['id:1,3', 'runs Report-done'],
    ['id:2-4', 'large runs report-broken'],
    ['name:run', ''],
    ['name:runs,h*', 'held runs'],
    ['r?n', 'runs'],
    [done.slice(0, -2), 'Report-done'],
    [done.slice(0, -7), ''],
  ];
  expect(rows.map(([words]) => [words, findNames(search(words!))])).toEqual(rows);
});

test('a search takes the elements of an array as commands name them', () => {
  const sweep = cluster.submit({ name: 'sweep', array: { indices: '5-7' } });
  cluster.submit({ name: 'sweep_6', held: true });
  cluster.run(500);
  const rows = [
    ['1_5', 'sweep _5'],
    ['id:1_6', 'sweep _6'],
    ['sweep_6', 'sweep_6 sweep _6'],
    ['sweep_[1-6:4]', 'sweep _5'],
    [`${sweep}_[6,5]`, 'sweep _5 _6'],
    ['1_9', ''],
    ['swe_5', ''],
  ];
  const find = (words: string) => findNames(search(words, { open: [sweep] }));
  expect(rows.map(([words]) => [words, find(words!)])).toEqual(rows);
});

test('a task, and an element of a retried array, name their retries', () => {
  const sweep = cluster.submit({ name: 'sweep', array: { indices: '1-2' } });
  end(`${sweep}_1`, 'TASK_FINISHED');
  end(`${sweep}_2`, 'TASK_FAILED');
  const listRetries = () =>
    ['', '_1', '_2'].map((end) => cluster.ask('task.explain', { taskId: sweep + end }).retriedAs);
  expect(listRetries()).toEqual([undefined, undefined, undefined]);
  const { taskId } = cluster.ask('task.retry', { taskId: sweep });
  cluster.run(500);
  expect(listRetries()).toEqual([taskId, undefined, `${taskId}_2`]);
});

test("the other states are counted too, and each row describes its task's status", () => {
  fiveTasks();
  expect(search('state:failed role:team')).toMatchObject({
    counts: { failed: 1, running: 0, waiting: 0, killed: 0, finished: 1 },
    found: 1,
  });
  expect(findRows(search('')).map(({ statusText }) => statusText)).toEqual([
    'it is held until it is released',
    expect.stringMatching(/^it asks for more than any agent has/),
    'on a1',
    'exit code 3',
    '',
  ]);
  expect(search('role:team state:running report').without).toEqual({
    word: 'state:running',
    found: 2,
  });
});

test('rows are sorted, with ties broken by newest first', () => {
  fiveTasks();
  const sorted = (sort: string, reverse = false) => findNames(search('', { sort, reverse }));
  expect(sorted('name')).toBe('held large report-broken Report-done runs');
  expect(sorted('state')).toBe('report-broken runs held large Report-done');
  expect(sorted('role')).toBe('held large Report-done report-broken runs');
  expect(sorted('age', true)).toBe('Report-done report-broken runs large held');
});

test.each([
  [
    'colour:red',
    'Unknown key "colour:". Valid keys are state, role, owner, agent, since, before, name, kind, function, schedule, cause, id, key, label.',
  ],
  ['constructor:x', 'Unknown key "constructor:"'],
  ['state:asleep', 'Unknown state "asleep". Valid states are failed, running'],
  ['owner:', '"owner:" needs a value.'],
  ['since:soon', '"since:" takes 30m'],
  ['a '.repeat(limits.searchTerms + 1), 'at most 16 terms'],
])('%s is rejected by a search and by a bulk action', (words, message) => {
  expect(cluster.refusal('task.search', { search: words }).message).toContain(message);
  expect(cluster.refusal('task.bulk', { do: 'kill', search: words }).message).toContain(message);
});

test('a cached list keeps its row order, and reports that a newer one exists', () => {
  const { runs } = fiveTasks();
  const words = 'state:running,waiting';
  const { listId } = search(words);
  cluster.run(1_000);
  expect(search(words, { listId }).changed).toBeUndefined();
  end(runs, 'TASK_FINISHED');
  cluster.submit({ name: 'new' });
  cluster.run(5_000);
  const again = search(words, { listId, offset: 1 });
  expect(again).toMatchObject({ listId, rowCount: 3, changed: { newRows: 1 } });
  expect(findRows(again).map(({ state }) => state)).toEqual(['TASK_QUEUED', 'TASK_FINISHED']);
  expect(again.counts.finished).toBe(2);
  expect(findNames(search(words, { listId, renew: true }))).toBe('new held large');
});

test('an unknown list, as after a failover, is rebuilt', () => {
  cluster.submit({ name: 'held', held: true });
  const { listId } = search('');
  cluster.failOver(leader);
  const reply = search('', { listId });
  expect(reply.listId).not.toBe(listId);
  expect(findNames(reply)).toBe('held');
});

test('a task is found exactly once at every step of being archived', () => {
  const ids = ['a', 'b'].map((name) => cluster.submit({ name }));
  for (const id of ids) {
    end(id, 'TASK_FINISHED');
    for (let step = 0; step < 80; step++) {
      expect(findNames(search(''))).toBe('b a');
      cluster.run(50);
    }
    expect(cluster.stateInTree(id)).toBeUndefined();
  }
});

test('each bulk action is counted for the tasks that it applies to', () => {
  const { broken, held, large } = fiveTasks();
  const counted = (words: string) =>
    ['kill', 'hold', 'release', 'retry'].map(
      (action) => many(action, words, { dryRun: true }).count,
    );
  expect(counted('')).toEqual([3, 1, 1, 1]);
  expect(counted('state:finished')).toEqual([0, 0, 0, 1]);
  expect(many('kill', `id:${held},${broken}`)).toEqual({ count: 1, taskIds: [held] });
  expect(cluster.get(large).state).toBe('TASK_QUEUED');
  expect(many('retry', 'state:failed').count).toBe(1);
  expect(many('retry', 'state:failed').count).toBe(0);
  expect(cluster.refusal('task.bulk', { do: 'kill', search: 'a', name: 'a' }).code).toBe(
    'BAD_REQUEST',
  );
});

describe('an array of 300, of which 1 has finished, 2 has failed, 3 and 4 run', () => {
  let sweep: string;
  beforeEach(() => {
    cluster.submit({ name: 'before', held: true });
    sweep = cluster.submit({ name: 'sweep', array: { indices: '1-300' } });
    end(`${sweep}_1`, 'TASK_FINISHED');
    end(`${sweep}_2`, 'TASK_FAILED');
    cluster.run(5_000);
  });

  test('is one row, which expands to the matching elements', () => {
    const closed = search('');
    expect(closed.counts).toEqual({ failed: 1, running: 2, waiting: 297, killed: 0, finished: 1 });
    expect(findNames(closed)).toBe('sweep before');
    expect(findRows(closed)[0]!.statusText).toMatch(
      /^no agent has enough free resources; the nearest/,
    );
    const open = { open: [sweep] };
    expect(findNames(search('', { ...open, limit: 5 }))).toBe('sweep _2 _3 _4 _5');
    expect(findNames(search('', { ...open, offset: 259 }))).toBe('_260 _1 before');
    expect(findNames(search('agent:a1 state:failed,finished', open))).toBe('sweep _2 _1');
    expect(findNames(search('state:killed'))).toBe('');
  });

  test('can have its waiting elements killed, including those not yet created, while running ones continue', () => {
    expect(many('kill', 'sweep state:waiting').count).toBe(296);
    expect(cluster.get(sweep).array).toMatchObject({ running: 2, waiting: 0 });
  });

  test('can have only the named elements killed', () => {
    expect(many('kill', `id:${sweep}_5,${sweep}_6`).count).toBe(2);
    expect(cluster.get(sweep).array).toMatchObject({ running: 2, waiting: 294 });
  });

  test('is held, released and killed as a whole', () => {
    expect(many('hold', 'sweep')).toEqual({ count: 296, taskIds: [sweep] });
    expect(many('hold', 'sweep').count).toBe(0);
    expect(many('release', 'sweep')).toEqual({ count: 296, taskIds: [sweep] });
    expect(many('kill', 'sweep')).toEqual({ count: 298, taskIds: [sweep] });
  });

  test('is retried after a kill, including the elements that were never created', () => {
    many('kill', 'sweep');
    cluster.world.runUntil(() => cluster.stateInTree(sweep) === undefined);
    expect(many('retry', 'state:failed', { dryRun: true }).count).toBe(1);
    const { count, taskIds } = many('retry', 'sweep');
    expect([count, cluster.get(taskIds[0]!).request.array]).toEqual([299, { indices: '2-300' }]);
  });

  test('retries its failed elements, once per idempotency key', () => {
    const reply = many('retry', 'state:failed', { idempotencyKey: 'k' });
    expect(cluster.get(reply.taskIds[0]!).request.array).toEqual({ indices: '2' });
    expect(many('retry', 'state:failed', { idempotencyKey: 'k' })).toEqual(reply);
  });
});

test('an array that was killed before it began is found in the history', () => {
  const id = cluster.submit({ name: 'sweep', array: { indices: '1-9' }, held: true });
  expect(search('').counts.waiting).toBe(9);
  many('kill', 'sweep');
  cluster.world.runUntil(() => cluster.stateInTree(id) === undefined);
  expect(findNames(search('state:killed'))).toBe('sweep');
  expect(many('retry', 'sweep').count).toBe(9);
});

test('an agent name matches exactly, not as a prefix', () => {
  for (const name of ['gpu-1', 'gpu-10']) {
    const agentId = newAgentId('0123456789abcdef', { name });
    const named = cluster.agent(agentId, leader);
    named.onLaunch = ({ attemptId }) => named.run(attemptId);
    cluster.submit({ name, constraints: [{ attribute: 'agentId', equals: agentId }] });
  }
  cluster.run(1_000);
  expect(findRows(search('agent:gpu-1'))).toMatchObject([
    { name: 'gpu-1', statusText: 'on gpu-1' },
  ]);
});

test('a user finds all tasks, and their own with owner:me, but acts only on their own', () => {
  cluster.ask('user.add', { name: 'ada' });
  const first = cluster.submit({ name: 'first', held: true });
  cluster.ask('as.ada.task.submit', { name: 'hers', command: 'true', dependsOn: [first] });
  const hers = (name: string, request: object) => cluster.ask(`as.ada.task.${name}`, request);
  expect(hers('search', { search: 'owner:me' }).rows).toMatchObject([
    { name: 'hers', statusText: 'it depends on first, which must finish first' },
  ]);
  expect(hers('search', {}).found).toBe(2);
  for (const dryRun of [true, false])
    expect(hers('bulk', { do: 'kill', search: '*', dryRun })).toMatchObject({
      count: 1,
      skipped: { count: 1 },
    });
  expect(cluster.get(first).held).toBe(true);
});

test('searches beyond the concurrency limit are rejected, and the others are answered', () => {
  const count = limits.concurrentSearches + 1;
  const sent = Array.from({ length: count }, () => cluster.send('task.search', encode({}, 'json')));
  cluster.run(1_000);
  const refused = sent.filter(({ answer }) => answer?.found === undefined);
  expect(refused.map(({ answer }) => answer?.error)).toMatchObject([{ code: 'TOO_MANY_REQUESTS' }]);
  expect(search('').found).toBe(0);
});

test('the least recently used list is evicted from the cache', () => {
  const [used, idle] = [search('').listId, search('').listId];
  for (let count = 2; count <= limits.cachedSearches; count++) {
    search('', { listId: used });
    search('');
  }
  expect(search('', { listId: used }).listId).toBe(used);
  expect(search('', { listId: idle }).listId).not.toBe(idle);
});

test('tasks that the history drops disappear from a search that is being polled', () => {
  cluster = new SmallCluster();
  cluster.lead(
    cluster.master('m1', { retention: { count: 0 }, historyLimits: { timeMs: 30_000 } }),
  );
  const taskId = cluster.submit({ name: 'old', held: true });
  const { listId } = search('');
  cluster.ask('task.kill', { taskId });
  cluster.run(130_000);
  expect(search('', { listId })).toMatchObject({ found: 0, rows: [{ taskId, pruned: true }] });
});
