/** Retrying tasks that have ended, on one master. */
import { expect, test } from 'vitest';
import { SmallCluster } from './testing/small-cluster.ts';

function started() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId, info }) => {
    const variables = info.command?.environment?.variables ?? [];
    const index = variables.find(({ name }) => name === 'MESOZOO_INDEX')?.value;
    agent.run(attemptId);
    if (index === undefined || Number(index) % 2 === 1)
      agent.status(attemptId, 'TASK_FAILED', { exitCode: 1 });
    else agent.finish(attemptId);
  };
  cluster.run(100);
  return { cluster, master, agent };
}

test('a task is retried as a new task, with its payload', () => {
  const { cluster, agent } = started();
  const id = cluster.submit({ name: 'n', command: 'make', sealedEnv: { TOKEN: 'x' }, priority: 3 });
  cluster.run(500);
  expect(cluster.get(id).state).toBe('TASK_FAILED');
  const request = { taskId: id, idempotencyKey: 'again' };
  const { taskId } = cluster.ask('task.retry', request) as { taskId: string };
  expect(cluster.ask('task.retry', request).taskId).toBe(taskId);
  cluster.run(500);
  expect(taskId).not.toBe(id);
  expect(cluster.get(taskId)).toMatchObject({
    request: { command: 'make', priority: 3 },
    payload: { variables: ['TOKEN'] },
    state: 'TASK_FAILED',
  });
  expect(agent.started).toHaveLength(2);
  expect(cluster.crashes).toEqual([]);
});

test('a retry of an array runs the elements that did not finish', () => {
  const { cluster } = started();
  const id = cluster.submit({ name: 'n', array: { indices: '1-6' } });
  cluster.world.runUntil(() => cluster.get(id).state === 'TASK_FAILED');
  const { taskId } = cluster.ask('task.retry', { taskId: id }) as { taskId: string };
  expect(cluster.get(taskId).request.array).toEqual({ indices: '1,3,5' });
});

test('a task that has not ended cannot be retried', () => {
  const { cluster, agent } = started();
  agent.onLaunch = () => undefined;
  const id = cluster.submit({ name: 'n' });
  expect(cluster.refusal('task.retry', { taskId: id }).message).toMatch(/has not ended/);
});

test('elements are chosen by range or state, and keep index and value', () => {
  const { cluster } = started();
  const id = cluster.submit({ name: 'n', array: { values: ['a', 'b', 'c'] } });
  cluster.run(1000);
  const { taskId } = cluster.ask('task.retry', { taskId: id, elements: '2-9' });
  cluster.run(1000);
  expect(cluster.get(taskId as string).request.array).toEqual({
    indices: '2-3',
    values: ['b', 'c'],
  });
  const { taskIds } = cluster.ask('task.bulk', { do: 'retry', array: id, states: ['TASK_FAILED'] });
  expect(cluster.get((taskIds as string[])[0]!).request.array).toEqual({
    indices: '1,3',
    values: ['a', 'c'],
  });
});

test('a failed chain is retried once, in dependency order', () => {
  const { cluster, agent } = started();
  const first = cluster.submit({ name: 'first', sealedEnv: { TOKEN: 'x' } });
  cluster.run(500);
  const second = cluster.submit({ name: 'second', dependsOn: [first], sealedEnv: { TOKEN: 'x' } });
  expect(cluster.refusal('task.retry', { taskId: second }).message).toContain(
    `retry ${first} first`,
  );
  const launched: unknown[] = [];
  agent.onLaunch = ({ attemptId, info }) => {
    launched.push([info.name, JSON.stringify(info).includes('"sealed"')]);
    agent.finish(attemptId);
  };
  const reply = cluster.ask('task.bulk', { do: 'retry', idempotencyKey: 'one' });
  const [firstAgain, secondAgain] = reply.taskIds as string[];
  expect(cluster.get(secondAgain!).request.dependsOn).toMatchObject([{ taskId: firstAgain }]);
  expect(cluster.ask('task.bulk', { do: 'retry', idempotencyKey: 'one' })).toEqual(reply);
  expect(cluster.ask('task.bulk', { do: 'retry' }).count).toBe(0);
  cluster.run(1000);
  expect(launched).toEqual([
    ['first', true],
    ['second', true],
  ]);
});

test('a task that needs any dependency is retried, although one and its retry have failed', () => {
  const { cluster } = started();
  const failed = cluster.submit({ name: 'failed' });
  const finished = cluster.submit({ name: 'finished', array: { indices: '2' } });
  const last = cluster.submit({ name: 'last', dependsOn: [failed, finished], dependsOnAny: true });
  cluster.run(1000);
  cluster.ask('task.retry', { taskId: failed });
  cluster.run(1000);
  const { taskId } = cluster.ask('task.retry', { taskId: last }) as { taskId: string };
  cluster.run(1000);
  expect(cluster.get(taskId).attempts).toBe(1);
});

test('a retry applies changes to the new task, singly and in bulk, and rejects unsuitable ones', () => {
  const { cluster } = started();
  const resources = { cpus: 0.5, mem: 50 };
  const hog = cluster.submit({ name: 'hog', resources, limits: { mem: 600 }, timeoutSeconds: 9 });
  const sweep = cluster.submit({
    name: 'sweep',
    resources,
    array: { indices: '1-4', maxFails: 7 },
  });
  cluster.run(1000);
  const refusal = (changes: object) =>
    cluster.refusal('task.retry', { taskId: hog, changes }).message;
  expect(refusal({ resources: { mem: 700 } })).toContain('the limit of mem (600)');
  expect(refusal({ atOnce: 1 })).toContain('is not an array');
  expect(refusal({ deadlineAtMs: 1 })).toContain('has passed');
  expect(cluster.ask('task.list', {}).tasks).toHaveLength(2);

  const changes = { resources: { mem: 500 }, timeoutSeconds: null };
  const { request } = cluster.get(
    cluster.ask('task.retry', { taskId: hog, changes }).taskId as string,
  );
  expect(request.resources).toMatchObject({ cpus: 0.5, mem: 500 });
  expect(request.timeoutSeconds).toBeUndefined();
  expect(cluster.get(hog).request.resources.mem).toBe(50);
  for (const filter of [{ name: 'sweep' }, { array: sweep }]) {
    const bulk = { do: 'retry', ...filter, changes: { ...changes, atOnce: 1 } };
    const [again] = cluster.ask('task.bulk', bulk).taskIds as [string];
    cluster.run(1000);
    expect(cluster.get(again).request.array).toEqual({ indices: '1,3', atOnce: 1, maxFails: 7 });
    expect(cluster.get(`${again}_3`).attempt?.resources.mem).toBe(500);
  }
});

/** The odd elements of the array have failed. From now on, each run is recorded and finishes. */
function startMended() {
  const { cluster, agent } = started();
  const id = cluster.submit({ name: 'n', array: { indices: '1-8' } });
  cluster.run(2000);
  const fail = agent.onLaunch;
  const runs: number[] = [];
  const finish: typeof fail = ({ attemptId, info }) => {
    const index = info.command?.environment?.variables?.find((one) => one.name === 'MESOZOO_INDEX');
    if (index !== undefined) runs.push(Number(index.value));
    agent.finish(attemptId);
  };
  agent.onLaunch = finish;
  const failOnce = (retry: object) => {
    agent.onLaunch = fail;
    cluster.ask('task.retry', retry);
    cluster.run(1000);
    agent.onLaunch = finish;
  };
  return { cluster, id, runs, failOnce };
}

type Retry = (id: string) => [endpoint: 'task.retry' | 'task.bulk', request: object];
const ofSome: Record<string, Retry> = {
  'an element': (id) => ['task.retry', { taskId: `${id}_3` }],
  'a range': (id) => ['task.retry', { taskId: id, elements: '3' }],
};
const ofMany: Record<string, Retry> = {
  'the array': (id) => ['task.retry', { taskId: id }],
  'a name': () => ['task.bulk', { do: 'retry', name: 'n' }],
  'a state': (id) => ['task.bulk', { do: 'retry', array: id, states: ['TASK_FAILED'] }],
  'a search': () => ['task.bulk', { do: 'retry', search: 'state:failed' }],
};

test.each(
  Object.keys(ofMany).flatMap((many) =>
    Object.keys(ofSome).flatMap((some) => [0, 1000].map((ms) => [many, some, ms] as const)),
  ),
)('a retry of %s skips %s that was retried %i ms before', (many, some, ms) => {
  const { cluster, id, runs } = startMended();
  const { taskId } = cluster.ask(...ofSome[some]!(id));
  cluster.run(ms);
  expect(cluster.ask('task.explain', { taskId: `${id}_3` }).retriedAs).toContain(taskId);
  expect(cluster.ask('task.explain', { taskId: id }).alreadyRetried).toBe(1);
  const [endpoint, fields] = ofMany[many]!(id);
  const request = { ...fields, idempotencyKey: 'again' };
  const { state, ...reply } = cluster.ask(endpoint, request);
  expect(reply.alreadyRetried).toBe(1);
  expect(cluster.ask(endpoint, request)).toMatchObject(reply);
  cluster.run(1000);
  expect(cluster.ask('task.bulk', { do: 'retry', search: 'state:failed' })).toMatchObject({
    count: 0,
    alreadyRetried: 4,
  });
  expect(cluster.refusal('task.retry', { taskId: id }).message).toContain('has a retry');
  expect(runs.sort()).toEqual([1, 3, 5, 7]);
});

test.each(Object.keys(ofMany))('a retry of %s runs once what has failed again', (many) => {
  const { cluster, id, runs, failOnce } = startMended();
  failOnce({ taskId: `${id}_3` });
  failOnce({ taskId: id, elements: '3,5' });
  cluster.ask(...ofMany[many]!(id));
  cluster.run(1000);
  expect(runs.sort()).toEqual([1, 3, 5, 7]);
});

test('the key of a retry is refused for other elements', () => {
  const { cluster, id } = startMended();
  const request = { taskId: id, elements: '1', idempotencyKey: 'one' };
  expect(cluster.ask('task.retry', request).taskId).toBe(cluster.ask('task.retry', request).taskId);
  expect(cluster.refusal('task.retry', { ...request, elements: '3' }).message).toContain('other');
});

test('a dependent is retried once each element has finished in some retry', () => {
  const { cluster, id, runs } = startMended();
  const dependent = cluster.submit({ name: 'dependent', dependsOn: [id] });
  cluster.ask('task.retry', { taskId: id, elements: '1,3' });
  cluster.run(1000);
  expect(cluster.refusal('task.retry', { taskId: dependent }).message).toContain('first');
  cluster.ask('task.retry', { taskId: id, elements: '5,7' });
  cluster.run(1000);
  const { taskId } = cluster.ask('task.retry', { taskId: dependent });
  cluster.run(1000);
  expect([cluster.get(taskId as string).state, runs]).toEqual(['TASK_FINISHED', [1, 3, 5, 7]]);
});
