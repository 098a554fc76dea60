import { expect, test } from 'vitest';
import {
  type ClusterState,
  checkAcknowledged,
  checkErrors,
  checkFinalStates,
  checkLocks,
  checkOrders,
  checkProgress,
  checkRestarts,
  checkTasks,
  checkUnsuccessful,
  listUnsuccessful,
} from './checks.ts';
import { createHistory, type History } from './journal.ts';

const at = { host: 'a', atMs: 10 };
const run = { ...at, key: 'k', taskId: 't', attemptId: 't.1' };
const task = { ...at, key: 'k', taskId: 't', mayRetry: true };
const lease = { ...at, token: 5, fromMs: 1, toMs: 3 };
const error = { ...at, workload: 'response', message: '502' } as const;
const history: History = {
  ...createHistory(),
  write: [{ ...at, name: 'z' }],
  task: [task],
  run: [run, { ...run, attemptId: 't.2' }],
  lock: [{ ...lease, token: 6, fromMs: 4, toMs: 5 }, lease],
  response: [at],
  order: [{ ...at, id: 'o' }],
  error: [
    { ...error, atMs: 1 },
    { ...error, workload: 'write' },
  ],
};
const state: ClusterState = {
  nextToken: 7,
  znodes: ['z'],
  tasks: { t: { state: 'TASK_FINISHED', attempts: 2 } },
};

function check(changes: Partial<History & ClusterState>, untilMs = 20): string[] {
  const changed = { ...history, ...state, ...changes };
  return [
    ...checkAcknowledged(changed, changed, untilMs),
    ...checkTasks(changed, changed, untilMs),
    ...checkLocks(changed),
    ...checkProgress(changed, ['a'], 5),
    ...checkErrors(changed, ['response'], 5),
  ];
}

test('a correct run has no violation, and a state need not have later writes', () => {
  expect(check({})).toEqual([]);
  expect(check({ znodes: [], tasks: {}, nextToken: 1 }, 10)).toEqual([]);
});

test.each<[string, Partial<History & ClusterState>]>([
  ['znode z is lost', { znodes: [] }],
  ['task t is lost', { tasks: {} }],
  ['tokens went back', { nextToken: 6 }],
  ['ran twice', { run: [run, run] }],
  ['has two tasks', { run: [run, { ...run, taskId: 'u', attemptId: 'u.1' }] }],
  ['which it forbids', { task: [{ ...task, mayRetry: false }] }],
  ['without having run', { run: [{ ...run, key: 'other' }] }],
  ['more attempts', { tasks: { t: { state: 'TASK_FINISHED', attempts: 1 } } }],
  ['has not ended', { tasks: { t: { state: 'TASK_RUNNING', attempts: 2 } } }],
  ['despite its retries', { tasks: { t: { state: 'TASK_LOST', attempts: 2 } } }],
  ['held the lock at once', { lock: [lease, { ...lease, token: 6, fromMs: 2 }] }],
  ['5 was granted after 5', { lock: [lease, { ...lease, fromMs: 4, toMs: 5 }] }],
  [
    'no response on a',
    {
      response: [
        { ...at, atMs: 1 },
        { ...at, host: 'b' },
      ],
    },
  ],
  ['no task starts', { run: [{ ...run, atMs: 1 }] }],
  ['"response" failed', { error: [error] }],
])('finds "%s"', (violation, changes) => {
  expect(check(changes)).toEqual([expect.stringContaining(violation)]);
});

test('finds an order that is lost, not shipped in time, or shipped twice', () => {
  expect([...checkOrders(history, { o: 1, unacknowledged: 0 }, 20, 20)]).toEqual([]);
  expect([...checkOrders(history, {}, 10, 10), ...checkOrders(history, { o: 0 }, 20, 10)]).toEqual(
    [],
  );
  expect([...checkOrders(history, {}, 20, 10)]).toEqual(['the acknowledged order o is lost']);
  expect([...checkOrders(history, { o: 0 }, 20, 20)]).toEqual(['the order o was not shipped']);
  expect([...checkOrders(history, { o: 2 }, 20, 10)]).toEqual([
    'the order o was shipped more than once',
  ]);
});

test('a disruption excuses only the few jobs that were in progress, and no lost order', () => {
  const disruption = [{ step: 'partition', fromMs: 10_000, atMs: 20_000 }];
  const countViolations = (timesMs: number[], count: number | undefined) => {
    const order = timesMs.map((atMs) => ({ host: 'a', id: `o${atMs}`, atMs }));
    const shipments =
      count === undefined ? {} : Object.fromEntries(order.map(({ id }) => [id, count]));
    return [...checkOrders({ ...history, order, disruption }, shipments, 30_000, 30_000)].length;
  };
  const during = [9000, 11_000, 12_000, 13_000, 20_000];
  for (const count of [0, 2]) {
    expect(countViolations(during, count)).toBe(0);
    expect(countViolations([...during, 14_000], count)).toBe(6);
    expect(countViolations([1000, 21_000], count)).toBe(2);
  }
  expect(countViolations(during, undefined)).toBe(5);
});

test('finds a task that changes after its end', () => {
  const running = { t: { state: 'TASK_RUNNING', attempts: 2 } } as const;
  for (const earlier of [running, state.tasks])
    expect([...checkFinalStates(earlier, state.tasks)]).toEqual([]);
  for (const later of [
    running,
    {} as ClusterState['tasks'],
    { t: { ...state.tasks.t!, attempts: 3 } },
  ])
    expect([...checkFinalStates(state.tasks, later)]).toHaveLength(1);
});

test('finds a lost task once, and accepts it only from a fault that can lose tasks', () => {
  const lost = { state: 'TASK_LOST', attempts: 1 } as const;
  const later = { ...state, tasks: { t: lost, instance: lost } };
  expect(listUnsuccessful(history, state)).toEqual([]);
  const unsuccessful = listUnsuccessful(history, later).map((each) => ({
    ...each,
    ...at,
    step: 's',
  }));
  const recorded = { ...history, unsuccessful };
  expect(listUnsuccessful(recorded, later)).toEqual([]);
  expect([...checkUnsuccessful(recorded, ['TASK_FAILED'], 5)]).toEqual([
    expect.stringContaining('t ended as TASK_LOST'),
  ]);
  expect([...checkUnsuccessful(recorded, ['TASK_LOST'], 5)]).toEqual([]);
  expect([...checkUnsuccessful(recorded, [], 11)]).toEqual([]);
});

test('finds a process that exits without a cause, or stays down', () => {
  const before = new Map(Object.entries({ kept: 1, killed: 2, crashed: 3, down: 4 }));
  const after = new Map(Object.entries({ kept: 1, killed: 5, crashed: 6 }));
  expect([...checkRestarts(before, after, ['killed', 'down'])]).toEqual([
    'crashed (pid 3) has exited unexpectedly',
    'down (pid 4) has exited and is not back',
  ]);
});
