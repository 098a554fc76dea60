/** The cluster overview and role changes, on a master with a virtual clock. */
import { describe, expect, test } from 'vitest';
import type { Overview, OverviewReplies } from '#protocol/cluster/overview-api.ts';
import type { RoleReplies } from '#protocol/cluster/role-api.ts';
import { limits } from '#protocol/core/limits.ts';
import { SmallCluster } from '../../testing/small-cluster.ts';
import { withFramework } from '../../testing/with-framework.ts';

/** Agents with four cpus that run every task they receive. */
function withAgents(count: number) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agents = Array.from({ length: count }, (_, index) => {
    const agent = cluster.agent(`a-${index + 1}`, master);
    agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
    return agent;
  });
  cluster.run(1_000);
  const ask = <Reply>(name: string, request: object = {}) => cluster.ask(name, request) as Reply;
  return {
    cluster,
    agents,
    ask,
    overview: () => ask<Overview>('cluster.overview'),
    found: (request: object) =>
      ask<OverviewReplies['search']>('cluster.search', request).agents.map(
        (framework) => framework.agentId,
      ),
  };
}

describe('the overview', () => {
  test('reports allocated resources, and ended tasks per minute', () => {
    const { cluster, agents, overview } = withAgents(1);
    const submit = (name: string) => cluster.submit({ name, resources: { cpus: 1, mem: 1024 } });
    const [good, bad] = [submit('good'), submit('bad'), submit('long')];
    cluster.run(61_000);
    agents[0]!.finish(cluster.attempt(good));
    agents[0]!.status(cluster.attempt(bad), 'TASK_FAILED', { exitCode: 1 });
    cluster.run(125_000);
    const { resources, columns, minutes } = overview();
    expect(resources).toMatchObject({ total: { cpus: 4 }, allocated: { cpus: 1, mem: 1024 } });
    expect(columns.cpus).toEqual([{ agentId: 'a-1', state: 'active', allocated: 0.25, used: 0 }]);
    expect(minutes.filter(({ failed }) => failed > 0)).toMatchObject([
      { finished: 1, failed: 1, taskSuccessRate: 0.5 },
    ]);
    expect(minutes.at(-2)!.resourceAllocationRatio.cpus).toBe(0.25);
    expect(minutes[0]!.resourceAllocationRatio.cpus).toBeNull();
  });

  test('lists an unreachable agent, then its removal, until it returns', () => {
    const { cluster, agents, overview } = withAgents(2);
    agents[1]!.silent = true;
    cluster.run(15_000);
    const [line] = overview().unavailableAgents;
    expect(line).toMatchObject({ agentId: 'a-2', state: 'unreachable' });
    expect(overview().resources.total.cpus).toBe(4);
    cluster.run(line!.unreachable!.untilMs! - line!.unreachable!.sinceMs!);
    expect(overview()).toMatchObject({
      unavailableAgents: [],
      removedAgents: [{ agentId: 'a-2' }],
    });
    agents[1]!.silent = false;
    cluster.run(5_000);
    expect(overview()).toMatchObject({ agents: { active: 2 }, removedAgents: [] });
  });

  test('lists requests that can never fit, but not those that only wait for free resources', () => {
    const { cluster, overview } = withAgents(1);
    const taskId = cluster.submit({ name: 'large', resources: { cpus: 5, mem: 1 } });
    for (const name of ['a', 'b']) cluster.submit({ name, resources: { cpus: 4, mem: 1 } });
    cluster.run(30_000);
    expect(overview().unschedulable).toMatchObject([
      { taskId, name: 'large', number: 1, count: 1, resources: { cpus: 5 } },
    ]);
  });

  test('samples many agents, the most allocated first', () => {
    const { cluster, overview } = withAgents(2 * limits.overviewColumns);
    for (let n = 0; n < 20; n++) cluster.submit({ name: `t${n}`, resources: { cpus: 4, mem: 1 } });
    cluster.run(1_000);
    const held = overview().columns.cpus!.map((column) => column!.allocated);
    expect(held).toEqual([...Array(10).fill(1), ...Array(limits.overviewColumns - 10).fill(0)]);
  });
});

test('agents can be searched by terms and state, and paged', () => {
  const { cluster, found, ask } = withAgents(11);
  ask('cluster.drain', { agentId: 'a-7' });
  const taskId = cluster.submit({ name: 't', resources: { cpus: 1, mem: 1 } });
  cluster.run(1_000);
  expect(found({ limit: 2 })).toEqual(['a-7', 'a-1']);
  expect(found({ sort: 'name', offset: 8 })).toEqual(['a-9', 'a-10', 'a-11']);
  expect(found({ sort: 'cpus', limit: 1 })).toEqual([cluster.get(taskId).attempt!.agentId]);
  expect(found({ search: 'A-1 .host' })).toEqual(['a-1', 'a-10', 'a-11']);
  expect(found({ agentId: 'nobody' })).toEqual([]);
  expect(ask('cluster.search', { states: ['drained'] })).toMatchObject({
    found: 1,
    counts: { active: 10, drained: 1 },
  });
});

test('a framework is shown with its outstanding offers', () => {
  const { cluster } = withFramework();
  expect(cluster.ask('cluster.frameworks', { limit: 1 })).toMatchObject({
    more: true,
    frameworks: [{ frameworkId: 'fw', roles: ['db'], offers: 1, owner: 'local' }],
  });
  expect(cluster.ask('cluster.frameworks', { frameworkId: 'fw' })).toMatchObject({
    details: { tasks: [], offers: [{ agentId: 'a1', role: 'db', resources: { cpus: 4 } }] },
  });
  expect(cluster.refusal('cluster.frameworks', { frameworkId: 'no' }).code).toBe('NO_FRAMEWORK');
});

describe('role changes', () => {
  /** Two roles that each request more than all twenty cpus. */
  function contended() {
    const world = withAgents(5);
    world.ask('policy.set', { policy: 'drf' });
    for (const queue of ['a', 'b/c'])
      world.cluster.submit({
        name: 'many',
        queue,
        resources: { cpus: 1, mem: 1 },
        array: { indices: '1-1000' },
      });
    world.cluster.run(1_000);
    return world;
  }

  test.each([
    [{ role: 'a', weight: 3 }, 15],
    [{ role: 'a', maximum: 'cpus=4' }, 4],
    [{ role: 'a', guarantee: 'cpus=18' }, 18],
    [{ role: 'a', tasksMax: 2 }, 2],
  ])('%j changes the allocation', (change, cpus) => {
    const { cluster, agents, ask } = contended();
    ask('role.apply', { roles: [change] });
    for (const agent of agents) for (const id of [...agent.attempts.keys()]) agent.finish(id);
    cluster.run(2_000);
    const [a] = ask<RoleReplies['list']>('role.list').roles;
    expect(a!.allocated.cpus).toBe(cpus);
  });

  test('a policy that does not rank roles warns about ignored settings', () => {
    const changes = { roles: [{ role: 'a', weight: 3 }], policy: { policy: 'fcfs' } };
    const { notes } = contended().ask<RoleReplies['apply']>('role.apply', changes);
    expect(notes).toEqual([expect.stringContaining('ignores "weight"')]);
  });

  test('a partly invalid change applies nothing', () => {
    const { cluster, ask } = contended();
    const before = [ask('role.list'), ask('policy.get')];
    const roles = [
      { role: 'a', guarantee: 'cpus=15' },
      { role: 'b', guarantee: 'cpus=15' },
    ];
    const refusal = cluster.refusal('role.apply', { roles, policy: { policy: 'lrf' } });
    expect(refusal.code).toBe('BAD_REQUEST');
    expect([ask('role.list'), ask('policy.get')]).toEqual(before);
  });

  test('waiting tasks are counted by role, including array elements that are not yet tasks', () => {
    const { waitingByRole } = contended().cluster.ask('task.search', {
      limit: 0,
      byRole: true,
    });
    const waiting = Object.fromEntries((waitingByRole as object[]).map(Object.values));
    expect(waiting.b).toBe(waiting['b/c']);
    expect(waiting.a + waiting.b).toBe(2000 - 20);
  });
});
