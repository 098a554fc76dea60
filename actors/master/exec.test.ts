/** The master's part in health checks, `exec` and `stats`. */
import { expect, test } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { HEALTH_REASON } from '#protocol/tasks/check-results.ts';
import { SmallCluster } from './testing/small-cluster.ts';

function started(request: object = {}) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
  cluster.run(100);
  const taskId = cluster.submit({ name: 'web', healthCheck: { command: 'true' }, ...request });
  cluster.run(100);
  const checked = (failures: number, attemptId = cluster.attempt(taskId)) => {
    agent.status(attemptId, 'TASK_RUNNING', {
      reason: HEALTH_REASON,
      message: 'It hangs',
      checks: { failures },
    });
    cluster.run(100);
  };
  return { cluster, master, agent, taskId, checked };
}

test('health is shown and published, adds no history, and survives a failover', () => {
  const { cluster, master, taskId, checked } = started();
  const { history } = cluster.get(taskId);
  checked(0);
  expect(cluster.events.at(-1)).toMatchObject({ state: 'TASK_RUNNING', healthy: true });
  checked(1);
  cluster.failOver(master);
  cluster.run(1000);
  expect(cluster.get(taskId)).toMatchObject({ history, attempt: { healthy: false } });
  expect(cluster.ask('task.explain', { taskId }).summary).toMatch(/running, unhealthy. It hangs/);
  checked(0);
  expect(cluster.ask('task.explain', { taskId }).summary).toMatch(/running, healthy$/);
  expect(cluster.crashes).toEqual([]);
});

test('an attempt that is killed as unhealthy counts as failed, and is retried', () => {
  const { cluster, agent, taskId } = started({ retry: { attempts: 2 } });
  for (const number of [1, 2]) {
    agent.status(cluster.attempt(taskId, number), 'TASK_KILLED', { reason: HEALTH_REASON });
    cluster.run(2000);
  }
  expect(cluster.get(taskId)).toMatchObject({
    state: 'TASK_FAILED',
    reason: HEALTH_REASON,
    attempts: 2,
    attempt: { healthy: false },
  });
});

test('a gang is healthy when all its ranks are', () => {
  const { cluster, taskId, checked } = started({ gang: { ranks: 2, perAgent: 2 } });
  const seen = (
    [
      [0, 0],
      [1, 0],
      [1, 1],
    ] as const
  ).map(([rank, failures]) => {
    checked(failures, cluster.get(taskId).attempt!.ranks![rank]!.attemptId as AttemptId);
    return cluster.get(taskId).attempt!.healthy;
  });
  expect(seen).toEqual([undefined, true, false]);
});

test('a check finds the port that its task was given', () => {
  const { agent } = started({
    resources: { ports: 2 },
    readinessCheck: { tcp: { port: 'PORT1' } },
  });
  expect([...agent.attempts.values()][0]!.message.info.check).toMatchObject({
    tcp: { port: 31001 },
  });
});

test.each([
  [{}, /one of command/],
  [{ command: 'true', tcp: { port: 80 } }, /one of command/],
  [{ http: {} }, /port that the task does not have/],
  [{ http: { port: 80, path: 'a b' } }, /an absolute URL path/],
  [{ command: 'true', intervalSeconds: 0 }, /intervalSeconds/],
])('the check %j is refused', (healthCheck, message) => {
  const { cluster } = started();
  expect(cluster.refusal('task.submit', { name: 'x', command: 'x', healthCheck }).message).toMatch(
    message,
  );
});

test('exec needs a command and a task that runs', () => {
  const { cluster, agent, taskId } = started();
  const exec = { taskId, command: 'ls', stream: true };
  expect(cluster.ask('task.exec', exec).subject).toBe('mz.task.at.token');
  expect(cluster.refusal('task.exec', { taskId }).code).toBe('BAD_REQUEST');
  const held = cluster.submit({ name: 'held', held: true });
  expect(cluster.refusal('task.exec', { ...exec, taskId: held }).code).toBe('NOT_RUNNING');
  agent.finish(cluster.attempt(taskId));
  cluster.run(100);
  expect(cluster.refusal('task.exec', exec).code).toBe('TASK_ENDED');
});

test('stats come in pages, and those of an array are those of its elements', () => {
  const { cluster, agent, taskId } = started({ array: { indices: '1-3' } });
  const used = { cpus: 0.5, cpuSeconds: 2, memMiB: 7, processes: 3 };
  const ids = [...agent.attempts.keys()].sort();
  agent.send({
    type: 'usage',
    epoch: agent.epoch,
    ...used,
    attempts: ids.map((attemptId) => ({ attemptId, ...used })),
  });
  cluster.submit({ name: 'other' });
  cluster.run(100);
  expect(cluster.ask('task.stats', { taskId, limit: 2 })).toMatchObject({
    tasks: [{ used }, { used }],
    more: true,
  });
  expect(cluster.ask('task.stats', { taskId, after: ids[1] })).toMatchObject({
    tasks: [{ taskId: `${taskId}_3` }],
    more: false,
  });
});
