import { describe, expect, test } from 'vitest';
import type { AgentRow } from '#protocol/cluster/overview-api.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import type { MasterTiming } from '../config/options.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

/** Runs the tasks on one agent, or a gang on two, and cuts off the last agent for 12 s. */
function cutOff(requests: readonly object[], timing: Partial<MasterTiming> = {}) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1', { timing });
  cluster.lead(master);
  const isGang = 'gang' in requests[0]!;
  const agents = (isGang ? ['a1', 'a2'] : ['a1']).map((name) => cluster.agent(name, master));
  cluster.run(600);
  cluster.ask('role.set', { role: 'lab', unreachableSeconds: 60 });
  const ids = requests.map((request) => cluster.submit({ name: 'train', ...request }));
  cluster.run(100);
  for (const agent of agents) for (const attemptId of agent.started) agent.run(attemptId);
  cluster.run(100);
  const agent = agents.at(-1)!;
  agent.silent = true;
  const getStatesAfter = (seconds: number) => {
    cluster.run(seconds * 1000);
    return ids.map((id) => cluster.get(id).state.replace('TASK_', '')).join(' ');
  };
  getStatesAfter(12);
  return { cluster, master, agents, agent, ids, taskId: ids[0]!, getStatesAfter };
}

test("a task's wait comes before its role's, and that before the five minutes of a repeatable task", () => {
  const { cluster, getStatesAfter } = cutOff([
    { queue: 'lab/a', unreachableSeconds: 5 },
    { queue: 'lab/a' },
    { requeue: true },
    { queue: 'lab', unreachableSeconds: 320 },
  ]);
  expect(getStatesAfter(6)).toBe('QUEUED UNREACHABLE UNREACHABLE UNREACHABLE');
  expect(getStatesAfter(48)).toBe('QUEUED UNREACHABLE UNREACHABLE UNREACHABLE');
  expect(getStatesAfter(8)).toBe('QUEUED QUEUED UNREACHABLE UNREACHABLE');
  expect(getStatesAfter(232)).toBe('QUEUED QUEUED UNREACHABLE UNREACHABLE');
  expect(getStatesAfter(8)).toBe('QUEUED QUEUED QUEUED UNREACHABLE');
  expect(getStatesAfter(20)).toBe('QUEUED QUEUED QUEUED QUEUED');
  expect(cluster.ask('cluster.state', {}).agents).toEqual([]);
});

test('by default a task waits without a limit, unless it is declared repeatable', () => {
  const { cluster, master, agent, getStatesAfter } = cutOff([
    {},
    { requeue: false },
    { retry: { attempts: 2 } },
    { requeue: true },
  ]);
  const other = cluster.agent('a2', master);
  expect(getStatesAfter(290)).toBe('UNREACHABLE UNREACHABLE UNREACHABLE UNREACHABLE');
  expect(getStatesAfter(1_000)).toBe('UNREACHABLE UNREACHABLE STAGING STAGING');
  expect(other.started).toHaveLength(2);
  const [row] = cluster.ask('cluster.search', { agentId: 'a1' }).agents as AgentRow[];
  expect(row!.unreachable!.untilMs).toBeUndefined();
  agent.silent = false;
  expect(getStatesAfter(5)).toBe('RUNNING RUNNING STAGING STAGING');
});

test('the sender of a notification fails over by itself', () => {
  const { cluster, master, agent, taskId, getStatesAfter } = cutOff([
    { notify: 'https://hooks.example/ended' },
  ]);
  agent.silent = false;
  getStatesAfter(3);
  agent.status(cluster.attempt(taskId), 'TASK_FINISHED', { exitCode: 0 });
  expect(getStatesAfter(1)).toBe('FINISHED');
  expect(agent.started).toHaveLength(2);
  agent.silent = true;
  const other = cluster.agent('a2', master);
  getStatesAfter(290);
  expect(other.started).toHaveLength(0);
  getStatesAfter(60);
  expect(other.started).toHaveLength(1);
});

test('a task that has used its retries waits without a limit', () => {
  const { cluster, agent, taskId, getStatesAfter } = cutOff([{ retry: { attempts: 2 } }]);
  agent.silent = false;
  getStatesAfter(3);
  const failure = { exitCode: 1, reason: 'REASON_COMMAND_EXITED' } as const;
  agent.status(cluster.attempt(taskId), 'TASK_FAILED', failure);
  expect(getStatesAfter(10)).toBe('STAGING');
  agent.silent = true;
  expect(getStatesAfter(700)).toBe('UNREACHABLE');
});

test.each([
  { type: 'draining' },
  { type: 'leaving' },
  { type: 'leaving', restarts: true },
] as const)('the notice %j sets no limit either', (notice) => {
  const { agent, getStatesAfter } = cutOff([{}, { requeue: true }]);
  agent.silent = false;
  expect(getStatesAfter(3)).toBe('RUNNING RUNNING');
  agent.send({ ...notice, epoch: agent.epoch });
  agent.silent = true;
  expect(getStatesAfter(700)).toBe('UNREACHABLE QUEUED');
});

test('a problem names the tasks that wait without a limit, also after a failover', () => {
  const { cluster, master, agent, getStatesAfter } = cutOff([
    {},
    { requeue: true },
    { array: { indices: '1-2' } },
  ]);
  const listProblems = () =>
    (cluster.ask('cluster.overview', {}).problems as Problem[]).filter(
      ({ code }) => code === 'TASK_UNREACHABLE',
    );
  const problem = {
    severity: 'degraded',
    object: 'host/a1',
    message: 'tasks 1, 3_1, 3_2 wait for the unreachable host a1, and may still run there',
    remedy: expect.stringMatching(/"mesozoo requeue 1 3_1 3_2".*"mesozoo agent gone a1"/),
  };
  expect(listProblems()).toMatchObject([problem]);
  cluster.failOver(master);
  expect(listProblems()).toMatchObject([problem]);
  agent.silent = false;
  getStatesAfter(5);
  expect(listProblems()).toEqual([]);
});

describe.each([
  ['a task', {}, ''],
  ['a gang', { gang: { ranks: 2 } }, ''],
  ['an element', { array: { indices: '1-2' } }, '_2'],
])('the unlimited wait of %s', (_, request, suffix) => {
  const decisions = [
    ['task.kill', /LOST|KILLED/],
    ['task.requeue', /QUEUED|STAGING/],
    ['cluster.gone', /QUEUED|STAGING/],
  ] as const;
  const moments = ['never', 'before', 'just after'];

  test.each(decisions.flatMap((one) => moments.map((moment) => [one[0], moment, one[1]] as const)))(
    'ends with %s (failover: %s)',
    (endpoint, moment, state) => {
      const { cluster, master, agent, ids, getStatesAfter } = cutOff([request]);
      const taskId = `${ids[0]}${suffix}`;
      getStatesAfter(40);
      if (moment === 'before') cluster.failOver(master);
      expect(cluster.get(taskId).state).toBe('TASK_UNREACHABLE');
      cluster.ask(endpoint, endpoint === 'cluster.gone' ? { agentId: agent.agentId } : { taskId });
      if (moment === 'just after') cluster.failOver(master);
      getStatesAfter(3);
      expect(cluster.get(taskId).state).toMatch(state);
    },
  );
});

test('a requeue of a task that was not yet unreachable waits, until it is repeated', () => {
  const { cluster, agent, taskId, getStatesAfter } = cutOff([{}]);
  agent.silent = false;
  getStatesAfter(3);
  agent.silent = true;
  cluster.ask('task.requeue', { taskId });
  expect(getStatesAfter(400)).toBe('KILLING');
  cluster.ask('task.requeue', { taskId });
  expect(getStatesAfter(1.5)).toBe('QUEUED');
});

test("the masters' option replaces only the default", () => {
  const timing = { agentRemoveTimeoutMs: 5_000, batchUnreachableTimeoutMs: 5_000 };
  expect(cutOff([{}, { queue: 'lab' }], timing).getStatesAfter(6)).toBe('QUEUED UNREACHABLE');
});

test.each([false, true])('tasks go on, and results count (failover: %s)', (failsOver) => {
  const { cluster, master, agent, ids, getStatesAfter } = cutOff([
    {},
    {},
    { unreachableSeconds: 30 },
  ]);
  const leader = failsOver ? cluster.failOver(master) : master;
  agent.finish(cluster.attempt(ids[1]!));
  expect(getStatesAfter(75)).toBe('UNREACHABLE UNREACHABLE QUEUED');
  agent.silent = false;
  expect(getStatesAfter(5)).toBe('RUNNING FINISHED STAGING');
  expect(new Set(agent.abandoned)).toEqual(new Set([cluster.attempt(ids[2]!)]));
  expect(cluster.get(ids[0]!).attempts).toBe(1);
  leader.actor.invariants();
});

test.each([
  ['task.kill', {}, 'LOST'],
  ['task.requeue', {}, 'QUEUED'],
  ['task.requeue', { held: true }, 'BLOCKED'],
])('%s %j ends the wait of that task', (endpoint, fields, state) => {
  const { cluster, agent, taskId, getStatesAfter } = cutOff([{}, {}]);
  cluster.ask(endpoint, { taskId, ...fields });
  expect(getStatesAfter(1.5)).toBe(`${state} UNREACHABLE`);
  expect(cluster.get(taskId).killRequested).toBe(state === 'LOST' || undefined);
  agent.silent = false;
  getStatesAfter(3);
  expect(agent.abandoned).toContain(cluster.attempt(taskId));
});

test('marking an overdue agent as gone ends the wait', () => {
  const { cluster, getStatesAfter } = cutOff([{ requeue: true }]);
  expect(getStatesAfter(40)).toBe('UNREACHABLE');
  const [row] = cluster.ask('cluster.search', {}).agents as AgentRow[];
  expect(row!.unreachable!.untilMs! - row!.unreachable!.sinceMs!).toBeGreaterThan(300_000);
  cluster.ask('cluster.gone', { agentId: 'a1' });
  expect(getStatesAfter(0.1)).toBe('QUEUED');
});

test('a gang waits for its silent rank, also if the other fails, and explain shows until when', () => {
  const { cluster, agents, taskId, getStatesAfter } = cutOff([
    { gang: { ranks: 2 }, requeue: true },
  ]);
  const peer = agents[0]!;
  let isPeerNotified = false;
  cluster.world.intercept = ({ payload }) => {
    const text = new TextDecoder().decode(payload);
    isPeerNotified ||= text.includes('partitioned') && text.includes(peer.started[0]!);
    return 'deliver';
  };
  getStatesAfter(2);
  expect(isPeerNotified).toBe(true);
  peer.status(peer.started[0]!, 'TASK_FAILED', { exitCode: 1, reason: 'REASON_COMMAND_EXITED' });
  expect(getStatesAfter(61)).toBe('UNREACHABLE');
  const { summary, remedy, waitEndsAtMs } = cluster.ask('task.explain', { taskId });
  expect(summary).toMatch(/^agent a2 is unreachable.* 300 s ends, in 23\d s$/);
  expect(remedy).toContain('mesozoo agent gone a2');
  const leftSeconds = (Number(waitEndsAtMs) - cluster.world.clock.wallMs()) / 1000;
  expect(getStatesAfter(leftSeconds - 1)).toBe('UNREACHABLE');
  expect(getStatesAfter(3)).toBe('QUEUED');
});

test('a replaceable task waits as long as a service, unless a wait is written', () => {
  const labels = { 'mesozoo.replaceable': 'true' };
  const { getStatesAfter } = cutOff([{ labels }, { labels, queue: 'lab' }]);
  expect(getStatesAfter(35)).toBe('QUEUED UNREACHABLE');
  const timing = { agentRemoveTimeoutMs: 60_000, batchUnreachableTimeoutMs: 60_000 };
  expect(cutOff([{ labels }], timing).getStatesAfter(35)).toBe('UNREACHABLE');
});
