/** An agent that was stopped and has left its tasks running. */
import { expect, test } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

function started() {
  const cluster = new SmallCluster();
  const timing = { agentRestartTimeoutMs: 100_000 };
  const first = cluster.master('m1', { timing });
  cluster.lead(first);
  const second = cluster.master('m2', { timing });
  const agent = cluster.agent('a1', first);
  cluster.run(600);
  const id = cluster.submit({ name: 'long', requeue: true });
  cluster.run(50);
  agent.run(cluster.attempt(id));
  const stop = () => {
    agent.send({ type: 'leaving', epoch: agent.epoch, restarts: true });
    agent.silent = true;
  };
  const stateAfter = (ms: number) => {
    cluster.run(ms);
    return cluster.get(id).state;
  };
  return { cluster, first, second, agent, id, stop, stateAfter };
}

test('it gets no new tasks and a longer timeout; once it is back, the normal timeout applies again', () => {
  const { cluster, agent, stop, stateAfter } = started();
  stop();
  expect(stateAfter(1_000)).toBe('TASK_RUNNING');
  const next = cluster.submit({ name: 'next' });
  expect(stateAfter(90_000)).toBe('TASK_UNREACHABLE');
  expect(cluster.get(next).attempts).toBe(0);
  agent.silent = false;
  expect(stateAfter(2_000)).toBe('TASK_RUNNING');
  agent.silent = true;
  expect(stateAfter(120_000)).toBe('TASK_UNREACHABLE');
  expect(stateAfter(195_000)).toBe('TASK_QUEUED');
});

test('the next leader waits as long, and no longer', () => {
  const { cluster, first, second, stop, stateAfter } = started();
  stop();
  cluster.run(100);
  first.kill();
  cluster.expireSessions(first);
  cluster.lead(second);
  expect(stateAfter(90_000)).toBe('TASK_RUNNING');
  expect(stateAfter(20_000)).toBe('TASK_QUEUED');
});

test('a step of the wall clock does not count as task run time', () => {
  const { cluster, agent, id, stateAfter } = started();
  const atMs = cluster.world.clock.wallMs() + 3_600_000;
  const used = { cpuSeconds: 1, wallSeconds: 5 };
  agent.status(cluster.attempt(id), 'TASK_FINISHED', { exitCode: 0, atMs, used });
  expect(stateAfter(100)).toBe('TASK_FINISHED');
  expect(cluster.get(id).attempt?.startedAtMs).toBe(atMs - 5_000);
});

test('a late report of an ended attempt does not free the port that its successor has', () => {
  const { cluster, agent } = started();
  const launch = (name: string) => {
    const taskId = cluster.submit({ name, resources: { cpus: 0.1, mem: 1, ports: 1 } });
    cluster.run(500);
    return cluster.get(taskId).attempt!;
  };
  const endedId = launch('ended').attemptId as AttemptId;
  const staleReport = { ...agent.attempts.get(endedId)!, unacknowledged: [] };
  agent.finish(endedId);
  cluster.run(500);
  const { ports } = launch('successor').resources;
  agent.attempts.set(endedId, staleReport);
  agent.register();
  cluster.run(3_000);
  expect(launch('third').resources.ports).not.toEqual(ports);
});

test('late reports from before a launch do not lose its attempt, but a current one does', () => {
  const { agent, stateAfter } = started();
  expect(stateAfter(50)).toBe('TASK_RUNNING');
  agent.attempts.clear();
  agent.register(0);
  agent.register(0);
  expect(stateAfter(50)).toBe('TASK_RUNNING');
  agent.register(3);
  expect(stateAfter(50)).not.toBe('TASK_RUNNING');
});

test('the master asks for a current report again if its request is lost', () => {
  const { agent, stateAfter } = started();
  expect(stateAfter(50)).toBe('TASK_RUNNING');
  agent.attempts.clear();
  agent.register(0);
  expect(stateAfter(50)).toBe('TASK_RUNNING');
  agent.silent = true;
  expect(stateAfter(1_500)).toBe('TASK_RUNNING');
  agent.silent = false;
  expect(stateAfter(2_000)).not.toBe('TASK_RUNNING');
});

test('an agent that leaves with an orphan offers its resources again when it returns', () => {
  const { cluster, agent, id } = started();
  const launch = (name: string) => {
    const taskId = cluster.submit({ name, resources: { cpus: 0.1, mem: 1, ports: 1 } });
    cluster.run(500);
    return cluster.get(taskId).attempt!;
  };
  const { attemptId, resources } = launch('orphan');
  const orphanId = attemptId as AttemptId;
  const staleReport = { ...agent.attempts.get(orphanId)!, unacknowledged: [] };
  agent.finish(orphanId);
  agent.finish(cluster.attempt(id));
  cluster.run(500);
  agent.attempts.set(orphanId, staleReport);
  agent.register();
  agent.send({ type: 'leaving', epoch: agent.epoch });
  agent.attempts.clear();
  agent.register();
  cluster.run(3_000);
  expect(launch('next').resources.ports).toEqual(resources.ports);
});
