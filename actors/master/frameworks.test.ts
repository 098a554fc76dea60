/**
 * Frameworks that connect over NATS with the SDK, on one master with a fake quorum and fake agents.
 */
import { describe, expect, test } from 'vitest';
import { decode, encode } from '#protocol/core/codec.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { CallType } from '#protocol/frameworks/framework-api.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import { TestFramework } from '../framework/testing/test-framework.ts';
import { deriveContainerId } from '../shared/scheduler/container-status.ts';
import { SmallCluster } from './testing/small-cluster.ts';

function started() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 4, mem: 1024 });
  cluster.run(100);
  return { cluster, master, agent };
}
function withFramework(info: ConstructorParameters<typeof TestFramework>[2] = {}) {
  const { cluster, master, agent } = started();
  const framework = new TestFramework(cluster.world, 'f1', { id: { value: 'fw' }, ...info });
  cluster.world.runUntil(() => framework.offers.length > 0);
  return { cluster, master, agent, framework };
}
type World = ReturnType<typeof withFramework>;

/** Launches one task out of everything that is on offer. */
function launch({ cluster, framework, agent }: World, id: string, cpus = 1): AttemptId {
  framework.scheduler.launch(framework.take(), [framework.task(id, 'a1', cpus)]);
  const before = agent.started.length;
  cluster.world.runUntil(() => agent.started.length > before);
  return agent.started.at(-1)!;
}
const states = (framework: TestFramework, id: string) =>
  framework.updates.filter(({ task_id }) => task_id.value === id).map(({ state }) => state);
const launchesInTree = (cluster: SmallCluster) =>
  [...cluster.coord.nodes.keys()].filter((path) => /\/frameworks\/fw\/tasks\/./.test(path));
function acknowledgeAll({ framework }: Pick<World, 'framework'>) {
  for (const status of framework.updates) framework.scheduler.acknowledge(status);
}

test('draining an agent rescinds its offers, and its killed tasks report the reason', () => {
  const world = withFramework();
  const { cluster, framework } = world;
  launch(world, 't1', 1);
  framework.scheduler.revive();
  cluster.world.runUntil(() => framework.offers.length > 0);
  cluster.ask('cluster.drain', { agentId: 'a1', withinSeconds: 10 });
  cluster.run(9_000);
  expect(framework.offers).toEqual([]);
  expect(states(framework, 't1')).toEqual([]);
  cluster.run(2_000);
  expect(framework.updates.at(-1)).toMatchObject({
    task_id: { value: 't1' },
    state: 'TASK_KILLED',
    reason: 'REASON_AGENT_DRAINING',
  });
});

test("the address of a task's container is reported from its start, also after a failover", () => {
  const world = withFramework();
  const { cluster, master, agent, framework } = world;
  const attemptId = launch(world, 't1');
  agent.status(attemptId, 'TASK_RUNNING', {
    container: { id: 'c1', network: 'bridge', address: '172.17.0.2' },
  });
  cluster.run(100);
  acknowledgeAll(world);
  cluster.run(100);
  cluster.failOver(master);
  agent.status(attemptId, 'TASK_FINISHED');
  cluster.run(30_000);
  const network_infos = [{ ip_addresses: [{ ip_address: '172.17.0.2' }] }];
  const container_status = {
    container_id: deriveContainerId({ attemptId }),
    docker_id: 'c1',
    network_infos,
  };
  expect([framework.updates[0], framework.updates.at(-1)]).toMatchObject([
    { state: 'TASK_RUNNING', container_status },
    { state: 'TASK_FINISHED', container_status },
  ]);
});

test('a command is staging until it has a process, and then starting before it is running', () => {
  const world = withFramework();
  const { cluster, agent, framework } = world;
  const attemptId = launch(world, 't1');
  agent.status(attemptId, 'TASK_STARTING');
  const container = { id: 'c1', network: 'bridge', address: '172.17.0.2' };
  agent.status(attemptId, 'TASK_RUNNING', { pid: 77, container });
  cluster.run(100);
  acknowledgeAll(world);
  cluster.run(100);
  const at = (ip_address: string) => ({
    executor_id: { value: 't1' },
    container_status: { executor_pid: 77, network_infos: [{ ip_addresses: [{ ip_address }] }] },
  });
  expect(framework.updates).toMatchObject([
    { state: 'TASK_STARTING', ...at('127.0.0.1') },
    { state: 'TASK_RUNNING', ...at('172.17.0.2') },
  ]);
});

describe('an offer', () => {
  test("contains the agent's free resources and its attributes, by name", () => {
    const { framework } = withFramework();
    const [offer] = framework.offers;
    expect(offer).toMatchObject({
      framework_id: { value: 'fw' },
      agent_id: { value: 'a1' },
      hostname: 'a1.host',
    });
    expect(fromMesos(offer!.resources)).toMatchObject({ cpus: 4, mem: 1024 });
  });

  test('is used once: the remainder is offered again, and the task of a second use is lost', () => {
    const world = withFramework();
    const { cluster, framework } = world;
    const [offer] = framework.offers;
    launch(world, 't1', 1);
    framework.scheduler.launch([offer!], [framework.task('t2', 'a1')]);
    cluster.world.runUntil(() => states(framework, 't2').length > 0);
    expect(framework.updates.at(-1)).toMatchObject({
      state: 'TASK_LOST',
      reason: 'REASON_INVALID_OFFERS',
    });
    framework.scheduler.revive();
    cluster.world.runUntil(() => framework.offers.length > 0);
    expect(fromMesos(framework.offers[0]!.resources).cpus).toBe(3);
  });

  test('that was declined is not repeated until the filter expires or the framework revives', () => {
    const { cluster, framework } = withFramework();
    framework.scheduler.decline(framework.take(), { refuse_seconds: 20 });
    cluster.run(15_000);
    expect(framework.offers).toEqual([]);
    cluster.run(6_000);
    expect(framework.offers).toHaveLength(1);
    framework.scheduler.decline(framework.take(), { refuse_seconds: 1000 });
    cluster.run(1_000);
    framework.scheduler.revive();
    cluster.run(1_000);
    expect(framework.offers).toHaveLength(1);
  });

  test.each([
    ['more than a year', 100_000_000, 0],
    ['a negative time, which is the default', -1, 1],
  ])('may be declined for %s', (_, refuse_seconds, offersSoon) => {
    const { cluster, framework } = withFramework();
    framework.scheduler.decline(framework.take(), { refuse_seconds });
    cluster.run(4_000);
    expect(framework.offers).toEqual([]);
    cluster.run(3_000);
    expect(framework.offers).toHaveLength(offersSoon);
    expect(framework.failures).toEqual([]);
  });

  test('is rescinded when it times out, and when its agent is gone', () => {
    const { cluster, framework, agent } = withFramework();
    const [first] = framework.offers;
    cluster.run(29_000);
    expect(framework.received).not.toContain('rescinded');
    cluster.run(2_000);
    expect(framework.received).toContain('rescinded');
    expect(framework.offers.map(({ id }) => id)).not.toContainEqual(first!.id);
    cluster.world.runUntil(() => framework.offers.length > 0);
    agent.silent = true;
    cluster.world.runUntil(() => framework.offers.length === 0);
    cluster.run(60_000);
    expect(framework.offers).toEqual([]);
    expect(framework.received).toContain('failure a1');
  });

  test('is not made to a framework that has suppressed them', () => {
    const { cluster, framework } = withFramework();
    framework.scheduler.suppress();
    framework.scheduler.decline(framework.take(), { refuse_seconds: 0 });
    cluster.run(5_000);
    expect(framework.offers).toEqual([]);
    framework.scheduler.revive();
    cluster.run(1_000);
    expect(framework.offers).toHaveLength(1);
  });

  test('is made again to the next instance of a framework that had suppressed them', () => {
    const { cluster, framework } = withFramework();
    framework.scheduler.decline(framework.take(), { refuse_seconds: 0 });
    framework.scheduler.suppress();
    cluster.run(1_000);
    const next = new TestFramework(cluster.world, 'f2', { id: { value: 'fw' } });
    cluster.run(2_000);
    expect(next.offers).toHaveLength(1);
  });

  test('rotates among the roles of a framework, except suppressed ones', () => {
    const { cluster, framework } = withFramework({ roles: ['a', 'b'] });
    const seen = () => {
      const [offer] = framework.offers;
      framework.scheduler.decline(framework.take(), { refuse_seconds: 0 });
      cluster.run(1_000);
      return offer?.allocation_info.role;
    };
    expect(new Set([seen(), seen()])).toEqual(new Set(['a', 'b']));
    framework.scheduler.suppress(undefined, ['a']);
    cluster.run(1_000);
    seen();
    expect([seen(), seen(), seen()]).toEqual(['b', 'b', 'b']);
    framework.scheduler.revive(undefined, ['a']);
    expect(new Set([seen(), seen(), seen()])).toEqual(new Set(['a', 'b']));
  });

  test('is complete again for the next task when one task was too large to store', () => {
    const { cluster, framework, agent } = withFramework();
    const words = Array.from({ length: 8 }, () => 'A'.repeat(58_000));
    const command = { shell: false, value: 'true', arguments: words };
    const large = { ...framework.task('large', 'a1', 2), command };
    framework.scheduler.launch(framework.take(), [large, framework.task('all', 'a1', 4)]);
    cluster.world.runUntil(() => agent.started.length > 0);
    expect(framework.updates[0]).toMatchObject({
      task_id: { value: 'large' },
      state: 'TASK_ERROR',
    });
    expect(cluster.crashes).toEqual([]);
  });

  test('yields to requests: a submitted task does not wait long behind unanswered offers', () => {
    const { cluster, framework, agent } = withFramework();
    const id = cluster.submit({ name: 'urgent', resources: { cpus: 3 } });
    expect(cluster.get(id).state).toBe('TASK_QUEUED');
    cluster.run(4_000);
    expect(framework.received).toContain('rescinded');
    expect(agent.started).toEqual([cluster.attempt(id)]);
  });

  test('is not made to others while a request waits for its resources', () => {
    const world = withFramework();
    const { cluster, framework, master, agent } = world;
    const second = cluster.agent('b1', master, { cpus: 4, mem: 1024 });
    agent.run(launch(world, 't1', 3));
    // It never answers.
    cluster.run(3_000);
    const id = cluster.submit({ name: 'urgent', resources: { cpus: 3 } });
    cluster.run(10_000);
    expect(second.started).toEqual([cluster.attempt(id)]);
    expect(framework.offers.length).toBeLessThan(3);
  });

  test('lasts for the full timeout if the pending request could not be satisfied anyway', () => {
    const { cluster, framework } = withFramework();
    cluster.submit({ name: 'giant', resources: { cpus: 900 } });
    cluster.run(7_000);
    expect(framework.received).not.toContain('rescinded');
  });

  test('is used together with others of its agent', () => {
    const world = withFramework();
    const { cluster, framework, agent } = world;
    // The remainder of the used offer and the released resources are two separate offers.
    const attempt = launch(world, 't1', 2);
    framework.scheduler.revive();
    cluster.world.runUntil(() => framework.offers.length === 1);
    agent.finish(attempt);
    cluster.world.runUntil(() => framework.offers.length === 2);
    framework.scheduler.launch(framework.take(), [framework.task('t2', 'a1', 4)]);
    cluster.run(1_000);
    expect(agent.started).toHaveLength(2);
  });

  test('goes to the framework with the smaller dominant share', () => {
    const world = withFramework();
    const { cluster, framework, agent } = world;
    const attempt = launch(world, 't1', 2);
    agent.run(attempt);
    framework.scheduler.decline(framework.take(), { refuse_seconds: 0 });
    const other = new TestFramework(cluster.world, 'f2', { id: { value: 'other' } });
    cluster.run(3_000);
    expect(other.offers).toHaveLength(1);
    other.scheduler.decline(other.take(), { refuse_seconds: 0 });
    cluster.run(300);
    expect(other.offers).toHaveLength(1);
  });
});

describe('a launched task', () => {
  test("follows its agent's updates, one acknowledged status at a time, and then its znode is deleted", () => {
    const world = withFramework();
    const { cluster, framework, agent } = world;
    const attempt = launch(world, 't1');
    expect(launchesInTree(cluster)).toEqual([`/mesozoo/frameworks/fw/tasks/${attempt}`]);
    agent.run(attempt);
    agent.finish(attempt);
    cluster.run(1_000);
    // The next status is sent after the first is acknowledged.
    expect(states(framework, 't1')).toEqual(['TASK_STARTING']);
    acknowledgeAll(world);
    cluster.run(100);
    acknowledgeAll(world);
    cluster.run(100);
    expect(states(framework, 't1')).toEqual(['TASK_STARTING', 'TASK_RUNNING', 'TASK_FINISHED']);
    expect(framework.updates.at(-1)).toMatchObject({ exit_code: 0, agent_id: { value: 'a1' } });
    expect(launchesInTree(cluster)).toHaveLength(1);
    acknowledgeAll(world);
    cluster.run(100);
    expect(launchesInTree(cluster)).toEqual([]);
    expect(cluster.crashes).toEqual([]);
  });

  test('has its unacknowledged status resent', () => {
    const world = withFramework();
    const { cluster, framework, agent } = world;
    agent.run(launch(world, 't1'));
    cluster.run(11_000);
    expect(states(framework, 't1')).toEqual(['TASK_STARTING', 'TASK_STARTING']);
    const [first, second] = framework.updates;
    expect(second!.uuid).toBe(first!.uuid);
  });

  test.each([
    ['more than was offered', { cpus: 5 }, 'the task uses more than was offered'],
    ['another agent', { agent: 'a2' }, 'the task names agent a2'],
    ['no command', { command: undefined }, 'the task has no command'],
    ['an executor', { executor: {} }, 'both an executor and a command'],
    [
      'a wrong resource',
      { resources: [{ name: 'cpu', type: 'SCALAR', scalar: { value: 1 } }] },
      'unknown resource "cpu"',
    ],
  ])('with %s is an error, and the rest of the offer is not lost', (_, wrong, message) => {
    const { cluster, framework, agent } = withFramework();
    const { cpus, agent: agentId, ...more } = wrong as { cpus?: number; agent?: string };
    const bad = { ...framework.task('bad', agentId ?? 'a1', cpus), ...more };
    framework.scheduler.launch(framework.take(), [bad, framework.task('good', 'a1')]);
    cluster.world.runUntil(() => agent.started.length > 0 && framework.updates.length > 0);
    expect(framework.updates[0]).toMatchObject({
      task_id: { value: 'bad' },
      state: 'TASK_ERROR',
      reason: 'REASON_TASK_INVALID',
    });
    expect(framework.updates[0]!.message).toContain(message);
    expect(agent.started).toHaveLength(1);
  });

  test('that would not fit in its znode is an error, and the master stays the leader', () => {
    const { cluster, master, framework } = withFramework();
    const variables = Array.from({ length: 5 }, (_, index) => ({
      name: `V${index}`,
      value: '"'.repeat(60_000),
    }));
    const large = {
      ...framework.task('large', 'a1'),
      command: { value: 'true', environment: { variables } },
    };
    framework.scheduler.launch(framework.take(), [large]);
    cluster.world.runUntil(() => framework.updates.length > 0);
    expect(framework.updates[0]).toMatchObject({ state: 'TASK_ERROR' });
    expect(master.actor.state()).toContain('serving');
    framework.scheduler.revive();
    cluster.run(1_000);
    expect(fromMesos(framework.offers[0]!.resources).cpus).toBe(4);
  });

  test('cannot reuse the id of an active task', () => {
    const world = withFramework();
    const { cluster, framework, agent } = world;
    launch(world, 't1');
    framework.scheduler.revive();
    cluster.world.runUntil(() => framework.offers.length > 0);
    framework.scheduler.launch(framework.take(), [framework.task('t1', 'a1')]);
    cluster.world.runUntil(() => framework.updates.length > 0);
    expect(framework.updates[0]).toMatchObject({ state: 'TASK_ERROR' });
    expect(agent.started).toHaveLength(1);
  });

  test('is killed with the requested grace period', () => {
    const world = withFramework();
    const { cluster, framework, agent } = world;
    const attempt = launch(world, 't1');
    agent.run(attempt);
    framework.scheduler.kill({ value: 't1' }, { graceSeconds: 7 });
    cluster.world.runUntil(() => agent.killed.length > 0);
    expect(agent.graces).toEqual([7000]);
    for (let round = 0; round < 4; round++) {
      acknowledgeAll(world);
      cluster.run(100);
    }
    expect(states(framework, 't1').at(-1)).toBe('TASK_KILLED');
    expect(launchesInTree(cluster)).toEqual([]);
  });

  test('that is unknown is reported as lost by a kill or a reconciliation', () => {
    const { cluster, framework } = withFramework();
    framework.scheduler.kill({ value: 'ghost' });
    framework.scheduler.reconcile([{ value: 'spirit' }]);
    cluster.run(100);
    expect(framework.updates).toMatchObject([
      { task_id: { value: 'ghost' }, state: 'TASK_LOST', reason: 'REASON_TASK_UNKNOWN' },
      { task_id: { value: 'spirit' }, state: 'TASK_LOST', reason: 'REASON_TASK_UNKNOWN' },
    ]);
    expect(framework.updates.every(({ uuid }) => uuid === undefined)).toBe(true);
  });

  test('is reported by an implicit reconciliation while it is active', () => {
    const world = withFramework();
    const { cluster, framework, agent } = world;
    agent.status(launch(world, 't1'), 'TASK_RUNNING');
    cluster.run(100);
    framework.updates.length = 0;
    framework.scheduler.reconcile();
    cluster.run(100);
    expect(framework.updates).toMatchObject([
      { task_id: { value: 't1' }, state: 'TASK_RUNNING', reason: 'REASON_RECONCILIATION' },
    ]);
  });

  test('has output that its framework can read', () => {
    const world = withFramework();
    const { cluster, framework, agent } = world;
    agent.run(launch(world, 't1'));
    let read: unknown;
    framework.scheduler.readOutput({ taskId: { value: 't1' } }, (result) => {
      read = result.ok ? result.reply : result.error;
    });
    cluster.run(100);
    expect(read).toMatchObject({ offset: 0, size: 3 });
  });

  test("has its own attempt id for agents, independent of the framework's task id", () => {
    const world = withFramework();
    const attempt = launch(world, 'a task with spaces'.replaceAll(' ', '…'));
    expect(attempt).toMatch(/^fw-[0-9a-f]{20}\.[0-9a-z]+\.1$/);
    const { info } = world.agent.attempts.get(attempt)!.message;
    expect(info.task_id.value).toBe('a…task…with…spaces');
  });
});

describe('a request', () => {
  test('is satisfied before others get the remainder, by an offer that names it', () => {
    const { cluster, framework } = withFramework({
      capabilities: [{ type: 'PARTITION_AWARE' }],
    });
    framework.scheduler.decline(framework.take(), { refuse_seconds: 1000 });
    framework.scheduler.request([
      {
        id: 'r1',
        resources: [{ name: 'cpus', type: 'SCALAR', scalar: { value: 2 } }],
        port_count: 1,
      },
    ]);
    cluster.world.runUntil(() => framework.offers.length > 0);
    const [offer] = framework.offers;
    expect(offer!.requests).toMatchObject([{ id: 'r1' }]);
    expect(fromMesos(offer!.resources)).toMatchObject({ cpus: 2, mem: 0, ports: [[31000, 31000]] });
  });

  test('stays pending if its offer is not answered', () => {
    const { cluster, framework } = withFramework();
    framework.scheduler.decline(framework.take(), { refuse_seconds: 1000 });
    const resources = [{ name: 'cpus', type: 'SCALAR' as const, scalar: { value: 1 } }];
    framework.scheduler.request([{ id: 'r1', resources }]);
    cluster.world.runUntil(() => framework.offers.length > 0);
    cluster.run(36_000);
    expect(framework.received).toContain('rescinded');
    expect(framework.offers[0]!.requests).toMatchObject([{ id: 'r1' }]);
  });

  test('that cannot be met is explained, and can be withdrawn', () => {
    const { cluster, framework } = withFramework();
    const cpus = (value: number) => [{ name: 'cpus', type: 'SCALAR' as const, scalar: { value } }];
    framework.scheduler.request([{ id: 'big', resources: cpus(64) }]);
    const answers: unknown[] = [];
    const explain = () =>
      framework.scheduler.explain({ requestId: 'big' }, (result) =>
        answers.push(result.ok ? result.reply : result.error.code),
      );
    explain();
    cluster.run(100);
    framework.scheduler.request([], ['big']);
    explain();
    cluster.run(100);
    expect(answers).toMatchObject([{ waitingFor: 'resources' }, 'NO_REQUEST']);
  });
});

describe('a framework', () => {
  test('that another instance takes over is notified, and its tasks keep running', () => {
    const world = withFramework();
    const { cluster, framework, agent } = world;
    const attempt = launch(world, 't1');
    agent.run(attempt);
    cluster.run(100);
    const second = new TestFramework(cluster.world, 'f2', { id: { value: 'fw' } });
    cluster.world.runUntil(() => states(second, 't1').length > 0);
    expect(framework.errors).toEqual(['Framework failed over']);
    expect(states(second, 't1')).toEqual(['TASK_STARTING']);
    // The first instance's calls are rejected now.
    framework.scheduler.kill({ value: 't1' });
    cluster.run(1_000);
    expect(agent.killed).toEqual([]);
    expect(agent.attempts.get(attempt)!.state).toBe('TASK_RUNNING');
  });

  test('that is disconnected for too long loses its tasks, and its id permanently', () => {
    const world = withFramework({ failover_timeout: 30 });
    const { cluster, framework, agent } = world;
    const attempt = launch(world, 't1');
    agent.run(attempt);
    framework.transport.setConnected(false);
    cluster.run(25_000);
    expect(agent.killed).toEqual([]);
    cluster.run(30_000);
    expect(agent.killed).toEqual([attempt]);
    cluster.run(1_000);
    expect(launchesInTree(cluster)).toEqual([]);
    const again = new TestFramework(cluster.world, 'f2', { id: { value: 'fw' } });
    cluster.run(1_000);
    expect(again.errors.join()).toContain('torn down');
    expect(again.received).not.toContain('subscribed');
    expect(cluster.crashes).toEqual([]);
  });

  test('that returns in time continues where it was', () => {
    // This is how Mesos frameworks express "forever".
    const world = withFramework({ failover_timeout: 2 ** 31 - 1 });
    const { cluster, framework, agent } = world;
    agent.run(launch(world, 't1'));
    framework.transport.setConnected(false);
    cluster.run(30_000);
    framework.transport.setConnected(true);
    cluster.run(10_000);
    expect(agent.killed).toEqual([]);
    expect(framework.received.filter((word) => word === 'subscribed').length).toBeGreaterThan(1);
    expect(states(framework, 't1').length).toBeGreaterThan(0);
  });

  test('tears itself down', () => {
    const world = withFramework();
    const { cluster, framework, agent } = world;
    const attempt = launch(world, 't1');
    agent.run(attempt);
    framework.scheduler.teardown();
    cluster.run(2_000);
    expect(agent.killed).toEqual([attempt]);
    expect(launchesInTree(cluster)).toEqual([]);
    const node = cluster.coord.nodes.get('/mesozoo/frameworks/fw')!;
    expect(JSON.parse(Buffer.from(node.data).toString())).toMatchObject({
      tornDown: true,
      isCompleted: true,
    });
    expect(cluster.coord.nodes.has('/mesozoo/frameworks/fw/tasks')).toBe(false);
  });

  test('cannot take the id of a bundled framework', () => {
    const { cluster } = started();
    const intruder = new TestFramework(cluster.world, 'f1', { id: { value: 'tasks' } });
    cluster.run(1_000);
    expect(intruder.received).toEqual([]);
    expect(intruder.errors.join()).toContain('is reserved for the cluster');
  });

  test('that is bundled cannot be torn down from outside', () => {
    const { cluster, agent } = started();
    const id = cluster.submit({ name: 'mine' });
    cluster.run(100);
    for (const stream_id of ['bundled', 'tasks'])
      expect(
        cluster.refusal('framework.call', {
          type: 'TEARDOWN',
          framework_id: { value: 'tasks' },
          stream_id,
        }),
      ).toMatchObject({ code: 'NOT_SUBSCRIBED' });
    cluster.run(2_000);
    expect(agent.killed).toEqual([]);
    expect(cluster.get(id).state).toBe('TASK_STAGING');
  });

  test('gets an answer to each SUBSCRIBE, of which the last one counts', () => {
    const { cluster } = started();
    const subscribe = (events: string) =>
      encode(
        {
          type: 'SUBSCRIBE',
          framework_id: { value: 'twice' },
          subscribe: { framework_info: { user: '', name: 'x' } },
          events,
        },
        'json',
      );
    const answers = ['_INBOX.x.1', '_INBOX.x.2'].map((events) =>
      cluster.send('framework.call', subscribe(events)),
    );
    cluster.run(1_000);
    expect(answers[0]!.answer).toMatchObject({ error: { code: 'FAILED_OVER' } });
    expect(answers[1]!.answer).toMatchObject({ framework_id: { value: 'twice' } });
  });

  test('is dismissed when another instance comes while its record is being written', () => {
    const { cluster } = started();
    // Both calls arrive in one turn, so the first waits for the write of the second one's record.
    const instances = ['f1', 'f2'].map(
      (name) => new TestFramework(cluster.world, name, { id: { value: 'fw' } }),
    );
    cluster.run(3_000);
    expect(instances.map(({ link }) => link.state())).toEqual(['dismissed', 'subscribed']);
    expect(instances.map(({ errors }) => errors.length)).toEqual([1, 0]);
  });

  test('whose info is too large for its record is refused', () => {
    const { cluster, master } = started();
    const labels = { labels: [{ key: 'k', value: 'v'.repeat(300_000) }] };
    const framework = new TestFramework(cluster.world, 'f1', { id: { value: 'fw' }, labels });
    cluster.run(5_000);
    expect(framework.errors.join()).toContain('framework_info');
    expect(master.actor.state()).toContain('serving');
    expect(cluster.coord.nodes.has('/mesozoo/frameworks/fw')).toBe(false);
  });

  test('with an invalid call is rejected before anything changes', () => {
    const { cluster } = started();
    const subscribe = (more: object) =>
      cluster.refusal('framework.call', {
        type: 'SUBSCRIBE',
        subscribe: { framework_info: { user: '', name: 'x' } },
        events: '_INBOX.x',
        ...more,
      });
    expect(subscribe({ events: 'mz.task.submit' })).toMatchObject({ code: 'BAD_REQUEST' });
    expect(subscribe({ subscribe: {} })).toMatchObject({ code: 'BAD_REQUEST' });
    expect(subscribe({ framework_id: { value: 'a/b' } })).toMatchObject({ code: 'BAD_REQUEST' });
    expect(subscribe({ type: 'SING' })).toMatchObject({ code: 'BAD_REQUEST' });
    const kill = { type: 'KILL', kill: { task_id: { value: 't' } }, stream_id: 'x' };
    expect(
      cluster.refusal('framework.call', { ...kill, framework_id: { value: 'none' } }),
    ).toMatchObject({ code: 'NO_FRAMEWORK' });
    expect(
      cluster.refusal('framework.call', { ...kill, framework_id: { value: 'tasks' } }),
    ).toMatchObject({ code: 'NOT_SUBSCRIBED' });
    expect([...cluster.coord.nodes.keys()].filter((path) => /frameworks\/./.test(path))).toEqual([
      '/mesozoo/frameworks/tasks',
      '/mesozoo/frameworks/tasks/tasks',
    ]);
  });
});

describe('a call that the network delivers twice is applied once:', () => {
  function repeating(repeated: CallType) {
    const world = withFramework();
    world.cluster.world.intercept = ({ subject, payload }) =>
      subject === 'mz.framework.call' && decode(payload).value.type === repeated
        ? 'repeat'
        : 'deliver';
    return world;
  }

  test('ACCEPT does not report an invalid offer for a task that it has launched', () => {
    const world = repeating('ACCEPT');
    world.agent.run(launch(world, 't1'));
    world.cluster.run(1000);
    expect(states(world.framework, 't1')).toEqual(['TASK_STARTING']);
  });

  test('SUPPRESS does not undo the REVIVE that came after it', () => {
    const { cluster, framework } = repeating('SUPPRESS');
    framework.scheduler.suppress();
    framework.scheduler.revive();
    framework.scheduler.decline(framework.take(), { refuse_seconds: 0 });
    cluster.run(1000);
    expect(framework.offers).toHaveLength(1);
  });
});

describe('SUBSCRIBE that the network delivers twice or late', () => {
  const isSubscribe = ({ subject, payload }: { subject: string; payload: Uint8Array }) =>
    subject === 'mz.framework.call' && decode(payload).value.type === 'SUBSCRIBE';

  test('is one subscription', () => {
    const { cluster } = started();
    cluster.world.intercept = (message) => (isSubscribe(message) ? 'repeat' : 'deliver');
    const framework = new TestFramework(cluster.world, 'f1', { id: { value: 'fw' } });
    cluster.run(3000);
    expect(framework.received.filter((word) => word === 'subscribed')).toHaveLength(1);
    expect(framework.link.state()).toBe('subscribed');
    expect(framework.errors).toEqual([]);
  });

  test('does not end a later subscription of the same instance', () => {
    const { cluster } = started();
    let isFirst = true;
    cluster.world.intercept = (message) => {
      if (!isSubscribe(message) || !isFirst) return 'deliver';
      isFirst = false;
      // Longer than the framework's timeout.
      return { delayMs: 9_000 };
    };
    const framework = new TestFramework(cluster.world, 'f1', { id: { value: 'fw' } });
    cluster.run(20_000);
    expect(framework.errors).toEqual([]);
    expect(framework.received.filter((word) => word === 'subscribed')).toHaveLength(1);
    expect(framework.link.state()).toBe('subscribed');
  });

  test('does not end the one that came after it', () => {
    const { cluster } = started();
    const copies: Uint8Array[] = [];
    cluster.world.intercept = (message) => {
      if (isSubscribe(message)) copies.push(message.payload);
      return 'deliver';
    };
    new TestFramework(cluster.world, 'f1', { id: { value: 'fw' } });
    cluster.world.runUntil(() => copies.length === 1);
    const second = new TestFramework(cluster.world, 'f2', { id: { value: 'fw' } });
    cluster.world.runUntil(() => second.link.state() === 'subscribed');
    cluster.world.ports('late').transport.publish('mz.framework.call', copies[0]!);
    cluster.run(3000);
    expect(second.errors).toEqual([]);
    expect(second.link.state()).toBe('subscribed');
  });
});

describe('a new leader', () => {
  function failedOver(world: World) {
    const { cluster, master } = world;
    const next = cluster.master('m2');
    cluster.run(100);
    master.kill();
    cluster.expireSessions(master);
    cluster.lead(next);
    cluster.follow(next);
    return next;
  }

  test("recovers a framework's launches, and resends unacknowledged statuses", () => {
    const world = withFramework();
    const { cluster, framework, agent } = world;
    const attempt = launch(world, 't1');
    agent.run(attempt);
    cluster.run(100);
    failedOver(world);
    cluster.run(20_000);
    expect(framework.masters.at(-1)).toBe('m2');
    for (let round = 0; round < 3; round++) {
      acknowledgeAll(world);
      cluster.run(100);
    }
    expect([...new Set(states(framework, 't1'))]).toEqual(['TASK_STARTING', 'TASK_RUNNING']);
    agent.finish(attempt);
    cluster.run(100);
    acknowledgeAll(world);
    cluster.run(100);
    expect(states(framework, 't1').at(-1)).toBe('TASK_FINISHED');
    expect(agent.started).toEqual([attempt]);
    expect(launchesInTree(cluster)).toEqual([]);
    expect(cluster.crashes).toEqual([]);
  });

  test("starts the frameworks' timeouts after recovery, however long that took", () => {
    const world = withFramework({ failover_timeout: 1 });
    const { cluster, framework, master, agent } = world;
    const attempt = launch(world, 't1');
    agent.run(attempt);
    cluster.run(100);
    const next = cluster.master('m2');
    cluster.run(100);
    const { refuse } = cluster.coord;
    let slow = true;
    cluster.coord.refuse = (name, request, member) =>
      slow && name === 'children' && String(request.path).startsWith('/mesozoo/tasks')
        ? 'UNAVAILABLE'
        : refuse(name, request, member);
    master.kill();
    cluster.expireSessions(master);
    cluster.run(8_000);
    expect(next.actor.state()).toContain('recovering');
    slow = false;
    cluster.lead(next);
    cluster.follow(next);
    cluster.run(10_000);
    expect(cluster.crashes).toEqual([]);
    expect(framework.masters.at(-1)).toBe('m2');
    expect(agent.killed).toEqual([]);
  });

  test('waits for a framework, and tears down one that does not come', () => {
    const world = withFramework({ failover_timeout: 5 });
    const { cluster, framework, agent } = world;
    const attempt = launch(world, 't1');
    agent.run(attempt);
    cluster.run(100);
    framework.transport.setConnected(false);
    failedOver(world);
    cluster.run(25_000);
    expect(agent.killed).toEqual([]);
    cluster.run(15_000);
    expect(agent.killed).toEqual([attempt]);
    expect(cluster.crashes).toEqual([]);
  });
});
