/** Completion of tasks: `wait` and `notify`. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { encode } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { FakeAgent } from './testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from './testing/small-cluster.ts';

let cluster: SmallCluster;
let master: RunningMaster;

beforeEach(() => {
  cluster = new SmallCluster();
  master = cluster.master('m1');
  cluster.lead(master);
});
afterEach(() => expect(cluster.crashes).toEqual([]));

function agentThatFinishes(): FakeAgent {
  const agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId }) => {
    agent.run(attemptId);
    agent.finish(attemptId);
  };
  cluster.run(2_000);
  return agent;
}

function kill(taskId: string, more = {}): void {
  cluster.ask('task.kill', { taskId, ...more });
  cluster.run(500);
}

describe('wait', () => {
  const wait = (taskIds: string[], more = {}) => {
    const pending = cluster.send('task.wait', encode({ taskIds, ...more }, 'json'));
    cluster.run(500);
    return pending;
  };
  const reported = (ended: boolean, ...states: string[]) => ({
    ended,
    tasks: states.map((state) => ({ state: `TASK_${state}` })),
  });

  test('returns when all tasks have ended, when the first has, or on timeout', () => {
    const ids = [cluster.submit({ name: 'a' }), cluster.submit({ name: 'b' })];
    const [all, any] = [wait([...ids, ...ids]), wait(ids, { any: true })];
    expect(wait(ids, { timeoutSeconds: 0.1 }).answer).toMatchObject(
      reported(false, 'QUEUED', 'QUEUED'),
    );
    kill(ids[1]!);
    expect(any.answer).toMatchObject(reported(true, 'QUEUED', 'KILLED'));
    expect(all.answer).toBeUndefined();
    agentThatFinishes();
    expect(all.answer).toMatchObject(reported(true, 'FINISHED', 'KILLED'));
    expect(wait(ids).answer).toEqual(all.answer);
  });

  test('accepts elements that are not created yet, but not those that never will be', () => {
    const id = cluster.submit({ name: 'a', array: { indices: '1-5', atOnce: 1 } });
    const [fourth, fifth] = [wait([`${id}_4`]), wait([`${id}_5`])];
    expect(wait([`${id}_6`]).answer).toMatchObject({ error: { code: 'NO_TASK' } });
    kill(id, { elements: '4' });
    expect(fourth.answer).toMatchObject(reported(true, 'KILLED'));
    agentThatFinishes();
    expect(fifth.answer).toMatchObject(reported(true, 'FINISHED'));
  });

  test('does not delay the shutdown of the master', () => {
    const pending = wait([cluster.submit({ name: 'a' })]);
    master.stop(() => undefined);
    cluster.run(100);
    expect(pending.answer).toMatchObject({ error: { code: 'UNAVAILABLE' } });
  });
});

describe('notify', () => {
  const notify = 'https://hooks.example/hush-hush';
  const senders = () => cluster.ask('task.list', { queue: 'notifications' }).tasks as TaskView[];
  const bodies = () => senders().map(({ request }) => JSON.parse(request.env.NOTIFY_BODY!));

  test('an array notifies once, under its account, and the URL is not stored in plain text', () => {
    const taskId = cluster.submit({ name: 'a', notify, user: 'ann', array: { indices: '1-3' } });
    expect(cluster.get(taskId).notification).toEqual({ state: 'waiting' });
    master = cluster.failOver(master);
    agentThatFinishes();
    cluster.failOver(master);
    expect(bodies()).toMatchObject([{ taskId, state: 'TASK_FINISHED', array: { finished: 3 } }]);
    expect(senders()[0]?.request.user).toBe('ann');
    expect(cluster.get(taskId).notification?.state).toBe('delivered');
    const refusal = cluster.refusal('task.submit', {
      name: 'a',
      command: 'x',
      notify: `x${notify}`,
    });
    expect(refusal.code).toBe('BAD_REQUEST');
    const tree = [...cluster.coord.nodes.values()].map(({ data }) =>
      new TextDecoder().decode(data),
    );
    expect(JSON.stringify([tree, cluster.ask('task.list', {}), refusal])).not.toContain(
      'hush-hush',
    );
  });

  test('is sent for a task that never ran, even if the leader died before it created the sender task', () => {
    const first = cluster.submit({ name: 'a' });
    const taskId = cluster.submit({ name: 'b', notify, dependsOn: [first] });
    kill(first);
    const sender = cluster.get(taskId).notification!.taskId as TaskId;
    for (const path of [treePaths.taskState(sender), treePaths.task(sender)])
      cluster.coord.write('delete', { path });
    master = cluster.failOver(master);
    expect(agentThatFinishes().started).toHaveLength(1);
    expect(bodies()).toMatchObject([{ taskId, reason: 'REASON_DEPENDENCY_FAILED' }]);
    expect(cluster.get(taskId).notification?.state).toBe('delivered');
  });

  test('a sender task is replaced if its agent stops, but not if a user kills it', () => {
    const agent = cluster.agent('a1', master);
    agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
    const taskId = cluster.submit({ name: 'a', notify, held: true });
    kill(taskId);
    const sender = () => cluster.get(taskId).notification!.taskId!;
    agent.status(cluster.attempt(sender()), 'TASK_KILLED', { reason: 'REASON_TASK_KILLED' });
    cluster.failOver(master);
    expect(cluster.get(sender()).state).toBe('TASK_RUNNING');
    kill(sender());
    expect(cluster.get(taskId).notification).toMatchObject({ state: 'failed', senders: 2 });
  });

  test('is sent while the cluster is full, and a failure is shown', () => {
    const agent = cluster.agent('a1', master, { cpus: 1, mem: 64 });
    agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
    for (const name of ['runs', 'waits']) cluster.submit({ name, resources: { cpus: 1, mem: 64 } });
    const taskId = cluster.submit({ name: 'a', notify });
    cluster.run(5_000);
    kill(taskId);
    expect(senders()).toMatchObject([{ state: 'TASK_RUNNING' }]);
    agent.status(cluster.attempt(senders()[0]!.taskId), 'TASK_FAILED', { exitCode: 1 });
    cluster.run(500);
    expect(cluster.get(taskId).notification?.state).toBe('failed');
  });
});
