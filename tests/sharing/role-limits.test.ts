/** A role's time limits, its default memory and its maximum per user, on a real master with two agents of 4 cpus. */
import { beforeEach, expect, test } from 'vitest';
import { toCgroupLimits } from '#actors/agent/launch/cgroup-limits.ts';
import { ServiceCluster } from '#actors/framework/services/testing/service-cluster.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster([{}, {}]);
  return () => world.master.actor.invariants();
});

function submit(request: Partial<SubmitInput> = {}): string {
  const taskId = world.cluster.submit({ name: 'job', ...request });
  world.run(1_500);
  return taskId;
}
const getState = (taskId: string) => world.cluster.get(taskId).state;
const explain = (taskId: string) => world.call('task.explain', { taskId });
const getLimit = (taskId: string) => world.cluster.get(taskId).request.timeoutSeconds;
const getMemory = (taskId: string) => world.cluster.get(taskId).request.resources.mem;
const setRole = (role: string, settings: object) => world.call('role.set', { role, ...settings });
const change = (taskId: string, changes: object) => world.call('task.change', { taskId, changes });
const TOO_LONG = /longest time limit in the role .*lab.* is 1h/;

test('a task without a limit gets the nearest default, or else the longest', () => {
  setRole('lab', { timeoutSecondsMax: 3600 });
  setRole('lab/a', { timeoutSecondsDefault: 60 });
  setRole('lab/b', { timeoutSecondsDefault: 7200, timeoutSecondsMax: 7200 });
  const tasks = ['lab', 'lab/a/x', 'lab/b', 'other'].map((queue) =>
    submit({ queue, idempotencyKey: queue }),
  );
  const array = submit({ queue: 'lab/a', array: { indices: '1' } });
  expect(world.started.map(({ launch }) => launch.info.max_completion_time?.nanoseconds)).toEqual([
    3600e9,
    60e9,
    3600e9,
    undefined,
    60e9,
  ]);
  setRole('lab', { timeoutSecondsMax: 1 });
  world.failOver();
  expect([...tasks, `${array}_1`].map(getLimit)).toEqual([3600, 60, 3600, undefined, 60]);
  expect(submit({ queue: 'lab', idempotencyKey: 'lab' })).toBe(tasks[0]);
  expect(world.running).toHaveLength(5);
  expect(() => setRole('lab', { timeoutSecondsDefault: 2 })).toThrow('would exceed its longest');
});

test('a longer limit is refused on every way into the role', () => {
  const long = { name: 'long', command: 'true', queue: 'lab/a', timeoutSeconds: 3601 };
  const taskId = submit(long);
  setRole('lab', { timeoutSecondsMax: 3600 });
  expect(() => submit(long)).toThrow(TOO_LONG);
  expect(() => world.call('task.plan', long)).toThrow(TOO_LONG);
  expect(() => world.call('cron.add', { name: 'n', schedule: '@daily', task: long })).toThrow(
    TOO_LONG,
  );
  for (const held of [true, false])
    for (const timeoutSeconds of [3601, null])
      expect(() => change(submit({ queue: 'lab', held }), { timeoutSeconds })).toThrow(TOO_LONG);
  expect(() => change(submit({ timeoutSeconds: 3601, held: true }), { queue: 'lab' })).toThrow(
    TOO_LONG,
  );
  world.call('task.requeue', { taskId });
  world.run(1_500);
  expect(world.cluster.get(taskId)).toMatchObject({
    attempts: 2,
    request: { timeoutSeconds: 3601 },
  });
  world.call('task.kill', { taskId });
  world.run(500);
  expect(() => world.call('task.retry', { taskId })).toThrow(TOO_LONG);
  expect(() => world.call('task.requeue', { taskId, evenIfEnded: true })).toThrow(TOO_LONG);
});

test('a move or a requeue gives a task the default, but no running element gets it', () => {
  const [old, moved] = [submit({ queue: 'lab' }), submit({ held: true })];
  const array = submit({ array: { indices: '1-3', atOnce: 1 } });
  setRole('lab', { timeoutSecondsMax: 3600 });
  change(moved, { queue: 'lab' });
  world.call('task.requeue', { taskId: old });
  expect([old, moved].map(getLimit)).toEqual([3600, 3600]);
  expect(() => change(array, { queue: 'lab' })).toThrow('in the same change');
  change(`${array}_3`, { queue: 'lab' });
  expect(() => change(array, { timeoutSeconds: 3601 })).toThrow(TOO_LONG);
});

test('a service has no limit, unlike a task that imitates one', () => {
  setRole('default', { timeoutSecondsMax: 60 });
  world.deploy({ count: 1 });
  expect(world.started[0]!.launch.info.max_completion_time).toBeUndefined();
  expect(getLimit(submit({ labels: { service: 'web' }, env: { MESOZOO_SERVICE: 'web' } }))).toBe(
    60,
  );
});

test('the maximum per user outlasts a failover, and is explained', () => {
  setRole('default', { maximumPerUser: '25%' });
  const array = submit({ array: { indices: '1-4' } });
  world.failOver();
  world.run(5_000);
  expect(world.running).toHaveLength(2);
  expect(explain(`${array}_3`)).toMatchObject({
    summary:
      'role default has a maximum of cpus=2 for each user, and local holds 2; this one needs 1',
    quotaSetting: 'maximumPerUser',
  });
  expect(explain(submit({ resources: { cpus: 3 } })).tooLarge).toBe(true);
  setRole('default', { maximumPerUser: null });
  world.run(500);
  expect(getState(`${array}_4`)).toBe('TASK_RUNNING');
});

test('no more is preempted than the user may start', () => {
  world.call('policy.set', { policy: 'capacity' });
  setRole('lab', { guarantee: 'cpus=6', maximumPerUser: 'cpus=2' });
  submit({ array: { indices: '1-8' } });
  for (const mem of [10, 20])
    world.cluster.submit({
      name: 'job',
      queue: 'lab',
      resources: { cpus: 1, mem },
      array: { indices: '1-3' },
    });
  world.run(30_000);
  expect(world.agents.flatMap(({ killed }) => killed)).toHaveLength(2);
});

test.each<[Partial<SubmitInput>, number | undefined]>([
  [{}, 100],
  [{ queue: 'lab/a/x', resources: { cpus: 2.5 } }, 500],
  [{ array: { indices: '1' } }, 100],
  [{ resources: { mem: 64 } }, 64],
  [{ limits: { mem: 64 } }, 64],
  [{ limits: { mem: 'Infinity' } }, undefined],
  [{ exclusive: true }, undefined],
  [{ queue: 'other' }, undefined],
])('under a default memory, %j is limited to %s MiB', (fields, memMiB) => {
  setRole('lab', { memMiBPerCpuDefault: 100 });
  setRole('lab/a', { memMiBPerCpuDefault: 200 });
  const request = { queue: 'lab', idempotencyKey: 'key', ...fields };
  const taskId = submit(request);
  expect(toCgroupLimits(world.started[0]!.launch.info).memMiBMax).toBe(memMiB);
  expect(JSON.stringify(world.started[0]!.launch)).not.toContain('MESOZOO_CHANGED_MEM');
  expect(submit(request)).toBe(taskId);
});

test('a default memory follows cpus and role, unless it is written or its element runs', () => {
  setRole('lab', { memMiBPerCpuDefault: 100 });
  const array = submit({ array: { indices: '1-5', atOnce: 1 } });
  change(`${array}_2`, { resources: { mem: 64 } });
  change(`${array}_3`, { resources: { cpus: 3 } });
  change(array, { queue: 'lab' });
  change(`${array}_4`, { queue: 'other' });
  change(`${array}_5`, { name: 'created-later' });
  const listMemory = () => [1, 2, 3, 4, 5].map((index) => getMemory(`${array}_${index}`));
  expect(listMemory()).toEqual([undefined, 64, 300, undefined, 100]);
  change(`${array}_5`, { resources: { mem: 100 } });
  setRole('lab', { memMiBPerCpuDefault: 1 });
  world.failOver();
  expect(listMemory()).toEqual([undefined, 64, 300, undefined, 100]);
  change(array, { resources: { cpus: 2 } });
  expect(listMemory()).toEqual([undefined, 64, 200, undefined, 100]);
});

test('a retry, a plan and a gang get the present default memory, and a service none', () => {
  setRole('default', { memMiBPerCpuDefault: 100 });
  const taskId = submit({ held: true });
  world.call('task.kill', { taskId });
  setRole('default', { memMiBPerCpuDefault: 9000 });
  const retried = world.call('task.retry', { taskId }).taskId as string;
  world.failOver();
  expect(getMemory(retried)).toBe(9000);
  expect(world.cluster.get(retried).request).not.toHaveProperty('memMiBPerCpu');
  world.run(5_000);
  expect(world.call('task.plan', { name: 'job', command: 'true' }).runsNow).toBe(false);
  expect(() => submit({ gang: { ranks: 2 } })).toThrow('gang: ');
  world.deploy({ count: 1, resources: { cpus: 0.1, ports: 1 } });
  expect(toCgroupLimits(world.started[0]!.launch.info).memMiBMax).toBeUndefined();
});
