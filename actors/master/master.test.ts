/**
 * The lifecycle of tasks from submission to terminal state, on one master with a fake quorum and
 * fake agents.
 */

import { describe, expect, test } from 'vitest';
import { pack } from '#protocol/core/codec.ts';
import { formatVersions } from '#protocol/core/formats.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import type { ExplainReply } from '#protocol/tasks/task-views.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SmallCluster } from './testing/small-cluster.ts';

function started(options = {}) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1', options);
  cluster.lead(master);
  return { cluster, master };
}
function withAgent(total = {}) {
  const { cluster, master } = started();
  const agent = cluster.agent('a1', master, total);
  cluster.run(100);
  return { cluster, master, agent };
}

describe('a task', () => {
  test('is accepted, launched, run and finished, and each state is published after it is committed', () => {
    const { cluster, agent } = withAgent();
    const id = cluster.submit({ name: 'hello' });
    expect(id).toMatch(/^hello-[0-9a-f]{10}$/);
    cluster.run(50);
    expect(agent.started).toEqual([cluster.attempt(id)]);
    agent.run(cluster.attempt(id));
    agent.finish(cluster.attempt(id));
    cluster.run(50);
    expect(cluster.listStates(id)).toEqual([
      'TASK_QUEUED',
      'TASK_STAGING',
      'TASK_STARTING',
      'TASK_RUNNING',
      'TASK_FINISHED',
    ]);
    expect(cluster.stateInTree(id)).toBe('TASK_FINISHED');
    expect(cluster.get(id)).toMatchObject({ state: 'TASK_FINISHED', exitCode: 0, attempts: 1 });
    expect(agent.attempts.size).toBe(0);
    expect(cluster.crashes).toEqual([]);
  });

  test('reaches its agent as a Mesos TaskInfo, with its allocated ports', () => {
    const { cluster, agent } = withAgent();
    const id = cluster.submit({
      name: 'web',
      command: 'run $PORT0',
      env: { A: 'b' },
      resources: { ports: 2 },
      user: 'nobody',
      limits: { openFiles: 64 },
      killGraceSeconds: 2,
      timeoutSeconds: 5,
    });
    cluster.run(50);
    const attemptId = cluster.attempt(id);
    const { info } = agent.attempts.get(attemptId)!.message;
    expect(info).toMatchObject({
      name: 'web',
      task_id: { value: attemptId },
      command: {
        shell: true,
        value: 'run $PORT0',
        user: 'nobody',
        environment: {
          variables: [
            { name: 'A', value: 'b' },
            { name: 'MESOZOO_TASK_NUMBER', value: '1' },
          ],
        },
      },
      container: { rlimit_info: { rlimits: [{ type: 'RLMT_NOFILE', hard: 64 }] } },
      kill_policy: { grace_period: { nanoseconds: 2e9 } },
      max_completion_time: { nanoseconds: 5e9 },
    });
    expect(fromMesos(info.resources).ports).toEqual([[31000, 31001]]);
  });

  test('waits for what it depends on', () => {
    const { cluster, agent } = withAgent();
    const first = cluster.submit({ name: 'first' });
    const second = cluster.submit({ name: 'second', dependsOn: [first] });
    cluster.run(50);
    expect(cluster.get(second).state).toBe('TASK_BLOCKED');
    expect(cluster.ask('task.explain', { taskId: second })).toMatchObject({
      waitingFor: 'dependencies',
      dependencies: [{ taskId: first, state: 'TASK_STAGING' }],
    });
    agent.run(cluster.attempt(first));
    agent.finish(cluster.attempt(first));
    cluster.run(50);
    expect(agent.started).toEqual([cluster.attempt(first), cluster.attempt(second)]);
  });

  test('ends in error when a dependency does not finish, and so does what depends on it', () => {
    const { cluster, agent } = withAgent();
    const first = cluster.submit({ name: 'first' });
    const second = cluster.submit({ name: 'second', dependsOn: [first] });
    const third = cluster.submit({ name: 'third', dependsOn: [second, first] });
    cluster.run(50);
    agent.status(cluster.attempt(first), 'TASK_FAILED', { exitCode: 1 });
    cluster.run(50);
    expect(cluster.get(second)).toMatchObject({
      state: 'TASK_ERROR',
      reason: 'REASON_DEPENDENCY_FAILED',
    });
    expect(cluster.get(third).state).toBe('TASK_ERROR');
    const fourth = cluster.submit({ name: 'fourth', dependsOn: [third] });
    expect(cluster.get(fourth).state).toBe('TASK_ERROR');
  });

  test('is retried after its delay while attempts remain', () => {
    const { cluster, agent } = withAgent();
    const id = cluster.submit({ name: 'flaky', retry: { attempts: 2, delaySeconds: 5 } });
    cluster.run(50);
    agent.status(cluster.attempt(id), 'TASK_FAILED', { exitCode: 1 });
    cluster.run(50);
    expect(cluster.get(id).state).toBe('TASK_QUEUED');
    expect(cluster.ask('task.explain', { taskId: id }).waitingFor).toBe('retry');
    cluster.run(6_000);
    expect(agent.started).toEqual([cluster.attempt(id), cluster.attempt(id, 2)]);
    agent.status(cluster.attempt(id, 2), 'TASK_FAILED', { exitCode: 3 });
    cluster.run(50);
    expect(cluster.get(id)).toMatchObject({ state: 'TASK_FAILED', exitCode: 3, attempts: 2 });
  });

  test('ends at once if killed before its launch, has its attempt killed otherwise; a second kill changes nothing', () => {
    const { cluster, agent, master } = withAgent({ cpus: 1 });
    const running = cluster.submit({ name: 'running', resources: { cpus: 1 } });
    const waiting = cluster.submit({ name: 'waiting', resources: { cpus: 1 } });
    cluster.run(50);
    expect(cluster.ask('task.kill', { taskId: waiting })).toEqual({
      taskId: waiting,
      state: 'TASK_KILLED',
    });
    expect(cluster.refusal('task.kill', { taskId: waiting }).code).toBe('TASK_ENDED');
    agent.silent = true;
    expect(cluster.ask('task.kill', { taskId: running }).state).toBe('TASK_KILLING');
    expect(cluster.ask('task.kill', { taskId: running }).state).toBe('TASK_KILLING');
    // The message was lost, and is resent.
    agent.silent = false;
    cluster.run(6_000);
    expect(agent.killed).toEqual([cluster.attempt(running)]);
    expect(cluster.get(running).state).toBe('TASK_KILLED');
    master.actor.invariants();
  });

  test('that is killed before its launch message is sent is never launched', () => {
    const { cluster, agent } = withAgent();
    agent.silent = true;
    const id = cluster.submit({ name: 'hello' });
    cluster.run(50);
    cluster.ask('task.kill', { taskId: id });
    agent.silent = false;
    cluster.run(6_000);
    expect(agent.started).toEqual([]);
    expect(cluster.get(id)).toMatchObject({
      state: 'TASK_KILLED',
      reason: 'REASON_TASK_KILLED_DURING_LAUNCH',
    });
  });

  test('that is being killed is killed sooner when the second grace is shorter, never later', () => {
    const { cluster, agent } = withAgent();
    agent.slowToKill = true;
    const id = cluster.submit({ name: 'stubborn', killGraceSeconds: 60 });
    cluster.run(50);
    agent.run(cluster.attempt(id));
    cluster.run(50);
    for (const graceSeconds of [undefined, 90, 30, 40, 5]) {
      expect(cluster.ask('task.kill', { taskId: id, graceSeconds }).state).toBe('TASK_KILLING');
      cluster.run(50);
    }
    expect(agent.graces).toEqual([60_000, 30_000, 5_000]);
  });

  test('keeps only the beginning of a long message from its agent', () => {
    const { cluster, agent } = withAgent();
    const id = cluster.submit({ name: 'talks' });
    cluster.run(50);
    agent.status(cluster.attempt(id), 'TASK_FAILED', { message: 'x'.repeat(60_000) });
    cluster.run(50);
    expect(cluster.get(id).message).toHaveLength(2048);
  });

  test('whose launch was lost is launched again under the same attempt', () => {
    const { cluster, agent } = withAgent();
    agent.silent = true;
    const id = cluster.submit({ name: 'hello' });
    cluster.run(50);
    agent.silent = false;
    cluster.run(6_000);
    expect(agent.started).toEqual([cluster.attempt(id)]);
  });

  test('published without a reply subject is processed; a rejection is published as an event', () => {
    const { cluster } = withAgent();
    cluster.publish('task.submit', { name: 'quiet', command: 'true', idempotencyKey: 'k' });
    cluster.publish('task.submit', { name: 'bad', comand: 'true' });
    cluster.run(50);
    expect(cluster.events.filter(({ name }) => name === 'quiet')[0]?.state).toBe('TASK_QUEUED');
    expect(cluster.events.filter(({ name }) => name === 'bad')).toMatchObject([
      {
        state: 'TASK_ERROR',
        reason: 'REASON_TASK_INVALID',
        message: 'UNKNOWN_FIELD: unknown field "comand"',
      },
    ]);
  });
});

describe('a repeat', () => {
  test('of an idempotency key finds the task; with another request it is a conflict', () => {
    const { cluster } = withAgent();
    const id = cluster.submit({ name: 'once', idempotencyKey: 'k1', env: { A: '1', B: '2' } });
    expect(cluster.submit({ env: { B: '2', A: '1' }, name: 'once', idempotencyKey: 'k1' })).toBe(
      id,
    );
    expect(
      cluster.refusal('task.submit', { name: 'once', command: 'false', idempotencyKey: 'k1' }).code,
    ).toBe('IDEMPOTENCY_CONFLICT');
  });

  test('of a status update is acknowledged again and changes nothing', () => {
    const { cluster, agent } = withAgent();
    const id = cluster.submit({ name: 'hello' });
    cluster.run(50);
    const attemptId = cluster.attempt(id);
    agent.run(attemptId);
    const update = agent.attempts.get(attemptId)!.unacknowledged[0]!;
    agent.finish(attemptId);
    cluster.run(50);
    const reported = cluster.events.length;
    agent.send({ type: 'status', epoch: agent.epoch, update });
    cluster.run(50);
    expect(cluster.events.length).toBe(reported);
    expect(agent.attempts.size).toBe(0);
  });
});

describe('an agent with another protocol version', () => {
  test('gets no tasks until it is upgraded', () => {
    const { cluster, agent } = withAgent();
    agent.protocolVersion = undefined;
    agent.register();
    cluster.run(50);
    const id = cluster.submit({ name: 'hello' });
    cluster.run(1000);
    expect(agent.started).toEqual([]);
    expect(cluster.get(id).state).toBe('TASK_QUEUED');
    agent.protocolVersion = formatVersions.agentProtocol;
    agent.register();
    cluster.run(1000);
    expect(agent.started).toEqual([cluster.attempt(id)]);
  });
});

describe('the cluster version', () => {
  test('rises while the master leads, shuts out older agents, and never falls', () => {
    const cluster = new SmallCluster();
    const finalize = (data: string) => {
      cluster.coord.write('set', { path: treePaths.root, data });
      cluster.run(1000);
      return cluster.ask('cluster.state', {}).clusterVersion;
    };
    cluster.coord.write('set', { path: treePaths.root, data: '1.5' });
    const master = cluster.master('m1');
    cluster.run(1000);
    const agent = cluster.agent('a1', master);
    agent.version = '1.5.0+7b3c06b1';
    agent.register();
    expect(finalize('1.5')).toBe('1.5');
    const before = cluster.submit({ name: 'before', resources: { cpus: 0.1 } });
    expect(finalize('1.6')).toBe('1.6');
    cluster.submit({ name: 'after', resources: { cpus: 0.1 } });
    expect(finalize('1.5')).toBe('1.6');
    agent.register();
    cluster.run(1000);
    expect(agent.started).toEqual([cluster.attempt(before)]);
  });
});

describe('plan', () => {
  const ask = (cluster: SmallCluster, request: object) =>
    cluster.ask('task.plan', { name: 'p', command: 'true', ...request });

  test('says where a request would run, and stores nothing', () => {
    const { cluster, agent } = withAgent();
    const before = cluster.coord.nodes.size;
    expect(ask(cluster, {})).toMatchObject({ runsNow: true, agentId: 'a1' });
    cluster.run(500);
    expect(cluster.coord.nodes.size).toBe(before);
    expect(agent.started).toEqual([]);
  });

  test('says what it would wait for', () => {
    const { cluster } = withAgent({ cpus: 2 });
    const holds = cluster.submit({ name: 'holds', resources: { cpus: 1 } });
    cluster.run(50);
    expect(ask(cluster, { resources: { cpus: 2 } })).toMatchObject({
      runsNow: false,
      waitingFor: 'resources',
      ruledOut: [{ reason: 'too few cpus free', agents: 1 }],
    });
    expect(ask(cluster, { resources: { licence: 1 } })).toMatchObject({ waitingFor: 'resources' });
    expect(ask(cluster, { dependsOn: [holds] })).toMatchObject({ waitingFor: 'dependencies' });
    expect(cluster.refusal('task.plan', { name: 'p' })).toMatchObject({ code: 'BAD_REQUEST' });
  });
});

describe('explain', () => {
  test.each([
    ['no agent', { cluster: [] as object[], request: {} }, 'agents', undefined],
    [
      'a request larger than any agent',
      { cluster: [{}], request: { resources: { cpus: 64 } } },
      'resources',
      ['cpus: 64 wanted, 4 in total'],
    ],
    [
      'constraints that hold nowhere',
      { cluster: [{}], request: { constraints: [{ attribute: 'rack', equals: 'r9' }] } },
      'constraints',
      ['not allowed: it has no attribute rack'],
    ],
  ])('names %s', (_, { cluster: agents, request }, waitingFor, lacks) => {
    const { cluster, master } = started();
    for (const [index, total] of agents.entries()) cluster.agent(`a${index}`, master, total);
    cluster.run(50);
    const taskId = cluster.submit({ name: 'waits', ...request });
    const reply = cluster.ask('task.explain', { taskId }) as unknown as ExplainReply;
    expect(reply).toMatchObject({ state: 'TASK_QUEUED', waitingFor });
    expect(reply.agents?.[0]?.lacks).toEqual(lacks);
  });

  test('names the missing resources, and the tasks that go first', () => {
    const { cluster } = withAgent({ cpus: 2 });
    cluster.submit({ name: 'holds', resources: { cpus: 1 } });
    const big = cluster.submit({ name: 'big', resources: { cpus: 2 } });
    const small = cluster.submit({ name: 'small', resources: { cpus: 0.5 } });
    cluster.run(50);
    expect(cluster.ask('task.explain', { taskId: big })).toMatchObject({
      waitingFor: 'resources',
      ahead: 0,
      agents: [{ lacks: ['cpus: 2 wanted, 1 available'] }],
    });
    expect(cluster.ask('task.explain', { taskId: small })).toMatchObject({
      waitingFor: 'queue',
      ahead: 1,
    });
  });
});

describe('output', () => {
  test('is read from the agent of the attempt, as text in JSON', () => {
    const { cluster, agent } = withAgent();
    const id = cluster.submit({ name: 'hello' });
    cluster.run(50);
    agent.run(cluster.attempt(id));
    expect(cluster.ask('task.output', { taskId: id, offset: 1 })).toEqual({
      data: 'i\n',
      offset: 1,
      size: 3,
    });
    expect(cluster.ask('task.follow', { taskId: id })).toMatchObject({
      stdoutOffset: 3,
      stderrOffset: 0,
    });
  });

  test('of a task that has no attempt, or whose agent is gone, is NO_OUTPUT', () => {
    const { cluster, agent } = withAgent();
    const big = cluster.submit({ name: 'big', resources: { cpus: 99 } });
    expect(cluster.refusal('task.output', { taskId: big }).code).toBe('NO_OUTPUT');
    const id = cluster.submit({ name: 'hello' });
    cluster.run(50);
    agent.silent = true;
    expect(cluster.refusal('task.output', { taskId: id }).code).toBe('UNAVAILABLE');
    cluster.run(15_000);
    expect(cluster.refusal('task.output', { taskId: id }).code).toBe('NO_OUTPUT');
  });
});

describe('an agent', () => {
  test('that misses pings is unreachable; when it returns, its tasks continue', () => {
    const { cluster, agent, master } = withAgent();
    const id = cluster.submit({ name: 'long' });
    cluster.run(50);
    agent.run(cluster.attempt(id));
    cluster.run(50);
    agent.silent = true;
    cluster.run(12_000);
    expect(cluster.get(id).state).toBe('TASK_UNREACHABLE');
    agent.silent = false;
    cluster.run(3_000);
    expect(cluster.get(id).state).toBe('TASK_RUNNING');
    agent.finish(cluster.attempt(id));
    cluster.run(50);
    expect(cluster.get(id).state).toBe('TASK_FINISHED');
    master.actor.invariants();
  });

  test('that stays away loses its attempts, which are retried elsewhere and abandoned when it returns', () => {
    const { cluster, agent, master } = withAgent();
    const id = cluster.submit({ name: 'long', retry: { attempts: 2, delaySeconds: 0 } });
    const lost = cluster.submit({ name: 'lost', requeue: false, unreachableSeconds: 300 });
    cluster.run(50);
    agent.run(cluster.attempt(id));
    cluster.run(50);
    agent.silent = true;
    cluster.run(315_000);
    expect(cluster.get(lost)).toMatchObject({ state: 'TASK_LOST', reason: 'REASON_AGENT_REMOVED' });
    const other = cluster.agent('a2', master);
    cluster.run(1_000);
    expect(other.started).toEqual([cluster.attempt(id, 2)]);
    agent.silent = false;
    cluster.run(3_000);
    expect(agent.abandoned).toContain(cluster.attempt(id));
    expect(agent.abandoned).toContain(cluster.attempt(lost));
    expect(cluster.get(id).attempt?.agentId).toBe('a2');
  });

  test('whose confirmation of the epoch was lost is asked again, and gets no tasks until then', () => {
    const { cluster, master } = started();
    cluster.world.intercept = ({ from, payload }) => {
      const accepted = from === 'a1' && new TextDecoder().decode(payload).includes('epochAccepted');
      return accepted ? 'lose' : 'deliver';
    };
    const agent = cluster.agent('a1', master);
    const id = cluster.submit({ name: 'hello' });
    cluster.run(2_000);
    expect(agent.started).toEqual([]);
    cluster.world.intercept = () => 'deliver';
    cluster.run(5_000);
    expect(agent.started).toEqual([cluster.attempt(id)]);
  });

  test.each([
    ['nothing', new Uint8Array()],
    ['null', pack(null)],
    ['no id', pack({ type: 'pong', epoch: 1 })],
    ['an id that is no token', pack({ type: 'pong', agentId: 'a.>', epoch: 1 })],
    ['an unknown kind', pack({ type: 'sing', agentId: 'a1', epoch: 1 })],
    ['a status without an update', pack({ type: 'status', agentId: 'a1', epoch: 1 })],
    ['an empty registration', pack({ type: 'register', agentId: 'a1', epoch: 1 })],
    ['no usage', pack({ type: 'usage', agentId: 'a1', epoch: 1, cpus: 'all' })],
  ])('that sends %s changes nothing', (_, payload) => {
    const { cluster, agent } = withAgent();
    agent.ports.transport.publish('mz.master.to.m1', payload);
    cluster.run(100);
    expect(cluster.crashes).toEqual([]);
    expect(cluster.ask('cluster.state', {}).agents).toHaveLength(1);
  });

  test('that leaves without attempts is forgotten at once', () => {
    const { cluster, agent } = withAgent();
    agent.send({ type: 'leaving', epoch: agent.epoch });
    agent.silent = true;
    cluster.run(100);
    expect(cluster.ask('cluster.state', {}).agents).toEqual([]);
  });

  test.each(['REASON_AGENT_DRAINING', 'REASON_INSUFFICIENT_RESOURCES'] as const)(
    'that refuses a launch with %s uses up no attempt: the task runs elsewhere',
    (reason) => {
      const { cluster, agent, master } = withAgent();
      agent.silent = true;
      const id = cluster.submit({ name: 'patient', requeue: false });
      const killed = cluster.submit({ name: 'killed', requeue: false });
      cluster.run(50);
      cluster.ask('task.kill', { taskId: killed });
      agent.silent = false;
      agent.refusal = reason;
      cluster.run(6_000);
      expect(cluster.get(killed).state).toBe('TASK_KILLED');
      expect(cluster.get(id).state).not.toBe('TASK_LOST');
      agent.send({ type: 'draining', epoch: agent.epoch });
      cluster.run(2_000);
      expect(cluster.get(id).state).toBe('TASK_QUEUED');
      const other = cluster.agent('a2', master);
      cluster.run(1_000);
      expect(other.started).toHaveLength(1);
      other.run(other.started[0]!);
      other.status(other.started[0]!, 'TASK_LOST', { reason: 'REASON_EXIT_UNKNOWN' });
      cluster.run(100);
      expect(cluster.get(id)).toMatchObject({ state: 'TASK_LOST', reason: 'REASON_EXIT_UNKNOWN' });
      expect(cluster.ask('metrics.get', {})).toMatchObject({
        queues: { default: { delaySecondsMean: expect.any(Number), running: 0 } },
      });
      expect(cluster.crashes).toEqual([]);
    },
  );

  test('that is stopping gets no new tasks, and its attempts run to their end', () => {
    const { cluster, agent, master } = withAgent();
    const running = cluster.submit({ name: 'running' });
    cluster.run(50);
    agent.run(agent.started[0]!);
    agent.send({ type: 'draining', epoch: agent.epoch });
    cluster.run(50);
    const waits = cluster.submit({ name: 'waits' });
    cluster.run(1_000);
    expect(agent.started).toHaveLength(1);
    expect(cluster.get(waits).state).toBe('TASK_QUEUED');
    agent.status(agent.started[0]!, 'TASK_KILLED', { signal: 'SIGTERM' });
    cluster.run(50);
    expect(cluster.get(running).state).toBe('TASK_KILLED');
    // It has come back.
    agent.restart();
    cluster.run(1_000);
    expect(cluster.get(waits).state).toBe('TASK_STAGING');
    master.actor.invariants();
  });

  test('whose shutdown notice is stale is asked to register again after a while', () => {
    const { cluster, agent } = withAgent();
    agent.send({ type: 'draining', epoch: agent.epoch });
    const id = cluster.submit({ name: 'waits' });
    cluster.run(40_000);
    expect(cluster.get(id).state).toBe('TASK_STAGING');
  });

  test('gets no tasks in place of its orphans until those have ended', () => {
    const { cluster, agent, master } = withAgent();
    const lost = cluster.submit({
      name: 'lost',
      requeue: false,
      unreachableSeconds: 300,
      resources: { cpus: 3 },
    });
    cluster.run(50);
    const [orphan] = agent.started;
    agent.run(orphan!);
    cluster.run(50);
    agent.silent = true;
    cluster.run(315_000);
    expect(cluster.get(lost).state).toBe('TASK_LOST');
    agent.slowToAbandon = true;
    agent.silent = false;
    const next = cluster.submit({ name: 'next', resources: { cpus: 3 } });
    cluster.run(5_000);
    expect(agent.abandoned).toContain(orphan);
    expect(cluster.get(next).state).toBe('TASK_QUEUED');
    expect(cluster.ask('cluster.state', {}).agents).toMatchObject([{ available: { cpus: 1 } }]);
    agent.attempts.clear();
    cluster.run(10_000);
    expect(cluster.get(next).state).toBe('TASK_STAGING');
    master.actor.invariants();
  });

  test('that has lost a started attempt is asked twice before it is lost', () => {
    const { cluster, agent } = withAgent();
    const id = cluster.submit({ name: 'long', requeue: false });
    cluster.run(50);
    agent.run(cluster.attempt(id));
    cluster.run(50);
    agent.attempts.clear();
    agent.restart();
    cluster.run(600);
    expect(cluster.get(id).state).toBe('TASK_RUNNING');
    cluster.run(2_000);
    expect(cluster.get(id)).toMatchObject({ state: 'TASK_LOST', reason: 'REASON_ATTEMPT_UNKNOWN' });
  });
});

describe('finished tasks', () => {
  test('are archived after their retention, but not before their dependents are resolved', () => {
    const { cluster, master } = started({ retention: { timeMs: 10_000 } });
    const agent = cluster.agent('a1', master);
    cluster.run(50);
    const first = cluster.submit({ name: 'first' });
    const open = cluster.submit({ name: 'open' });
    const waits = cluster.submit({ name: 'waits', dependsOn: [first, open] });
    cluster.run(50);
    agent.run(cluster.attempt(open));
    agent.run(cluster.attempt(first));
    agent.finish(cluster.attempt(first));
    cluster.run(15_000);
    expect(cluster.stateInTree(first)).toBe('TASK_FINISHED');
    agent.finish(cluster.attempt(open));
    cluster.run(15_000);
    expect(cluster.stateInTree(first)).toBeUndefined();
    expect(cluster.get(first).state).toBe('TASK_FINISHED');
    expect(cluster.get(waits).state).toBe('TASK_STAGING');
  });
});

test('a key that is reused after it has expired creates a new attempt', () => {
  const { cluster, master } = started({ historyLimits: { timeMs: 5_000 } });
  const agent = cluster.agent('a1', master);
  cluster.run(50);
  const once = () => cluster.submit({ name: 'once', idempotencyKey: 'k' });
  const id = once();
  cluster.run(50);
  agent.run(cluster.attempt(id));
  agent.finish(cluster.attempt(id));
  cluster.run(70_000);
  expect(cluster.stateInTree(id)).toBeUndefined();
  expect(once()).toBe(id);
  cluster.run(100);
  expect(agent.attempts.size).toBe(1);
  expect(new Set(agent.started).size).toBe(2);
  for (const attemptId of agent.started)
    expect(attemptId).toMatch(/^[A-Za-z0-9][A-Za-z0-9_-]{0,127}(\.[A-Za-z0-9]{1,16}){1,2}$/);
});

describe('the cluster', () => {
  test('reports its state and metrics', () => {
    const { cluster, agent } = withAgent();
    const id = cluster.submit({ name: 'hello', resources: { cpus: 1 } });
    cluster.run(50);
    agent.run(cluster.attempt(id));
    agent.send({ type: 'usage', epoch: agent.epoch, cpus: 0.5, memMiB: 1024, attempts: [] });
    cluster.run(50);
    expect(cluster.ask('cluster.state', {})).toMatchObject({
      leader: { masterId: 'm1' },
      agents: [{ agentId: 'a1', state: 'active', available: { cpus: 3 }, attempts: 1 }],
      tasks: { TASK_RUNNING: 1 },
    });
    expect(cluster.ask('metrics.get', {})).toMatchObject({
      resourceAllocationRatio: { cpus: 0.25 },
      resourceUtilization: { cpus: 0.125, mem: 0.25 },
      taskSuccessRate: null,
      queues: { default: { allocatedCpus: 1, running: 1, waiting: 0 } },
    });
  });
});
