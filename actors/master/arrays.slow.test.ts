/** Array tasks, on one master with fake agents. */
import { describe, expect, test } from 'vitest';
import type { TaskId } from '#protocol/core/ids.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SmallCluster } from './testing/small-cluster.ts';

function started({ cpus = 4, ends = true } = {}) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus });
  if (ends)
    agent.onLaunch = ({ attemptId }) => {
      cluster.world.clock.after(20, () => {
        agent.run(attemptId);
        agent.finish(attemptId);
      });
    };
  cluster.run(100);
  const submit = (array: SubmitInput['array'], more = {}) =>
    cluster.submit({ name: 'sweep', array, resources: { cpus: 1 }, ...more });
  const elements = (id: string) => cluster.ask('task.list', { array: id }).tasks as TaskView[];
  return { cluster, master, agent, submit, elements };
}
type World = ReturnType<typeof started>;
const finish = ({ agent, cluster }: World, id: string) => {
  agent.run(cluster.attempt(id));
  agent.finish(cluster.attempt(id));
  cluster.run(50);
};

describe('an array', () => {
  test('runs once for each index, and has finished when all have', () => {
    const { cluster, submit, agent } = started();
    const id = submit({ indices: '1-10' });
    cluster.world.runUntil(() => cluster.get(id).state === 'TASK_FINISHED');
    expect(agent.started).toHaveLength(10);
    expect(cluster.get(id).array).toEqual({
      elements: 10,
      expanded: 10,
      waiting: 0,
      running: 0,
      finished: 10,
      unsuccessful: 0,
    });
    expect(cluster.listStates(id).at(0)).toBe('TASK_QUEUED');
    expect(cluster.get(`${id}_7`)).toMatchObject({
      state: 'TASK_FINISHED',
      request: { env: { MESOZOO_INDEX: '7', MESOZOO_ARRAY_ID: id } },
    });
    expect(cluster.crashes).toEqual([]);
  });

  test('is counted by its elements in the cluster state, including those not yet created', () => {
    const world = started({ ends: false, cpus: 1 });
    const counts = () =>
      Object.entries(world.cluster.ask('cluster.state', {}).tasks as object).filter(
        ([, count]) => count > 0,
      );
    const id = world.submit({ indices: '1-5000' });
    world.cluster.run(100);
    finish(world, `${id}_1`);
    expect(Object.fromEntries(counts())).toEqual({
      TASK_FINISHED: 1,
      TASK_STAGING: 1,
      TASK_QUEUED: 4998,
    });
  });

  test('runs over a list of values, in order, with limited parallelism', () => {
    const world = started({ ends: false });
    const { cluster, agent, submit } = world;
    const id = submit(
      { values: ['a', 'b b', 'c'], atOnce: 1 },
      { command: undefined, argv: ['wc', '{}'] },
    );
    cluster.run(100);
    expect(agent.started).toEqual([cluster.attempt(`${id}_1`)]);
    finish(world, `${id}_1`);
    expect(cluster.get(`${id}_2`)).toMatchObject({
      state: 'TASK_STAGING',
      request: { argv: ['wc', 'b b'], env: { MESOZOO_VALUE: 'b b' } },
    });
    expect(cluster.get(id)).toMatchObject({
      state: 'TASK_RUNNING',
      array: { elements: 3, waiting: 1, running: 1, finished: 1 },
    });
  });

  test('passes a value to the script of a shell as an argument', () => {
    const { cluster, submit } = started({ ends: false });
    const id = submit({ values: ['a; b'] }, { command: undefined, argv: ['sh', '-c', 'wc {}'] });
    cluster.run(100);
    expect(cluster.get(`${id}_1`).request.argv).toEqual([
      ...['sh', '-c', expect.not.stringContaining('a; b')],
      ...['sh', 'a; b'],
    ]);
  });

  test('needs the znodes of only one task until its elements run', () => {
    const { cluster, submit, elements } = started({ cpus: 0 });
    const id = submit({ indices: '1-100000' });
    cluster.run(1_000);
    const nodes = [...cluster.coord.nodes.keys()].filter((path) => path.includes(id));
    expect(nodes.length).toBeLessThan(600);
    expect(cluster.get(id).array).toMatchObject({ elements: 100_000, waiting: 100_000 });
    expect(elements(id).length).toBeGreaterThan(0);
    expect((cluster.ask('task.list', {}).tasks as TaskView[]).map(({ taskId }) => taskId)).toEqual([
      id,
    ]);
  });

  test('fails when an element fails, and names that element', () => {
    const world = started({ ends: false });
    const { cluster, agent, submit } = world;
    const id = submit({ indices: '5,7,9' });
    cluster.run(50);
    agent.status(cluster.attempt(`${id}_7`), 'TASK_FAILED', { exitCode: 1 });
    finish(world, `${id}_5`);
    finish(world, `${id}_9`);
    expect(cluster.get(id)).toMatchObject({
      state: 'TASK_FAILED',
      message: '1 of 3 elements did not finish: 7',
      array: { finished: 2, unsuccessful: 1, unsuccessfulIndices: '7' },
    });
  });

  test('is killed as a whole, or in part', () => {
    const world = started({ ends: false, cpus: 2 });
    const { cluster, agent, submit } = world;
    const id = submit({ indices: '1-1000' });
    cluster.run(50);
    cluster.ask('task.kill', { taskId: id, elements: '2,4-999999999' });
    cluster.run(50);
    expect(agent.killed).toEqual([cluster.attempt(`${id}_2`)]);
    finish(world, `${id}_1`);
    expect(cluster.get(id)).toMatchObject({ state: 'TASK_RUNNING' });
    expect(cluster.get(`${id}_3`).state).toBe('TASK_STAGING');
    cluster.ask('task.kill', { taskId: id });
    cluster.run(50);
    expect(cluster.get(id)).toMatchObject({
      state: 'TASK_KILLED',
      array: { finished: 1, unsuccessful: 999, unsuccessfulIndices: '2-1000' },
    });
    const waiting = submit({ indices: '1-3' }, { resources: { cpus: 3 } });
    cluster.run(50);
    cluster.ask('task.kill', { taskId: waiting });
    cluster.run(50);
    expect(cluster.get(waiting).state).toBe('TASK_KILLED');
    expect(cluster.get(`${waiting}_1`).state).toBe('TASK_KILLED');
    expect(cluster.crashes).toEqual([]);
  });

  test('can be held and released: running elements continue, and no others start', () => {
    const world = started({ ends: false, cpus: 2 });
    const { cluster, agent, master, submit } = world;
    const id = submit({ indices: '1-5' });
    cluster.run(50);
    cluster.ask('task.hold', { taskId: id });
    finish(world, `${id}_1`);
    finish(world, `${id}_2`);
    cluster.failOver(master);
    cluster.run(2_000);
    expect(agent.started).toHaveLength(2);
    expect(cluster.ask('task.explain', { taskId: id })).toMatchObject({ waitingFor: 'release' });
    cluster.ask('task.release', { taskId: id });
    cluster.run(100);
    expect(agent.started).toHaveLength(4);
    expect(cluster.ask('task.explain', { taskId: id }).summary).toMatch(
      /^5 elements: 2 finished, 0 failed or killed, 2 running, 1 waiting; next element: no agent has enough free resources/,
    );
    expect(cluster.crashes).toEqual([]);
  });

  test('can be awaited as a whole', () => {
    const { cluster, submit } = started();
    const id = submit({ indices: '1-20' });
    const after = cluster.submit({ name: 'after', dependsOn: [id] });
    expect(cluster.get(after).state).toBe('TASK_BLOCKED');
    cluster.world.runUntil(() => cluster.get(after).state === 'TASK_FINISHED');
    expect(cluster.get(id).state).toBe('TASK_FINISHED');
  });

  test('continues after a failover, running each element once', () => {
    const { cluster, master, agent, submit } = started();
    const id = submit({ indices: '1-600' });
    cluster.world.runUntil(() => agent.started.length > 150);
    let last = cluster.failOver(master);
    cluster.world.runUntil(() => agent.started.length > 400);
    last = cluster.failOver(last);
    cluster.world.runUntil(() => cluster.get(id).state === 'TASK_FINISHED');
    expect(new Set(agent.started).size).toBe(agent.started.length);
    expect(agent.started).toHaveLength(600);
    expect(cluster.get(id).array).toMatchObject({ finished: 600 });
    last.actor.invariants();
    expect(cluster.crashes).toEqual([]);
  });

  test('is removed from the znodes together with its elements', () => {
    const cluster = new SmallCluster();
    const master = cluster.master('m1', { retention: { timeMs: 5_000 } });
    cluster.lead(master);
    const agent = cluster.agent('a1', master);
    agent.onLaunch = ({ attemptId }) => agent.finish(attemptId);
    const id = cluster.submit({ name: 'sweep', array: { indices: '1-30' } });
    cluster.world.runUntil(() => cluster.get(id).state === 'TASK_FINISHED');
    cluster.run(10_000);
    const left = [...cluster.coord.nodes.keys()].filter(
      (path) => path.startsWith(`${treePaths.tasks}/`) && path.includes(id),
    );
    expect(left).toEqual([]);
  });
});

test.each([
  [
    'a thousand million elements',
    { indices: '1-1000000000' },
    /array\.indices.*1000000 at the most/,
  ],
  ['indices twice', { indices: '1-5,3' }, /array\.indices.*each once/],
  ['neither indices nor values', { atOnce: 3 }, /array.*either indices or values/],
])('an array with %s is refused', (_, array, message) => {
  const { cluster } = started();
  const error = cluster.refusal('task.submit', { name: 'n', command: 'true', array });
  expect(error).toMatchObject({ code: 'BAD_REQUEST', message: expect.stringMatching(message) });
  expect(
    cluster.refusal('task.kill', { taskId: cluster.submit({ name: 'n' }), elements: '1' }).message,
  ).toMatch(/is not an array/);
});

describe('maxFails', () => {
  const fail = ({ agent, cluster }: World, id: string) => {
    cluster.run(50);
    agent.run(cluster.attempt(id));
    agent.status(cluster.attempt(id), 'TASK_FAILED', { exitCode: 1 });
    cluster.run(50);
  };

  test('one failure more kills the running and waiting elements, also across a failover', () => {
    const world = started({ cpus: 2, ends: false });
    const { cluster, agent, submit } = world;
    const id = submit({ indices: '1-1000', maxFails: 2 });
    cluster.ask('task.kill', { taskId: id, elements: '10-20' });
    fail(world, `${id}_1`);
    const path = treePaths.taskState(id as TaskId);
    const { data } = cluster.coord.nodes.get(path)!;
    fail(world, `${id}_2`);
    // The leader dies after it has written the element, but not the array.
    cluster.coord.write('set', { path, data });
    cluster.failOver(world.master);
    expect(cluster.get(id).array).toMatchObject({ running: 2, unsuccessful: 13 });
    fail(world, `${id}_3`);
    cluster.run(100);
    expect(cluster.get(`${id}_4`).state).toBe('TASK_KILLED');
    expect(cluster.get(id)).toMatchObject({
      state: 'TASK_FAILED',
      array: { waiting: 0, running: 0, unsuccessful: 1000 },
      message: expect.stringContaining('stopped because more than 2 failed'),
    });
    expect(agent.started).toHaveLength(4);
    expect(cluster.crashes).toEqual([]);
  });

  test('does not count an element that reaches its deadline between two attempts', () => {
    const world = started({ cpus: 2, ends: false });
    const { cluster, submit } = world;
    const retry = { attempts: 2, delaySeconds: 60 };
    const id = submit({ indices: '1-2', maxFails: 0 }, { retry });
    fail(world, `${id}_1`);
    const deadlineAtMs = world.agent.ports.clock.wallMs() + 1_000;
    cluster.ask('task.change', { taskId: `${id}_1`, changes: { deadlineAtMs } });
    cluster.run(3_000);
    expect(cluster.get(`${id}_1`).reason).toBe('REASON_DEADLINE_REACHED');
    expect(cluster.get(id).array).toMatchObject({ running: 1, unsuccessful: 1 });
    expect(world.agent.killed).toEqual([]);
  });

  test('can be removed, and takes effect at once when it is lowered', () => {
    const world = started({ cpus: 1, ends: false });
    const { cluster, submit } = world;
    const taskId = submit({ indices: '1-5', maxFails: 0 });
    cluster.ask('task.change', { taskId, changes: { maxFails: null } });
    fail(world, `${taskId}_1`);
    expect(cluster.get(taskId).array).toMatchObject({ waiting: 3 });
    cluster.ask('task.change', { taskId, changes: { maxFails: 0 } });
    expect(cluster.get(taskId).array).toMatchObject({ waiting: 0 });
    expect(cluster.crashes).toEqual([]);
  });
});
