/**
 * `unique` and `atMost` while agents are drained, become unreachable, and reregister with a new
 * leader.
 */
import { describe, expect, test } from 'vitest';
import { SmallCluster } from '../../testing/small-cluster.ts';

const rack = (name: string) => ({ rack: name });
const web = { name: 'web', constraints: [{ attribute: 'rack', unique: true as const }] };

/** The first instance runs on a1, in rack r1. */
function running() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, {}, rack('r1'));
  cluster.run(100);
  const first = cluster.submit({ ...web, requeue: true });
  cluster.run(100);
  agent.run(cluster.attempt(first));
  cluster.run(100);
  return { cluster, master, agent, first };
}

describe('a second instance does not come into the same rack', () => {
  test('while the agent of the first is drained', () => {
    const { cluster, master } = running();
    cluster.ask('cluster.drain', { agentId: 'a1' });
    cluster.agent('a2', master, {}, rack('r1'));
    const second = cluster.submit(web);
    cluster.run(1_000);
    expect(cluster.get(second).state).toBe('TASK_QUEUED');
    expect(cluster.ask('task.explain', { taskId: second })).toMatchObject({
      waitingFor: 'constraints',
      agents: [{ agentId: 'a2', lacks: ['spread constraint: 1 of its name may run on one rack'] }],
    });
    cluster.agent('a3', master, {}, rack('r2'));
    cluster.run(1_000);
    expect(cluster.get(second).attempt).toMatchObject({ agentId: 'a3' });
    expect(cluster.crashes).toEqual([]);
  });

  test('under the next leader, before the agent of the first has come back and afterwards', () => {
    const { cluster, master, agent, first } = running();
    cluster.agent('a2', master, {}, rack('r1'));
    cluster.agent('a3', master, {}, rack('r2'));
    cluster.run(100);
    agent.silent = true;
    const next = cluster.failOver(master);
    // The leader does not know yet in which rack the first instance runs.
    const second = cluster.submit(web);
    cluster.run(3_000);
    expect(cluster.get(second).state).toBe('TASK_QUEUED');
    agent.silent = false;
    cluster.run(3_000);
    expect(cluster.get(first).state).toBe('TASK_RUNNING');
    expect(cluster.get(second).attempt).toMatchObject({ agentId: 'a3' });
    const third = cluster.submit(web);
    cluster.run(1_000);
    expect(cluster.get(third).state).toBe('TASK_QUEUED');
    next.actor.invariants();
    expect(cluster.crashes).toEqual([]);
  });

  test('under the next leader, where the agent of the first is drained', () => {
    const { cluster, master } = running();
    cluster.ask('cluster.drain', { agentId: 'a1' });
    cluster.agent('a2', master, {}, rack('r1'));
    cluster.agent('a3', master, {}, rack('r2'));
    cluster.run(100);
    cluster.failOver(master);
    cluster.run(3_000);
    const [second, third] = [cluster.submit(web), cluster.submit(web)];
    cluster.run(1_000);
    expect(cluster.get(second!).attempt).toMatchObject({ agentId: 'a3' });
    expect(cluster.get(third!).state).toBe('TASK_QUEUED');
  });

  test('but where the agent of the first does not come back', () => {
    const { cluster, master, agent, first } = running();
    cluster.agent('a2', master, {}, rack('r1'));
    cluster.run(100);
    agent.silent = true;
    cluster.failOver(master);
    const second = cluster.submit(web);
    cluster.run(305_000);
    // The first instance starts again, at its old queue position.
    expect(cluster.get(first).attempt).toMatchObject({ agentId: 'a2' });
    expect(cluster.get(second).state).toBe('TASK_QUEUED');
  });
});
