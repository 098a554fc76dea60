/** Dependencies and single array elements, and changes to them while they wait. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import type { FakeAgent } from '../testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from '../testing/small-cluster.ts';

let cluster: SmallCluster;
let master: RunningMaster;
let agent: FakeAgent;

beforeEach(() => {
  cluster = new SmallCluster();
  master = cluster.master('m1');
  cluster.lead(master);
  agent = cluster.agent('a1', master, { cpus: 8 });
  cluster.run(100);
});
afterEach(() => expect(cluster.crashes).toEqual([]));

function submit(more = {}): string {
  const taskId = cluster.submit({ name: 'job', ...more });
  cluster.run(100);
  return taskId;
}

function ask(name: string, taskId: string, fields = {}): void {
  expect(cluster.ask(`task.${name}`, { taskId, ...fields })).not.toHaveProperty('error');
  cluster.run(100);
}

function finish(taskId: string): void {
  agent.finish(cluster.attempt(taskId));
  cluster.run(100);
}

function failOver(): void {
  master = cluster.failOver(master);
}

const getStates = (...ids: string[]) =>
  ids.map((id) => cluster.get(id).state.slice(5).toLowerCase());
const listStarted = (array: string) =>
  agent.started.flatMap((id) =>
    id.startsWith(`${array}_`) ? Number(/_(\d+)\./.exec(id)![1]) : [],
  );

describe('dependencies', () => {
  test('on a start are met by the launch, and their delay survives a failover', () => {
    const first = submit({ held: true });
    const atOnce = submit({ dependsOn: [{ taskId: first, when: 'started' }] });
    const later = submit({ dependsOn: [{ taskId: first, when: 'started', delaySeconds: 60 }] });
    expect(getStates(atOnce, later)).toEqual(['blocked', 'blocked']);
    ask('release', first);
    failOver();
    cluster.run(50_000);
    expect(getStates(atOnce, later)).toEqual(['staging', 'blocked']);
    cluster.run(15_000);
    expect(getStates(later)).toEqual(['staging']);
  });

  test('on the start of an array wait for its last element', () => {
    const array = submit({ array: { indices: '1-2', atOnce: 1 } });
    const all = submit({ dependsOn: [{ taskId: array, when: 'started' }] });
    const one = submit({ dependsOn: [{ taskId: array, when: 'started', elements: '1' }] });
    expect(getStates(all, one)).toEqual(['blocked', 'staging']);
    finish(`${array}_1`);
    expect(getStates(all)).toEqual(['staging']);
  });

  test('of which any suffices fail only when none is left', () => {
    const [a, b, c] = [submit(), submit(), submit()] as [string, string, string];
    const runs = submit({ dependsOn: [a, b, c], dependsOnAny: true });
    const fails = submit({ dependsOn: [a, { taskId: b, when: 'failed' }], dependsOnAny: true });
    ask('kill', a);
    failOver();
    expect(getStates(runs, fails)).toEqual(['blocked', 'blocked']);
    finish(b);
    expect(getStates(runs, fails)).toEqual(['staging', 'error']);
  });

  test('element by element: one without a counterpart waits for the whole array', () => {
    const first = submit({ array: { indices: '1-2' } });
    const dependsOn = [{ taskId: first, elements: 'same', partial: true }];
    const second = submit({ array: { indices: '1-3' }, dependsOn });
    finish(`${first}_1`);
    expect(listStarted(second)).toEqual([1]);
    finish(`${first}_2`);
    expect(listStarted(second)).toEqual([1, 2, 3]);
  });

  test('can be replaced, removed, and added to a queued array, but form no cycle', () => {
    const [a, b] = [submit({ resources: { cpus: 7 } }), submit()] as [string, string];
    const [waits, array] = [submit({ dependsOn: [a] }), submit({ array: { indices: '1-2' } })] as [
      string,
      string,
    ];
    ask('change', waits, { changes: { dependsOn: [b] } });
    ask('change', array, { changes: { dependsOn: [waits] } });
    const cycle = { taskId: waits, changes: { dependsOn: [`${array}_1`] } };
    expect(cluster.refusal('task.change', cycle).code).toBe('DEPENDENCY_CYCLE');
    finish(a);
    failOver();
    expect([getStates(waits, array), listStarted(array)]).toEqual([['blocked', 'blocked'], []]);
    ask('change', waits, { changes: { dependsOn: [] } });
    finish(waits);
    expect(listStarted(array)).toEqual([1, 2]);
  });
});

describe('an element that is not a task yet', () => {
  test('can be held and changed; the others run past it, and never more than atOnce', () => {
    const array = submit({ array: { indices: '1-5', atOnce: 1 } });
    ask('hold', `${array}_2`);
    ask('change', `${array}_5`, { changes: { timeoutSeconds: 7 } });
    failOver();
    expect(cluster.get(array).array).toMatchObject({ waiting: 4, running: 1, finished: 0 });
    expect(cluster.ask('task.explain', { taskId: array }).waitingFor).toBe('end');
    finish(`${array}_1`);
    ask('release', `${array}_2`);
    failOver();
    for (const order of [
      [1, 3],
      [1, 3, 2],
      [1, 3, 2, 4],
      [1, 3, 2, 4, 5],
    ]) {
      expect(listStarted(array)).toEqual(order);
      finish(`${array}_${order.at(-1)}`);
    }
    expect(cluster.get(`${array}_5`).request.timeoutSeconds).toBe(7);
    expect(cluster.get(array)).toMatchObject({ state: 'TASK_FINISHED', array: { finished: 5 } });
  });

  test('can be released from a held array, and runs once', () => {
    const array = submit({ array: { indices: '1-3' }, held: true });
    ask('release', `${array}_2`);
    finish(`${array}_2`);
    failOver();
    expect(cluster.get(array).array).toMatchObject({ waiting: 2, finished: 1 });
    ask('hold', `${array}_3`);
    ask('kill', array);
    expect(listStarted(array)).toEqual([2]);
    expect(cluster.get(array).array).toMatchObject({ finished: 1, unsuccessfulIndices: '1,3' });
    expect(cluster.refusal('task.hold', { taskId: `${array}_4` }).code).toBe('NO_TASK');
  });
});

test('the elements of a numbered array have numbers that no later task gets', () => {
  const output = { stdout: 'out-%j' };
  const array = submit({ array: { indices: '5-24', atOnce: 1, numbered: true }, output });
  const { command } = [...agent.attempts.values()][0]!.message.info;
  expect(command!.output!.stdout!.path).toBe('out-2');
  expect(command!.environment!.variables).toContainEqual({
    name: 'MESOZOO_ELEMENT_NUMBER',
    value: '2',
  });
  failOver();
  expect(cluster.get(submit()).number).toBe(22);
  const { tasks } = cluster.ask('task.list', { order: 'newest', fromNumber: 21, limit: 1 });
  expect((tasks as TaskView[])[0]!.taskId).toBe(array);
});
