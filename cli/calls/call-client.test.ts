import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, expectTypeOf, test } from 'vitest';
import { z } from 'zod';
import { FakeClock } from '#actors/testing/fake-clock.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CallRequest } from '#protocol/nats/calls.ts';
import { callEndpoints } from '#protocol/tasks/calls/call-api.ts';
import { defineFunction } from '#protocol/tasks/calls/function-definition.ts';
import type { TaskSummary } from '#protocol/tasks/task-completion.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { createCallClient } from './call-client.ts';
import type { Call } from './call-types.ts';
import { AWAITED_MAX } from './result-waiter.ts';

type Submission = z.output<(typeof callEndpoints)['task.submitCalls']['request']>;

/** Refuses the input `bad`, and answers a wait as soon as one of its calls has ended. */
class FakeMaster {
  readonly clock = new FakeClock();
  readonly submissions: Submission[] = [];
  readonly inputs: unknown[] = [];
  readonly waits = new Set<{ ids: string[]; reply: PromiseWithResolvers<object> }>();
  askedIds = 0;
  failure: MesozooError | undefined;
  private readonly ended = new Map<string, TaskSummary>();
  private readonly connection = {
    ports: { clock: this.clock },
    call: async (name: string, request: { taskIds: string[]; timeoutSeconds: number }) =>
      name === 'task.wait' ? this.wait(request) : this.submit(encode(request, 'json')),
  } as unknown as Connection;
  readonly client = createCallClient(
    (run) => run(this.connection),
    (run) => run(this.connection),
  );

  end(number: number, fields: Partial<TaskSummary> = {}): void {
    const own = { taskId: `call-${number}`, number, result: this.inputs[number - 1] };
    const summary = { ...own, state: 'TASK_FINISHED', ...fields } as TaskSummary;
    this.ended.set(own.taskId, summary).set(`${number}`, summary).set(`0${number}`, summary);
    this.answer();
  }

  private submit(payload: Uint8Array) {
    expect(payload.length).toBeLessThan(limits.submissionBytes);
    const request = callEndpoints['task.submitCalls'].request.parse(decode(payload).value);
    this.submissions.push(request);
    if (this.failure !== undefined) throw this.failure;
    if (request.calls.some(({ input }) => input === 'bad')) throw new MesozooError('BAD_REQUEST');
    const numbers = request.calls.map(({ input }) => this.inputs.push(input));
    return { calls: numbers.map((number) => ({ taskId: `call-${number}`, number })) };
  }

  private wait({ taskIds: ids, timeoutSeconds }: { taskIds: string[]; timeoutSeconds: number }) {
    if (ids.includes('unknown')) throw new MesozooError('NO_TASK');
    this.askedIds += ids.length;
    const reply = Promise.withResolvers<object>();
    this.waits.add({ ids, reply });
    this.answer();
    if (timeoutSeconds === 0) reply.resolve({ ended: false, tasks: [] });
    return reply.promise;
  }

  private answer(): void {
    for (const wait of this.waits) {
      const tasks = wait.ids.flatMap((id) => this.ended.get(id) ?? []);
      if (tasks.length > 0 && this.waits.delete(wait)) wait.reply.resolve({ ended: true, tasks });
    }
  }
}

const range = (length: number) => Array.from({ length }, (_, index) => index + 1);
const listSizes = ({ submissions }: FakeMaster) => submissions.map(({ calls }) => calls.length);

test('the definition types the input and the result', async () => {
  const master = new FakeMaster();
  const input = z.object({ at: z.string().transform(Number) });
  const next = defineFunction({ name: 'next', input, run: async ({ at }) => at + 1 });
  const now = defineFunction({ name: 'now', run: () => 'now' });
  expectTypeOf(await master.client.call(next, { at: '1' })).toEqualTypeOf<Call<number>>();
  expectTypeOf(await master.client.call(now)).toEqualTypeOf<Call<string>>();
  // @ts-expect-error: the schema takes a text.
  await master.client.call(next, { at: 1 });
  expect(master.submissions.map(({ call }) => call.function)).toEqual(['next', 'now', 'next']);
});

test('the calls of one tick share requests if their options are equal, within the limits', async () => {
  const master = new FakeMaster();
  const { call } = master.client;
  await Promise.all([
    ...range(600).map((input) => call('echo', input)),
    ...range(2).map((input) => call('echo', input, { priority: 1 })),
    ...range(3).map((input) => call('echo', input, { idempotencyKey: `key ${input}` })),
    ...range(5).map(() => call('large', 'é'.repeat(50_000))),
  ]);
  expect(listSizes(master)).toEqual([500, 100, 2, 3, 3, 2]);
  expect(new Set(master.submissions.map(({ idempotencyKey }) => idempotencyKey)).size).toBe(6);
});

test('an input is sent as it was at its call, or refused', async () => {
  const master = new FakeMaster();
  const input = { id: 1 };
  const first = master.client.call('echo', input);
  input.id = 2;
  await first;
  await expect(master.client.call('echo', [new Date()])).rejects.toMatchObject({
    code: 'BAD_ARGUMENT',
    message: expect.stringContaining('input[0] is an instance of Date'),
  });
  const large = master.client.call('echo', 'x'.repeat(limits.callInputBytes));
  await expect(large).rejects.toMatchObject({ code: 'PAYLOAD_TOO_LARGE' });
  expect(master.inputs).toEqual([{ id: 1 }]);
});

test('a refused or aborted call fails alone', async () => {
  const master = new FakeMaster();
  const abort = new AbortController();
  const calls = [1, 'bad', 2, 'aborted', 3].map((input) =>
    master.client.call('echo', input, input === 'aborted' ? { signal: abort.signal } : {}),
  );
  abort.abort('left');
  expect(await Promise.allSettled(calls)).toMatchObject([
    { value: { number: 1 } },
    { reason: { code: 'BAD_REQUEST' } },
    { value: { number: 2 } },
    { reason: 'left' },
    { value: { number: 3 } },
  ]);
  expect(master.inputs).toEqual([1, 2, 3]);
});

test('a request with an unknown outcome is not split, and each call gets its own key back', async () => {
  const master = new FakeMaster();
  master.failure = new MesozooError('TIMEOUT');
  const calls = ['a', 'b'].map((idempotencyKey) =>
    master.client.call('echo', 1, { idempotencyKey }),
  );
  expect(await Promise.allSettled(calls)).toMatchObject(
    ['a', 'b'].map((idempotencyKey) => ({ reason: { definite: false, idempotencyKey } })),
  );
  expect(listSizes(master)).toEqual([2]);
});

test('each waiter gets its own result or error', async () => {
  const master = new FakeMaster();
  const error = { name: 'RangeError', message: 'too far', stack: 'RangeError: too far\n at run' };
  master.end(1, { result: 'one' });
  master.end(2, { state: 'TASK_FAILED', error });
  master.end(3, { state: 'TASK_KILLED', error });
  master.end(4, { redacted: true });
  const { result } = master.client;
  const results = [
    ...['call-1', 1, '01', 2, 3, 4, 'unknown'].map((call) => result(call)),
    ...[0, 0.001].map((timeoutSeconds) => result(5, { timeoutSeconds })),
  ];
  expect(await Promise.allSettled(results)).toMatchObject([
    ...range(3).map(() => ({ value: 'one' })),
    { reason: error },
    { reason: { name: 'CallError', message: 'call 3 has ended as TASK_KILLED' } },
    { reason: { code: 'NOT_ALLOWED' } },
    { reason: { code: 'NO_TASK' } },
    ...range(2).map(() => ({ reason: { code: 'TIMEOUT' } })),
  ]);
  void result(6);
  expect(await result('01')).toBe('one');
  expect(await result(1, { timeoutSeconds: 0 })).toBe('one');
});

test('a wait outlasts a failover', async () => {
  const master = new FakeMaster();
  const result = master.client.result(1);
  await nextTick();
  for (const { reply } of master.waits) reply.reject(new MesozooError('UNAVAILABLE'));
  master.end(1, { result: 'after' });
  await nextTick();
  master.clock.advance(1000);
  expect(await result).toBe('after');
});

test('results that end one by one cost a bounded number of ids each', async () => {
  const master = new FakeMaster();
  const results = Promise.all(range(1000).map((number) => master.client.result(number)));
  for (const number of range(1000)) {
    await nextTick();
    master.end(number, { result: number });
  }
  expect(await results).toEqual(range(1000));
  expect(master.askedIds / 1000).toBeLessThan(20);
});

test('a backlog is awaited in turns, and does not delay a later call', async () => {
  const master = new FakeMaster();
  for (const number of range(AWAITED_MAX + 5000)) void master.client.result(number);
  await nextTick();
  expect(master.askedIds).toBeLessThan(AWAITED_MAX + 1000);
  master.end(1_000_000, { result: 'urgent' });
  expect(await master.client.result(1_000_000)).toBe('urgent');
  const asked = master.askedIds;
  for (const { reply } of [...master.waits].slice(0, 30)) reply.resolve({ tasks: [] });
  await nextTick();
  expect(master.askedIds - asked).toBeGreaterThan(4000);
});

test('only the submission of a call may lack a name', () => {
  expectTypeOf({ function: 'resize' }).toExtend<SubmitInput>();
  expectTypeOf({ function: 'resize' }).toExtend<CallRequest<'task.submit'>>();
  expectTypeOf({ name: 'list', command: 'ls' }).toExtend<SubmitInput>();
  expectTypeOf({ command: 'ls' }).not.toExtend<SubmitInput>();
  expectTypeOf({ command: 'ls' }).not.toExtend<CallRequest<'task.submit'>>();
});
