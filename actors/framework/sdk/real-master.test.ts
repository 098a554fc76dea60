/** Tests the SDK against real masters, over a fake quorum and fake agents. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { fromMesos, toMesos } from '#protocol/resources/mesos-resources.ts';
import { countPorts, NOTHING } from '#protocol/resources/resources.ts';
import type { FakeAgent } from '../../master/testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from '../../master/testing/small-cluster.ts';
import { TestFramework } from '../testing/test-framework.ts';

let cluster: SmallCluster;
let first: RunningMaster;
let agents: FakeAgent[];

function addAgent(id: string): FakeAgent {
  const agent = cluster.agent(id, first);
  agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
  return agent;
}

beforeEach(() => {
  cluster = new SmallCluster();
  first = cluster.master('m1');
  cluster.lead(first);
  agents = ['a1', 'a2', 'a3'].map(addAgent);
  cluster.run(100);
});

function subscribed(name = 'f1', id = 'mine'): TestFramework {
  const framework = new TestFramework(cluster.world, name, { id: { value: id } });
  cluster.world.runUntil(() => framework.offers.length > 0);
  return framework;
}

/** The tasks that the agents are running, without duplicates. */
function running(): AttemptId[] {
  return agents.flatMap((agent) =>
    [...agent.attempts].filter(([, { state }]) => state === 'TASK_RUNNING').map(([id]) => id),
  );
}

function nextLeader(): RunningMaster {
  const second = cluster.master('m2');
  cluster.run(500);
  first.kill();
  cluster.expireSessions(first);
  cluster.lead(second);
  cluster.follow(second);
  cluster.run(1000);
  return second;
}

/** Returns a task's updates, and acknowledges each. */
function statesOf(framework: TestFramework, taskId: string): string[] {
  return framework.updates
    .filter(({ task_id }) => task_id.value === taskId)
    .map(({ state, reason }) => (reason === undefined ? state : `${state} ${reason}`));
}

describe('a framework', () => {
  test('is offered all agents, launches, and receives updates until it acknowledges them', () => {
    const framework = subscribed();
    cluster.run(1000);
    const offers = framework.take();
    expect(offers.map(({ agent_id }) => agent_id.value).sort()).toEqual(['a1', 'a2', 'a3']);
    const offer = offers.find(({ agent_id }) => agent_id.value === 'a1')!;
    framework.scheduler.launch([offer], [framework.task('t1', 'a1', 2)]);
    cluster.world.runUntil(() => framework.updates.length > 0);
    expect(framework.updates[0]).toMatchObject({
      state: expect.stringMatching(/TASK_STARTING|TASK_RUNNING/),
      agent_id: { value: 'a1' },
      uuid: expect.any(String),
    });
    const before = framework.updates.length;
    cluster.run(30_000);
    expect(framework.updates.length).toBeGreaterThan(before);
    for (let index = 0; index < framework.updates.length; index++) {
      framework.scheduler.acknowledge(framework.updates[index]!);
      cluster.run(50);
    }
    agents[0]!.finish(running()[0]!);
    cluster.world.runUntil(() => framework.updates.at(-1)?.state === 'TASK_FINISHED');
    framework.scheduler.acknowledge(framework.updates.at(-1)!);
    framework.scheduler.reconcile([{ value: 't1' }]);
    cluster.run(100);
    expect(statesOf(framework, 't1').at(-1)).toBe('TASK_LOST REASON_TASK_UNKNOWN');
    expect(framework.failures).toEqual([]);
    expect(framework.masters).toHaveLength(1);
  });

  test('receives errors for invalid tasks and offers', () => {
    const framework = subscribed();
    const [offer] = framework.take();
    const agentId = offer!.agent_id.value;
    framework.scheduler.launch(
      [offer!],
      [framework.task('fits', agentId, 1), framework.task('too-large', agentId, 99)],
    );
    framework.scheduler.launch([offer!], [framework.task('too-late', agentId)]);
    cluster.run(200);
    expect(statesOf(framework, 'too-large')).toEqual(['TASK_ERROR REASON_TASK_INVALID']);
    expect(statesOf(framework, 'too-late')).toEqual(['TASK_LOST REASON_INVALID_OFFERS']);
    expect(running()).toHaveLength(1);
  });

  test('gets no error for a task whose ACCEPT is delivered twice', () => {
    const framework = subscribed();
    const [offer] = framework.take();
    cluster.world.intercept = ({ from, subject }) =>
      from === 'f1' && subject === 'mz.framework.call' ? 'repeat' : 'deliver';
    framework.scheduler.launch([offer!], [framework.task('t1', offer!.agent_id.value)]);
    cluster.run(2000);
    expect(statesOf(framework, 't1').join()).not.toMatch(/LOST|ERROR/);
    expect(running()).toHaveLength(1);
  });

  test('gets no offers while suppressed, and is offered declined resources after it revives', () => {
    const framework = subscribed();
    cluster.run(1000);
    framework.scheduler.decline(framework.take(), { refuse_seconds: 600 });
    framework.scheduler.suppress();
    cluster.run(30_000);
    expect(framework.offers).toEqual([]);
    framework.scheduler.revive();
    cluster.world.runUntil(() => framework.offers.length === 3, 3000);
  });

  test('requests resources, gets an explanation, and receives an offer that names the request', () => {
    const capabilities = [{ type: 'REQUESTED_OFFERS' }];
    const framework = new TestFramework(cluster.world, 'f1', { capabilities });
    cluster.world.runUntil(() => framework.masters.length > 0);
    const { scheduler } = framework;
    const cpus = (value: number) => toMesos({ ...NOTHING, cpus: value });
    let summary: string | undefined;
    scheduler.request([
      { id: 'fits', resources: cpus(2), port_count: 2 },
      { id: 'waits', resources: cpus(99) },
    ]);
    scheduler.explain({ requestId: 'waits' }, (result) => {
      summary = result.ok ? result.reply.summary : result.error.code;
    });
    cluster.run(2000);
    expect(summary).toMatch(/more than any agent has/);
    expect(framework.offers).toHaveLength(1);
    const [offer] = framework.take();
    expect(offer!.requests?.map(({ id }) => id)).toEqual(['fits']);
    const { cpus: offered, ports } = fromMesos(offer!.requests![0]!.resources);
    expect([offered, countPorts(ports)]).toEqual([2, 2]);
    scheduler.request([], ['waits']);
    scheduler.explain({ requestId: 'waits' }, (result) => {
      summary = result.ok ? result.reply.summary : result.error.code;
    });
    cluster.run(100);
    expect(summary).toBe('NO_REQUEST');
  });

  test('reads what its tasks have written', () => {
    const framework = subscribed();
    const [offer] = framework.take();
    framework.scheduler.launch([offer!], [framework.task('t1', offer!.agent_id.value)]);
    cluster.world.runUntil(() => framework.updates.length > 0);
    const answers: string[] = [];
    for (const value of ['nobody', 't1'])
      framework.scheduler.readOutput({ taskId: { value }, offset: 1 }, (result) => {
        if (!result.ok) answers.push(result.error.code);
        else
          answers.push(
            `${new TextDecoder().decode(result.reply.data as Uint8Array)} of ${result.reply.size}`,
          );
      });
    cluster.run(1000);
    expect(answers).toEqual(['NO_OUTPUT', 'i\n of 3']);
  });

  test('kills', () => {
    const framework = subscribed();
    const [offer] = framework.take();
    framework.scheduler.launch([offer!], [framework.task('t1', offer!.agent_id.value)]);
    cluster.world.runUntil(() => framework.updates.length > 0);
    framework.scheduler.kill({ value: 't1' }, { graceSeconds: 7 });
    cluster.run(200);
    expect(agents.flatMap(({ graces }) => graces)).toEqual([7000]);
  });
});

describe('a leader change', () => {
  test('resends unacknowledged updates, and keeps tasks running', () => {
    const framework = subscribed();
    const [offer] = framework.take();
    framework.scheduler.launch([offer!], [framework.task('t1', offer!.agent_id.value)]);
    cluster.world.runUntil(() => framework.updates.length > 0);
    const seen = framework.updates.length;
    nextLeader();
    cluster.world.runUntil(() => framework.masters.length === 2, 20_000);
    expect(framework.masters).toEqual(['m1', 'm2']);
    cluster.run(1000);
    expect(framework.updates.length).toBeGreaterThan(seen);
    expect(framework.updates.at(-1)!.uuid).toBe(framework.updates[seen - 1]!.uuid);
    expect(running()).toHaveLength(1);
    expect(agents.flatMap(({ started }) => started)).toHaveLength(1);
    expect(cluster.crashes).toEqual([]);
  });
});

describe('another instance', () => {
  test('takes the subscription over, with the tasks', () => {
    const one = subscribed('f1');
    const [offer] = one.take();
    one.scheduler.launch([offer!], [one.task('t1', offer!.agent_id.value)]);
    cluster.world.runUntil(() => one.updates.length > 0);
    const other = subscribed('f2');
    other.scheduler.reconcile();
    cluster.run(500);
    expect(one.errors).toEqual(['Framework failed over']);
    expect(statesOf(other, 't1')).toContainEqual(expect.stringMatching(/REASON_RECONCILIATION$/));
    cluster.run(60_000);
    expect(other.masters).toHaveLength(1);
    expect(one.link.state()).toBe('dismissed');
  });
});

describe('the end', () => {
  test('torn down: its tasks are killed, its id never subscribes again', () => {
    const framework = subscribed();
    const [offer] = framework.take();
    framework.scheduler.launch([offer!], [framework.task('t1', offer!.agent_id.value)]);
    cluster.world.runUntil(() => framework.updates.length > 0);
    framework.scheduler.teardown();
    cluster.run(1000);
    expect(framework.link.state()).toBe('tornDown');
    expect(agents.flatMap(({ killed }) => killed)).toHaveLength(1);
    const again = new TestFramework(cluster.world, 'f2', { id: { value: 'mine' } });
    cluster.run(1000);
    expect(again.errors).toEqual([expect.stringContaining('torn down')]);
    expect(again.link.state()).toBe('tornDown');
    expect(cluster.crashes).toEqual([]);
  });

  test('torn down while the end of a task is not acknowledged yet', () => {
    const framework = subscribed();
    const [offer] = framework.take();
    framework.scheduler.launch([offer!], [framework.task('t1', offer!.agent_id.value)]);
    cluster.world.runUntil(() => framework.updates.length > 0);
    const agent = agents.find(({ agentId }) => agentId === offer!.agent_id.value)!;
    agent.finish(running()[0]!);
    cluster.run(50);
    framework.scheduler.teardown();
    cluster.run(30_000);
    expect(framework.link.state()).toBe('tornDown');
    expect(first.actor.state()).toMatch(/serving$/);
    const below = [...cluster.coord.nodes.keys()].filter((path) => path.includes('/mine/'));
    expect(below).toEqual([]);
  });

  test('a disconnected framework loses its tasks after its failover timeout, not before', () => {
    const framework = new TestFramework(cluster.world, 'f1', { failover_timeout: 30 });
    cluster.world.runUntil(() => framework.offers.length > 0);
    const [offer] = framework.take();
    framework.scheduler.launch([offer!], [framework.task('t1', offer!.agent_id.value)]);
    cluster.world.runUntil(() => framework.updates.length > 0);
    framework.link.close();
    cluster.run(35_000);
    expect(agents.flatMap(({ killed }) => killed)).toEqual([]);
    cluster.run(15_000);
    expect(agents.flatMap(({ killed }) => killed)).toHaveLength(1);
  });
});
