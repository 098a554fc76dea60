import { describe, expect, test } from 'vitest';
import type { MasterMessage } from '#protocol/agents/messages.ts';
import { unpack } from '#protocol/core/codec.ts';
import type { FakeAgent } from '../testing/fake-agent.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

describe('agents that become unreachable', () => {
  function withUnreachableAgents(total: number, silent: number) {
    const cluster = new SmallCluster();
    const master = cluster.master('m1');
    cluster.lead(master);
    const agents: FakeAgent[] = [];
    for (let number = 1; number <= total; number++)
      agents.push(cluster.agent(`a${number}`, master));
    cluster.run(100);
    for (const agent of agents.slice(0, silent)) agent.silent = true;
    const left = () => (cluster.ask('cluster.state', {}).agents as unknown[]).length;
    return { cluster, master, agents, left };
  }

  test('in a mass failure they are removed one at a time, and are active again when they return', () => {
    const { cluster, agents, left } = withUnreachableAgents(6, 4);
    cluster.run(39_000);
    expect(left()).toBe(6);
    cluster.run(3_000);
    expect(left()).toBe(5);
    cluster.run(20_000);
    expect(left()).toBe(4);
    for (const agent of agents) agent.silent = false;
    cluster.run(15_000);
    expect(cluster.ask('cluster.state', {}).agents).toMatchObject(
      agents.map(() => ({ state: 'active' })),
    );
    // A single failed agent is removed after the normal timeout.
    agents[0]!.silent = true;
    cluster.run(42_000);
    expect(left()).toBe(5);
  });

  test('a removed one that confirms only an older registration gets no task beside its orphan', () => {
    const { cluster, agents } = withUnreachableAgents(1, 0);
    const agent = agents[0]!;
    cluster.submit({ name: 'once', unreachableSeconds: 0 });
    cluster.run(100);
    const orphan = agent.started[0]!;
    agent.run(orphan);
    agent.silent = true;
    cluster.run(42_000);

    agent.silent = false;
    agent.register();
    agent.send({ type: 'epochAccepted', epoch: agent.epoch, serial: 1 });
    // The reply that names the orphan is late.
    agent.silent = true;
    cluster.run(100);
    expect(cluster.ask('cluster.state', {}).agents).toMatchObject([{ state: 'registering' }]);

    // A retry of the registration does not void the confirmation of that reply.
    agent.silent = false;
    agent.register();
    agent.send({ type: 'epochAccepted', epoch: agent.epoch, serial: 2 });
    agent.silent = true;
    cluster.run(100);
    expect(cluster.ask('cluster.state', {}).agents).toMatchObject([{ state: 'active' }]);

    agent.silent = false;
    cluster.run(15_000);
    expect(agent.abandoned).toContain(orphan);
    expect(agent.started).toHaveLength(2);
  });

  test('a removed one whose report lacks a delayed launch is not activated by an old confirmation', () => {
    const { cluster, agents } = withUnreachableAgents(1, 1);
    const agent = agents[0]!;
    const launches: unknown[] = [];
    agent.ports.transport.subscribe(`mz.agent.to.${agent.agentId}`, ({ payload }) => {
      const message = unpack(payload) as MasterMessage;
      if (message.type === 'launch') launches.push(message.afterSerial);
    });
    cluster.submit({ name: 'once', unreachableSeconds: 0 });
    cluster.run(42_000);
    expect(new Set(launches.splice(0))).toEqual(new Set([1]));

    agent.silent = false;
    agent.register();
    agent.send({ type: 'epochAccepted', epoch: agent.epoch, serial: 1 });
    agent.silent = true;
    cluster.run(100);
    expect(launches).toEqual([]);

    agent.silent = false;
    agent.send({ type: 'epochAccepted', epoch: agent.epoch, serial: 2 });
    cluster.run(100);
    expect(launches).toEqual([2]);
  });

  test('one that registers again can tell which of its registrations a reply answers', () => {
    const { cluster, agents } = withUnreachableAgents(1, 0);
    const agent = agents[0]!;
    const received: unknown[] = [];
    agent.ports.transport.subscribe(`mz.agent.to.${agent.agentId}`, ({ payload }) => {
      received.push(unpack(payload));
    });
    agent.register(undefined, 7);
    cluster.run(100);
    expect(received).toContainEqual(expect.objectContaining({ type: 'registered', round: 7 }));
  });

  test.each([
    [2, 2, 0],
    [9, 3, 6],
  ])(
    'of %i agents, %i are no mass failure: %i remain after the timeout',
    (total, silent, after) => {
      const { cluster, left } = withUnreachableAgents(total, silent);
      cluster.run(42_000);
      expect(left()).toBe(after);
    },
  );

  test('a new leader also rate-limits the removal of many agents that do not reregister', () => {
    const { cluster, master, agents } = withUnreachableAgents(4, 0);
    const resources = { cpus: 4 };
    const tasks = agents.map((_, index) =>
      cluster.submit({ name: `t${index}`, requeue: false, unreachableSeconds: 0, resources }),
    );
    cluster.run(100);
    for (const agent of agents) agent.run(agent.started[0]!);
    cluster.run(100);
    for (const agent of agents) agent.silent = true;
    cluster.failOver(master);
    const lost = () => tasks.filter((id) => cluster.get(id).state === 'TASK_LOST').length;
    cluster.run(21_000);
    expect(lost()).toBe(1);
    cluster.run(20_000);
    expect(lost()).toBe(2);
  });
});
