/** Task dependencies and singleton tasks, on one master. */
import { describe, expect, test } from 'vitest';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { SmallCluster } from './testing/small-cluster.ts';

function started() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  cluster.run(100);
  const end = (id: string, exitCode: number) => {
    agent.run(cluster.attempt(id));
    if (exitCode === 0) agent.finish(cluster.attempt(id));
    else agent.status(cluster.attempt(id), 'TASK_FAILED', { exitCode });
    cluster.run(100);
  };
  return { cluster, master, agent, end };
}

describe('a task that runs when another', () => {
  test.each([
    ['has finished', 'finished', 0, 'TASK_STAGING'],
    ['has finished, but that failed', 'finished', 1, 'TASK_ERROR'],
    ['has failed', 'failed', 1, 'TASK_STAGING'],
    ['has failed, but that finished', 'failed', 0, 'TASK_ERROR'],
    ['has ended, and that finished', 'ended', 0, 'TASK_STAGING'],
    ['has ended, and that failed', 'ended', 1, 'TASK_STAGING'],
  ] as const)('%s', (_, when, exitCode, state) => {
    const { cluster, master, end } = started();
    const first = cluster.submit({ name: 'first' });
    const dependsOn: SubmitInput['dependsOn'] = [{ taskId: first, when }];
    const before = cluster.submit({ name: 'before', dependsOn });
    cluster.run(100);
    expect(cluster.get(before).state).toBe('TASK_BLOCKED');
    expect(cluster.ask('task.explain', { taskId: before })).toMatchObject({
      dependencies: [{ taskId: first, state: 'TASK_STAGING', when }],
    });
    cluster.failOver(master);
    end(first, exitCode);
    expect(cluster.get(before).state).toBe(state);
    // The same holds for a task that is submitted after its dependency has ended.
    const after = cluster.submit({ name: 'after', dependsOn });
    cluster.run(100);
    expect(cluster.get(after).state).toBe(state);
    expect(cluster.crashes).toEqual([]);
  });
});

describe('tasks with the same long list of dependencies', () => {
  function withStage() {
    const { cluster, master, agent } = started();
    const stage = Array.from({ length: 20 }, (_, index) =>
      cluster.submit({ name: `n${index}`, held: true }),
    );
    const kill = (...ids: string[]) => {
      for (const taskId of ids) cluster.ask('task.kill', { taskId });
      cluster.run(100);
    };
    const add = (when: 'ended' | 'finished', fields: Partial<SubmitInput> = {}) =>
      cluster.submit({
        name: 'next',
        dependsOn: stage.map((taskId) => ({ taskId, when })),
        ...fields,
      });
    const areBlocked = (...ids: string[]) =>
      ids.map((id) => cluster.get(id).state === 'TASK_BLOCKED');
    return { cluster, master, agent, stage, kill, add, areBlocked };
  }

  test.each([false, true])('start after the last one has ended (failover: %s)', (failsOver) => {
    const { cluster, master, stage, kill, add, areBlocked } = withStage();
    const [killed, changed, early] = [add('ended'), add('ended'), add('ended')];
    kill(killed, ...stage.slice(2));
    const late = add('ended');
    cluster.ask('task.change', { taskId: changed, changes: { dependsOn: [early] } });
    if (failsOver) cluster.failOver(master);
    kill(stage[1]!);
    expect(areBlocked(early, late, changed)).toEqual([true, true, true]);
    kill(stage[0]!);
    expect(areBlocked(early, late, changed)).toEqual([false, false, true]);
    expect(cluster.get(killed).state).toBe('TASK_KILLED');
    expect(cluster.crashes).toEqual([]);
  });

  test('all fail with the first that fails, unless any of them suffices', () => {
    const { cluster, stage, kill, add } = withStage();
    const ids = [add('finished'), add('finished', { dependsOnAny: true }), add('finished')];
    kill(stage[7]!);
    const failed = { state: 'TASK_ERROR', message: expect.stringContaining(stage[7]!) };
    expect(ids.map((id) => cluster.get(id))).toMatchObject([
      failed,
      { state: 'TASK_BLOCKED' },
      failed,
    ]);
  });

  test('only those that were submitted since wait for one that was requeued', () => {
    const { cluster, stage, kill, add, areBlocked } = withStage();
    const before = add('ended');
    kill(stage[0]!);
    cluster.ask('task.requeue', { taskId: stage[0]!, evenIfEnded: true });
    const after = add('ended');
    kill(...stage.slice(1));
    expect(areBlocked(before, after)).toEqual([false, true]);
    kill(stage[0]!);
    expect(areBlocked(after)).toEqual([false]);
  });
});

test('a thousand dependencies', () => {
  const { cluster, agent } = started();
  agent.onLaunch = ({ attemptId }) => agent.finish(attemptId);
  const first = Array.from({ length: 1_000 }, (_, index) => cluster.submit({ name: `n${index}` }));
  const last = cluster.submit({ name: 'last', dependsOn: first });
  cluster.world.runUntil(() => cluster.get(last).state === 'TASK_FINISHED');
});

test('a singleton waits until no other of its name runs, also under the next leader', () => {
  const { cluster, master, end } = started();
  const [first, second, other] = [
    cluster.submit({ name: 'backup', singleton: true }),
    cluster.submit({ name: 'backup', singleton: true }),
    cluster.submit({ name: 'other', singleton: true }),
  ];
  cluster.run(100);
  const states = () => [first, second, other].map((id) => cluster.get(id!).state);
  expect(states()).toEqual(['TASK_STAGING', 'TASK_QUEUED', 'TASK_STAGING']);
  expect(cluster.ask('task.explain', { taskId: second })).toMatchObject({
    agents: [{ lacks: ['spread constraint: 1 of its name may run at a time'] }],
  });
  cluster.failOver(master);
  expect(states()[1]).toBe('TASK_QUEUED');
  end(first!, 0);
  cluster.run(1_000);
  expect(states()[1]).toBe('TASK_STAGING');
});
