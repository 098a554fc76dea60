/** Draining agents and marking them as gone, on a master with tasks and across failovers. */
import { describe, expect, test } from 'vitest';
import type { AgentRow } from '#protocol/cluster/overview-api.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

/** One agent that runs a task, and a second one that is started on demand. */
function withTask(request: object = {}) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  cluster.run(100);
  const task = cluster.submit({ name: 'long', ...request });
  cluster.run(100);
  agent.run(cluster.attempt(task));
  cluster.run(100);
  return { cluster, master, agent, task };
}

function entry(cluster: SmallCluster, agentId: string) {
  const { agents } = cluster.ask('cluster.agents', {}) as { agents: { agentId: string }[] };
  return agents.find((each) => each.agentId === agentId);
}

test('only a new leader reports that its agent list may be incomplete', () => {
  const { cluster } = withTask();
  expect(cluster.ask('cluster.agents', {}).mayBeIncomplete).toBe(true);
  cluster.run(10_000);
  expect(cluster.ask('cluster.agents', {})).not.toHaveProperty('mayBeIncomplete');
});

describe('a drained agent', () => {
  test('gets no new tasks and lets running ones finish; after undrain it gets tasks again', () => {
    const { cluster, master, agent, task } = withTask();
    expect(cluster.ask('cluster.drain', { agentId: 'a1' })).toMatchObject({
      agentId: 'a1',
      hostname: 'a1.host',
      state: 'draining',
      attempts: 1,
      drain: { sinceMs: expect.any(Number) },
    });
    const waits = cluster.submit({ name: 'waits' });
    cluster.run(60_000);
    agent.restart();
    cluster.run(5_000);
    expect(cluster.get(task).state).toBe('TASK_RUNNING');
    expect(cluster.get(waits).state).toBe('TASK_QUEUED');
    expect(cluster.ask('task.explain', { taskId: waits })).toMatchObject({
      summary: 'all agents are drained or away',
    });
    agent.finish(cluster.attempt(task));
    cluster.run(100);
    expect(entry(cluster, 'a1')).toMatchObject({ state: 'drained', attempts: 0 });
    expect(cluster.get(waits).state).toBe('TASK_QUEUED');

    expect(cluster.ask('cluster.undrain', { agentId: 'a1' })).toMatchObject({ state: 'active' });
    cluster.run(100);
    expect(cluster.get(waits).state).toBe('TASK_STAGING');
    expect(cluster.ask('cluster.undrain', { agentId: 'a1' })).toMatchObject({ state: 'active' });
    expect(cluster.coord.nodes.has('/mesozoo/maintenance/a1')).toBe(false);
    master.actor.invariants();
    expect(cluster.crashes).toEqual([]);
  });

  test('is vacated at the deadline: the task keeps its queue position and its attempt, and runs elsewhere', () => {
    const { cluster, master, agent, task } = withTask({ resources: { cpus: 4 } });
    const later = cluster.submit({ name: 'later', resources: { cpus: 4 } });
    cluster.ask('cluster.drain', { agentId: 'a1', withinSeconds: 30 });
    cluster.run(29_000);
    expect(agent.killed).toEqual([]);
    cluster.run(2_000);
    expect(agent.killed).toEqual([cluster.attempt(task)]);
    expect(cluster.get(task)).toMatchObject({
      state: 'TASK_QUEUED',
      reason: 'REASON_AGENT_DRAINING',
    });
    const other = cluster.agent('a2', master);
    cluster.run(1_000);
    expect(other.started).toEqual([cluster.attempt(task, 2)]);
    expect(cluster.get(later).state).toBe('TASK_QUEUED');
    // The task allows one attempt, and the drain has not used it up.
    other.run(cluster.attempt(task, 2));
    other.status(cluster.attempt(task, 2), 'TASK_FAILED', { exitCode: 1 });
    cluster.run(100);
    expect(cluster.get(task)).toMatchObject({ state: 'TASK_FAILED', attempts: 2 });
    expect(cluster.get(later).state).toBe('TASK_STAGING');
    master.actor.invariants();
    expect(cluster.crashes).toEqual([]);
  });

  test('is vacated immediately with a deadline of zero, including tasks that have not started', () => {
    const { cluster, agent, task } = withTask();
    agent.silent = true;
    const staging = cluster.submit({ name: 'staging' });
    cluster.run(100);
    cluster.ask('cluster.drain', { agentId: 'a1', withinSeconds: 0 });
    agent.silent = false;
    cluster.run(5_000);
    for (const id of [task, staging]) expect(cluster.get(id).state).toBe('TASK_QUEUED');
    expect(entry(cluster, 'a1')).toMatchObject({ state: 'drained' });
  });

  test('does not rerun a task that its owner has killed in the meantime', () => {
    const { cluster, agent, task } = withTask({ retry: { attempts: 3 } });
    agent.slowToKill = true;
    cluster.ask('cluster.drain', { agentId: 'a1', withinSeconds: 0 });
    cluster.run(100);
    cluster.ask('task.kill', { taskId: task });
    agent.slowToKill = false;
    cluster.run(5_000);
    const { state, reason } = cluster.get(task);
    expect([state, reason]).toEqual(['TASK_KILLED', undefined]);
  });

  test('gets no new tasks if it had not yet registered with the new leader', () => {
    const { cluster, master, agent } = withTask();
    agent.silent = true;
    cluster.failOver(master);
    cluster.ask('cluster.drain', { agentId: 'a1' });
    agent.silent = false;
    const waits = cluster.submit({ name: 'waits' });
    cluster.run(5_000);
    expect(cluster.get(waits).state).toBe('TASK_QUEUED');
    expect(entry(cluster, 'a1')).toMatchObject({ state: 'draining' });
  });

  test('stays drained after a failover, with the same deadline', () => {
    const { cluster, master, agent, task } = withTask();
    cluster.ask('cluster.drain', { agentId: 'a1', withinSeconds: 60 });
    const before = entry(cluster, 'a1');
    const next = cluster.failOver(master);
    expect(entry(cluster, 'a1')).toEqual(before);
    const waits = cluster.submit({ name: 'waits' });
    cluster.run(40_000);
    expect(cluster.get(task).state).toBe('TASK_RUNNING');
    agent.slowToKill = true;
    cluster.run(20_000);
    expect(cluster.get(waits).state).toBe('TASK_QUEUED');
    // The kill is in progress, and the next leader still knows its reason.
    cluster.failOver(next);
    agent.slowToKill = false;
    cluster.run(5_000);
    expect(cluster.get(task)).toMatchObject({
      state: 'TASK_QUEUED',
      reason: 'REASON_AGENT_DRAINING',
    });
    expect(cluster.crashes).toEqual([]);
  });
});

test('an agent is active since its undrain', () => {
  const { cluster } = withTask();
  cluster.ask('cluster.drain', { agentId: 'a1' });
  cluster.run(60_000);
  const beforeMs = cluster.world.clock.wallMs();
  cluster.ask('cluster.undrain', { agentId: 'a1' });
  const [row] = cluster.ask('cluster.search', { agentId: 'a1' }).agents as AgentRow[];
  expect(row!.activeSinceMs).toBeGreaterThanOrEqual(beforeMs);
});

test('a bulk requeue counts only the tasks that it requeues', () => {
  const resources = { cpus: 0.1, mem: 10 };
  const { cluster, agent, task } = withTask({ requeue: false, resources });
  const array = cluster.submit({ name: 'array', resources, array: { indices: '1-3', atOnce: 2 } });
  cluster.run(100);
  for (const index of [1, 2]) agent.run(cluster.attempt(`${array}_${index}`));
  cluster.run(100);
  agent.silent = true;
  while (cluster.get(task).state !== 'TASK_UNREACHABLE') cluster.run(1_000);
  const requeue = (dryRun: boolean) =>
    cluster.ask('task.bulk', { do: 'requeue', search: 'state:unreachable agent:a1', dryRun });
  const expected = {
    count: 2,
    skipped: { count: 1, reason: expect.stringContaining('--no-requeue') },
  };
  expect([requeue(true), requeue(false)]).toMatchObject([expected, expected]);
  cluster.run(1_000);
  expect(cluster.get(array).array).toMatchObject({ running: 0, waiting: 3 });
  expect(cluster.get(task).state).toBe('TASK_UNREACHABLE');
  expect(cluster.refusal('task.bulk', { do: 'requeue' }).message).toContain('takes a search');
});

test('an agent marked as gone loses its attempts immediately, and cannot register again', () => {
  const { cluster, master, agent, task } = withTask({ retry: { attempts: 2, delaySeconds: 0 } });
  agent.silent = true;
  const orphan = cluster.attempt(task);
  const gone = (dryRun: boolean) => cluster.ask('cluster.gone', { agentId: 'a1', dryRun });
  expect([gone(true), gone(false)]).toMatchObject([
    { state: 'active', attempts: 1 },
    { state: 'gone', lostAttempts: 1 },
  ]);
  const other = cluster.agent('a2', master);
  cluster.run(1_000);
  expect(cluster.listStates(task)).not.toContain('TASK_UNREACHABLE');
  expect(cluster.get(task).history).toContainEqual(
    expect.objectContaining({ state: 'TASK_QUEUED', reason: 'REASON_AGENT_REMOVED' }),
  );
  expect(other.started).toEqual([cluster.attempt(task, 2)]);

  agent.silent = false;
  agent.restart();
  cluster.run(15_000);
  expect(agent.abandoned).toContain(orphan);
  expect(agent.attempts.size).toBe(0);
  expect(cluster.ask('cluster.gone', { agentId: 'a1' })).toMatchObject({ state: 'gone' });
  for (const name of ['cluster.drain', 'cluster.undrain'])
    expect(cluster.refusal(name, { agentId: 'a1' })).toMatchObject({ code: 'AGENT_GONE' });

  cluster.failOver(master);
  cluster.run(15_000);
  expect(entry(cluster, 'a1')).toMatchObject({ state: 'gone', hostname: 'a1.host' });
  expect(cluster.ask('cluster.state', {}).agents).toMatchObject([{ agentId: 'a2' }]);
  expect(cluster.crashes).toEqual([]);
});

test.each([
  ['cluster.drain', { agentId: 'a9' }, 'NO_AGENT', /"a9"/],
  ['cluster.undrain', { agentId: 'a9' }, 'NO_AGENT', /"a9"/],
  ['cluster.gone', { agentId: 'a9' }, 'NO_AGENT', /"a9"/],
  ['cluster.gone', {}, 'BAD_REQUEST', /"agentId" is missing/],
  ['cluster.gone', { agentId: 'a/1' }, 'BAD_REQUEST', /"agentId".*given: "a\/1"/],
  ['cluster.drain', { agentId: 'a1', withinSeconds: -1 }, 'BAD_REQUEST', /"withinSeconds".*-1/],
  [
    'cluster.drain',
    { agentId: 'a1', withinSeconds: 1e9 },
    'BAD_REQUEST',
    /"withinSeconds".*1000000000/,
  ],
  ['cluster.drain', { agentId: 'a1', within: 1 }, 'UNKNOWN_FIELD', /"within"/],
])('%s %j is rejected and changes nothing', (name, request, code, message) => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  cluster.agent('a1', master);
  cluster.run(100);
  const before = cluster.ask('cluster.agents', {});
  const error = cluster.refusal(name, request);
  expect(error).toMatchObject({ code, definite: true });
  expect(error.message).toMatch(message);
  expect(cluster.ask('cluster.agents', {})).toEqual(before);
  expect(cluster.coord.nodes.has('/mesozoo/maintenance')).toBe(false);
});

test('agents are listed in pages', () => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  for (const id of ['b', 'c', 'a']) cluster.agent(id, master);
  cluster.run(100);
  const page = (request: object) => {
    const { agents, more } = cluster.ask('cluster.agents', request);
    return [(agents as { agentId: string }[]).map(({ agentId }) => agentId), more];
  };
  expect(page({ limit: 2 })).toEqual([['a', 'b'], true]);
  expect(page({ limit: 2, after: 'b' })).toEqual([['c'], false]);
});
