import { expect, test } from 'vitest';
import { idOfKey } from '../../../actors/framework/tasks/submit/identity.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { SubmitInput } from '../../../protocol/tasks/task-request.ts';
import { parseJob } from './job.ts';
import { submitJob } from './submit.ts';

const task = (name: string, ...dependsOn: string[]) => ({ name, command: 'true', dependsOn });
const jobOf = (...tasks: object[]) => parseJob(JSON.stringify({ tasks }), 'job.json');
const sweep = (count: number) =>
  jobOf(...Array.from({ length: count }, (_, index) => task(`t${index}`)));

/** Answers a turn later, so that many are asked at one time. */
class Master {
  readonly requests: SubmitInput[] = [];
  readonly accepted: string[] = [];
  outstanding = 0;
  outstandingMax = 0;
  pauses = 0;
  refuse: (request: SubmitInput) => MesozooError | undefined = () => undefined;

  submit = async (request: SubmitInput) => {
    this.requests.push(request);
    this.outstanding += 1;
    this.outstandingMax = Math.max(this.outstandingMax, this.outstanding);
    await new Promise((resolve) => setImmediate(resolve));
    this.outstanding -= 1;
    const error = this.refuse(request);
    if (error !== undefined) throw error;
    this.accepted.push(request.name);
    return { taskId: idOfKey(request.idempotencyKey!, 'local'), state: 'TASK_QUEUED' as const };
  };
  pause = async () => {
    this.pauses += 1;
    await new Promise((resolve) => setImmediate(resolve));
  };
}

test('each task gets the ids of those it depends on, and a key that makes a repeat harmless', async () => {
  const job = jobOf(task('b', 'a'), task('a'), {
    ...task('c', 'a', 'b', 'a'),
    idempotencyKey: 'own',
  });
  const master = new Master();
  const submitted = await submitJob(job, 'run1', master);
  const [a, b, c] = ['run1/a', 'run1/b', 'own'].map((key) => idOfKey(key, 'local'));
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

test('ten thousand are sent many at a time, each once', async () => {
  const master = new Master();
  const submitted = await submitJob(sweep(10_000), 'run', master);
  expect(submitted.map(({ name }) => name)).toEqual(sweep(10_000).tasks.map(({ name }) => name));
  expect(master.requests).toHaveLength(10_000);
  expect(master.outstandingMax).toBeGreaterThan(50);
  expect(master.outstandingMax).toBeLessThan(1000);
});

test('a master that has too many slows the sending down, and none is lost or accepted twice', async () => {
  const master = new Master();
  master.refuse = () =>
    master.outstanding >= 10 ? new MesozooError('TOO_MANY_REQUESTS') : undefined;
  const submitted = await submitJob(sweep(1000), 'run', master);
  expect(submitted).toHaveLength(1000);
  expect(new Set(master.accepted).size).toBe(1000);
  expect(master.accepted).toHaveLength(1000);
  expect(master.pauses).toBeGreaterThan(0);
  // Refused are those that were under way when it became too many, not each one again and again.
  expect(master.requests.length).toBeLessThan(3000);
});

test('a refusal ends the sending, and says of which task and how many there are', async () => {
  const master = new Master();
  master.refuse = ({ name }) =>
    name === 't200' ? new MesozooError('GANG_TOO_LARGE', 'too large') : undefined;
  await expect(submitJob(sweep(1000), 'run', master)).rejects.toMatchObject({
    code: 'GANG_TOO_LARGE',
    message: expect.stringMatching(
      /^"t200": too large; \d+ others were submitted before; \d+ of them may go on/,
    ),
  });
  expect(master.outstanding).toBe(0);
  expect(master.requests.length).toBeLessThan(500);
});

test('a chain does not wait for each answer, and goes on where a link was refused', async () => {
  const names = Array.from({ length: 1000 }, (_, index) => `t${index}`);
  const chain = names.map((name, at) => (at === 0 ? task(name) : task(name, names[at - 1]!)));
  const master = new Master();
  master.refuse = ({ name }) => {
    if (name === 't300' && master.pauses === 0) return new MesozooError('TOO_MANY_REQUESTS');
    return name === names[master.accepted.length] ? undefined : new MesozooError('NO_DEPENDENCY');
  };
  await submitJob(jobOf(...chain.reverse()), 'run', master);
  expect(master.accepted).toEqual(names);
  expect(master.outstandingMax).toBeGreaterThan(50);
  expect(master.requests.length).toBeLessThan(1200);
});

test('nothing is sent behind a key that turns out to be that of another request', async () => {
  const master = new Master();
  master.refuse = () => new MesozooError('IDEMPOTENCY_CONFLICT');
  const job = jobOf({ ...task('a'), idempotencyKey: 'own' }, task('b', 'a'));
  await expect(submitJob(job, 'run', master)).rejects.toThrow(/no task was submitted/);
  expect(master.requests).toHaveLength(1);
});

test('a job that is interrupted while it is sent is taken back', async () => {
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
    /interrupted.*200 others were submitted before; none of them goes on/,
  );
  expect(live.size).toBe(0);
});
