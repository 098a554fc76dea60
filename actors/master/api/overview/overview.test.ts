/** The cluster at a glance, and previews of changes, on a master under the virtual clock. */
import { describe, expect, test } from 'vitest';
import type { Overview, OverviewReplies } from '../../../../protocol/cluster/overview-api.ts';
import type { RoleReplies } from '../../../../protocol/cluster/role-api.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { SmallCluster } from '../../testing/small-cluster.ts';
import { withFramework } from '../../testing/with-framework.ts';

/** Agents of four cpus, that run what they are given. */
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
      ask<OverviewReplies['search']>('cluster.search', request).agents.map((one) => one.agentId),
  };
}

describe('the overview', () => {
  test('tells what is held, and each minute what has ended', () => {
    const { cluster, agents, overview } = withAgents(1);
    const submit = (name: string) => cluster.submit({ name, resources: { cpus: 1, mem: 1024 } });
    const [good, bad] = [submit('good'), submit('bad'), submit('long')];
    cluster.run(61_000);
    agents[0]!.finish(cluster.attempt(good));
    agents[0]!.status(cluster.attempt(bad), 'TASK_FAILED', { exitCode: 1 });
    cluster.run(125_000);
    const { fill, columns, minutes } = overview();
    expect(fill).toMatchObject({ total: { cpus: 4 }, held: { cpus: 1, mem: 1024 } });
    expect(columns.cpus).toEqual([{ agentId: 'a-1', state: 'active', held: 0.25, used: 0 }]);
    expect(minutes.filter(({ failed }) => failed > 0)).toMatchObject([
      { finished: 1, failed: 1, taskSuccessRate: 0.5 },
    ]);
    expect(minutes.at(-2)!.resourceAllocationRatio.cpus).toBe(0.25);
    expect(minutes[0]!.resourceAllocationRatio.cpus).toBeNull();
  });

  test('names an agent that is silent, then that it was given up, until it is back', () => {
    const { cluster, agents, overview } = withAgents(2);
    agents[1]!.silent = true;
    cluster.run(15_000);
    const [line] = overview().unusual;
    expect(line).toMatchObject({ agentId: 'a-2', state: 'unreachable' });
    expect(overview().fill.total.cpus).toBe(4);
    cluster.run(line!.silence!.untilMs! - line!.silence!.sinceMs!);
    expect(overview()).toMatchObject({ unusual: [], vanished: [{ agentId: 'a-2' }] });
    agents[1]!.silent = false;
    cluster.run(5_000);
    expect(overview()).toMatchObject({ agents: { active: 2 }, vanished: [] });
  });

  test('names what no agent could ever take, and not what only lacks room', () => {
    const { cluster, overview } = withAgents(1);
    const taskId = cluster.submit({ name: 'large', resources: { cpus: 5, mem: 1 } });
    for (const name of ['a', 'b']) cluster.submit({ name, resources: { cpus: 4, mem: 1 } });
    cluster.run(30_000);
    expect(overview().stuck).toMatchObject([{ taskId, count: 1, resources: { cpus: 5 } }]);
  });

  test('of many agents draws a curve, the fullest first', () => {
    const { cluster, overview } = withAgents(2 * limits.overviewColumns);
    for (let n = 0; n < 20; n++) cluster.submit({ name: `t${n}`, resources: { cpus: 4, mem: 1 } });
    cluster.run(1_000);
    const held = overview().columns.cpus!.map((column) => column!.held);
    expect(held).toEqual([...Array(10).fill(1), ...Array(limits.overviewColumns - 10).fill(0)]);
  });
});

test('agents are found by words and state, in any part of the list', () => {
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

test('a framework is shown with the offers that it has not answered', () => {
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

describe('changes of roles', () => {
  /** Two roles that each want all twenty cpus, and more. */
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
    const settled = (changes: object) => {
      const { roles } = world.ask<RoleReplies['preview']>('role.preview', changes);
      return Object.fromEntries(
        roles.map(({ role, after }) => [
          role,
          after.settled && Math.round(after.settled.cpus ?? 0),
        ]),
      );
    };
    return { ...world, settled };
  }

  test.each([
    [{ role: 'a', weight: 3 }, 15],
    [{ role: 'a', maximum: 'cpus=4' }, 4],
    [{ role: 'a', guarantee: 'cpus=18' }, 18],
    [{ role: 'a', tasksMax: 2 }, 2],
  ])('a preview of %j foresees what the allocator comes to', (change, cpus) => {
    const { cluster, agents, ask, settled } = contended();
    const before = ask('role.list');
    expect(settled({ roles: [change] })).toEqual({ a: cpus, b: 20 - cpus, 'b/c': 20 - cpus });
    expect(ask('role.list')).toEqual(before);

    ask('role.apply', { roles: [change] });
    for (const agent of agents) for (const id of [...agent.attempts.keys()]) agent.finish(id);
    cluster.run(2_000);
    const [a] = ask<RoleReplies['list']>('role.list').roles;
    expect(a!.held.cpus).toBe(cpus);
  });

  test('a policy that does not rank roles has no estimate, and says what it ignores', () => {
    const changes = { roles: [{ role: 'a', weight: 3 }], policy: { policy: 'fcfs' } };
    const { roles, notes } = contended().ask<RoleReplies['preview']>('role.preview', changes);
    expect(roles[0]!.after.settled).toBeUndefined();
    expect(notes).toEqual([expect.stringContaining('does not look at "weight"')]);
  });

  test('what is refused in part changes nothing, and its preview says so', () => {
    const { cluster, ask } = contended();
    const before = [ask('role.list'), ask('policy.get')];
    const roles = [
      { role: 'a', guarantee: 'cpus=15' },
      { role: 'b', guarantee: 'cpus=15' },
    ];
    const refusal = cluster.refusal('role.apply', { roles, policy: { policy: 'lrf' } });
    expect(refusal.code).toBe('BAD_REQUEST');
    expect(cluster.refusal('role.preview', { roles })).toEqual(refusal);
    expect([ask('role.list'), ask('policy.get')]).toEqual(before);
  });

  test('who waits is counted by role, with the elements whose turn has not come', () => {
    const { waitingByRole } = contended().cluster.ask('task.search', { limit: 0, byRole: true });
    const waiting = Object.fromEntries((waitingByRole as object[]).map(Object.values));
    expect(waiting.b).toBe(waiting['b/c']);
    expect(waiting.a + waiting.b).toBe(2000 - 20);
  });
});
