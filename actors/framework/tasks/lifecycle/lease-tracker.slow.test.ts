import { describe, expect, onTestFinished, test } from 'vitest';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import { encode } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { redactRequest } from '../queries/authorization.ts';

const killed = { state: 'TASK_KILLED', reason: 'REASON_LEASE_ENDED' };
const request = { name: 'n', command: 'true' };

function start() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 8 });
  agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
  cluster.run(3_500);
  onTestFinished(() => expect(cluster.crashes).toEqual([]));
  const settle = (taskId: string) => {
    cluster.run(2_000);
    return cluster.get(taskId);
  };
  const submit = (more: Partial<SubmitInput> = {}) => cluster.submit({ ...request, ...more });
  const fail = (taskId: string) =>
    agent.status(cluster.attempt(taskId, settle(taskId).attempts), 'TASK_FAILED');
  const openLease = (kind = 'session') => {
    if (kind === 'task') {
      const id = submit();
      return { id, lease: { taskId: id }, end: () => fail(id) };
    }
    const id = cluster.ask('session.open', {}).sessionId as string;
    return { id, lease: { session: id }, end: () => cluster.coord.end(id) };
  };
  return { cluster, master, agent, settle, submit, fail, openLease };
}

describe.each(['session', 'task'])('the lease of a %s', (kind) => {
  test.each([false, true])('ends every kind of task (after a failover: %s)', (failsOver) => {
    const { cluster, master, settle, submit, fail, openLease } = start();
    const { id, lease, end } = openLease(kind);
    const other = submit({ lease: openLease(kind).lease });
    const retrying = submit({ lease, retry: { attempts: 2, delaySeconds: 999 } });
    fail(retrying);
    const array = submit({ lease, array: { indices: '1-1000', atOnce: 1 } });
    const ids = [
      retrying,
      array,
      `${array}_1`,
      submit({ lease, retry: { attempts: 3 } }),
      submit({ lease, gang: { ranks: 2, perAgent: 2 } }),
      submit({ lease, held: true }),
      submit({ lease, dependsOn: [retrying] }),
      submit({ lease, resources: { cpus: 99 } }),
      submit({ lease, resources: { cpus: 99 }, array: { indices: '1-3' } }),
    ];
    if (failsOver) cluster.failOver(master);
    expect(ids.filter((each) => isFinal(settle(each).state))).toEqual([]);
    end();
    expect(settle(other).state).toBe('TASK_RUNNING');
    const message = expect.stringContaining(`${kind} ${id}`);
    for (const each of ids) expect(cluster.get(each)).toMatchObject({ ...killed, message });
  });

  test('is refused after its end, except in a repeated submission', () => {
    const { cluster, submit, settle, openLease } = start();
    const { lease, end } = openLease(kind);
    const taskId = submit({ lease, idempotencyKey: 'key' });
    end();
    settle(taskId);
    for (const [name, body] of [
      ['task.submit', { ...request, lease }],
      ['task.plan', { ...request, lease }],
      ['task.retry', { taskId }],
      ['task.requeue', { taskId, evenIfEnded: true }],
    ] as const)
      expect(cluster.refusal(name, body).code).toBe('LEASE_ENDED');
    expect(submit({ lease, idempotencyKey: 'key' })).toBe(taskId);
  });

  test('passes to a retry and a requeue', () => {
    const { cluster, submit, settle, fail, openLease } = start();
    const { lease, end } = openLease(kind);
    const taskId = submit({ lease });
    fail(taskId);
    settle(taskId);
    const retry = cluster.ask('task.retry', { taskId }).taskId as string;
    cluster.ask('task.requeue', { taskId, evenIfEnded: true });
    end();
    expect([settle(taskId), settle(retry)]).toMatchObject([killed, killed]);
  });
});

test('a session that ends without a leader starts no more tasks', () => {
  const { cluster, master, submit, settle, openLease } = start();
  const { lease, end } = openLease();
  const running = submit({ lease });
  settle(running);
  const due = submit({ lease, beginAtMs: Math.round(cluster.world.clock.wallMs()) + 300 });
  master.kill();
  end();
  cluster.failOver(master);
  expect([settle(running), settle(due)]).toMatchObject([killed, { ...killed, attempts: 0 }]);
});

test('a task on an unreachable agent is killed when the agent returns to the next leader', () => {
  const { cluster, master, submit, settle, openLease } = start();
  const { lease, end } = openLease();
  const taskId = submit({ lease });
  settle(taskId);
  cluster.world.intercept = ({ from }) => (from === 'a1' ? 'lose' : 'deliver');
  cluster.world.runUntil(() => cluster.listStates(taskId).includes('TASK_UNREACHABLE'));
  end();
  expect(settle(taskId).state).toBe('TASK_UNREACHABLE');
  master.kill();
  cluster.world.intercept = () => 'deliver';
  cluster.failOver(master);
  expect(settle(taskId)).toMatchObject(killed);
});

test('a session that cannot be checked keeps its tasks', () => {
  const { cluster, submit, settle, openLease } = start();
  const { lease, end } = openLease();
  const taskId = submit({ lease });
  cluster.coord.refuse = (name) => (name === 'sessions' ? 'INTERNAL' : undefined);
  expect(cluster.refusal('task.submit', { ...request, lease }).code).toBe('UNAVAILABLE');
  cluster.run(60_000);
  expect(settle(taskId).state).toBe('TASK_RUNNING');
  cluster.coord.refuse = () => undefined;
  end();
  expect(settle(taskId)).toMatchObject(killed);
});

test('tasks share the reads of their session, and there are none without a lease', () => {
  const { cluster, submit, settle, openLease } = start();
  const { id, lease } = openLease();
  const reads: unknown[] = [];
  cluster.coord.refuse = (name, { ids }) => void (name === 'sessions' && reads.push(ids));
  const payload = encode({ ...request, lease, held: true }, 'json');
  for (let count = 0; count < 100; count++) cluster.send('task.submit', payload);
  cluster.run(2_000);
  expect(cluster.ask('task.bulk', { do: 'kill', name: 'n' }).count).toBe(100);
  expect(reads.length).toBeLessThan(6);
  expect(reads.splice(0).at(-1)).toEqual([id]);
  settle(submit());
  expect(reads).toEqual([]);
});

test("a task's lease ends with its attempt, even if the kills were not committed", () => {
  const { cluster, master, submit, settle, fail } = start();
  const lease = { taskId: submit({ retry: { attempts: 2 }, held: true }) };
  const first = submit({ lease, held: true });
  cluster.ask('task.release', lease);
  expect(settle(first).state).toBe('TASK_BLOCKED');
  const path = treePaths.taskState(first as TaskId);
  const { data } = cluster.coord.nodes.get(path)!;
  fail(lease.taskId);
  expect(settle(first)).toMatchObject(killed);
  expect(cluster.refusal('task.retry', { taskId: first }).code).toBe('LEASE_ENDED');
  const second = submit({ lease });
  cluster.coord.write('set', { path, data });
  cluster.failOver(master);
  expect([settle(first), settle(second)]).toMatchObject([killed, { state: 'TASK_RUNNING' }]);
});

test('a rejected launch does not end the lease', () => {
  const { cluster, agent, submit, settle } = start();
  const lease = { taskId: submit({ held: true }) };
  const taskId = submit({ lease, held: true });
  agent.onLaunch = ({ attemptId }) =>
    agent.status(attemptId, 'TASK_LOST', { reason: 'REASON_INSUFFICIENT_RESOURCES' });
  cluster.ask('task.release', lease);
  expect(settle(lease.taskId).attempts).toBeGreaterThan(1);
  expect(settle(taskId).state).toBe('TASK_BLOCKED');
});

test('a long chain of leases ends', () => {
  const { submit, settle, openLease } = start();
  const { lease, end } = openLease();
  let taskId = submit({ lease });
  for (let count = 0; count < 2_000; count++) taskId = submit({ lease: { taskId }, held: true });
  end();
  expect(settle(taskId)).toMatchObject(killed);
});

test('invalid leases, and leases in schedules and services, are refused', () => {
  const { cluster, openLease } = start();
  const { lease } = openLease();
  const refuse = (lease: unknown) => cluster.refusal('task.submit', { ...request, lease }).code;
  for (const invalid of [{}, 'a', { session: '0x1' }, { ...lease, taskId: 'a' }])
    expect(refuse(invalid)).toBe('BAD_REQUEST');
  for (const unknown of [{ session: 'f'.repeat(16) }, { taskId: 'a' }])
    expect(refuse(unknown)).toBe('LEASE_ENDED');
  const task = { ...request, lease };
  expect(cluster.refusal('cron.add', { schedule: '@daily', task }).message).toContain('lease');
  expect(cluster.refusal('service.apply', task).message).toContain('lease');
  expect(cluster.ask('task.list', {}).tasks).toEqual([]);
});

test('other users do not see the lease', () => {
  const { cluster, submit, openLease } = start();
  const { lease } = openLease();
  const stored = cluster.get(submit({ lease })).request;
  expect([stored.lease, redactRequest(stored).lease]).toEqual([lease, undefined]);
});
