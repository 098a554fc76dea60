/**
 * The pings and znodes of any number of agents (docs/design/masters.md#agents-without-sessions).
 */
import { describe, expect, test } from 'vitest';
import { decode } from '#protocol/core/codec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { EndToEndCluster } from '../../testing/end-to-end-cluster.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

function getState(cluster: SmallCluster, agentId: string) {
  const agents = cluster.ask('cluster.agents', {}).agents as { agentId: string; state: string }[];
  return agents.find((agent) => agent.agentId === agentId)?.state;
}

describe('pings', () => {
  function startCluster(count = 150) {
    const cluster = new SmallCluster();
    const master = cluster.master('m1');
    cluster.lead(master);
    const [agent] = Array.from({ length: count }, (_, index) => cluster.agent(`a${index}`, master));
    const pings = { sent: 0, toLose: 0 };
    cluster.run(1000);
    cluster.world.intercept = ({ from, subject, payload }) => {
      const isToFirst = from === 'm1' && subject === 'mz.agent.to.a0';
      if (!isToFirst || decode(payload).value.type !== 'ping') return 'deliver';
      pings.sent += 1;
      return pings.toLose-- > 0 ? 'lose' : 'deliver';
    };
    const countPings = (forMs: number) => {
      pings.sent = 0;
      cluster.run(forMs);
      return pings.sent;
    };
    return { cluster, agent: agent!, pings, countPings };
  }

  test.each([
    [8, 30],
    [9, 30],
    [50, 30],
    [60, 25],
    [75, 20],
    [125, 12],
    [200, 10],
  ])('each of %i idle agents gets %i in 30 s', (count, expected) => {
    expect(startCluster(count).countPings(30_000)).toBe(expected);
  });

  test('an agent with a task gets all of them', () => {
    const { cluster, agent, countPings } = startCluster();
    const constraints = [{ attribute: 'agentId', equals: 'a0' }];
    const taskId = cluster.submit({ name: 'a', constraints });
    cluster.run(100);
    agent.run(cluster.attempt(taskId));
    cluster.run(1000);
    expect(countPings(30_000)).toBe(30);
  });

  test.each([0, 1000, 2000])('a lost idle agent is noticed within the timeout, phase %i', (ms) => {
    const { cluster, agent } = startCluster();
    cluster.run(ms);
    agent.silent = true;
    cluster.run(11_000);
    expect(getState(cluster, 'a0')).toBe('unreachable');
  });

  test('an idle agent stays active although five in a row are lost', () => {
    const { cluster, pings } = startCluster();
    pings.toLose = 5;
    for (let second = 0; second < 20; second++) {
      cluster.run(1000);
      expect(getState(cluster, 'a0')).toBe('active');
    }
  });
});

describe('an agent', () => {
  function startCluster() {
    const fixture = new EndToEndCluster();
    const { cluster } = fixture;
    fixture.run(2000);
    /** Who owns the agent's znode: the name of an agent's or a master's connection. */
    const getZnodeOwner = () => {
      const owner = cluster.coord.nodes.get(treePaths.agent(fixture.agent.agentId))?.stat
        .ephemeralOwner;
      return /agent\d|m1x*/.exec(cluster.coord.sessions.get(owner ?? '')?.eventsTo ?? '')?.[0];
    };
    return { fixture, cluster, getZnodeOwner };
  }

  test('has no session, and each leader keeps its znode', () => {
    const { fixture, cluster, getZnodeOwner } = startCluster();
    expect(cluster.coord.sessions.size).toBe(1);
    expect(getZnodeOwner()).toBe('m1');
    fixture.failOver();
    fixture.run(2000);
    expect(getState(cluster, fixture.agent.agentId)).toBe('active');
    expect(cluster.coord.sessions.size).toBe(1);
    expect(getZnodeOwner()).toBe('m1x');
  });

  test('finds a leader whose announcement was lost', () => {
    const { fixture, cluster } = startCluster();
    cluster.world.intercept = ({ subject }) => (subject === 'mz.agent.all' ? 'lose' : 'deliver');
    fixture.failOver();
    expect(getState(cluster, fixture.agent.agentId)).toBeUndefined();
    fixture.run(12_000);
    expect(getState(cluster, fixture.agent.agentId)).toBe('active');
  });

  test('gets its znode, even if a broken connection has lost a report', () => {
    const { fixture, cluster, getZnodeOwner } = startCluster();
    cluster.world.intercept = ({ subject, payload }) =>
      subject.startsWith('mz.master.to.') && decode(payload).value.type === 'presence'
        ? 'lose'
        : 'deliver';
    fixture.failOver();
    fixture.run(2000);
    expect(getZnodeOwner()).toBeUndefined();
    cluster.world.intercept = () => 'deliver';
    fixture.reconnectAgent();
    fixture.run(2000);
    expect(getZnodeOwner()).toBe('m1x');
  });

  test('stays unregistered while its leader has no quorum, and returns with the first ping', () => {
    const { fixture, cluster } = startCluster();
    cluster.world.intercept = ({ subject }) =>
      subject.startsWith('mz.session.') ? 'lose' : 'deliver';
    fixture.run(14_000);
    for (let second = 0; second < 20; second++) {
      expect(fixture.agent.state()).toBe('registering');
      fixture.run(1000);
    }
    cluster.world.intercept = () => 'deliver';
    fixture.run(3000);
    expect(fixture.agent.state()).toBe('registered');
  });

  test('keeps its znode through a restart', () => {
    const { fixture, getZnodeOwner } = startCluster();
    fixture.restartAgent();
    for (let step = 0; step < 30; step++) {
      fixture.run(100);
      expect(getZnodeOwner()).toBe('m1');
    }
  });
});
