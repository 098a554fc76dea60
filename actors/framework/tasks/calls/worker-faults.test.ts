import { describe, expect, test } from 'vitest';
import { unpack } from '#protocol/core/codec.ts';
import { CallCluster } from './testing/call-cluster.ts';

function setUp(declaration = {}) {
  const cluster = new CallCluster();
  const worker = cluster.addWorker(declaration);
  worker.run = () => undefined;
  return { cluster, worker };
}

describe('when a worker dies', () => {
  test('the calls that had started fail, and the others wait for another worker', () => {
    const { cluster, worker } = setUp();
    const ids = [cluster.call(), cluster.call()];
    cluster.run(10);
    worker.crash(1);
    cluster.run(500);
    expect(cluster.get(ids[0]!).attempt!.error!.name).toBe('WorkerDiedError');
    expect(cluster.ask('task.explain', { taskId: ids[1] }).summary).toContain('no worker serves');
    const next = cluster.addWorker();
    expect(cluster.listCallStates(ids)).toEqual(['FAILED', 'FINISHED']);
    expect(next.started).toMatchObject([{ attempt: 1 }]);
  });

  test('a kill of the worker that comes too late excuses no call', () => {
    const { cluster, worker } = setUp();
    const taskId = cluster.call();
    cluster.run(10);
    cluster.host.silent = true;
    cluster.ask('task.kill', { taskId: worker.taskId });
    worker.crash();
    cluster.host.silent = false;
    cluster.run(5000);
    expect(cluster.get(taskId).attempt!.error!.name).toBe('WorkerDiedError');
  });

  test('their retries run alone, also under a new leader', () => {
    const { cluster, worker } = setUp();
    const ids = [1, 2].map(() => cluster.call({ retry: { attempts: 2, delaySeconds: 0 } }));
    cluster.run(10);
    worker.crash();
    cluster.run(500);
    const busy = cluster.call({ beginAtMs: cluster.world.clock.wallMs() + 500 });
    const next = cluster.addWorker();
    expect(cluster.listCallStates([...ids, busy])).toEqual(['FINISHED', 'FINISHED', 'FINISHED']);
    next.run = () => undefined;
    const again = [1, 2].map(() => cluster.call({ retry: { attempts: 2, delaySeconds: 3 } }));
    cluster.run(10);
    next.crash();
    const last = cluster.addWorker();
    last.run = () => undefined;
    const earlier = cluster.call();
    cluster.run(3000);
    const later = cluster.call();
    for (const taskId of [earlier, ...again, later]) {
      cluster.changeLeader();
      expect([...last.running.values()].map((one) => one.taskId)).toEqual([taskId]);
      last.finish(taskId);
    }
  });

  test('a result that its agent has kept counts, although no master led', () => {
    const { cluster, worker } = setUp();
    const taskId = cluster.call();
    cluster.run(10);
    cluster.host.silent = true;
    worker.finish(taskId, { result: '1' });
    worker.crash();
    cluster.changeLeader();
    cluster.host.silent = false;
    cluster.run(3000);
    expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_FINISHED', attempt: { result: 1 } });
  });
});

test('after a power cut, the journal does not prove that a call had not started', () => {
  const { cluster, worker } = setUp();
  const ids = [cluster.call(), cluster.call({ requeue: false })];
  cluster.run(10);
  const report = JSON.stringify({ started: 0 });
  cluster.host.status(worker.attemptId, 'TASK_LOST', { reason: 'REASON_EXIT_UNKNOWN', report });
  cluster.addWorker();
  expect(cluster.listCallStates(ids)).toEqual(['FINISHED', 'LOST']);
});

test('a worker that is stopped interrupts its calls, which uses no attempt', () => {
  const { cluster, worker } = setUp();
  const ids = [cluster.call(), cluster.call({ requeue: false })];
  cluster.run(500);
  cluster.ask('task.kill', { taskId: worker.taskId });
  cluster.addWorker();
  expect(cluster.listCallStates(ids)).toEqual(['FINISHED', 'KILLED']);
});

test('a kill aborts the signal, and a worker that ignores it is killed', () => {
  const { cluster, worker } = setUp();
  const ids = [cluster.call(), cluster.call()];
  cluster.run(500);
  cluster.ask('task.kill', { taskId: ids[0] });
  cluster.run(10);
  expect([...worker.aborted]).toEqual([1]);
  worker.finish(ids[0]!, { outcome: 'aborted' });
  cluster.run(10_000);
  expect(cluster.listCallStates([...ids, worker.taskId])).toEqual(['KILLED', 'RUNNING', 'RUNNING']);
  worker.isBlocked = true;
  cluster.ask('task.kill', { taskId: ids[1] });
  cluster.changeLeader();
  cluster.run(6000);
  expect(cluster.listCallStates([...ids, worker.taskId])).toEqual(['KILLED', 'KILLED', 'KILLED']);
});

test('the grace period of a kill does not run while a new leader awaits the agent', () => {
  const { cluster, worker } = setUp();
  const id = cluster.call();
  cluster.run(500);
  const { follow } = cluster;
  cluster.follow = () => undefined;
  cluster.changeLeader();
  cluster.ask('task.kill', { taskId: id });
  cluster.run(5500);
  follow.call(cluster, cluster.leader);
  cluster.run(2500);
  expect([...worker.aborted]).toEqual([1]);
  worker.finish(id, { outcome: 'aborted' });
  cluster.run(1000);
  expect(cluster.listCallStates([id, worker.taskId])).toEqual(['KILLED', 'RUNNING']);
});

test('a blocked worker gets no further calls, and is not killed', () => {
  const { cluster, worker } = setUp();
  worker.isBlocked = true;
  const first = cluster.call();
  cluster.run(3000);
  const second = cluster.call();
  cluster.run(60_000);
  expect(cluster.listCallStates([first, second])).toEqual(['STAGING', 'QUEUED']);
  worker.isBlocked = false;
  cluster.run(3000);
  expect(worker.started.map(({ taskId }) => taskId)).toEqual([first, second]);
});

describe('while a host is unreachable', () => {
  function cutOff(requests: object[]) {
    const { cluster, worker } = setUp();
    const ids = requests.map((request) => cluster.call(request));
    cluster.run(500);
    const other = cluster.addWorker({}, { agent: cluster.addHost('a2') });
    cluster.host.silent = true;
    cluster.run(100_000);
    return { cluster, worker, other, ids };
  }

  test('only a call that may repeat starts again, after 300 s', () => {
    const { cluster, other, ids } = cutOff([{}, { retry: { attempts: 2 } }]);
    expect(cluster.listCallStates(ids)).toEqual(['UNREACHABLE', 'UNREACHABLE']);
    cluster.run(220_000);
    expect(cluster.listCallStates(ids)).toEqual(['UNREACHABLE', 'FINISHED']);
    expect(JSON.stringify(cluster.ask('cluster.state', {}).problems)).toContain('call 2 waits');
    cluster.changeLeader();
    cluster.ask('cluster.gone', { agentId: 'a1' });
    cluster.run(3000);
    expect(other.started.map(({ taskId }) => taskId)).toEqual(ids.toReversed());
  });

  test('a result still counts when it returns, and the other calls run again', () => {
    const { cluster, worker, other, ids } = cutOff([{}, {}]);
    worker.finish(ids[0]!);
    cluster.host.silent = false;
    cluster.run(5000);
    expect(cluster.listCallStates(ids)).toEqual(['FINISHED', 'FINISHED']);
    expect(other.started.map(({ taskId }) => taskId)).toEqual([ids[1]]);
  });

  test.each([
    ['has died', { hasDied: true, journal: { started: 1 } }, ['FAILED', 'FINISHED']],
    ['has died without a journal', { hasDied: true }, ['FAILED', 'FAILED']],
    ['is stopped', { hasDied: false, journal: { started: 2 } }, ['FINISHED', 'FINISHED']],
    [
      'is stopped with an overdue call',
      { hasDied: false, journal: { started: 2, timedOut: [2] } },
      ['FINISHED', 'FAILED'],
    ],
  ])('its agent decides about the calls of a worker that %s', (_, end, states) => {
    const { cluster, worker, ids } = cutOff([{}, {}]);
    const { attemptId } = worker;
    const report = { results: [], updates: [], isEnded: true, end };
    cluster.host.onCalls = () => cluster.host.send({ type: 'callReport', attemptId, ...report });
    cluster.host.silent = false;
    cluster.run(5000);
    expect(cluster.listCallStates(ids)).toEqual(states);
  });

  test('a kill or a requeue ends the wait', () => {
    const { cluster, ids } = cutOff([{}, {}]);
    cluster.ask('task.kill', { taskId: ids[0] });
    cluster.ask('task.requeue', { taskId: ids[1] });
    cluster.run(100);
    expect(cluster.listCallStates(ids)).toEqual(['LOST', 'FINISHED']);
  });
});

test.each([1, 2, 3])('each call starts once under lost messages and failovers, seed %i', (seed) => {
  const { cluster, worker } = setUp({ concurrency: 4 });
  worker.run = ({ input }) => ({ result: input });
  let state = seed;
  cluster.world.intercept = ({ subject, payload }) => {
    if (!/^mz\.(agent|master)\./.test(subject)) return 'deliver';
    state = (state * 48271) % 2147483647;
    const { type } = unpack(payload) as { type: string };
    return /^call/.test(type) && state % 4 === 0 ? 'lose' : 'deliver';
  };
  const ids = Array.from({ length: 60 }, (_, input) => {
    if (input % 20 === 19) cluster.changeLeader();
    return cluster.call({ input });
  });
  cluster.run(120_000);
  expect(ids.map((taskId) => cluster.get(taskId).attempt!.result)).toEqual([...ids.keys()]);
  expect(worker.started.map(({ taskId }) => taskId).sort()).toEqual(ids.toSorted());
  expect(cluster.crashes).toEqual([]);
});
