/**
 * A launch that the host cannot prepare returns to the queue
 * (docs/design/scheduling.md#prerequisites-of-a-launch).
 */
import { expect, test } from 'vitest';
import type { Obstacle } from '#protocol/agents/prerequisites.ts';
import type { AgentView } from '#protocol/cluster/cluster-api.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

const cwd = '/home/ada';
const job = { name: 'job', cwd, cwdMarker: '1:2:3', requeue: false };
const missing: Obstacle = { kind: 'directory', path: cwd, message: 'gone', isMissing: true };
const hung: Obstacle = { kind: 'directory', path: cwd, message: 'no answer' };
const unmounted: Obstacle = { kind: 'directory', path: cwd, message: 'autofs', isUnmounted: true };

function createWorld() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agents = ['a1', 'a2'].map((id) => cluster.agent(id, master));
  const ran: string[] = [];
  for (const agent of agents) {
    agent.directories.set(cwd, '1:2:3');
    agent.onLaunch = ({ attemptId }) => {
      const { obstacle } = agent;
      const reason = 'REASON_INSUFFICIENT_RESOURCES';
      if (obstacle) return agent.status(attemptId, 'TASK_LOST', { reason, obstacle });
      ran.push(attemptId);
      agent.run(attemptId);
    };
  }
  cluster.run(4_000);
  return {
    ...{ cluster, master, agents, ran },
    /** The fault begins after the directory was proved. */
    submit(request: object, ...obstacles: (Obstacle | undefined)[]) {
      const taskId = cluster.submit({ ...job, ...request, held: true });
      for (const [at, obstacle] of obstacles.entries()) agents[at]!.obstacle = obstacle;
      cluster.ask('task.release', { taskId });
      cluster.run(15_000);
      return taskId;
    },
    repair() {
      for (const agent of agents) agent.obstacle = undefined;
      cluster.run(7_000);
    },
    listProblems: () =>
      (cluster.ask('cluster.state', {}).agents as AgentView[]).flatMap(
        (one) => one.launchProblems ?? [],
      ),
  };
}

test.each([missing, hung])(
  'a task avoids a host ($message), also under a new leader',
  (obstacle) => {
    const { cluster, master, submit, repair, listProblems } = createWorld();
    const taskId = submit({ constraints: [{ attribute: 'agentId', equals: 'a1' }] }, obstacle);
    expect(listProblems()).toEqual([expect.stringContaining(obstacle.message)]);
    cluster.failOver(master);
    cluster.run(15_000);
    expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_QUEUED', attempts: 1 });
    expect(cluster.ask('task.explain', { taskId })).toMatchObject({
      waitingFor: 'agents',
      faults: [{ hostname: 'a1.host', reason: obstacle.message }],
    });
    repair();
    expect([cluster.get(taskId).state, listProblems()]).toEqual(['TASK_RUNNING', []]);
  },
);

test('the queue does not go to the host, and other directories do', () => {
  const { cluster, agents, submit, ran } = createWorld();
  submit({ array: { indices: '1-100' } }, hung);
  expect([agents[0]!.started.length, ran.length]).toEqual([4, 4]);
  const other = cluster.submit({ name: 'other', cwd: '/srv' });
  expect(cluster.get(other).attempt?.agentId).toBe('a1');
});

test.each([job.cwdMarker, undefined])(
  'a directory that is deleted after the submission is awaited, and no host is blamed (marker: %s)',
  (cwdMarker) => {
    const { cluster, master, submit, repair, listProblems } = createWorld();
    const taskId = submit({ cwdMarker }, missing, missing);
    expect([cluster.get(taskId).state, listProblems()]).toEqual(['TASK_QUEUED', []]);
    cluster.failOver(master);
    cluster.run(15_000);
    expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_QUEUED', attempts: 2 });
    repair();
    expect(cluster.get(taskId).state).toBe('TASK_RUNNING');
  },
);

test('a written directory waits for an automounter that fails on all hosts, which is a problem', () => {
  const { cluster, submit, repair, listProblems } = createWorld();
  const before = submit({ cwdMarker: undefined }, unmounted, unmounted);
  const during = cluster.submit({ name: 'during', cwd });
  expect(listProblems()).toEqual([unmounted.message, unmounted.message]);
  repair();
  expect([before, during].map((id) => cluster.get(id).state)).toEqual(
    Array(2).fill('TASK_RUNNING'),
  );
  expect(listProblems()).toEqual([]);
});

test("an automounter that has never had the submitter's directory is no problem", () => {
  const { cluster, agents, listProblems } = createWorld();
  agents[1]!.obstacle = unmounted;
  const taskId = cluster.submit(job);
  cluster.run(15_000);
  expect([cluster.get(taskId).state, listProblems()]).toEqual(['TASK_RUNNING', []]);
});

test.each([
  ['has never had', true, []],
  ['has lost', false, ['gone, although another host has it']],
])('a host that %s a written directory is avoided', (_, isEarly, problems) => {
  const { cluster, agents, submit, ran, listProblems } = createWorld();
  if (isEarly) agents[0]!.obstacle = missing;
  submit({ cwdMarker: undefined, array: { indices: '1-4' } }, missing);
  expect([ran.length, listProblems(), cluster.crashes]).toEqual([4, problems, []]);
});

test.each([
  [hung, undefined],
  [undefined, hung],
])('the script of a job on two hosts runs once', (...obstacles) => {
  const { cluster, submit, repair, ran } = createWorld();
  const gang = { ranks: 2, endsWithFirst: true };
  const taskId = submit({ gang, labels: { 'slurm.kind': 'batch' } }, ...obstacles);
  expect(cluster.ask('task.explain', { taskId }).summary).toContain('no answer');
  repair();
  expect(cluster.get(taskId).state).toBe('TASK_RUNNING');
  expect(ran.filter((id) => id.endsWith('r0'))).toHaveLength(1);
});

test.each(['TASK_RUNNING', 'TASK_KILLED'])(
  'a script that waits for another rank reaches %s under a new leader',
  (state) => {
    const { cluster, master, agents, submit } = createWorld();
    const sent = new Set<string>();
    const starts: (() => void)[] = [];
    for (const agent of agents)
      agent.onLaunch = ({ attemptId }) => {
        sent.add(attemptId);
        if (attemptId.endsWith('r0')) agent.run(attemptId);
        else starts.push(() => agent.run(attemptId));
      };
    const gang = { ranks: 2, endsWithFirst: true };
    const taskId = submit({ gang, labels: { 'slurm.kind': 'batch' } });
    cluster.failOver(master);
    cluster.run(5_000);
    expect(sent.size).toBe(1);
    if (state === 'TASK_KILLED') cluster.ask('task.kill', { taskId });
    else starts[0]!();
    cluster.run(5_000);
    expect([cluster.get(taskId).state, sent.size]).toEqual([
      state,
      state === 'TASK_KILLED' ? 1 : 2,
    ]);
  },
);

test('an instance of a service moves to another host', () => {
  const { cluster, agents, ran } = createWorld();
  agents[0]!.obstacle = hung;
  cluster.ask('service.apply', { name: 'web', command: 'sleep 9', cwd, count: 2 });
  cluster.run(15_000);
  expect([agents[0]!.started.length, ran.length]).toEqual([1, 2]);
});

test('a problem lasts while a task waits, and ends when none has needed the directory for long', () => {
  const { cluster, submit, listProblems } = createWorld();
  const taskId = submit({}, hung, hung);
  cluster.run(1_900_000);
  expect([cluster.get(taskId).attempts, listProblems().length]).toEqual([2, 2]);
  cluster.ask('task.kill', { taskId });
  cluster.run(1_900_000);
  expect(listProblems()).toEqual([]);
});
