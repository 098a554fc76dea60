/** Preemptions and drains leave a task the time of its warning signal. */
import { afterEach, expect, test } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { FakeAgent } from '../testing/fake-agent.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

let cluster: SmallCluster;
afterEach(() => expect(cluster.crashes).toEqual([]));

function start(count: number) {
  cluster = new SmallCluster();
  const master = cluster.master('m1', { policy: 'capacity' });
  cluster.lead(master);
  const agents = Array.from({ length: count }, (_, at) =>
    cluster.agent(`a${at}`, master, { cpus: 1 }),
  );
  for (const agent of agents) agent.slowToKill = true;
  cluster.run(4_000);
  const run = (beforeSeconds: number, fields: object = {}) => {
    const timeoutWarning = { signal: 'SIGUSR1', beforeSeconds } as const;
    const taskId = cluster.submit({
      name: 'long',
      resources: { cpus: 1 },
      timeoutWarning,
      ...fields,
    });
    cluster.run(500);
    for (const agent of agents)
      for (const id of agent.started) if (id.startsWith(taskId)) agent.run(id);
    cluster.run(100);
    return taskId;
  };
  const listWarnings = () => agents.map(({ warningsMs }) => warningsMs.at(-1));
  return { master, agents, run, listWarnings };
}

function exit(agent: FakeAgent): void {
  agent.status(agent.started[0]!, 'TASK_KILLED', { exitCode: 0 });
  cluster.run(10_000);
}

test('a preemption waits within the bound, also under a new leader, and takes no further victim', () => {
  const { master, agents, run, listWarnings } = start(3);
  for (const timeoutSeconds of [9000, 2000, 8000]) run(1000, { timeoutSeconds });
  cluster.ask('role.set', { role: 'urgent', guarantee: 'cpus=2' });
  const urgent = cluster.submit({
    name: 'u',
    queue: 'urgent',
    resources: { cpus: 1 },
    gang: { ranks: 2 },
  });
  cluster.run(5_000);
  const victims = agents.filter(({ warningsMs }) => warningsMs.length > 0);
  exit(victims[0]!);
  cluster.run(60_000);
  expect(listWarnings().sort()).toEqual([300_000, 300_000, undefined]);
  cluster.failOver(master);
  cluster.run(30_000);
  expect(listWarnings().sort()).toEqual([300_000, 300_000, undefined]);
  exit(victims[1]!);
  expect(cluster.get(urgent).state).toBe('TASK_STAGING');
  expect(agents.flatMap(({ started }) => started)).toHaveLength(5);
});

test('a drain warns all ranks ahead of its deadline, and the exit of one does not hurry another', () => {
  const { agents, run, listWarnings } = start(2);
  const taskId = run(30, { gang: { ranks: 2 } });
  cluster.ask('cluster.drain', { agentId: 'a1', withinSeconds: 40 });
  cluster.run(8_000);
  expect(listWarnings()).toEqual([undefined, undefined]);
  cluster.run(4_000);
  exit(agents[0]!);
  expect(listWarnings()).toEqual([30_000, 30_000]);
  exit(agents[1]!);
  expect(cluster.get(taskId)).toMatchObject({
    state: 'TASK_QUEUED',
    message: expect.stringContaining('a1 is drained'),
  });
});

const FINISHED = ['TASK_FINISHED', { exitCode: 0 }] as const;
const FAILED = ['TASK_FAILED', { reason: 'REASON_COMMAND_EXITED', exitCode: 3 }] as const;
const INTERRUPTED = ['TASK_KILLED', { reason: 'REASON_TASK_KILLED', exitCode: 0 }] as const;

test.each([
  ['all ranks finish', false, FINISHED, FINISHED, 'running', 'TASK_FINISHED'],
  ['one finishes, and one is interrupted', false, FINISHED, INTERRUPTED, 'running', 'TASK_QUEUED'],
  ['one fails, and one is interrupted', false, FAILED, INTERRUPTED, 'running', 'TASK_QUEUED'],
  ['both fail', false, FAILED, FAILED, 'running', 'TASK_FAILED'],
  ['its script finishes first', true, FINISHED, FAILED, 'ended', 'TASK_FINISHED'],
  ['its script fails first', true, FAILED, FAILED, 'ended', 'TASK_FAILED'],
  ['its script goes on without a step', true, FINISHED, INTERRUPTED, 'ended', 'TASK_QUEUED'],
] as const)('a gang is drained, and %s', (_, endsWithFirst, first, second, gangState, state) => {
  const { agents, run } = start(2);
  const taskId = run(30, { gang: { ranks: 2, endsWithFirst } });
  cluster.ask('cluster.drain', { agentId: 'a1', withinSeconds: 0 });
  cluster.run(100);
  const ranks = cluster.get(taskId).attempt!.ranks!;
  const end = (rank: number, ...[state, details]: typeof first | typeof second) => {
    agents[rank]!.status(ranks[rank]!.attemptId as AttemptId, state, details);
    cluster.run(100);
  };
  end(0, ...first);
  expect([agents[1]!.gangStates.at(-1), agents[1]!.warningsMs.at(-1)]).toEqual([
    gangState,
    gangState === 'ended' ? 0 : 30_000,
  ]);
  end(1, ...second);
  expect(cluster.get(taskId).state).toBe(state);
});

test('a drain leaves a task alone whose limit ends before the deadline', () => {
  const { run, listWarnings } = start(1);
  run(20, { timeoutSeconds: 25 });
  cluster.ask('cluster.drain', { agentId: 'a0', withinSeconds: 30 });
  cluster.run(24_000);
  expect(listWarnings()).toEqual([undefined]);
});

test.each([
  ['task.kill', 'TASK_KILLED'],
  ['task.requeue', 'TASK_QUEUED'],
] as const)('%s ends the wait', (subject, state) => {
  const { agents, run, listWarnings } = start(1);
  const taskId = run(120);
  cluster.ask('cluster.drain', { agentId: 'a0', withinSeconds: 0 });
  cluster.run(100);
  expect(listWarnings()).toEqual([120_000]);
  cluster.ask(subject, { taskId });
  cluster.run(100);
  expect(listWarnings()).toEqual([0]);
  exit(agents[0]!);
  expect(cluster.get(taskId)).toMatchObject({ state, attempts: 1 });
});
