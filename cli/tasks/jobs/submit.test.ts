import { expect, test } from 'vitest';
import { deriveTaskId } from '#actors/framework/tasks/model/identity.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { NamedSubmitInput } from '#protocol/tasks/task-request.ts';
import { parseJob } from './job.ts';
import { submitJob } from './submit.ts';

const task = (name: string, ...dependsOn: string[]) => ({ name, command: 'true', dependsOn });
const createJob = (...tasks: object[]) => parseJob(JSON.stringify({ tasks }), 'job.json');
const sweep = (count: number) =>
  createJob(...Array.from({ length: count }, (_, index) => task(`t${index}`)));

/** A fake master that replies asynchronously, so that requests overlap. */
class Master {
  readonly requests: NamedSubmitInput[] = [];
  readonly accepted: string[] = [];
  outstanding = 0;
  outstandingMax = 0;
  pauses = 0;
  reject: (request: NamedSubmitInput) => MesozooError | undefined = () => undefined;

  submit = async (request: NamedSubmitInput) => {
    this.requests.push(request);
    this.outstanding += 1;
    this.outstandingMax = Math.max(this.outstandingMax, this.outstanding);
    await new Promise((resolve) => setImmediate(resolve));
    this.outstanding -= 1;
    const error = this.reject(request);
    if (error !== undefined) throw error;
    this.accepted.push(request.name);
    return {
      taskId: deriveTaskId(request.idempotencyKey!, 'local'),
      state: 'TASK_QUEUED' as const,
    };
  };
  pause = async () => {
    this.pauses += 1;
    await new Promise((resolve) => setImmediate(resolve));
  };
}

test("each task gets its dependencies' ids and an idempotency key", async () => {
  const job = createJob(task('b', 'a'), task('a'), {
    ...task('c', 'a', 'b', 'a'),
    idempotencyKey: 'own',
  });
  const master = new Master();
  const submitted = await submitJob(job, 'run1', master);
  const [a, b, c] = ['run1/a', 'run1/b', 'own'].map((key) => deriveTaskId(key, 'local'));
  expect(
    master.requests.map(({ name, dependsOn, idempotencyKey }) => ({
      name,
      dependsOn,
      idempotencyKey,
    })),
  ).toEqual([
    { name: 'a', dependsOn: [], idempotencyKey: 'run1/a' },
    { name: 'b', dependsOn: [a], idempotencyKey: 'run1/b' },
    { name: 'c', dependsOn: [a, b, a], idempotencyKey: 'own' },
  ]);
  expect(submitted.map(({ name, taskId }) => `${name} ${taskId}`)).toEqual([
    `a ${a}`,
    `b ${b}`,
    `c ${c}`,
  ]);
});

test('ten thousand tasks are pipelined, and each is sent once', async () => {
  const master = new Master();
  const submitted = await submitJob(sweep(10_000), 'run', master);
  expect(submitted.map(({ name }) => name)).toEqual(sweep(10_000).tasks.map(({ name }) => name));
  expect(master.requests).toHaveLength(10_000);
  expect(master.outstandingMax).toBeGreaterThan(50);
  expect(master.outstandingMax).toBeLessThan(1000);
});

test('an overloaded master causes a backoff, and no task is lost or accepted twice', async () => {
  const master = new Master();
  master.reject = () =>
    master.outstanding >= 10 ? new MesozooError('TOO_MANY_REQUESTS') : undefined;
  const submitted = await submitJob(sweep(1000), 'run', master);
  expect(submitted).toHaveLength(1000);
  expect(new Set(master.accepted).size).toBe(1000);
  expect(master.accepted).toHaveLength(1000);
  expect(master.pauses).toBeGreaterThan(0);
  // Only the requests in flight at the time of the overload are rejected and resent.
  expect(master.requests.length).toBeLessThan(3000);
});

test('a rejection stops the submission; the error names the task and counts the others', async () => {
  const master = new Master();
  master.reject = ({ name }) =>
    name === 't200' ? new MesozooError('GANG_TOO_LARGE', 'too large') : undefined;
  await expect(submitJob(sweep(1000), 'run', master)).rejects.toMatchObject({
    code: 'GANG_TOO_LARGE',
    message: expect.stringMatching(
      /^"t200": too large; \d+ other tasks were already submitted; \d+ of them may still run/,
    ),
  });
  expect(master.outstanding).toBe(0);
  expect(master.requests.length).toBeLessThan(500);
});

const overtakingCodes = ['NO_DEPENDENCY', 'NO_HISTORY'] as const;

test.each(overtakingCodes)('a pipelined chain resumes after a rejection and %s', async (code) => {
  const names = Array.from({ length: 1000 }, (_, index) => `t${index}`);
  const chain = names.map((name, at) => (at === 0 ? task(name) : task(name, names[at - 1]!)));
  const master = new Master();
  master.reject = ({ name }) => {
    if (name === 't300' && master.pauses === 0) return new MesozooError('TOO_MANY_REQUESTS');
    return name === names[master.accepted.length] ? undefined : new MesozooError(code);
  };
  await submitJob(createJob(...chain.reverse()), 'run', master);
  expect(master.accepted).toEqual(names);
  expect(master.outstandingMax).toBeGreaterThan(50);
  expect(master.requests.length).toBeLessThan(1200);
});

test('dependents of a task whose key conflicts are not sent', async () => {
  const master = new Master();
  master.reject = () => new MesozooError('IDEMPOTENCY_CONFLICT');
  const job = createJob({ ...task('a'), idempotencyKey: 'own' }, task('b', 'a'));
  await expect(submitJob(job, 'run', master)).rejects.toThrow(/no task was submitted/);
  expect(master.requests).toHaveLength(1);
});

test('an interrupted submission is rolled back', async () => {
  const sending = new AbortController();
  const live = new Set<string>();
  const tasks = Array.from({ length: 500 }, (_, index) => `t${index}`).map((name) => ({
    name,
    request: { name, command: 'true' },
    dependsOn: [],
  }));
  const done = submitJob({ tasks }, 'run', {
    signal: sending.signal,
    submit: async ({ name }) => {
      if (live.add(name).size === 200) sending.abort();
      return { taskId: name, state: 'TASK_QUEUED' };
    },
    kill: async (taskId) => void live.delete(taskId),
  });
  await expect(done).rejects.toThrow(
    /interrupted.*200 other tasks were already submitted; all of them were killed/,
  );
  expect(live.size).toBe(0);
});
