/** A submitted task and its launches are one record, and release 1.0's two until finalization. */
import { afterEach, describe, expect, test } from 'vitest';
import type { TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

const LAUNCHES = '/mesozoo/frameworks/tasks/tasks/';

let cluster: SmallCluster;
afterEach(() => expect(cluster.crashes).toEqual([]));

function start(clusterVersion?: string) {
  cluster = new SmallCluster(clusterVersion);
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 8 });
  cluster.run(4_000);
  const runTask = (request: object = {}) => {
    const before = agent.started.length;
    const taskId = cluster.submit({ name: 't', ...request });
    cluster.run(50);
    for (const attemptId of agent.started.slice(before)) agent.run(attemptId);
    cluster.run(50);
    return taskId;
  };
  return { master, agent, runTask };
}

const statePath = (id: string) => treePaths.taskState(id as TaskId);
const read = (path: string) =>
  JSON.parse(Buffer.from(cluster.coord.nodes.get(path)!.data).toString());
const write = (path: string, value: object) =>
  cluster.coord.write('set', { path, data: JSON.stringify(value) });
const listLaunchZnodes = () =>
  [...cluster.coord.nodes.keys()].filter((path) => path.startsWith(LAUNCHES));
const finalize = () => cluster.coord.write('set', { path: treePaths.root, data: '1.1' });

/** Collects the writes about tasks and launches from now on. */
function recordWrites(): string[] {
  const writes: string[] = [];
  const { refuse } = cluster.coord;
  cluster.coord.refuse = (name, request, member) => {
    for (const { op, path } of (request.operations ?? []) as { op: string; path: string }[])
      if (path.startsWith(LAUNCHES)) writes.push(`${op} launch`);
      else if (path.startsWith(treePaths.tasks))
        writes.push(`${op} ${path.endsWith('/state') ? 'state' : 'task'}`);
    return refuse(name, request, member);
  };
  return writes;
}

test('a task that ends at once takes three writes', () => {
  const { agent } = start();
  agent.onLaunch = ({ attemptId }) => agent.finish(attemptId);
  const writes = recordWrites();
  const taskId = cluster.submit({ name: 't' });
  cluster.run(100);
  expect(cluster.get(taskId).state).toBe('TASK_FINISHED');
  expect(writes).toEqual(['create task', 'create state', 'set state']);
});

test('waiting tasks and elements have no state znode, and look the same after a failover', () => {
  const { master } = start();
  const request = { resources: { cpus: 99 }, retry: { attempts: 3 } };
  const array = cluster.submit({ name: 'a', array: { indices: '1-2' }, held: true, ...request });
  cluster.run(1_000);
  cluster.ask('task.release', { taskId: array });
  const ids = [cluster.submit({ name: 't', ...request }), `${array}_2`];
  const views = ids.map((id) => cluster.get(id));
  expect(ids.filter((id) => cluster.coord.nodes.has(statePath(id)))).toEqual([]);
  cluster.failOver(master);
  expect(ids.map((id) => cluster.get(id))).toEqual(views);
  for (const taskId of ids) cluster.ask('task.hold', { taskId });
  for (const id of ids)
    expect(read(statePath(id)).chart).toMatchObject({ attemptsLeft: 3, held: true });
});

test('a task that is changed and killed in one turn leaves no request behind', () => {
  const { runTask } = start();
  runTask();
  const taskId = cluster.submit({ name: 'large', resources: { cpus: 8 } });
  cluster.publish('task.change', { taskId, changes: { priority: -1 } });
  cluster.publish('task.kill', { taskId });
  cluster.run(100);
  expect(cluster.get(runTask()).state).toBe('TASK_RUNNING');
});

describe.each(['1.0', '1.1'])('at the cluster version %s', (version) => {
  test.each([
    { env: { A: 'b' }, sealedEnv: { C: 'd' }, timeoutSeconds: 60, resources: { ports: 2 } },
    { array: { values: ['x', 'y'] }, command: 'echo {}', output: { stdout: 'out-%a' } },
    { gang: { ranks: 2, perAgent: 2 }, queue: 'other', priority: 5 },
  ])('a new leader sends a lost launch unchanged: %j', (request) => {
    const { master, agent } = start(version);
    cluster.submit({ name: 't', ...request });
    cluster.run(50);
    const listInfos = () =>
      agent.attempts.values().map(({ message }) => [message.info, message.origin]);
    const sent = [...listInfos()];
    agent.attempts.clear();
    agent.started.length = 0;
    cluster.failOver(master);
    expect(sent).not.toEqual([]);
    expect([...listInfos()]).toEqual(expect.arrayContaining(sent));
    expect(listLaunchZnodes()).toHaveLength(version === '1.0' ? sent.length : 0);
  });

  test('a running element keeps its role across a failover, although its array has moved', () => {
    const { master, runTask } = start(version);
    const taskId = runTask({ array: { indices: '1-2', atOnce: 1 }, queue: 'first' });
    cluster.ask('task.change', { taskId, changes: { queue: 'second' } });
    cluster.failOver(master);
    expect(cluster.ask('cluster.frameworks', { frameworkId: 'tasks' }).details).toMatchObject({
      tasks: [{ role: 'first', state: 'TASK_RUNNING' }],
    });
  });

  test('an attempt outlives an invalid task record, and reports its end after the repair', () => {
    const { master, agent, runTask } = start(version);
    const taskId = runTask({ resources: { cpus: 8 } });
    const [attemptId, valid] = [cluster.attempt(taskId), read(statePath(taskId))];
    write(statePath(taskId), {});
    const next = cluster.failOver(master);
    const waiting = cluster.submit({ name: 'waiting' });
    cluster.run(10_000);
    expect([agent.abandoned, cluster.get(waiting).state]).toEqual([[], 'TASK_QUEUED']);
    agent.finish(attemptId);
    cluster.run(1_000);
    expect(cluster.get(waiting).state).toBe('TASK_STAGING');
    write(statePath(taskId), valid);
    cluster.failOver(next);
    expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_FINISHED', attempts: 1 });
  });

  test('an attempt is abandoned when a new task replaces its invalid record', () => {
    const { master, agent, runTask } = start(version);
    const taskId = runTask({ idempotencyKey: 'k' });
    const attemptId = cluster.attempt(taskId);
    write(statePath(taskId), {});
    cluster.failOver(master);
    expect(agent.abandoned).toEqual([]);
    runTask({ idempotencyKey: 'k' });
    cluster.run(10_000);
    expect(agent.abandoned).toEqual([attemptId]);
  });

  test('a new leader tells the agent that a kill is for a requeue', () => {
    const { master, agent, runTask } = start(version);
    const taskId = runTask();
    agent.silent = true;
    cluster.ask('task.requeue', { taskId });
    agent.silent = false;
    cluster.failOver(master);
    expect(agent.killCauses).toEqual(['requeue']);
  });

  test('an eviction that a failover interrupts does not count as an attempt', () => {
    const { master, agent, runTask } = start(version);
    const taskId = runTask();
    agent.slowToKill = true;
    cluster.ask('cluster.drain', { agentId: 'a1', withinSeconds: 0 });
    cluster.failOver(master);
    agent.status(cluster.attempt(taskId), 'TASK_KILLED');
    cluster.run(100);
    expect(cluster.get(taskId)).toMatchObject({
      state: 'TASK_QUEUED',
      reason: 'REASON_AGENT_DRAINING',
    });
  });
});

describe("release 1.0's records", () => {
  test('are written until finalization, each launch after its task', () => {
    const { agent, runTask } = start('1.0');
    const writes = recordWrites();
    const taskId = runTask();
    const waiting = cluster.submit({ name: 'large', resources: { cpus: 99 } });
    const chart = { value: 'queued', attemptsLeft: 1, killRequested: false, held: false };
    expect(read(statePath(waiting)).chart).toEqual(chart);
    expect(read(statePath(taskId))).not.toHaveProperty('launches');
    expect(read(listLaunchZnodes()[0]!)).toMatchObject({
      updateNumber: 2,
      statuses: 2,
      pending: [],
    });
    agent.finish(cluster.attempt(taskId));
    cluster.run(50);
    expect(writes.join()).toBe(
      'create task,create state,create launch,set state,set launch,create task,create state,set state,delete launch',
    );
  });

  test.each(['the same', 'the next'])('are folded into their tasks by %s leader', (which) => {
    const { master, agent, runTask } = start('1.0');
    const ids = [runTask(), runTask({ gang: { ranks: 2, perAgent: 2 } })];
    if (which === 'the next') master.kill();
    finalize();
    const leader = which === 'the next' ? cluster.failOver(master) : master;
    cluster.run(100);
    expect(listLaunchZnodes()).toEqual([]);
    expect(ids.map((id) => read(statePath(id)).launches.length)).toEqual([1, 2]);
    cluster.failOver(leader);
    for (const attemptId of agent.started) agent.finish(attemptId);
    cluster.run(100);
    for (const id of ids)
      expect(cluster.get(id)).toMatchObject({ state: 'TASK_FINISHED', attempts: 1 });
  });

  test('are ignored and deleted if a fold has written only the task', () => {
    const { master, agent, runTask } = start('1.0');
    const [killed, ended] = [runTask({ resources: { ports: 1 } }), runTask()];
    const stale = listLaunchZnodes().map((path) => ({ path, data: JSON.stringify(read(path)) }));
    finalize();
    agent.slowToKill = true;
    cluster.ask('task.kill', { taskId: killed, graceSeconds: 7 });
    agent.finish(cluster.attempt(ended));
    cluster.run(100);
    for (const znode of stale) cluster.coord.write('create', znode);
    agent.graces.length = 0;
    cluster.failOver(master);
    expect([listLaunchZnodes(), agent.graces[0]]).toEqual([[], 7_000]);
    expect(cluster.ask('cluster.overview', {}).warnings).toEqual([]);
    expect(cluster.ask('cluster.state', {}).agents).toMatchObject([{ attempts: 1 }]);
  });

  const withStatus = (path: string, value: string, state: string) => {
    const node = read(path);
    const status = { task_id: node.info.task_id, state, timestamp: 1, uuid: 'u', exit_code: 0 };
    write(path, { ...node, chart: { ...node.chart, value }, updateNumber: 2, pending: [status] });
  };
  const withPhase = (id: string, state: string, value: string, killRequested = false) => {
    const node = read(statePath(id));
    write(statePath(id), { ...node, state, chart: { ...node.chart, value, killRequested } });
  };
  test.each<[string, (taskId: string, path: string) => void, object]>([
    [
      'has ended',
      (_, path) => withStatus(path, 'finished', 'TASK_FINISHED'),
      { state: 'TASK_FINISHED' },
    ],
    [
      'has missed a kill',
      (id) => withPhase(id, 'TASK_KILLING', 'killing', true),
      { state: 'TASK_KILLED' },
    ],
    [
      'is reachable',
      (id) => withPhase(id, 'TASK_UNREACHABLE', 'unreachable'),
      { state: 'TASK_RUNNING' },
    ],
    ['is missing', (_, path) => cluster.coord.write('delete', { path }), { attempts: 2 }],
  ])('are reconciled if only the launch %s', (_, change, expected) => {
    const { master, runTask } = start('1.0');
    const taskId = runTask();
    master.kill();
    change(taskId, `${LAUNCHES}${cluster.attempt(taskId)}`);
    cluster.failOver(master);
    expect(cluster.get(taskId)).toMatchObject({ attempts: 1, ...expected });
    expect(listLaunchZnodes().flatMap((path) => read(path).pending)).toEqual([]);
  });
});
