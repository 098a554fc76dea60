/** A change of thousands of tasks is spread over several commits, and survives a failover. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { SLICE_WORK_MAX } from '../core/commit-slicer.ts';
import { deriveTaskId } from '../framework/tasks/model/identity.ts';
import { CYCLE_SEARCH_STEPS_MAX } from '../framework/tasks/store/dependencies.ts';
import { TestFramework } from '../framework/testing/test-framework.ts';
import { BundledOwner } from './bundled/bundled-owner.ts';
import { Allocator } from './scheduling/allocator/allocator.ts';
import { SmallCluster } from './testing/small-cluster.ts';

const COUNT = 1600;
const AGENTS = 16;
/** A commit has a slice of the unfinished jobs and one of new jobs. A task counts twice in each. */
const TASKS_PER_COMMIT_MAX = SLICE_WORK_MAX + 300;

function createWorld() {
  const cluster = new SmallCluster();
  // The fixture's validation of a multi takes quadratic time.
  cluster.coord.refuse = () => undefined;
  let master = cluster.master('m1');
  cluster.lead(master);
  return {
    cluster,
    addAgents: () =>
      Array.from({ length: AGENTS }, (_, index) => {
        const agent = cluster.agent(`a${index}`, master, { cpus: COUNT / AGENTS });
        agent.onLaunch = ({ attemptId }) => agent.status(attemptId, 'TASK_RUNNING');
        return agent;
      }),
    submitMany(build: (before: string | undefined) => object, count = COUNT) {
      for (let index = 0; index < count; index++) {
        const before = index === 0 ? undefined : deriveTaskId(`${index - 1}`, LOCAL_USER);
        const request = { name: 't', command: 'true', idempotencyKey: `${index}` };
        cluster.publish('task.submit', { ...request, ...build(before) });
      }
      cluster.run(100);
    },
    /** Runs the action, and checks the most messages that the master has sent for one input. */
    expectSliced(action: () => void, forMs = 500, subjects = /task\.events/, scale = 1) {
      const counts = new Map<number, number>();
      cluster.world.intercept = ({ from, subject }) => {
        const { steps } = cluster.world.clock.scheduler;
        if (from === master.id && subjects.test(subject))
          counts.set(steps, (counts.get(steps) ?? 0) + 1);
        return 'deliver';
      };
      action();
      cluster.run(forMs);
      expect(cluster.crashes).toEqual([]);
      expect([...counts.values()].reduce((sum, count) => sum + count)).toBeGreaterThanOrEqual(
        COUNT,
      );
      expect(Math.max(...counts.values())).toBeLessThan(scale * TASKS_PER_COMMIT_MAX);
    },
    count: () => cluster.ask('cluster.state', {}).tasks as Record<string, number>,
    /** Kills the leader before it can commit anything more. */
    crash() {
      master.kill();
      master = cluster.failOver(master);
    },
  };
}

test('the dependents of one task are unblocked, and end with their lease', () => {
  const { cluster, submitMany, expectSliced, count } = createWorld();
  const [taskId, holder] = ['a', 'b'].map((name) => cluster.submit({ name, held: true }));
  submitMany(() => ({ dependsOn: [{ taskId, when: 'ended' }], lease: { taskId: holder } }));
  expectSliced(() => cluster.ask('task.kill', { taskId }));
  expect(count().TASK_QUEUED).toBe(COUNT);
  expectSliced(() => cluster.ask('task.kill', { taskId: holder }));
  expect(count().TASK_KILLED).toBe(COUNT + 2);
});

test('the next leader finishes the failure of a long chain', () => {
  const { cluster, submitMany, count, crash } = createWorld();
  const taskId = cluster.submit({ name: 'root', held: true });
  submitMany((before = taskId) => ({ dependsOn: [before] }));
  cluster.ask('task.kill', { taskId });
  const listBlocked = () =>
    [...cluster.coord.nodes.values()].filter(({ data }) =>
      Buffer.from(data).includes('{"state":"TASK_BLOCKED","chart"'),
    );
  expect(listBlocked()).not.toHaveLength(0);
  crash();
  expect(count()).toMatchObject({ TASK_BLOCKED: 0, TASK_ERROR: COUNT });
});

test('tasks with one begin time and one deadline start, end and are retried', () => {
  const { cluster, submitMany, expectSliced, count } = createWorld();
  const beginAtMs = cluster.world.clock.wallMs() + 500;
  submitMany(() => ({ beginAtMs, deadlineAtMs: beginAtMs + 1000 }));
  expectSliced(() => undefined, 1000);
  expectSliced(() => undefined, 1000);
  expectSliced(() => expect(cluster.ask('task.bulk', { do: 'retry' }).count).toBe(COUNT));
  expect(count()).toMatchObject({ TASK_KILLED: COUNT, TASK_QUEUED: COUNT });
});

test('the search for a cycle visits an array once, and refuses a graph that is too large', () => {
  const { cluster, addAgents } = createWorld();
  addAgents();
  const resources = { cpus: 1, mem: 1 };
  const array = cluster.submit({ name: 'a', array: { indices: `1-${COUNT}` }, resources });
  cluster.run(500);
  const taskId = cluster.submit({ name: 'changed', held: true });
  const dependOnMany = (select: (index: number) => string) => {
    const dependsOn = Array.from({ length: CYCLE_SEARCH_STEPS_MAX / COUNT + 5 }, (_, index) =>
      cluster.submit({ name: 'b', dependsOn: [{ taskId: array, elements: select(index) }] }),
    );
    return cluster.ask('task.change', { taskId, changes: { dependsOn } });
  };
  expect(dependOnMany(() => '1-9')).toMatchObject({ state: 'TASK_BLOCKED' });
  expect(dependOnMany((index) => `${index + 1}`).error).toMatchObject({ code: 'BAD_REQUEST' });
});

test('a bulk kill of queued tasks spares one that starts between its slices', () => {
  const { cluster, addAgents, submitMany, count } = createWorld();
  const [agent] = addAgents();
  const resources = { cpus: COUNT / AGENTS };
  const request = { resources, constraints: [{ attribute: 'agentId', equals: 'a0' }] };
  const first = cluster.submit({ name: 'first', ...request });
  submitMany(() => request);
  agent!.status(cluster.attempt(first, 1), 'TASK_FINISHED');
  const reply = cluster.ask('task.bulk', { do: 'kill', states: ['TASK_QUEUED'] });
  cluster.run(100);
  expect(count()).toMatchObject({ TASK_RUNNING: 1, TASK_KILLED: COUNT - 1 });
  expect(reply).toMatchObject({ count: COUNT - 1, skipped: { count: 1 } });
});

test('a bulk release counts the elements that its arrays create', () => {
  const { cluster, submitMany, expectSliced } = createWorld();
  submitMany(() => ({ held: true, array: { indices: '0-999999' } }), 20);
  const release = () => expect(cluster.ask('task.bulk', { do: 'release' }).count).toBe(20);
  // A new element counts only once, for its event.
  expectSliced(release, 500, /task\.events/, 2);
});

test('a repeated release does not hold the array between its slices', () => {
  const { cluster, addAgents } = createWorld();
  addAgents();
  const array = { indices: `1-${COUNT}` };
  const taskId = cluster.submit({ name: 'a', array, resources: { cpus: 1, mem: 1 } });
  cluster.run(500);
  cluster.publish('task.release', { taskId });
  expect(cluster.get(taskId).array).not.toHaveProperty('held');
});

test('the elements of an array are changed, become unreachable, and are killed', () => {
  const { cluster, addAgents, expectSliced, count } = createWorld();
  const agents = addAgents();
  const array = { indices: `1-${COUNT}` };
  const taskId = cluster.submit({ name: 'a', array, resources: { cpus: 1, mem: 1 } });
  cluster.run(500);
  const change = () => {
    cluster.ask('task.change', { taskId, changes: { timeoutSeconds: 900 } });
    expect(cluster.get(`${taskId}_${COUNT}`).request.timeoutSeconds).toBe(900);
  };
  expectSliced(change, 100, /agent/);
  for (const agent of agents) agent.silent = true;
  expectSliced(() => undefined, 12_000);
  expect(count().TASK_UNREACHABLE).toBe(COUNT);
  for (const agent of agents) agent.silent = false;
  cluster.run(2000);
  for (const agent of agents) agent.slowToKill = true;
  expectSliced(() => cluster.ask('task.kill', { taskId }));
  expect(count().TASK_KILLING).toBe(COUNT);
});

test("a framework's tasks are reconciled and torn down", () => {
  const { cluster, addAgents, expectSliced } = createWorld();
  const agents = addAgents();
  const framework = new TestFramework(cluster.world, 'f1');
  cluster.run(1000);
  for (const offer of framework.take()) {
    const { value: agentId } = offer.agent_id;
    const tasks = Array.from({ length: COUNT / AGENTS }, (_, at) => `${agentId}-${at}`);
    framework.scheduler.launch(
      [offer],
      tasks.map((id) => framework.task(id, agentId)),
    );
  }
  cluster.run(2000);
  expectSliced(() => framework.scheduler.reconcile([]), 500, /INBOX/);
  expectSliced(() => framework.scheduler.teardown(), 500, /agent/);
  expect(agents.flatMap(({ killed }) => killed)).toHaveLength(COUNT);
});

test('a new leader allocates nothing until it has sent the requests of all queued tasks', () => {
  const { submitMany, crash } = createWorld();
  submitMany(() => ({}), 5100);
  const request = vi.spyOn(BundledOwner.prototype, 'request');
  const allocate = vi.spyOn(Allocator.prototype, 'allocate');
  onTestFinished(() => void vi.restoreAllMocks());
  crash();
  expect(Math.max(...request.mock.calls.map(([some]) => some.length))).toBeLessThan(1000);
  expect(allocate.mock.invocationCallOrder[0]).toBeGreaterThan(
    request.mock.invocationCallOrder.at(-1)!,
  );
});
