import { describe, expect, test } from 'vitest';
import { fromMesos, toMesos } from '#protocol/resources/mesos-resources.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { withFramework } from '../testing/with-framework.ts';

const cpus = (count: number) => toMesos({ ...NOTHING, cpus: count });
const named = { agent_id: { value: 'a1' }, executor_id: { value: 'e' } };
const usual = { type: 'DEFAULT', executor_id: named.executor_id, resources: cpus(0.5) };
const custom = { ...usual, type: 'CUSTOM', command: { value: './executor' } };
const task = (name: string, more: object = {}) => ({
  name,
  task_id: { value: name },
  agent_id: named.agent_id,
  resources: cpus(1),
  command: { value: 'true' },
  ...more,
});
const group = (tasks: object[], executor: object = usual) => ({
  type: 'LAUNCH_GROUP',
  launch_group: { executor, task_group: { tasks } },
});
const under = (name: string, executor: object = custom) => ({
  type: 'LAUNCH',
  launch: { task_infos: [task(name, { command: undefined, executor })] },
});

describe('a group under the default executor', () => {
  test('holds the resources of the executor once, until its last task has ended', () => {
    const { accept, offered, end, last, framework, launchMessages, failOver } = withFramework();
    accept(group([task('a'), task('b')]), group([task('c')]));
    failOver();
    expect([...launchMessages.keys()]).toEqual(['a', 'b', 'c']);
    expect(fromMesos(offered()).cpus).toBe(0.5);
    expect(framework.offers[0]!.executor_ids).toEqual([named.executor_id]);
    end('a');
    end('c', 'TASK_FAILED');
    expect(last('b')).toMatchObject({ state: 'TASK_RUNNING', ...named });
    end('b');
    expect(framework.received).toContain('e ended with 0');
    expect(fromMesos(offered()).cpus).toBe(4);
  });

  type World = ReturnType<typeof withFramework>;
  test.each<[string, (world: World) => unknown, string]>([
    ['a failure', ({ end }) => end('a', 'TASK_FAILED'), 'TASK_KILLED'],
    ['a kill', ({ framework }) => framework.scheduler.kill({ value: 'a' }), 'TASK_KILLED'],
    ['SHUTDOWN', ({ framework }) => framework.scheduler.shutdown(named), 'TASK_KILLED'],
    [
      'a drain',
      ({ cluster }) => cluster.ask('cluster.drain', { agentId: 'a1', withinSeconds: 0 }),
      'TASK_KILLED',
    ],
    [
      'the loss of its agent',
      ({ cluster }) => cluster.ask('cluster.gone', { agentId: 'a1' }),
      'TASK_LOST',
    ],
    ['TEARDOWN', ({ framework }) => framework.scheduler.teardown(), 'TASK_RUNNING'],
  ])('ends as a whole by %s, under another leader', (_, act, lastHeard) => {
    const world = withFramework();
    world.accept(group([task('a'), task('b')]));
    world.failOver();
    act(world);
    world.settle();
    expect(world.last('b')?.state).toBe(lastHeard);
    expect(world.agent.attempts.size).toBe(0);
    expect(
      [...world.cluster.coord.nodes.keys()].filter((path) => path.includes('/fw/tasks/')),
    ).toEqual([]);
  });

  test.each<[object, object, RegExp]>([
    [task('b', { resources: cpus(3) }), usual, /task b: the task uses more than was offered/],
    [task('b', { command: undefined }), usual, /task b: the task has no command/],
    [task('b', { executor: usual }), usual, /both an executor and a group/],
    [task('a'), usual, /two tasks/],
    [task('b'), { ...custom, type: 'DEFAULT' }, /executor.command/],
    [task('b'), { ...usual, framework_id: { value: 'other' } }, /framework other/],
    [task('b'), {}, /executor.executor_id/],
  ])('is refused as a whole: %#', (second, executor, message) => {
    const { accept, framework, offered, launchMessages } = withFramework();
    accept(group([task('a'), second], executor));
    const refusal = {
      state: 'TASK_ERROR',
      reason: 'REASON_TASK_GROUP_INVALID',
      message: expect.stringMatching(message),
    };
    expect(framework.updates).toMatchObject([refusal, refusal]);
    expect([launchMessages.size, fromMesos(offered()).cpus]).toEqual([0, 4]);
  });
});

describe('a custom executor', () => {
  test('is launched once, stays when idle, and is not reported as a task to its framework', () => {
    const { accept, agent, offered, end, failOver, framework, settle, last } = withFramework();
    accept(under('a'));
    failOver();
    accept(under('b'), under('c', { ...custom, data: 'eA==' }), under('d', usual));
    expect([last('c')?.state, last('d')?.state]).toEqual(['TASK_ERROR', 'TASK_ERROR']);
    end('a');
    end('b', 'TASK_FAILED');
    framework.scheduler.reconcile();
    framework.scheduler.message({ ...named, data: 'aGk=' });
    settle();
    expect([agent.started.length, fromMesos(offered()).cpus, last('e')]).toEqual([
      3,
      3.5,
      undefined,
    ]);
    expect(framework.received).toContain('e says aGk=');
    end('e', 'TASK_FAILED');
    expect(framework.received).toContain('e ended with 1024');
    expect(fromMesos(offered()).cpus).toBe(4);
  });

  test('may send further updates for a running task', () => {
    const { accept, agent, launchMessages, settle, last } = withFramework();
    accept(under('a'));
    agent.status(launchMessages.get('a')!.attemptId, 'TASK_RUNNING', { details: { data: 'eA==' } });
    settle();
    expect(last('a')).toMatchObject({ state: 'TASK_RUNNING', data: 'eA==' });
  });

  test('gets no tasks while it shuts down, and ends with its framework', () => {
    const { accept, agent, framework, last, end, settle, cluster } = withFramework();
    accept(under('a'), under('b', { ...custom, executor_id: { value: 'idle' } }));
    end('b');
    agent.slowToKill = true;
    framework.scheduler.shutdown(named);
    accept(under('c'));
    expect(last('c')).toMatchObject({ state: 'TASK_LOST', reason: 'REASON_EXECUTOR_TERMINATED' });
    agent.slowToKill = false;
    framework.scheduler.teardown();
    settle(10_000);
    expect(agent.attempts.size).toBe(0);
    expect(cluster.coord.nodes.has('/mesozoo/frameworks/fw/tasks')).toBe(false);
  });
});

test.each([
  [50, 4],
  [5, 16_000],
])(
  'a framework receives %i of 50 rapid statuses of a custom executor with %i bytes each',
  (count, bytes) => {
    const { accept, agent, launchMessages, framework, settle } = withFramework();
    accept(under('a'));
    const details = { data: 'A'.repeat(bytes) };
    for (let sent = 0; sent < 50; sent++)
      agent.status(launchMessages.get('a')!.attemptId, 'TASK_RUNNING', { details });
    settle(8_000);
    expect(framework.updates.filter(({ data }) => data)).toHaveLength(count);
  },
);
