/** Every requeue has a bound and a cause (docs/design/tasks.md#bounds-of-requeues). */

import { expect, test } from 'vitest';
import type { StatusUpdate } from '#protocol/agents/messages.ts';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import { assessHealth, findUpgradeObstacle } from '#protocol/cluster/health.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { MasterTiming } from './config/options.ts';
import type { FakeAgent } from './testing/fake-agent.ts';
import { SmallCluster } from './testing/small-cluster.ts';

const STOP = { reason: 'REASON_AGENT_RESTARTED', message: 'The agent was stopped' } as const;
const CRASH = { ...STOP, message: 'The host was rebooted', hostCrashed: true } as const;
/** Longer than the ping timeout, after which a master accepts a rebooted host. */
const BOOT_MS = 14_000;

function createLab(hostCount: number, timing: Partial<MasterTiming> = {}) {
  const cluster = new SmallCluster();
  const names = Array.from({ length: hostCount }, (_, at) => `n${at + 1}`);
  const common = { address: '10.0.0.1', coords: [], masters: 0, joined: {} };
  const hosts = names.map((name) => ({ ...common, id: `${name}-000000`, name }));
  cluster.coord.write('create', { path: treePaths.hostRegistry, data: JSON.stringify({ hosts }) });
  let master = cluster.master('m1', { timing });
  cluster.lead(master);
  const agents = hosts.map(({ id }) => cluster.agent(`${id}-M01234567-S1`, master));
  for (const agent of agents) agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
  cluster.run(4_000);
  const endAttempts = (agent: FakeAgent, update: Partial<StatusUpdate>) => {
    for (const [id, { state }] of agent.attempts)
      if (state === 'TASK_RUNNING') agent.status(id, 'TASK_LOST', update);
  };
  const readState = () => cluster.ask('cluster.state', {}) as unknown as ClusterState;
  const failOver = () => {
    master = cluster.failOver(master);
  };
  const findAgent = (taskId: string) => {
    const { state, attempt } = cluster.get(taskId);
    return agents.find(({ agentId }) => state === 'TASK_RUNNING' && agentId === attempt!.agentId);
  };
  const cutPower = (victims: readonly FakeAgent[], { withMaster = false } = {}) => {
    for (const agent of victims) {
      agent.silent = agent.isNewcomer = true;
      endAttempts(agent, CRASH);
    }
    if (withMaster) failOver();
    cluster.run(BOOT_MS);
    for (const agent of victims) {
      agent.silent = false;
      cluster.run(2_000);
      agent.isNewcomer = false;
    }
  };
  return {
    ...{ cluster, agents, endAttempts, readState, failOver, findAgent, cutPower },
    /** Crashes the task's host whenever it runs. Returns how often it has. */
    crashWhileRunning(taskId: string, options?: { withMaster: boolean }) {
      let crashes = 0;
      for (; crashes < 20 && findAgent(taskId); crashes++) cutPower([findAgent(taskId)!], options);
      return crashes;
    },
    submit(name: string, request: object = {}) {
      const taskId = cluster.submit({ name, placement: 'pack', ...request });
      cluster.run(500);
      return taskId;
    },
    listLosses(taskId: string) {
      const { earlierAttempts = [], attempt } = cluster.get(taskId);
      return [...earlierAttempts, attempt!].flatMap(({ requeue }) => requeue?.loss ?? []);
    },
    explain: (taskId: string) => cluster.ask('task.explain', { taskId }).summary,
    listProblems: () => assessHealth({ coords: [], hasQuorum: true, state: readState() }).problems,
  };
}

test.each([false, true])(
  'a task that crashes its host is held, and its neighbour is not (with the master: %s)',
  (withMaster) => {
    const { cluster, submit, ...lab } = createLab(2);
    const [poison, neighbour] = [submit('poison'), submit('neighbour')];
    expect(lab.crashWhileRunning(poison, { withMaster })).toBe(5);
    expect(cluster.get(poison)).toMatchObject({ state: 'TASK_BLOCKED', held: true });
    expect(lab.listLosses(neighbour)).toEqual([1, 2, 3]);
    expect(cluster.get(neighbour).state).toBe('TASK_RUNNING');
    lab.failOver();
    expect(lab.explain(poison)).toMatch(
      /^it was requeued after attempt 5 on n\d: the host was rebooted \(loss 5 of 5\); it is held.*release 1"/,
    );
    expect(lab.listProblems()).toMatchObject([
      {
        code: 'TASK_HELD',
        severity: 'warning',
        message: expect.stringMatching(/^task 1 \(poison\)/),
        remedy: expect.stringContaining('mesozoo release 1'),
      },
    ]);
    expect(findUpgradeObstacle([], lab.readState())).toBeUndefined();

    cluster.ask('task.release', { taskId: poison });
    cluster.run(4_000);
    expect(lab.listProblems()).toEqual([]);
    expect(lab.crashWhileRunning(poison)).toBe(5);
    expect(lab.listLosses(neighbour)).toEqual([1, 2, 3]);
    cluster.ask('task.kill', { taskId: poison });
    expect(lab.listProblems()).toEqual([]);
    expect(cluster.crashes).toEqual([]);
  },
);

test('on a single host, the elements of an array take turns', () => {
  const { cluster, agents, submit, ...lab } = createLab(1);
  const array = submit('array', { array: { indices: '1-2' } });
  for (let count = 0; count < 3; count++) lab.cutPower(agents);
  const elements = [`${array}_1`, `${array}_2`];
  const innocent = elements.find(lab.findAgent)!;
  const poison = elements.find((one) => one !== innocent)!;
  expect(lab.explain(poison)).toMatch(/loss 3 of 5\); it waits for the end of another task/);
  expect(lab.findAgent(submit('unrelated'))).toBeDefined();
  agents[0]!.finish(cluster.get(innocent).attempt!.attemptId as never);
  cluster.run(500);
  expect(lab.crashWhileRunning(poison)).toBe(2);
  expect(lab.listProblems()[0]!.remedy).toMatch(/mesozoo release 1_\d"/);
  cluster.ask('task.release', { taskId: array });
  cluster.run(500);
  expect(lab.findAgent(poison)).toBeDefined();
});

test('a gang keeps all its hosts from the tasks that were lost with it', () => {
  const { cluster, submit, ...lab } = createLab(3);
  const gang = submit('gang', { gang: { ranks: 2 } });
  const neighbour = submit('neighbour');
  const crash = () => lab.cutPower([lab.findAgent(neighbour)!]);
  for (let count = 0; count < 3; count++) crash();
  expect([gang, neighbour].map(lab.listLosses)).toEqual([
    [1, 2, 3],
    [1, 2, 3],
  ]);
  const gangAgents = cluster.get(gang).attempt!.ranks!.map(({ agentId }) => agentId);
  expect(gangAgents).not.toContain(lab.findAgent(neighbour)!.agentId);
  expect(lab.crashWhileRunning(gang)).toBe(2);
  expect([gang, neighbour].map((id) => cluster.get(id).held)).toEqual([true, undefined]);
});

test('a silence beyond the wait counts, unless other hosts fall silent too', () => {
  const { cluster, agents, submit, ...lab } = createLab(2);
  const taskId = submit('job', { unreachableSeconds: 1 });
  for (const silent of [agents, undefined]) {
    for (const agent of silent ?? [lab.findAgent(taskId)!]) agent.silent = true;
    cluster.run(BOOT_MS);
    for (const agent of agents) agent.silent = false;
    cluster.run(3_000);
  }
  expect(cluster.get(taskId).earlierAttempts!.map(({ requeue }) => requeue?.loss)).toEqual([
    undefined,
    1,
  ]);
});

test.each([false, true])('ten power cuts of all hosts do not count (master: %s)', (withMaster) => {
  const { agents, submit, ...lab } = createLab(2);
  const taskId = submit('job');
  for (let count = 0; count < 10; count++) lab.cutPower(agents, { withMaster });
  expect(lab.listLosses(taskId)).toEqual([]);
  lab.cutPower(agents, { withMaster });
  expect(lab.listLosses(taskId)).toEqual([1]);
});

test('a stop, a drain and a request have a cause, and do not count', () => {
  const { cluster, agents, submit, ...lab } = createLab(1);
  const [agent] = agents as [FakeAgent];
  const taskId = submit('job');
  lab.endAttempts(agent, STOP);
  cluster.run(500);
  cluster.ask('task.requeue', { taskId });
  cluster.run(500);
  cluster.ask('cluster.drain', { agentId: agent.agentId });
  lab.cutPower(agents);
  expect(lab.listLosses(taskId)).toEqual([]);
  expect(cluster.get(taskId)).toMatchObject({
    earlierAttempts: [{ requeue: STOP }, { requeue: { reason: 'REASON_REQUEUED' } }],
    attempt: { requeue: { attempt: 3, message: CRASH.message } },
  });
});

test('endless rejections slow down, and end in a hold', () => {
  // Rare ticks and pings make the 90 minutes cheap.
  const timing = { tickMs: 2_000, pingIntervalMs: 20_000, pingTimeoutMs: 100_000 };
  const { cluster, agents, submit, ...lab } = createLab(1, timing);
  agents[0]!.refusal = 'REASON_INSUFFICIENT_RESOURCES';
  const taskId = submit('job');
  cluster.run(120_000);
  expect(cluster.get(taskId).attempts).toBeLessThan(20);
  expect(lab.explain(taskId)).toMatch(/: insufficient resources; the next attempt is due in/);
  cluster.run(95 * 60_000);
  expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_BLOCKED', held: true, attempts: 100 });
  expect(lab.listProblems()[0]!.message).toContain('rejected its launch 100 times');
  agents[0]!.refusal = undefined;
  cluster.ask('task.release', { taskId });
  cluster.run(500);
  expect(cluster.get(taskId).state).toBe('TASK_RUNNING');
});
