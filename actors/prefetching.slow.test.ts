/**
 * Prefetching (docs/design/scheduling.md#series-of-short-tasks), with a real master and a real
 * agent on a fake host with one cpu.
 */
import { expect, test } from 'vitest';
import { NOTHING } from '#protocol/resources/resources.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { EndToEndCluster } from './testing/end-to-end-cluster.ts';

const SHORT_MS = 2;

/** Each task runs for the milliseconds that its variable MS or its array value gives. */
function createWorld() {
  const host = { bootId: 'first' };
  const world = new EndToEndCluster({
    total: { ...NOTHING, cpus: 1, mem: 1024, gpus: 1, ports: [[31000, 31009]] },
    uptime: () => ({ bootId: host.bootId, ms: 0 }),
  });
  const { cluster, processes } = world;
  world.framework.scheduler.teardown();
  const launch = processes.launch.bind(processes);
  processes.launch = (spec, started) => {
    expect([...processes.all.values()].filter(({ end }) => end === undefined)).toEqual([]);
    launch(spec, started);
    cluster.world.clock.after(Number(spec.env.MS ?? spec.env.MESOZOO_VALUE), () => {
      if (processes.all.has(spec.sandbox) && processes.all.get(spec.sandbox)!.end === undefined)
        processes.end(spec.sandbox, { kind: 'exited', exitCode: 0 });
    });
  };
  const submit = (runMs: number, more: Partial<SubmitInput> = {}) =>
    cluster.submit({ name: 'step', env: { MS: String(runMs) }, ...more });
  /** The first task keeps the cpu until all are queued. */
  const submitAll = (runTimesMs: readonly number[], more: Partial<SubmitInput> = {}) => {
    submit(3000, { name: 'first' });
    return runTimesMs.map((runMs, index) => submit(runMs, { name: `step-${index}`, ...more }));
  };
  const listStarted = () => processes.launches.slice(1).map(({ env }) => env.MESOZOO_TASK_ID);
  const runUntilStarted = (id: string) => cluster.world.runUntil(() => listStarted().includes(id));
  const countPrefetched = () =>
    processes.launches.filter(({ sandbox }) => /p$/.test(sandbox)).length;
  return { world, cluster, host, submit, submitAll, listStarted, runUntilStarted, countPrefetched };
}

const short = (count: number) => new Array<number>(count).fill(SHORT_MS);
/** Task 10 is long, and has others of its series behind it. */
const withLongTask = [...short(10), 4000, ...short(10)];

test('short tasks start in order and one at a time, and most of them in a series', () => {
  const { world, cluster, submitAll, listStarted, countPrefetched } = createWorld();
  const ids = submitAll(short(100));
  world.run(6000);
  expect(listStarted()).toEqual(ids);
  expect(countPrefetched()).toBeGreaterThan(80);
  for (const id of ids)
    expect(cluster.listStates(id).join()).toBe(
      'TASK_QUEUED,TASK_STAGING,TASK_RUNNING,TASK_FINISHED',
    );
});

test('a series reports its updates together, including those of its first task', () => {
  const { world, cluster, submitAll, runUntilStarted } = createWorld();
  const ids = submitAll(new Array<number>(48).fill(8));
  runUntilStarted(ids[8]!);
  const countEvents = () => cluster.events.filter(({ state }) => state !== 'TASK_STAGING').length;
  const before = countEvents();
  runUntilStarted(ids[27]!);
  expect(countEvents()).toBe(before);
  world.run(100);
  expect(cluster.get(ids[27]!).state).toBe('TASK_FINISHED');
});

test('the first attempt of a series does not run again after a host crash', () => {
  const { world, cluster, host, submitAll, runUntilStarted } = createWorld();
  const ids = submitAll([...short(8), 4000, ...short(5)]);
  runUntilStarted(ids[8]!);
  cluster.run(50);
  const { sandbox } = world.processes.launches.at(-1)!;
  // The wrapper's record of the start had not reached the disk.
  world.processes.all.delete(sandbox);
  host.bootId = 'second';
  world.restartAgent();
  world.run(1000);
  expect(world.processes.launches.filter((one) => one.sandbox === sandbox)).toHaveLength(1);
});

test.each<[string, number, Partial<SubmitInput>]>([
  ['that are long', 100, {}],
  ['that must not run again', SHORT_MS, { requeue: false }],
  ['with a GPU', SHORT_MS, { resources: { gpus: 1 } }],
  ['with a port', SHORT_MS, { resources: { ports: 1 } }],
])('tasks %s are not prefetched', (_, runMs, more) => {
  const { world, submitAll, listStarted, countPrefetched } = createWorld();
  const ids = submitAll(new Array<number>(20).fill(runMs), more);
  world.run(8000);
  expect(listStarted()).toEqual(ids);
  expect(countPrefetched()).toBe(0);
});

test('tasks with a time limit are prefetched while a lower priority waits', () => {
  const { world, submit, submitAll, countPrefetched, listStarted } = createWorld();
  const ids = submitAll(short(20), { timeoutSeconds: 60 });
  ids.push(submit(SHORT_MS, { priority: -1 }));
  world.run(4000);
  expect(listStarted()).toEqual(ids);
  expect(countPrefetched()).toBe(11);
});

test('the expected end of a series is its longest time limit plus the return time', () => {
  const { world, cluster, submit, submitAll, runUntilStarted } = createWorld();
  const ids = submitAll([...short(10), 500], { timeoutSeconds: 60 });
  submit(SHORT_MS, { name: 'step-11', timeoutSeconds: 100 });
  const waiting = submit(SHORT_MS, { name: 'unknown' });
  runUntilStarted(ids[10]!);
  world.run(100);
  const { expectedStartMs } = cluster.ask('task.explain', { taskId: waiting });
  const stagedAtMs = cluster.get(ids[10]!).history.find(({ attemptId }) => attemptId)!.atMs;
  expect(expectedStartMs).toBeCloseTo(stagedAtMs + 101_000, -2);
});

test('the tasks behind an unexpectedly long one are queued again, without a counted attempt', () => {
  const { world, cluster, submitAll, listStarted, runUntilStarted } = createWorld();
  const ids = submitAll(withLongTask);
  runUntilStarted(ids[10]!);
  expect(cluster.get(ids[11]!).state).toBe('TASK_STAGING');
  world.run(600);
  expect(cluster.get(ids[11]!)).toMatchObject({ state: 'TASK_QUEUED', attempts: 0 });
  world.run(5000);
  expect(listStarted()).toEqual(ids);
  expect(cluster.get(ids[11]!)).toMatchObject({ state: 'TASK_FINISHED', attempts: 1 });
  expect(world.processes.launches.filter(({ env }) => env.MESOZOO_RESTARTS)).toEqual([]);
});

test('tasks that are all slower than expected are returned after a second', () => {
  const { world, cluster, submitAll, runUntilStarted } = createWorld();
  const ids = submitAll([...short(8), ...new Array<number>(20).fill(100)]);
  runUntilStarted(ids[8]!);
  world.run(900);
  expect(cluster.get(ids.at(-1)!).state).toBe('TASK_STAGING');
  world.run(200);
  expect(cluster.get(ids.at(-1)!).state).toBe('TASK_QUEUED');
});

test('a returned task is not prefetched again, because its attempt id has been used', () => {
  const { world, cluster, submitAll, listStarted, runUntilStarted } = createWorld();
  // The series of the long task is longer than it takes to trust the run times again.
  const ids = submitAll([...short(34), 1500, ...short(30)]);
  runUntilStarted(ids[34]!);
  const returned = ids.slice(35).filter((id) => cluster.get(id).state === 'TASK_STAGING');
  expect(returned.length).toBeGreaterThan(20);
  world.run(5000);
  expect(listStarted()).toEqual(ids);
  for (const id of returned)
    expect(cluster.listStates(id).join()).toBe(
      'TASK_QUEUED,TASK_STAGING,TASK_QUEUED,TASK_STAGING,TASK_RUNNING,TASK_FINISHED',
    );
});

test('an array ends although elements were returned', () => {
  const { world, cluster, countPrefetched } = createWorld();
  const id = cluster.submit({ name: 'all', array: { values: withLongTask.map(String) } });
  world.run(5000);
  expect(cluster.get(id).state).toBe('TASK_FINISHED');
  expect(world.processes.launches).toHaveLength(withLongTask.length);
  expect(countPrefetched()).toBeGreaterThan(0);
});

test('prefetched elements count as waiting until they start', () => {
  const { world, cluster } = createWorld();
  const taskId = cluster.submit({ name: 'all', array: { values: withLongTask.map(String) } });
  cluster.world.runUntil(() => world.processes.launches.length === 11);
  world.run(300);
  expect(cluster.get(`${taskId}_12`).state).toBe('TASK_STAGING');
  expect(cluster.get(taskId).array).toMatchObject({ finished: 10, running: 1, waiting: 10 });
});

test('elements that are returned follow a hold and a change of their array', () => {
  const { world, cluster } = createWorld();
  const taskId = cluster.submit({ name: 'all', array: { values: withLongTask.map(String) } });
  cluster.world.runUntil(() => world.processes.launches.length === 11);
  const { request, state } = cluster.get(`${taskId}_12`);
  expect(state).toBe('TASK_STAGING');
  cluster.ask('task.hold', { taskId });
  cluster.ask('task.change', { taskId, changes: { resources: { mem: 77 } } });
  world.run(6000);
  expect(world.processes.launches).toHaveLength(11);
  expect(cluster.get(`${taskId}_12`)).toMatchObject({
    held: true,
    request: { resources: { ...request.resources, mem: 77 } },
  });
  cluster.ask('task.release', { taskId });
  world.run(1000);
  expect(cluster.get(taskId).state).toBe('TASK_FINISHED');
  expect(world.processes.launches).toHaveLength(withLongTask.length);
});

test('a prefetched task that is killed never starts, and its series goes on', () => {
  const { world, cluster, submitAll, listStarted, runUntilStarted } = createWorld();
  const ids = submitAll([...short(10), 500, ...short(5)]);
  runUntilStarted(ids[10]!);
  cluster.ask('task.kill', { taskId: ids[11] });
  world.run(2000);
  expect(cluster.get(ids[11]!).state).toBe('TASK_KILLED');
  expect(listStarted()).toEqual(ids.toSpliced(11, 1));
});

test('a singleton waits for the prefetched task of its name', () => {
  const { world, cluster, submit, submitAll, runUntilStarted } = createWorld();
  const ids = submitAll(withLongTask);
  runUntilStarted(ids[10]!);
  world.run(300);
  const id = submit(SHORT_MS, { name: 'step-10', singleton: true, resources: { cpus: 0, mem: 0 } });
  world.run(500);
  expect(cluster.get(id).state).toBe('TASK_QUEUED');
});

test('a new leader keeps the allocation of a series whose first task has ended', () => {
  const { world, cluster, submitAll, listStarted, runUntilStarted } = createWorld();
  const ids = submitAll(withLongTask);
  runUntilStarted(ids[10]!);
  world.run(300);
  world.failOver();
  world.run(5000);
  expect(listStarted()).toEqual(ids);
  expect(ids.map((id) => cluster.get(id).attempts)).toEqual(ids.map(() => 1));
});

test.each([
  ['first', 1],
  ['second', 2],
])('after an agent restart in the %s boot, a waiting task has %i attempts', (bootId, attempts) => {
  const { world, cluster, host, submitAll, listStarted, runUntilStarted } = createWorld();
  const ids = submitAll(withLongTask);
  runUntilStarted(ids[10]!);
  host.bootId = bootId;
  world.restartAgent();
  world.run(5000);
  expect(listStarted()).toEqual(ids);
  expect(cluster.get(ids[11]!)).toMatchObject({ state: 'TASK_FINISHED', attempts });
});
