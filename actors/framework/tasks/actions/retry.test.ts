/** The dependencies of a task that runs again, on one master with a fake agent. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { MemoryHistory } from '../history/memory-store.ts';

let cluster: SmallCluster;
let history: MemoryHistory;
/** The ids of the tasks that finish. All others fail. */
let finishing: Set<string>;
const array = { indices: '1-2' };

beforeEach(() => {
  cluster = new SmallCluster();
  finishing = new Set();
  history = new MemoryHistory((run) => cluster.world.clock.after(0, run));
});
afterEach(() => expect(cluster.crashes).toEqual([]));

function start(options: Parameters<SmallCluster['master']>[1] = {}) {
  const master = cluster.master('m1', { history, ...options });
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId }) => {
    if (finishing.has(attemptId.split('.')[0]!)) return agent.finish(attemptId);
    agent.run(attemptId);
    agent.status(attemptId, 'TASK_FAILED', { exitCode: 1 });
  };
}

function submit(request: Partial<SubmitInput> = {}): string {
  const taskId = cluster.submit({ name: 'job', ...request });
  cluster.run(1000);
  return taskId;
}

/** Runs a task, of which the parts with these suffixes finish. */
function submitFinishing(suffixes: string[], request: Partial<SubmitInput> = {}): string {
  const taskId = submit({ ...request, held: true });
  for (const suffix of suffixes) finishing.add(taskId + suffix);
  cluster.ask('task.release', { taskId });
  cluster.run(1000);
  return taskId;
}

function retry(taskId: string, request: object = {}): string {
  const reply = cluster.ask('task.retry', { taskId, ...request });
  expect(reply.error).toBeUndefined();
  cluster.run(1000);
  return reply.taskId as string;
}

describe('once a dependency has expired,', () => {
  beforeEach(() => start({ retention: { count: 0 }, historyLimits: { timeMs: 7 * DAY_MS } }));

  /** Keeps the other tasks in use, which does not extend to their own dependencies. */
  function expire(taskId: string, kept: string[]): void {
    submit({ held: true, dependsOn: kept.map((one) => ({ taskId: one, when: 'ended' })) });
    for (let day = 0; day < 10; day++) {
      cluster.world.clock.suspend(DAY_MS);
      cluster.run(7000);
    }
    cluster.run(70_000);
    expect(cluster.refusal('task.get', { taskId })?.code).toBe('NO_TASK');
  }

  test('the elements that had met it are retried, and no others', () => {
    const first = submitFinishing(['_1'], { array });
    const taskId = submit({ array, dependsOn: [{ taskId: first, elements: 'same' }] });
    expire(first, [taskId]);
    expect(cluster.refusal('task.retry', { taskId }).code).toBe('NO_DEPENDENCY');
    expect(cluster.get(`${retry(taskId, { elements: '1' })}_1`).attempts).toBe(1);
  });

  test('a task that needed only one of its dependencies is retried', () => {
    const [met, failed] = [submitFinishing(['']), submit()];
    const taskId = submit({ dependsOn: [met, failed], dependsOnAny: true });
    expire(met, [taskId, failed]);
    expect(cluster.get(retry(taskId)).attempts).toBe(1);
  });

  test('a task that needed only one of its dependencies is requeued', () => {
    const [met, failed] = [submitFinishing(['']), submit()];
    const waiting = submit({ held: true });
    const taskId = submit({ dependsOn: [met, failed, waiting], dependsOnAny: true, held: true });
    // A blocked dependent keeps the task from being archived.
    submit({ dependsOn: [{ taskId, when: 'ended' }, waiting] });
    cluster.ask('task.release', { taskId });
    cluster.run(1000);
    expire(met, [failed]);
    expect(cluster.ask('task.requeue', { taskId, evenIfEnded: true }).error).toBeUndefined();
    cluster.run(1000);
    expect(cluster.get(taskId).attempts).toBe(2);
  });

  test('one that had met none needs one of the others', () => {
    const [failed, other] = [submit(), submit()];
    const taskId = submit({ dependsOn: [failed, other], dependsOnAny: true });
    const alone = submit({ dependsOn: [failed], dependsOnAny: true });
    expire(failed, [taskId, other, alone]);
    expect(cluster.refusal('task.retry', { taskId: alone }).code).toBe('NO_DEPENDENCY');
    expect(cluster.get(retry(taskId)).reason).toBe('REASON_DEPENDENCY_FAILED');
  });

  test('a task that was killed while held is retried only if it had met it', () => {
    const first = submit({ held: true });
    const [early, late] = [0, 1].map(() => submit({ held: true, dependsOn: [first] })) as [
      string,
      string,
    ];
    cluster.ask('task.kill', { taskId: early });
    finishing.add(first);
    cluster.ask('task.release', { taskId: first });
    cluster.run(1000);
    cluster.ask('task.kill', { taskId: late });
    expire(first, [early, late]);
    expect(cluster.refusal('task.retry', { taskId: early }).code).toBe('NO_DEPENDENCY');
    expect(cluster.get(retry(late)).attempts).toBe(1);
  });
});

test.each(['retry', 'requeue'])("an element's %s waits for the delay of its array", (action) => {
  start();
  const first = submit({ held: true });
  const taskId = submit({ array, dependsOn: [{ taskId: first, delaySeconds: 30 }] });
  const element = `${taskId}_1`;
  cluster.ask('task.hold', { taskId: element });
  cluster.ask('task.release', { taskId: element });
  cluster.ask('task.kill', { taskId });
  finishing.add(first);
  cluster.ask('task.release', { taskId: first });
  cluster.run(1000);
  const again =
    action === 'retry'
      ? retry(element)
      : (cluster.ask('task.requeue', { taskId: element, evenIfEnded: true }).taskId as string);
  cluster.run(20_000);
  expect(cluster.get(again).attempts).toBe(0);
  cluster.run(11_000);
  expect(cluster.get(again).attempts).toBe(1);
});

test('the retries of many tasks each get their own files', () => {
  start();
  const names = Array.from({ length: 40 }, (_, index) => `n${index}`);
  for (const name of names) cluster.submit({ name, files: [{ path: 'input', data: name }] });
  cluster.run(2_000);
  cluster.ask('task.bulk', { do: 'retry' });
  const read = (index: number) =>
    cluster.ask('task.payload', { taskId: String(41 + index), path: 'input' }).dataBase64;
  expect(names.map((_, index) => read(index))).toEqual(names.map(btoa));
});
