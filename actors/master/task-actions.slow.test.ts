/**
 * Actions on waiting tasks: start times, deadlines, changes, requeueing, exclusive agents and
 * dependencies on elements.
 */

import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { TaskId } from '#protocol/core/ids.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { SmallCluster } from './testing/small-cluster.ts';

function started() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 4 });
  agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
  cluster.run(100);
  onTestFinished(() => expect(cluster.crashes).toEqual([]));
  const settled = (taskId: string) => {
    cluster.run(500);
    return cluster.get(taskId);
  };
  return {
    cluster,
    master,
    agent,
    settled,
    state: (taskId: string) => settled(taskId).state,
    inSeconds: (seconds: number) => Math.round(cluster.world.clock.wallMs()) + seconds * 1000,
    end: (taskId: string, how: 'TASK_FINISHED' | 'TASK_FAILED' = 'TASK_FINISHED') =>
      agent.status(settled(taskId).attempt!.attemptId as never, how),
  };
}

describe('times', () => {
  test('a task starts at its begin time, also after a failover', () => {
    const { cluster, master, state, inSeconds } = started();
    const taskId = cluster.submit({ name: 'n', beginAtMs: inSeconds(60) });
    expect(cluster.ask('task.explain', { taskId }).summary).toBe(
      'it is scheduled to begin in 60 s',
    );
    cluster.failOver(master);
    cluster.run(50_000);
    expect(state(taskId)).toBe('TASK_BLOCKED');
    cluster.run(10_000);
    expect(state(taskId)).toBe('TASK_RUNNING');
  });

  test.each([
    ['runs', {}],
    ['waits', { resources: { cpus: 99 } }],
    ['is an array', { array: { indices: '1-1000' } }],
  ])('at its deadline a task ends that %s', (_, more) => {
    const { cluster, master, settled, inSeconds } = started();
    const id = cluster.submit({
      name: 'n',
      deadlineAtMs: inSeconds(20),
      retry: { attempts: 3 },
      ...more,
    });
    cluster.failOver(master);
    expect(isFinal(settled(id).state)).toBe(false);
    cluster.run(20_000);
    expect(settled(id)).toMatchObject({ state: 'TASK_KILLED', reason: 'REASON_DEADLINE_REACHED' });
  });

  test('a drain remains the reason if the task ends before its deadline is enforced', () => {
    const { cluster, agent, settled, inSeconds } = started();
    const deadlineAtMs = inSeconds(5);
    const id = cluster.submit({ name: 'n', deadlineAtMs, requeue: false });
    const { attemptId } = settled(id).attempt!;
    agent.slowToKill = true;
    cluster.ask('cluster.drain', { agentId: 'a1', withinSeconds: 0 });
    cluster.run(deadlineAtMs + 1 - inSeconds(0));
    agent.status(attemptId as never, 'TASK_KILLED', { reason: 'REASON_TASK_KILLED' });
    expect(settled(id)).toMatchObject({ state: 'TASK_KILLED', reason: 'REASON_AGENT_DRAINING' });
  });

  test('a deadline before the begin is refused', () => {
    const { cluster, inSeconds } = started();
    const request = {
      name: 'n',
      command: 'x',
      beginAtMs: inSeconds(9),
      deadlineAtMs: inSeconds(5),
    };
    expect(cluster.refusal('task.submit', request).message).toMatch(/not after the begin/);
  });
});

describe('requeueing', () => {
  test('an attempt that is lost with its host never counts', () => {
    const { cluster, agent, settled } = started();
    let losses = 0;
    agent.onLaunch = ({ attemptId }) =>
      ++losses > 12
        ? agent.finish(attemptId)
        : agent.status(attemptId, 'TASK_LOST', { reason: 'REASON_AGENT_RESTARTED' });
    const taskId = cluster.submit({ name: 'n' });
    cluster.run(5_000);
    expect(settled(taskId)).toMatchObject({ state: 'TASK_FINISHED', attempts: 13 });
  });

  test('a task that keeps losing its wrapper is held', () => {
    const { cluster, agent, settled } = started();
    agent.onLaunch = ({ attemptId }) =>
      agent.status(attemptId, 'TASK_LOST', { reason: 'REASON_EXIT_UNKNOWN' });
    const ids = [undefined, false].map((requeue) => cluster.submit({ name: 'n', requeue }));
    cluster.run(5_000);
    expect(ids.map(settled)).toMatchObject([
      { state: 'TASK_BLOCKED', held: true, attempts: 5 },
      { state: 'TASK_LOST', attempts: 1 },
    ]);
  });

  test('a requeued task keeps its id and its attempts', () => {
    const { cluster, settled, state } = started();
    const taskId = cluster.submit({ name: 'n' });
    expect(state(taskId)).toBe('TASK_RUNNING');
    cluster.ask('task.requeue', { taskId });
    expect(settled(taskId)).toMatchObject({ state: 'TASK_RUNNING', attempts: 2 });
  });
});

describe('a change', () => {
  test('lets a task run, survives a failover, and keeps its idempotency key', () => {
    const { cluster, master, settled, state } = started();
    const request = { name: 'n', resources: { cpus: 99, mem: 64 }, idempotencyKey: 'k' };
    const taskId = cluster.submit(request);
    cluster.ask('task.change', { taskId, changes: { queue: 'night' } });
    cluster.failOver(master);
    expect(state(taskId)).toBe('TASK_QUEUED');
    cluster.ask('task.change', { taskId, changes: { resources: { cpus: 1 } } });
    expect(settled(taskId)).toMatchObject({
      state: 'TASK_RUNNING',
      request: { queue: 'night', resources: { cpus: 1, mem: 64 } },
    });
    expect(cluster.submit(request)).toBe(taskId);
    expect(cluster.refusal('task.change', { taskId, changes: { priority: 1 } }).message).toMatch(
      /is already running/,
    );
  });

  test('lets more of an array run at once', () => {
    const { cluster, settled } = started();
    const taskId = cluster.submit({ name: 'n', array: { indices: '1-9', atOnce: 1 } });
    cluster.ask('task.change', { taskId, changes: { atOnce: 3 } });
    expect(settled(taskId).array).toMatchObject({ running: 3 });
  });
});

test('all waiting elements of an array are killed, created or not, and running ones continue', () => {
  const { cluster, settled } = started();
  const array = cluster.submit({ name: 'n', resources: { cpus: 2 }, array: { indices: '1-1000' } });
  cluster.run(500);
  cluster.ask('task.kill', { taskId: array, elements: '901-1000' });
  expect(settled(array).array).toMatchObject({ waiting: 898, unsuccessful: 100 });
  const request = { do: 'kill', array, states: ['TASK_QUEUED'] };
  expect(cluster.ask('task.bulk', { ...request, dryRun: true }).count).toBe(898);
  expect(cluster.ask('task.bulk', request).count).toBe(898);
  expect(settled(array).array).toMatchObject({ running: 2, waiting: 0, unsuccessful: 998 });
});

test('a filter for the elements of a task that is no array selects nothing', () => {
  const { cluster } = started();
  const array = cluster.submit({ name: 'n' });
  expect(cluster.ask('task.bulk', { do: 'kill', array }).count).toBe(0);
});

describe('an exclusive task', () => {
  test('waits for an empty agent, is not overtaken, and keeps other tasks off it', () => {
    const { cluster, master, state, settled, end } = started();
    const [before, alone, after] = [false, true, false].map((exclusive) =>
      cluster.submit({ name: 'n', exclusive }),
    );
    expect([alone!, after!].map(state)).toEqual(['TASK_QUEUED', 'TASK_QUEUED']);
    end(before!);
    expect(settled(alone!).attempt!.resources.cpus).toBe(4);
    cluster.failOver(master);
    expect(state(after!)).toBe('TASK_QUEUED');
    end(alone!);
    expect(state(after!)).toBe('TASK_RUNNING');
  });

  test('shares its agent among its own ranks', () => {
    const { cluster, settled } = started();
    const id = cluster.submit({ name: 'n', exclusive: true, gang: { ranks: 3, perAgent: 3 } });
    expect(settled(id)).toMatchObject({
      state: 'TASK_RUNNING',
      attempt: { resources: { cpus: 4 } },
    });
  });

  test('does not exceed the maximum of its role', () => {
    const { cluster, state } = started();
    expect(cluster.refusal('role.set', { role: 'small', maximum: { cpus: 2 } })).toBeUndefined();
    expect(state(cluster.submit({ name: 'n', exclusive: true, queue: 'small' }))).toBe(
      'TASK_QUEUED',
    );
  });
});

describe('dependencies on elements', () => {
  test('a task waits for a range of elements, including those not yet created', () => {
    const { cluster, state, end } = started();
    const taskId = cluster.submit({ name: 'map', array: { indices: '1-9', atOnce: 1 } });
    const after = cluster.submit({ name: 'n', dependsOn: [{ taskId, elements: '1-2' }] });
    end(`${taskId}_1`);
    expect(state(after)).toBe('TASK_BLOCKED');
    end(`${taskId}_2`);
    expect(state(after)).toBe('TASK_RUNNING');
    const beyond = { name: 'n', command: 'x', dependsOn: [{ taskId, elements: '9-10' }] };
    expect(cluster.refusal('task.submit', beyond).message).toMatch(/has no element 10/);
  });

  test('each element waits for the matching element of another array', () => {
    const { cluster, master, state, end } = started();
    const array = { indices: '1-3' };
    const taskId = cluster.submit({ name: 'first', array });
    const second = cluster.submit({ name: 'n', array, dependsOn: [{ taskId, elements: 'same' }] });
    cluster.failOver(master);
    end(`${taskId}_2`);
    end(`${taskId}_3`, 'TASK_FAILED');
    expect([1, 2, 3].map((index) => state(`${second}_${index}`))).toEqual([
      'TASK_BLOCKED',
      'TASK_RUNNING',
      'TASK_ERROR',
    ]);
  });

  test('a hundred thousand that can never run end without becoming tasks', () => {
    const { cluster, settled } = started();
    const array = { indices: '1-100000' };
    const taskId = cluster.submit({ name: 'first', array, held: true });
    const second = cluster.submit({ name: 'n', array, dependsOn: [{ taskId, elements: 'same' }] });
    cluster.ask('task.kill', { taskId });
    expect(settled(second)).toMatchObject({
      state: 'TASK_FAILED',
      array: { unsuccessful: 100_000 },
    });
    expect(cluster.events.length).toBeLessThan(1000);
  });

  test('no element starts while its array is blocked, whatever is done to it', () => {
    const { cluster, agent } = started();
    const gate = cluster.submit({ name: 'gate', held: true });
    const taskId = cluster.submit({ name: 'n', array: { indices: '1-3' }, dependsOn: [gate] });
    cluster.ask('task.release', { taskId });
    cluster.ask('task.kill', { taskId, elements: '2' });
    cluster.run(500);
    expect(agent.started).toEqual([]);
  });
});

test('under random sequences of requests, the master survives and every task ends', async () => {
  const step = fc.tuple(fc.nat(15), fc.nat(99), fc.nat(255));
  await fc.assert(
    fc.property(fc.array(step, { minLength: 25, maxLength: 50 }), (steps) => {
      const { cluster, agent, master, inSeconds, state } = started();
      agent.onLaunch = ({ attemptId }) => {
        agent.run(attemptId);
        cluster.world.clock.after(
          700,
          () => agent.killed.includes(attemptId) || agent.finish(attemptId),
        );
      };
      let leader = master;
      const ids = [cluster.submit({ name: 'n', array: { indices: '1-4' } })];
      for (const [what, which, bits] of steps) {
        const has = (bit: number) => (bits >> bit) % 2 === 1;
        const whole = ids.at(-1 - (which % Math.min(4, ids.length)))!;
        const taskId = has(7) ? `${whole}_2` : whole;
        const changes = has(0)
          ? { beginAtMs: has(1) ? inSeconds(2) : null }
          : { queue: `q${bits}` };
        if (what < 6) {
          const { taskId: made } = cluster.ask('task.submit', {
            name: 'n',
            command: 'x',
            held: has(0) && has(1),
            exclusive: has(2) && has(3),
            ...(has(4) && { array: { indices: '1-4', atOnce: 2 } }),
            ...(has(5) && { beginAtMs: inSeconds(1) }),
            ...(has(6) && { deadlineAtMs: inSeconds(3) }),
            dependsOn:
              what < 3 ? [{ taskId: whole, elements: [undefined, 'same', '2-3'][what] }] : [],
          });
          if (typeof made === 'string') ids.push(made);
        } else if (what < 10)
          cluster.ask(`task.${['kill', 'hold', 'release', 'requeue'][what - 6]}`, { taskId });
        else if (what === 10) cluster.ask('task.kill', { taskId: whole, elements: '2-4' });
        else if (what < 13) cluster.ask('task.change', { taskId, changes });
        else if (what === 13 && has(0)) leader = cluster.failOver(leader);
        else if (what === 13)
          cluster.ask('task.bulk', {
            do: has(1) ? 'retry' : 'kill',
            ...(has(2) && { array: whole }),
          });
        else cluster.run(bits * 4);
        cluster.ask('task.explain', { taskId });
      }
      cluster.ask('task.bulk', { do: 'release' });
      cluster.run(60_000);
      expect(cluster.crashes).toEqual([]);
      expect(ids.filter((id) => !isFinal(state(id)))).toEqual([]);
    }),
    { numRuns: scaleRuns(25), seed: 16, endOnFailure: true },
  );
});

test('a bulk action on very many tasks runs in slices, and counts each task once', () => {
  const { cluster } = started();
  for (let count = 0; count < 2500; count++) {
    cluster.publish('task.submit', { name: 'n', command: 'true', resources: { cpus: 1 } });
    if (count % 100 === 99) cluster.run(100);
  }
  expect(cluster.ask('task.bulk', { do: 'hold' })).toMatchObject({
    count: 2496,
    skipped: { count: 4 },
  });
  // Nothing changes, so nothing is written between the slices.
  expect(cluster.ask('task.bulk', { do: 'hold' })).toMatchObject({ count: 2496 });
  const killed = cluster.ask('task.bulk', { do: 'kill' }) as { count: number; taskIds: string[] };
  expect([killed.count, killed.taskIds.length]).toEqual([2500, 1000]);
  expect(cluster.ask('task.list', { states: ['TASK_BLOCKED', 'TASK_QUEUED'] }).tasks).toEqual([]);
});

test('a dependency whose record the next leader cannot read does not count as satisfied', () => {
  const { cluster, master, settled } = started();
  const first = cluster.submit({ name: 'first', held: true }) as TaskId;
  const second = cluster.submit({ name: 'second', dependsOn: [first] });
  cluster.coord.write('set', { path: treePaths.taskState(first), data: 'torn' });
  cluster.failOver(master);
  expect(settled(second)).toMatchObject({ reason: 'REASON_DEPENDENCY_FAILED', attempts: 0 });
});
