import { describe, expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { CallCluster } from './testing/call-cluster.ts';

const leaveRunning = () => undefined;
const error = { name: 'RangeError', message: 'too far', stack: 'at far' };

function setUp(declaration = {}) {
  const cluster = new CallCluster();
  return { cluster, worker: cluster.addWorker(declaration) };
}

describe('a call', () => {
  test('is a task with a number, a result, a final event and a position', () => {
    const { cluster } = setUp();
    const taskId = cluster.call({ input: { id: 7 } });
    const ended = { taskId, number: 2, name: 'echo', state: 'TASK_FINISHED', result: { id: 7 } };
    expect(cluster.ask('task.wait', { taskIds: [2] })).toMatchObject({ tasks: [ended] });
    expect(cluster.events.filter((one) => one.taskId === taskId)).toMatchObject([ended]);
    expect(cluster.ask('task.ends', { after: 'oldest' })).toMatchObject({ ends: [ended] });
    expect(cluster.get(taskId).request).toMatchObject({ function: 'echo', input: { id: 7 } });
  });

  test('is found by its key and by its labels, also in the history', () => {
    const { cluster } = setUp();
    const [first, second] = ['a', 'b', 'c'].map((key) =>
      cluster.call({ idempotencyKey: key, labels: { key, all: 'yes' } }),
    );
    cluster.run(60_000);
    const list = (filter: object) =>
      (cluster.ask('task.list', filter).tasks as { taskId: string }[]).map(({ taskId }) => taskId);
    expect(list({ idempotencyKey: 'a' })).toEqual([first]);
    expect(list({ idempotencyKey: 'a', states: ['TASK_FAILED'] })).toEqual([]);
    expect(list({ idempotencyKey: 'd' })).toEqual([]);
    expect(list({ labels: { key: 'b', all: 'yes' } })).toEqual([second]);
  });

  test.each([[null], [0], [false], [''], [undefined]])('keeps the input and result %j', (input) => {
    const { cluster } = setUp();
    const taskId = cluster.call({ input });
    cluster.changeLeader();
    const { request, attempt, state } = cluster.get(taskId);
    expect([state, request.input, attempt!.result]).toEqual(['TASK_FINISHED', input, input]);
  });

  test('has its input and result in no znode in the clear, nor has a schedule', () => {
    const { cluster } = setUp();
    cluster.call({ input: 'a-secret-input' });
    const task = { name: 'nightly', function: 'echo', input: 'a-secret-input' };
    expect(cluster.ask('cron.add', { schedule: '@yearly', task }).error).toBeUndefined();
    cluster.changeLeader();
    const [{ taskId }] = cluster.ask('cron.run', { name: 'nightly' }).tasks as [{ taskId: string }];
    cluster.run(100);
    expect(cluster.get(taskId).attempt!.result).toBe('a-secret-input');
    for (const { data } of cluster.coord.nodes.values())
      expect(Buffer.from(data ?? '').includes('a-secret-input')).toBe(false);
  });

  test.each([
    [{ function: 'ecko' }, 'NO_FUNCTION', 'did you mean "echo"?'],
    [{ function: 'other' }, 'NO_FUNCTION', 'deploy a service'],
    [{ function: 'no name' }, 'BAD_REQUEST', 'the name of a function'],
    [{ command: 'true' }, 'BAD_REQUEST', '"command" is not valid: a call runs in a worker'],
    [{ resources: { cpus: 2 } }, 'BAD_REQUEST', '"resources" is not valid'],
    [{ inptu: 1 }, 'UNKNOWN_FIELD', 'inptu'],
    [{ input: 'x'.repeat(limits.callInputBytes) }, 'PAYLOAD_TOO_LARGE', 'pass its address'],
    [{ input: JSON.parse('['.repeat(101) + ']'.repeat(101)) }, 'BAD_REQUEST', 'nested at most'],
    [{ input: { bytes: Uint8Array.of(1) } }, 'BAD_REQUEST', 'expected JSON'],
    [{ input: [Number.NaN] }, 'BAD_REQUEST', 'expected JSON'],
  ])('is refused for a wrong request, %#', (request, code, text) => {
    const { cluster, worker } = setUp();
    const refusal = cluster.refusal('task.submit', { function: 'echo', ...request }, 'msgpack');
    expect([refusal.code, refusal.message]).toEqual([code, expect.stringContaining(text)]);
    expect(worker.started).toEqual([]);
  });

  test("takes its function's defaults, but none in place of a written value", () => {
    const retry = { attempts: 3, delaySeconds: 2 };
    const { cluster } = setUp({ functions: [{ name: 'echo', retry, timeoutSeconds: 9 }] });
    const written = { retry: { attempts: 1, delaySeconds: 1 }, timeoutSeconds: 5 };
    expect(cluster.get(cluster.call()).request).toMatchObject({ retry, timeoutSeconds: 9 });
    expect(cluster.get(cluster.call(written)).request).toMatchObject(written);
  });

  test('is retried after the delay that it names, unless it refuses', () => {
    const { cluster, worker } = setUp();
    worker.run = ({ attempt }) =>
      attempt === 1
        ? { outcome: 'failed', error, retryAfterMs: 20_000 }
        : { outcome: 'failed', error, isPermanent: true };
    const taskId = cluster.call({ retry: { attempts: 5 } });
    cluster.changeLeader();
    cluster.run(15_000);
    expect(worker.started).toHaveLength(1);
    cluster.run(10_000);
    expect(cluster.ask('task.wait', { taskIds: [taskId] })).toMatchObject({
      tasks: [{ state: 'TASK_FAILED', attempts: 2, error, message: 'RangeError: too far' }],
    });
  });

  test('fails for good if its result is no JSON', () => {
    const { cluster, worker } = setUp();
    worker.run = () => ({ result: '{' });
    const taskId = cluster.call({ retry: { attempts: 2 } });
    cluster.run(3000);
    expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_FAILED', attempts: 1 });
  });

  test('waits for a command, and a command for it', () => {
    const { cluster } = setUp();
    const first = cluster.submit({ name: 'first' });
    const call = cluster.call({ dependsOn: [first] });
    const last = cluster.submit({ name: 'last', dependsOn: [call] });
    cluster.changeLeader();
    expect(cluster.listCallStates([call, last])).toEqual(['BLOCKED', 'BLOCKED']);
    cluster.host.finish(cluster.attempt(first));
    cluster.run(500);
    expect(cluster.listCallStates([call, last])).toEqual(['FINISHED', 'STAGING']);
  });

  test('with a key runs once, and the key refuses another input', () => {
    const { cluster, worker } = setUp();
    const taskId = cluster.call({ input: { a: 1, b: 2 }, idempotencyKey: 'k' });
    cluster.changeLeader();
    expect(cluster.call({ input: { b: 2, a: 1 }, idempotencyKey: 'k' })).toBe(taskId);
    expect(() => cluster.call({ input: 1, idempotencyKey: 'k' })).toThrow('IDEMPOTENCY_CONFLICT');
    expect(worker.started).toHaveLength(1);
  });

  test('has progress and the end of its output', () => {
    const { cluster, worker } = setUp();
    worker.run = leaveRunning;
    const taskId = cluster.call();
    cluster.run(500);
    worker.update(taskId, { progress: '{"done":3}', stdout: { tail: 'end\n', bytes: 10 } });
    cluster.run(10);
    expect(cluster.get(taskId)).toMatchObject({
      state: 'TASK_RUNNING',
      attempt: { progress: { done: 3 } },
    });
    worker.finish(taskId);
    cluster.changeLeader();
    expect(cluster.ask('task.output', { taskId })).toEqual({ data: 'end\n', offset: 6, size: 10 });
    expect(cluster.refusal('task.files', { taskId }).message).toContain('has no process');
  });

  test('is run again by retry, with its input', () => {
    const { cluster, worker } = setUp();
    worker.run = () => ({ outcome: 'failed', error });
    const taskId = cluster.call({ input: [1] });
    cluster.run(100);
    cluster.ask('task.retry', { taskId });
    cluster.run(100);
    expect(worker.started.map(({ input }) => input)).toEqual(['[1]', '[1]']);
  });

  test('waits for a slot by priority, and says so', () => {
    const { cluster, worker } = setUp({ concurrency: 1 });
    worker.run = leaveRunning;
    const ids = [0, 0, 0, 1].map((priority) => cluster.call({ priority }));
    cluster.ask('task.change', { taskId: ids[2], changes: { priority: 2 } });
    expect(cluster.ask('task.explain', { taskId: ids[1] })).toMatchObject({
      waitingFor: 'worker',
      summary: 'it waits for one of 1 slot in 1 worker, with 2 other calls of its function',
    });
    worker.run = () => ({});
    worker.finish(ids[0]!);
    cluster.run(500);
    expect(worker.started.map(({ taskId }) => ids.indexOf(taskId))).toEqual([0, 2, 3, 1]);
  });

  test('is not delayed by the backlog of another function', () => {
    const functions = [{ name: 'echo' }, { name: 'rare' }];
    const { cluster, worker } = setUp({ concurrency: 1, functions });
    worker.run = leaveRunning;
    const [first] = [1, 2, 3, 4].map(() => cluster.call());
    cluster.call({ function: 'rare' });
    worker.run = () => ({});
    worker.finish(first!);
    cluster.run(500);
    expect(worker.started.findIndex((one) => one.function === 'rare')).toBeLessThan(3);
  });
});

describe('a request with many calls', () => {
  const calls = [1, 2, 3].map((input) => ({ input }));
  const request = { call: { function: 'echo' }, calls, idempotencyKey: 'all' };

  test('can be repeated, also to another leader, but not with other calls', () => {
    const { cluster, worker } = setUp();
    const reply = cluster.ask('task.submitCalls', request);
    cluster.changeLeader();
    expect(cluster.ask('task.submitCalls', request)).toEqual(reply);
    const other = { ...request, calls: calls.with(2, { input: 4 }) };
    expect(cluster.refusal('task.submitCalls', other).code).toBe('IDEMPOTENCY_CONFLICT');
    expect(worker.started.map(({ input }) => input)).toEqual(['1', '2', '3']);
  });

  test('with their own keys creates only the new ones, or none if one is wrong', () => {
    const { cluster, worker } = setUp();
    const toRequest = (...pairs: [string, number][]) => ({
      call: { function: 'echo' },
      calls: pairs.map(([idempotencyKey, input]) => ({ idempotencyKey, input })),
    });
    cluster.call({ idempotencyKey: 'a', input: 1 });
    for (const wrong of [toRequest(['b', 2], ['a', 9]), toRequest(['b', 2], ['b', 9])])
      expect(cluster.refusal('task.submitCalls', wrong).code).toBe('IDEMPOTENCY_CONFLICT');
    expect(cluster.ask('task.submitCalls', toRequest(['b', 2], ['a', 1], ['b', 2]))).toMatchObject({
      calls: [{ number: 3 }, { number: 2 }, { number: 3 }],
    });
    cluster.run(100);
    expect(worker.started).toHaveLength(2);
  });

  test('is awaited with only the ended ones, as many as have room', () => {
    const { cluster, worker } = setUp();
    const result = JSON.stringify('x'.repeat(limits.callResultBytes - 2));
    worker.run = ({ input }) => (input === '1' ? undefined : { result });
    cluster.ask('task.submitCalls', request);
    cluster.run(100);
    const reply = cluster.ask('task.wait', { taskIds: [2, 3, 4], any: true, onlyEnded: true });
    expect(reply).toMatchObject({
      ended: true,
      tasks: [{ number: 3, result: JSON.parse(result) }],
    });
  });
});

test('a function belongs to one service, and the newest worker defines it', () => {
  const { cluster, worker } = setUp();
  const other = cluster.addWorker({}, { name: 'staging' });
  expect(other.refusal).toContain('"echo" belongs to the service worker');
  const newer = cluster.addWorker({ functions: [{ name: 'echo', timeoutSeconds: 5 }] });
  const list = () => cluster.ask('task.functions', {}).functions;
  expect(list()).toMatchObject([{ name: 'echo', timeoutSeconds: 5, workers: 2 }]);
  newer.crash();
  cluster.run(100);
  expect(list()).toEqual([
    { name: 'echo', owner: 'local', service: 'worker', workers: 1, queued: 0 },
  ]);
  expect([worker.refusal, newer.refusal]).toEqual([undefined, undefined]);
});
