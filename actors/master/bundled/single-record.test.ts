/** A submitted task and its launches are one record. */
import { afterEach, describe, expect, test } from 'vitest';
import type { TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

const LAUNCHES = '/mesozoo/frameworks/tasks/tasks/';

let cluster: SmallCluster;
afterEach(() => expect(cluster.crashes).toEqual([]));

function start() {
  cluster = new SmallCluster();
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

describe('after a failover', () => {
  test.each([
    { env: { A: 'b' }, sealedEnv: { C: 'd' }, timeoutSeconds: 60, resources: { ports: 2 } },
    { array: { values: ['x', 'y'] }, command: 'echo {}', output: { stdout: 'out-%a' } },
    { gang: { ranks: 2, perAgent: 2 }, queue: 'other', priority: 5 },
  ])('a new leader sends a lost launch unchanged: %j', (request) => {
    const { master, agent } = start();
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
    expect(listLaunchZnodes()).toEqual([]);
  });

  test('a running element keeps its role across a failover, although its array has moved', () => {
    const { master, runTask } = start();
    const taskId = runTask({ array: { indices: '1-2', atOnce: 1 }, queue: 'first' });
    cluster.ask('task.change', { taskId, changes: { queue: 'second' } });
    cluster.failOver(master);
    expect(cluster.ask('cluster.frameworks', { frameworkId: 'tasks' }).details).toMatchObject({
      tasks: [{ role: 'first', state: 'TASK_RUNNING' }],
    });
  });

  test('an attempt outlives an invalid task record, and reports its end after the repair', () => {
    const { master, agent, runTask } = start();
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
    const { master, agent, runTask } = start();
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
    const { master, agent, runTask } = start();
    const taskId = runTask();
    agent.silent = true;
    cluster.ask('task.requeue', { taskId });
    agent.silent = false;
    cluster.failOver(master);
    expect(agent.killCauses).toEqual(['requeue']);
  });

  test('an eviction that a failover interrupts does not count as an attempt', () => {
    const { master, agent, runTask } = start();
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
