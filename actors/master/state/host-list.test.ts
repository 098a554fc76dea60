/** A host exists from its join until it leaves. */

import { expect, test } from 'vitest';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import { assessHealth, findUpgradeObstacle } from '#protocol/cluster/health.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { TestFramework } from '../../framework/testing/test-framework.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

const address = '10.0.0.1';
const head = { id: 'head-000000', name: 'head', address, coords: [1], masters: 1, agents: 1 };
const gpu = { id: 'gpu-000000', name: 'gpu', address, coords: [], masters: 0, joined: {} };
const HEAD_AGENT = 'agent-1-0123456789abcdef-S1';
const GPU_AGENT = 'gpu-000000-M01234567-S1';
const RECORD = `${treePaths.hostAgents}/${gpu.id}`;

function createLab() {
  const cluster = new SmallCluster();
  const path = treePaths.hostRegistry;
  cluster.coord.write('create', { path, data: JSON.stringify({ hosts: [head, gpu] }) });
  const master = cluster.master('m1');
  cluster.lead(master);
  const headAgent = cluster.agent(HEAD_AGENT, master);
  const agent = cluster.agent(GPU_AGENT, master, { gpus: 2 }, { rack: 'r1' });
  cluster.run(5_000);
  const readState = () => cluster.ask('cluster.state', {}) as unknown as ClusterState;
  return {
    cluster,
    master,
    headAgent,
    agent,
    readState,
    listAgents: () => cluster.ask('cluster.agents', {}).agents as AgentEntry[],
    listConditions: () => readState().hosts!.map(({ condition }) => condition),
    listProblems: () =>
      assessHealth({ coords: [], hasQuorum: true, state: readState() }).problems.map(formatProblem),
    setRegistry(registry: object) {
      cluster.coord.write('set', { path, data: JSON.stringify(registry) });
      cluster.run(1_000);
    },
    cutPower() {
      agent.silent = true;
      cluster.run(60_000);
    },
  };
}

test('a silent host is down with its last resources, also for the next leader', () => {
  const { cluster, master, agent, ...lab } = createLab();
  const byHand = cluster.agent('by-hand', master);
  cluster.run(2_000);
  byHand.silent = true;
  lab.cutPower();
  cluster.failOver(master);
  expect(lab.listAgents()).toMatchObject([
    { state: 'active' },
    { host: 'gpu', state: 'unreachable', total: { gpus: 2 }, attributes: { rack: 'r1' } },
  ]);
  expect(lab.readState().hosts![1]).toMatchObject({
    state: 'away',
    condition: 'down',
    available: { gpus: 0 },
  });
  expect(lab.listProblems()).toEqual([expect.stringMatching(/gpu is down.*leave gpu --now/)]);
  expect(findUpgradeObstacle([], lab.readState())).toBeUndefined();
  agent.silent = false;
  cluster.run(2_000);
  expect(lab.listProblems()).toEqual([]);
  expect(lab.listAgents()[1]).not.toHaveProperty('downSinceMs');
});

test('a leaving host is drained once it has no volumes, and until its leave is cancelled', () => {
  const { cluster, master, setRegistry, listAgents, listConditions, readState } = createLab();
  const agentId = GPU_AGENT;
  cluster.ask('volume.create', { name: 'data', sizeMiB: 0, agentId });
  setRegistry({ hosts: [head, { ...gpu, leaving: {} }] });
  cluster.failOver(master);
  cluster.run(5_000);
  expect(listAgents()[1]!.state).toBe('active');
  expect(readState().problems).toMatchObject([{ code: 'LEAVE_WAITING', object: 'host/gpu' }]);

  cluster.ask('volume.remove', { name: 'data' });
  cluster.run(1_000);
  expect(listAgents().map(({ state }) => state)).toEqual(['active', 'drained']);
  expect(cluster.refusal('cluster.undrain', { agentId }).message).toContain('leave gpu --cancel');

  setRegistry({ hosts: [head, gpu] });
  expect([listAgents()[1]!.state, listConditions()]).toEqual(['active', ['up', 'up']]);
});

test("a leave starts no more tasks in an operator's drain, which outlasts a cancellation", () => {
  const { cluster, setRegistry, listAgents } = createLab();
  cluster.ask('cluster.drain', { agentId: GPU_AGENT, withinSeconds: 3600 });
  setRegistry({ hosts: [head, { ...gpu, leaving: {} }] });
  setRegistry({ hosts: [head, gpu] });
  expect(listAgents()[1]).toMatchObject({
    state: 'drained',
    drain: { untilMs: expect.any(Number) },
  });
});

test('a drain that ends by marking the agent as gone waits for its volumes', () => {
  const { cluster, listAgents } = createLab();
  cluster.ask('volume.create', { name: 'data', sizeMiB: 0, agentId: GPU_AGENT });
  cluster.ask('cluster.drain', { agentId: GPU_AGENT, thenGone: true });
  cluster.run(5_000);
  expect(listAgents()[1]!.state).toBe('drained');
  cluster.ask('volume.remove', { name: 'data' });
  cluster.run(1_000);
  expect(listAgents()[1]!.state).toBe('gone');
});

test('a new leader writes no unchanged record, and gives hosts time to register', () => {
  const { cluster, master, agent, listConditions, listProblems } = createLab();
  agent.silent = true;
  cluster.failOver(master);
  expect([listConditions(), listProblems()]).toEqual([['up', 'awaited'], []]);
  cluster.run(20_000);
  expect(listConditions()).toEqual(['up', 'down']);
  expect(cluster.coord.nodes.get(`${treePaths.hostAgents}/agent-1`)!.stat.version).toBe(0);
});

test.each([
  { resources: { gpus: 1 } },
  { constraints: [{ attribute: 'rack', equals: 'r1' }] },
  { gang: { ranks: 2 } },
])('a task with %j waits for its host, and holds up no other', (request) => {
  const { cluster, agent, cutPower } = createLab();
  cluster.ask('policy.set', { policy: 'fcfs', strict: true });
  cutPower();
  const taskId = cluster.submit({ name: 'waits', ...request });
  const other = cluster.submit({ name: 'other' });
  cluster.run(1_000);
  expect(cluster.ask('task.explain', { taskId })).toMatchObject({
    summary: 'it waits for a host that is down (gpu)',
    waitingFor: 'agents',
  });
  expect(cluster.ask('cluster.overview', {}).unschedulable).toEqual([]);
  expect(cluster.get(other).state).toBe('TASK_STAGING');
  agent.silent = false;
  cluster.run(2_000);
  expect(cluster.get(taskId).state).toBe('TASK_STAGING');
});

test('a host that is down is no excuse for what it could not run', () => {
  const { cluster, cutPower } = createLab();
  cutPower();
  const plan = (request: object) =>
    cluster.ask('task.plan', { name: 'a', command: 'true', ...request });
  expect(plan({ resources: { gpus: 3 } })).toMatchObject({ tooLarge: true });
  expect(plan({ gang: { ranks: 3 } })).toMatchObject({ never: true });
});

test('a service for a host that is down is accepted, with the true reason', () => {
  const { cluster, cutPower } = createLab();
  cutPower();
  const spec = {
    name: 'a',
    command: 'sleep 9',
    constraints: [{ attribute: 'rack', equals: 'r1' }],
  };
  expect(cluster.ask('service.plan', spec)).toMatchObject({
    capacity: expect.stringContaining('down (gpu)'),
  });
  expect(cluster.ask('service.apply', spec)).toMatchObject({
    warning: expect.stringContaining('down (gpu)'),
  });
});

test.each(['drain', 'gone'])('after "agent %s", a host that is down degrades nothing', (verb) => {
  const { cluster, cutPower, listConditions, listProblems, listAgents } = createLab();
  cutPower();
  cluster.ask(`cluster.${verb}`, { agentId: GPU_AGENT });
  expect([listConditions(), listProblems()]).toEqual([['up', 'drained'], []]);
  expect(listAgents()[1]!.total?.gpus).toBe(verb === 'drain' ? 2 : undefined);
});

test('a fault degrades the cluster, but does not halt an upgrade', () => {
  const { cluster, agent, listConditions, listProblems, readState } = createLab();
  agent.withdrawal = { fault: { scope: 'host', reason: 'the disk is full', sinceMs: 1 } };
  cluster.run(3_000);
  expect(listConditions()).toEqual(['up', 'unhealthy']);
  expect(listProblems()).toEqual([
    expect.stringContaining('host gpu cannot start any tasks: the disk is full'),
  ]);
  expect(findUpgradeObstacle([], readState())).toBeUndefined();
});

test('an agent with a new id replaces its predecessor, and inherits its drain', () => {
  const { cluster, master, agent, listAgents, listProblems } = createLab();
  cluster.ask('cluster.drain', { agentId: GPU_AGENT });
  agent.silent = true;
  const { agentId } = cluster.agent('gpu-000000-M89abcdef-S2', master);
  cluster.run(60_000);
  expect(listAgents()).toMatchObject([
    { agentId: HEAD_AGENT },
    { agentId, host: 'gpu', state: 'drained' },
  ]);
  expect(listProblems()).toEqual([]);
});

test('only a valid registry decides which hosts and agents are expected', () => {
  const { cluster, cutPower, setRegistry, listConditions, listProblems, listAgents } = createLab();
  cutPower();
  setRegistry({ hosts: 'invalid' });
  expect(listConditions()).toEqual(['up', 'down']);
  setRegistry({ hosts: [head, { ...gpu, leaving: { now: false } }] });
  expect(listConditions()).toEqual(['up', 'leaving']);
  setRegistry({ hosts: [], standalone: { ...head, agents: 2 } });
  expect([listAgents().length, cluster.coord.nodes.has(RECORD)]).toEqual([1, false]);
  cluster.run(20_000);
  expect(listProblems()).toEqual([expect.stringContaining('head has no answer from agent-2')]);
  setRegistry({ hosts: [], standalone: head });
  expect(listConditions()).toEqual(['up']);
});

test('a drained host that returns with a new disk gets no task until it is undrained', () => {
  const { cluster, master, cutPower } = createLab();
  cluster.ask('cluster.drain', { agentId: GPU_AGENT });
  cutPower();
  const taskId = cluster.submit({ name: 'waits', resources: { gpus: 1 } });
  const { agentId } = cluster.agent('gpu-000000-M89abcdef-S2', master, { gpus: 2 });
  cluster.failOver(master);
  cluster.run(5_000);
  expect(cluster.get(taskId).state).toBe('TASK_QUEUED');
  cluster.ask('cluster.undrain', { agentId });
  expect(cluster.get(taskId).state).toBe('TASK_STAGING');
});

test('a directory that only a host that is down may have is accepted until that host leaves', () => {
  const { cluster, headAgent, cutPower, setRegistry } = createLab();
  cutPower();
  const obstacle = { kind: 'directory', path: '/data', message: 'gone', isMissing: true } as const;
  headAgent.obstacle = obstacle;
  headAgent.onLaunch = ({ attemptId }) =>
    headAgent.status(attemptId, 'TASK_LOST', { reason: 'REASON_INSUFFICIENT_RESOURCES', obstacle });
  const taskId = cluster.submit({ name: 'waits', cwd: '/data' });
  cluster.run(20_000);
  expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_QUEUED', attempts: 1 });
  expect(cluster.ask('task.explain', { taskId }).summary).toContain('down (gpu)');
  setRegistry({ hosts: [head] });
  cluster.run(10_000);
  expect(cluster.refusal('task.submit', { name: 'new', command: 'true', cwd: '/data' }).code).toBe(
    'NO_DIRECTORY',
  );
  expect(cluster.get(taskId).state).toBe('TASK_QUEUED');
});

test('a host that returns without its homes is named before a task needs them', () => {
  const { cluster, agent, ...lab } = createLab();
  const [cwd, cwdMarker] = ['/home/ada', '1:2:3'];
  agent.directories.set(cwd, cwdMarker);
  cluster.ask('task.kill', { taskId: cluster.submit({ name: 'job', cwd, cwdMarker, held: true }) });
  lab.cutPower();
  agent.obstacle = { kind: 'directory', path: cwd, message: '/home is not mounted' };
  agent.silent = false;
  cluster.run(2_000);
  expect(lab.listProblems()).toEqual([
    expect.stringContaining('host gpu cannot start some tasks: /home is not mounted'),
  ]);
});

test('a mount that hangs under a running task is named, and the task goes on', () => {
  const { cluster, agent, listProblems } = createLab();
  const [cwd, cwdMarker] = ['/home/ada', '1:2:3'];
  agent.directories.set(cwd, cwdMarker);
  agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
  const taskId = cluster.submit({ name: 'job', cwd, cwdMarker });
  cluster.run(1_000);
  agent.obstacle = { kind: 'directory', path: cwd, message: 'no answer' };
  cluster.run(20_000);
  expect(listProblems()).toEqual([
    expect.stringContaining('host gpu cannot start some tasks: no answer'),
  ]);
  agent.obstacle = undefined;
  cluster.run(10_000);
  expect([listProblems(), cluster.get(taskId).state]).toEqual([[], 'TASK_RUNNING']);
});

const onHost = (rule: object) => ({
  name: 'job',
  constraints: [{ attribute: 'hostname', ...rule }],
});

test('a host keeps its name when its machine is renamed, and its jobs run', () => {
  const { cluster, agent, listAgents, readState, cutPower } = createLab();
  cutPower();
  const taskId = cluster.submit(onHost({ in: ['gpu'] }));
  expect(listAgents()[1]).toMatchObject({ hostname: 'gpu', state: 'unreachable' });
  agent.hostname = 'Other.lab.org';
  agent.silent = false;
  cluster.run(2_000);
  const names = { hostname: 'gpu', alias: 'Other.lab.org' };
  expect([listAgents()[1], readState().agents[1]]).toMatchObject([names, names]);
  expect(cluster.get(taskId).attempt).toMatchObject({ hostname: 'gpu', machineName: names.alias });
});

test("the machine's hostname still selects a host, and is what the ranks connect to", () => {
  const { cluster, agent } = createLab();
  const findHost = (rule: object) =>
    cluster.ask('task.plan', { command: 'true', ...onHost(rule) }).hostname;
  expect(findHost({ equals: agent.hostname })).toBe('gpu');
  expect(findHost({ like: 'gpu-0.*' })).toBe('gpu');
  expect(findHost({ in: ['gpu'], not: agent.hostname })).toBeUndefined();
  cluster.submit({ name: 'gang', gang: { ranks: 2 } });
  cluster.run(500);
  const { variables } = [...agent.attempts.values()][0]!.message.info.command!.environment!;
  expect(variables!.find(({ name }) => name === 'MESOZOO_HOSTS')!.value).toContain(agent.hostname);
});

test('a machine with the name of another host gets its jobs only once that has left', () => {
  const { cluster, master, listAgents, cutPower, setRegistry } = createLab();
  cutPower();
  const taskId = cluster.submit(onHost({ in: ['gpu'] }));
  const reinstalled = { ...gpu, id: 'gpu-2-111111', name: 'gpu-2' };
  setRegistry({ hosts: [head, gpu, reinstalled] });
  const agent = cluster.agent(`${reinstalled.id}-M01234567-S1`, master);
  agent.hostname = 'gpu';
  agent.register();
  cluster.run(2_000);
  expect(
    listAgents()
      .map(({ hostname }) => hostname)
      .sort(),
  ).toEqual(['gpu', 'gpu-2', 'head']);
  expect(cluster.get(taskId).state).toBe('TASK_QUEUED');
  setRegistry({ hosts: [head, reinstalled] });
  expect(cluster.get(taskId).attempt).toMatchObject({ hostname: 'gpu-2' });
});

test("a framework's offer constraint matches the hostname that its offers have", () => {
  const { cluster, agent } = createLab();
  const framework = new TestFramework(cluster.world, 'f1', { id: { value: 'fw' }, roles: ['db'] });
  cluster.run(1_000);
  const predicate = { text_equals: { value: agent.hostname } };
  const attribute_constraints = [{ selector: { pseudoattribute_type: 'HOSTNAME' }, predicate }];
  const offer_constraints = { role_constraints: { db: { groups: [{ attribute_constraints }] } } };
  const framework_info = { user: 'nobody', name: 'test', id: { value: 'fw' }, roles: ['db'] };
  framework.link.call({
    type: 'UPDATE_FRAMEWORK',
    update_framework: { framework_info, offer_constraints },
  } as never);
  cluster.run(100);
  for (const offer of framework.take()) framework.scheduler.decline([offer], { refuse_seconds: 0 });
  framework.scheduler.revive();
  cluster.run(2_000);
  expect(framework.offers.map(({ hostname }) => hostname)).toEqual([agent.hostname]);
});
