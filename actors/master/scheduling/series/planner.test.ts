import { describe, expect, test } from 'vitest';
import { createAgent, createRequest, SmallMaster } from '../allocator/testing/small-master.ts';
import type { PendingRequest } from '../placement/request.ts';
import { type PolicyName, policyNames } from '../policies/contract.ts';
import { ShortTasks } from './short-tasks.ts';

/** Tasks named `step` of the users `local` and `ada` are known to run for `runMs`. */
function createMaster(policy: PolicyName, cpus = 1, { isStrict = false, runMs = 3 } = {}) {
  const master = new SmallMaster(policy, isStrict);
  master.addAgent(createAgent('a', { cpus }));
  for (const user of ['local', 'ada'])
    for (let count = 0; count < 8; count++)
      master.allocator.shortTasks.record({ user, kind: 'step' }, runMs);
  return master;
}

const step = (id: string, more: Partial<PendingRequest> = {}, cpus = 1) =>
  createRequest(id, { cpus }, { kind: 'step', mayPrefetch: true, ...more });
const steps = (prefix: string, count: number, more: Partial<PendingRequest> = {}) =>
  Array.from({ length: count }, (_, index) => step(`${prefix}${index}`, more));
const listSeries = (master: SmallMaster) =>
  master
    .allocate()
    .map(({ request, prefetched = [] }) =>
      [request!, ...prefetched].map(({ requestId }) => requestId).join(' '),
    );

describe.each(policyNames)('under %s', (policy) => {
  test('a series has the tasks of one user, and the other user is next', () => {
    const master = createMaster(policy);
    master.enqueue(
      step('l0'),
      step('a0', { user: 'ada' }),
      step('l1'),
      step('a1', { user: 'ada' }),
    );
    expect(listSeries(master)).toEqual(['l0 l1']);
    master.enqueue(step('l2'));
    master.nowMs += 200;
    master.end('l0');
    expect(listSeries(master)).toEqual(['a0 a1']);
  });

  test('a series has one queue, size and priority', () => {
    const master = createMaster(policy, 1.5);
    const high = { priority: 1 };
    master.enqueue(step('s0', high), step('large', high, 1.5), step('s1', high), step('low'));
    master.enqueue(step('other', { ...high, role: 'other' }));
    expect(listSeries(master)).toEqual(['s0 s1']);
  });

  test('a series counts as one running task against a quota', () => {
    const master = createMaster(policy, 3);
    master.roles.set('default', { weight: 1, priority: 0, tasksMax: 2 });
    master.enqueue(...steps('s', 4));
    expect(listSeries(master)).toEqual(['s0 s2', 's1 s3']);
  });

  test('an instance goes before the next series', () => {
    const master = createMaster(policy);
    master.enqueue(...steps('s', 100));
    master.allocate();
    master.enqueue(step('db', { instance: { placeId: 'db[0]', isTask: true } }));
    master.end('s0');
    expect(listSeries(master)).toEqual(['db']);
  });

  test('free resources are used first, and the series take turns', () => {
    const master = createMaster(policy, 3);
    master.enqueue(...steps('s', 2));
    expect(listSeries(master)).toEqual(['s0', 's1']);
    master.end('s0', 's1');
    master.enqueue(...steps('t', 7));
    expect(listSeries(master)).toEqual(['t0 t3 t6', 't1 t4', 't2 t5']);
  });
});

test.each([
  [0, 64],
  [18, 10],
  [60, 1],
])('a series of tasks that run for %i ms has %i', (runMs, length) => {
  const master = createMaster('fcfs', 1, { runMs });
  master.enqueue(...steps('s', 100));
  expect(listSeries(master)[0]!.split(' ')).toHaveLength(length);
});

test('a user who keeps more tasks waiting than another gets no more of them run', () => {
  const [RUN_MS, ROUND_TRIP_MS] = [3, 30];
  const master = createMaster('fcfs', 1, { runMs: 1 });
  master.enqueue(...steps('l', 64), ...steps('a', 16, { user: 'ada' }));
  const served: Record<string, number> = { local: 0, ada: 0 };
  for (let round = 0; round < 100; round++) {
    const { request, prefetched = [] } = master.allocate()[0]!;
    const { user, requestId } = request!;
    const count = 1 + prefetched.length;
    master.nowMs += ROUND_TRIP_MS + count * RUN_MS;
    master.end(requestId);
    master.enqueue(...steps(`${round}-`, count, { user }));
    served[user]! += count;
  }
  expect(served.ada! / served.local!).toBeCloseTo(1, 1);
});

test('a series ends before a task that is not known to be short', () => {
  const master = createMaster('fcfs');
  master.enqueue(step('s0'), step('s1', { kind: 'step7' }), step('new', { kind: 'x' }), step('s2'));
  expect(listSeries(master)).toEqual(['s0 s1']);
});

test('names do not divide a series of tasks that have a constraint', () => {
  const master = createMaster('fcfs');
  const constraints = [{ attribute: 'agentId', equals: 'a' }];
  master.enqueue(
    ...[1, 2].map((index) => step(`s${index}`, { kind: `step${index}`, constraints })),
  );
  expect(listSeries(master)).toEqual(['s1 s2']);
});

test('a backfilled series takes only tasks that end in time even if they start late', () => {
  const master = createMaster('fcfs', 2);
  master.enqueue(createRequest('running', {}, { timeLimitMs: 10_000 }));
  master.allocate();
  master.enqueue(createRequest('large', { cpus: 2 }));
  master.enqueue(...[5000, 9000, 9500].map((ms) => step(`ms${ms}`, { timeLimitMs: ms })));
  expect(listSeries(master)).toEqual(['ms5000 ms9000']);
});

test('a series does not delay a reservation that is made after its first task is placed', () => {
  const master = createMaster('fcfs', 2);
  master.enqueue(step('first', { timeLimitMs: 25_000 }), createRequest('large', { cpus: 2 }));
  master.enqueue(step('day', { timeLimitMs: 86_400_000 }));
  expect(listSeries(master)).toEqual(['first']);
  master.end('first');
  expect(listSeries(master)).toEqual(['large']);
});

test.each<[string, PendingRequest, string]>([
  ['overtakes no larger task', step('large', {}, 2), 's0 s1'],
  ['is not formed while another user waits', step('other', { user: 'ada' }), 's0'],
])('under strict FCFS a series %s', (_, between, expected) => {
  const master = createMaster('fcfs', 1, { isStrict: true });
  master.enqueue(step('s0', { order: 1 }), step('s1', { order: 2 }), step('s2', { order: 4 }));
  master.enqueue({ ...between, order: 3 });
  expect(listSeries(master)).toEqual([expected]);
});

test('a new name counts as short once the first tasks of eight names were short', () => {
  const shortTasks = new ShortTasks();
  const estimateMs = (kind: string, user = 'ada') => shortTasks.estimateMs({ user, kind });
  for (const kind of 'aaaaaaaabcdefg') shortTasks.record({ user: 'ada', kind }, 3);
  expect([estimateMs('a1'), estimateMs('new')]).toEqual([5, undefined]);
  shortTasks.record({ user: 'ada', kind: 'h' }, 3);
  shortTasks.record({ user: 'ada', kind: 'b' }, 5000);
  expect([estimateMs('new'), estimateMs('b'), estimateMs('new', 'bob')]).toEqual([
    5,
    undefined,
    undefined,
  ]);
});

test('after eight short tasks of mixed names, those names count as short', () => {
  const shortTasks = new ShortTasks();
  const estimateMs = (kind: string) => shortTasks.estimateMs({ user: 'ada', kind });
  for (const kind of 'abcabca') shortTasks.record({ user: 'ada', kind }, 3);
  expect(estimateMs('a')).toBeUndefined();
  shortTasks.record({ user: 'ada', kind: 'd' }, 3);
  expect([...'ade'].map(estimateMs)).toEqual([5, 5, undefined]);
});
