/**
 * An attempt that was given up with its agent still counts for its task
 * (docs/design/tasks.md#late-successes).
 */
import { expect, test } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { FakeAgent } from '../testing/fake-agent.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

const failure = { exitCode: 1, reason: 'REASON_COMMAND_EXITED' } as const;

/** Runs a task on the only agent, and cuts that off until the attempt is given up. */
function giveUp(request: object = {}, agentCount = 1) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agents = ['a1', 'a2'].slice(0, agentCount).map((id) => cluster.agent(id, master));
  cluster.run(600);
  const taskId = cluster.submit({ name: 'job', unreachableSeconds: 1, ...request });
  cluster.run(100);
  for (const agent of agents) for (const attemptId of agent.started) agent.run(attemptId);
  cluster.run(100);
  for (const agent of agents) agent.silent = true;
  cluster.run(14_000);
  const agent = agents[0]!;
  return {
    ...{ cluster, master, agents, agent, taskId },
    getState: () => cluster.get(taskId).state,
    returnWithSuccess(one: FakeAgent = agent) {
      for (const attemptId of one.started)
        one.status(attemptId, 'TASK_FINISHED', {
          exitCode: 0,
          used: { cpuSeconds: 7 },
          report: 'result',
        });
      cluster.run(1_000);
      one.silent = false;
      cluster.run(2_000);
      expect(cluster.crashes).toEqual([]);
    },
    /** Returns the agent that gets the next attempt, and that attempt. */
    launchElsewhere(): [FakeAgent, AttemptId] {
      const other = cluster.agent('b1', master);
      cluster.run(1_000);
      return [other, other.started[0]!];
    },
  };
}

type World = ReturnType<typeof giveUp>;
const ask = (endpoint: string, fields = {}) => {
  return ({ cluster, taskId }: World) =>
    expect(cluster.ask(endpoint, { taskId, ...fields }).error).toBeUndefined();
};

test.each<[string, object, (world: World) => unknown]>([
  ['is queued', {}, () => undefined],
  ['is held', {}, ask('task.hold')],
  ['is postponed', {}, ask('task.change', { changes: { beginAtMs: 4e12 } })],
  ['waits for a retry', { requeue: false, retry: { attempts: 2, delaySeconds: 99 } }, () => 0],
  ['has lost its agent for long', {}, ({ cluster }) => cluster.run(60_000)],
  ['has a new leader', {}, ({ cluster, master }) => cluster.failOver(master)],
])('a late success ends a task that %s, and its dependent runs', (_what, request, meanwhile) => {
  const world = giveUp(request);
  const { cluster, agent, taskId } = world;
  const dependent = cluster.submit({ name: 'next', dependsOn: [taskId] });
  meanwhile(world);
  world.returnWithSuccess();
  expect(cluster.get(taskId)).toMatchObject({
    state: 'TASK_FINISHED',
    exitCode: 0,
    attempts: 1,
    attempt: { exitCode: 0, used: { cpuSeconds: 7 }, report: 'result' },
  });
  expect(cluster.stateInTree(taskId)).toBe('TASK_FINISHED');
  expect(agent.started).toEqual([cluster.attempt(taskId), cluster.attempt(dependent)]);
});

test.each<[string, (world: World) => unknown]>([
  ['queued', () => undefined],
  ['held', ask('task.hold')],
  ['postponed', ask('task.change', { changes: { beginAtMs: 4e12 } })],
  ['parked by a new leader', ({ cluster, master }) => cluster.failOver(master)],
])('late successes end the elements of an array that are %s', (_what, meanwhile) => {
  const world = giveUp({ array: { indices: '1-3' } });
  meanwhile(world);
  world.returnWithSuccess();
  expect([world.getState(), world.agent.started.length]).toEqual(['TASK_FINISHED', 3]);
});

test('a gang has succeeded when all its ranks have', () => {
  const { cluster, taskId, agents, getState, returnWithSuccess } = giveUp(
    { gang: { ranks: 2 } },
    2,
  );
  returnWithSuccess(agents[0]);
  expect(getState()).toBe('TASK_QUEUED');
  returnWithSuccess(agents[1]);
  expect(cluster.get(taskId)).toMatchObject({
    state: 'TASK_FINISHED',
    attempt: { exitCode: 0, used: { cpuSeconds: 14 } },
  });
});

test.each([
  ['is rejected', 'TASK_LOST', 'REASON_INSUFFICIENT_RESOURCES'],
  ['fails before its command', 'TASK_FAILED', 'REASON_LAUNCH_FAILED'],
] as const)(
  'a success counts if the launch under way %s, also after a failover',
  (_, state, reason) => {
    const world = giveUp();
    const { cluster, taskId } = world;
    const [other, later] = world.launchElsewhere();
    world.returnWithSuccess();
    cluster.failOver(world.master);
    expect(world.getState()).toBe('TASK_STAGING');
    other.status(later, state, { reason });
    cluster.run(2_000);
    expect(cluster.get(taskId)).toMatchObject({
      state: 'TASK_FINISHED',
      attempt: {
        attemptId: cluster.attempt(taskId),
        agentId: 'a1',
        exitCode: 0,
        requeue: { attempt: 2, reason: 'REASON_AGENT_REMOVED' },
      },
      earlierAttempts: [{ attemptId: later, requeue: { attempt: 1, reason } }],
    });
    expect(cluster.ask('task.output', { taskId }).error).toBeUndefined();
  },
);

test('a success does not count once a later attempt has started', () => {
  const world = giveUp();
  const [other, later] = world.launchElsewhere();
  other.run(later);
  other.status(later, 'TASK_LOST', { reason: 'REASON_AGENT_RESTARTED' });
  other.send({ type: 'leaving', epoch: other.epoch });
  other.silent = true;
  world.returnWithSuccess();
  expect([world.getState(), world.agent.started.length]).toEqual(['TASK_STAGING', 2]);
});

test('another agent cannot finish the attempt', () => {
  const world = giveUp({ constraints: [{ attribute: 'agentId', equals: 'a1' }] });
  const [other] = world.launchElsewhere();
  const attemptId = world.agent.started[0]!;
  const update = { attemptId, number: 3, state: 'TASK_FINISHED', atMs: 1, exitCode: 0 } as const;
  other.send({ type: 'status', epoch: other.epoch, update });
  world.cluster.run(1_000);
  expect(world.getState()).toBe('TASK_QUEUED');
});

test.each([
  ['task.requeue', 'TASK_STAGING'],
  ['task.kill', 'TASK_LOST'],
])('a late success does not override %s', (endpoint, state) => {
  const world = giveUp({ unreachableSeconds: 300 });
  ask(endpoint)(world);
  world.cluster.run(2_000);
  world.returnWithSuccess();
  expect(world.getState()).toBe(state);
});

test.each([
  [{}, 1],
  [{ retry: { attempts: 2, delaySeconds: 0 } }, 2],
  [{ requeue: false, retry: { attempts: 2, delaySeconds: 0 } }, 1],
])('beside an attempt that was given up, a task with %j fails %d times', (request, count) => {
  const world = giveUp(request);
  const other = world.cluster.agent('b1', world.master);
  other.onLaunch = ({ attemptId }) => {
    other.run(attemptId);
    other.status(attemptId, 'TASK_FAILED', failure);
  };
  world.cluster.run(1_000_000);
  expect([world.getState(), other.started.length]).toEqual(['TASK_FAILED', count]);
});
