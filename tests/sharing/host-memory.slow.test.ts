/** What becomes of a task that the kernel kills because its host has run out of memory. */
import { expect, test } from 'vitest';
import { toTerminalStatus } from '#actors/agent/model/attempt.ts';
import { withAllocationCheck } from '#actors/agent/model/revocation.ts';
import type { AssignedTask } from '#actors/agent/model/task.ts';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { parseLimitation } from '#runtime/agent/sandbox/limitation.ts';

const MIB = 1024 * 1024;

/** The task is allocated 512 MiB. Each attempt ends at once, with this limit and peak; 0 is none. */
function start(request: Partial<SubmitInput>, limitMiB: number, peakMiB: number) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  const limitation = parseLimitation(` memory=${limitMiB * MIB},${peakMiB * MIB}`)!;
  const end = { kind: 'exited', exitCode: 137, limitation } as const;
  agent.onLaunch = ({ attemptId, info }) => {
    const status = withAllocationCheck(toTerminalStatus(end, undefined), end, {
      info,
    } as AssignedTask);
    agent.run(attemptId);
    agent.status(attemptId, status.state, status);
  };
  cluster.run(3500);
  const taskId = cluster.submit({ name: 'job', ...request });
  cluster.run(500);
  return { cluster, master, getTask: () => cluster.get(request.array ? `${taskId}_1` : taskId) };
}

test.each<[Partial<SubmitInput>, number, number, number]>([
  [{}, 0, 512, 2],
  [{ resources: { mem: 512 } }, 512, 200, 2],
  [{ array: { indices: '1' } }, 0, 200, 2],
  [{ gang: { ranks: 1 } }, 0, 200, 2],
  [{ retry: { nonRetryableExitCodes: [137] } }, 0, 200, 2],
  [{}, 0, 513, 1],
  [{}, 0, 0, 1],
  [{ resources: { mem: 512 } }, 512, 512, 1],
  [{ requeue: false }, 0, 200, 1],
])('%j with the limit %i and the peak %i has %i attempts', (request, limit, peak, attempts) => {
  const { cluster, getTask } = start(request, limit, peak);
  cluster.run(12_000);
  expect(getTask()).toMatchObject({ attempts, state: 'TASK_FAILED' });
  expect(cluster.crashes).toEqual([]);
});

test('the second try leaves the retries, and a new leader grants no other', () => {
  const { cluster, master, getTask } = start({ retry: { attempts: 2, delaySeconds: 20 } }, 0, 200);
  expect(getTask()).toMatchObject({ attempts: 2, state: 'TASK_QUEUED' });
  cluster.failOver(master);
  cluster.run(30_000);
  expect(getTask()).toMatchObject({ attempts: 3, state: 'TASK_FAILED' });
});

test('a command that always fails beside a full disk runs twice', () => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId }) => {
    const status = toTerminalStatus({ kind: 'exited', exitCode: 1 }, undefined);
    agent.run(attemptId);
    agent.status(attemptId, status.state, { ...status, failedWithHost: true });
  };
  cluster.run(3500);
  const taskId = cluster.submit({ name: 'job' });
  cluster.run(15_000);
  expect(cluster.get(taskId)).toMatchObject({ attempts: 2, state: 'TASK_FAILED', exitCode: 1 });
});
