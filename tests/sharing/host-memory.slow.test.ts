/** What becomes of a task that the kernel kills because its host has run out of memory. */
import { expect, test } from 'vitest';
import { toTerminalStatus } from '#actors/agent/model/attempt.ts';
import { withAllocationCheck } from '#actors/agent/model/revocation.ts';
import type { AssignedTask } from '#actors/agent/model/task.ts';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { parseLimitation } from '#runtime/agent/sandbox/limitation.ts';

const MIB = 1024 * 1024;

/**
 * The task is allocated 512 MiB. Its first `kills` attempts end at once, with this limit and peak;
 * 0 is none. Later ones succeed.
 */
function start(
  request: Partial<SubmitInput>,
  { limitMiB = 0, peakMiB = 200, sampledMiB = undefined as number | undefined, kills = 1 } = {},
) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  const limitation = parseLimitation(` memory=${limitMiB * MIB},${peakMiB * MIB}`)!;
  const end = { kind: 'exited', exitCode: 137, limitation } as const;
  agent.onLaunch = ({ attemptId, info }) => {
    const attempt = { task: { info } as AssignedTask, memMiBMax: sampledMiB };
    const status = withAllocationCheck(toTerminalStatus(end, undefined), end, attempt);
    agent.run(attemptId);
    if (agent.started.length > kills) agent.finish(attemptId);
    else agent.status(attemptId, status.state, status);
  };
  cluster.run(3500);
  const taskId = cluster.submit({ name: 'job', ...request });
  cluster.run(500);
  const getTask = () => cluster.get(request.array ? `${taskId}_1` : taskId);
  return { cluster, master, agent, getTask };
}

test.each<[Partial<SubmitInput>, Parameters<typeof start>[1], boolean]>([
  [{}, { peakMiB: 512 }, true],
  [{ resources: { mem: 512 } }, { limitMiB: 512 }, true],
  [{ array: { indices: '1' } }, {}, true],
  [{ gang: { ranks: 1 } }, {}, true],
  [{ retry: { nonRetryableExitCodes: [137] } }, {}, true],
  // The peak includes the page cache, or is unknown.
  [{}, { peakMiB: 900, sampledMiB: 200 }, true],
  [{}, { peakMiB: 0, sampledMiB: 200 }, true],
  [{}, { peakMiB: 900, sampledMiB: 600 }, false],
  [{}, { peakMiB: 513 }, false],
  [{}, { peakMiB: 0 }, false],
  [{ resources: { mem: 512 } }, { limitMiB: 512, peakMiB: 512, sampledMiB: 200 }, false],
  [{ requeue: false }, {}, false],
])('%j with %j is requeued: %s', (request, memory, isRequeued) => {
  const { cluster, getTask } = start(request, memory);
  cluster.run(32_000);
  expect(getTask()).toMatchObject(
    isRequeued ? { attempts: 2, state: 'TASK_FINISHED' } : { attempts: 1, state: 'TASK_FAILED' },
  );
  expect(cluster.crashes).toEqual([]);
});

test('the task starts again only when its host has room, also under a new leader', () => {
  const { cluster, master, agent, getTask } = start({}, { kills: 2 });
  cluster.failOver(master);
  const useMemory = (memMiB: number, seconds: number) => {
    for (let second = 0; second < seconds; second += 1) {
      agent.send({ type: 'usage', epoch: agent.epoch, cpus: 0, memMiB, attempts: [] });
      cluster.run(1_000);
    }
  };
  useMemory(1e6, 100);
  expect(getTask()).toMatchObject({ attempts: 1, state: 'TASK_QUEUED' });
  useMemory(0, 65);
  expect(getTask()).toMatchObject({ attempts: 3, state: 'TASK_FINISHED' });
});

test('a task that is killed each time is held, and does not fail', () => {
  const { cluster, getTask } = start({}, { kills: Infinity });
  cluster.run(200_000);
  expect(getTask()).toMatchObject({ attempts: 5, state: 'TASK_BLOCKED', held: true });
});
