import { afterEach, describe, expect, test } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { ExplainReply } from '#protocol/tasks/task-views.ts';
import type { FakeAgent } from './testing/fake-agent.ts';
import { SmallCluster } from './testing/small-cluster.ts';

let cluster: SmallCluster;
afterEach(() => expect(cluster.crashes).toEqual([]));

/** One agent with 2 cpus and 4096 MiB, whose cpus two idle tasks with default resources hold. */
function start() {
  cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = addAgent('a1', master);
  cluster.run(3500);
  const owners = [submit({ name: 'owner' }), submit({ name: 'owner' })] as const;
  return { master, agent, owners };
}

function addAgent(id: string, master: ReturnType<SmallCluster['master']>): FakeAgent {
  const agent = cluster.agent(id, master, { cpus: 2, gpus: 1 });
  agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
  return agent;
}

function submit(request: Partial<SubmitInput> & { name: string }): string {
  const taskId = cluster.submit(request);
  cluster.run(50);
  return taskId;
}

function report(agent: FakeAgent, lendableCpus: number, more: object = {}): void {
  const usage = { epoch: agent.epoch, cpus: 0, memMiB: 0, attempts: [], lendableCpus };
  agent.send({ type: 'usage', ...usage, ...more });
  cluster.run(600);
}

const getAttemptId = (taskId: string) => cluster.get(taskId).attempt!.attemptId as AttemptId;
const explain = (taskId: string) =>
  cluster.ask('task.explain', { taskId }) as unknown as ExplainReply;

function finish(agent: FakeAgent, taskId: string): void {
  agent.finish(getAttemptId(taskId));
  cluster.run(100);
}

/** `revocable`, `ordinary` or the state of a task that does not run. */
function describeTasks(...taskIds: readonly string[]): string[] {
  return taskIds.map((taskId) => {
    const { state, attempt } = cluster.get(taskId);
    if (state !== 'TASK_RUNNING') return state;
    return attempt!.revocable ? 'revocable' : 'ordinary';
  });
}

const listElements = (array: string, count: number) =>
  Array.from({ length: count }, (_, index) => `${array}_${index + 1}`);

describe('lending', () => {
  test('gives 1.6 idle cpus to two tasks with default resources that have opted in', () => {
    const { agent } = start();
    const other = submit({ name: 'other' });
    const array = submit({ name: 'a', revocable: true, array: { indices: '1-3' } });
    report(agent, 1.6);
    expect(describeTasks(other, ...listElements(array, 3))).toEqual([
      'TASK_QUEUED',
      'revocable',
      'revocable',
      'TASK_QUEUED',
    ]);
    expect(agent.attempts.get(getAttemptId(`${array}_1`))!.message.revocable).toBe(true);
    expect(cluster.events.findLast(({ taskId }) => taskId === `${array}_1`)!.revocable).toBe(true);
    expect(explain(`${array}_1`).lending).toMatch(/^It is revocable/);
    expect(explain(array).lending).toContain(
      '1.6 of its allocated cpus are unused, and it has lent 2',
    );
    expect(cluster.ask('role.list', {})).toMatchObject({
      roles: [{ tasks: 4, lent: { cpus: 2 }, waiting: 2 }],
    });
  });

  test('never oversubscribes memory or GPUs, and takes the highest ports', () => {
    const { agent } = start();
    const resources = { cpus: 0.1, mem: 1000, gpus: 1, ports: 2 };
    const [first, second] = [1, 2].map(() => submit({ name: 'a', revocable: true, resources }));
    const large = submit({ name: 'large', revocable: true, resources: { mem: 1100 } });
    report(agent, 2);
    expect(describeTasks(first!, second!, large)).toEqual([
      'revocable',
      'TASK_QUEUED',
      'TASK_QUEUED',
    ]);
    expect(cluster.get(first!).attempt!.resources.ports).toEqual([[31008, 31009]]);
    expect(explain(second!).lending).toContain('gpus: 1 wanted, 0 available');
    expect(explain(large).lending).toContain('mem: 1100 wanted, 1048 available');
  });

  test("follows a role's setting, except for tasks that opt out or cannot run again", () => {
    const { agent } = start();
    cluster.ask('role.set', { role: 'batch', revocable: true });
    const resources = { cpus: 0.1, mem: 1 };
    const tasks = [{}, { revocable: false }, { requeue: false }, { gang: { ranks: 1 } }].map(
      (fields) => submit({ name: 'a', queue: 'batch/sub', resources, ...fields }),
    );
    const elsewhere = submit({ name: 'b', resources });
    report(agent, 2);
    expect(describeTasks(...tasks)).toEqual(['revocable', ...Array(3).fill('TASK_QUEUED')]);
    expect(explain(elsewhere).lending).toMatch(/^With --revocable it could start now/);
    expect(explain(tasks[2]!).lending).toBeUndefined();
    const plan = cluster.ask('task.plan', { name: 'c', command: 'true', queue: 'batch' });
    expect(plan.lending).toMatch(/^It can start as a revocable task/);
  });

  test.each([{ gang: { ranks: 1 } }, { exclusive: true }, { stdin: 'stream' }, { requeue: false }])(
    'is refused for %o',
    (fields) => {
      start();
      const request = { name: 'a', command: 'true', revocable: true, ...fields };
      expect(cluster.refusal('task.submit', request).message).toContain('cannot be revocable');
    },
  );

  test("explains the agent's reason, and that it cannot run an image", () => {
    const { agent } = start();
    const task = submit({ name: 'a', revocable: true });
    report(agent, 0, { whyNotLending: 'the host is short of memory' });
    expect(explain(task).lending).toContain('it lends nothing: the host is short of memory');
    expect(cluster.ask('cluster.agents', {})).toMatchObject({
      agents: [{ whyNotLending: 'the host is short of memory' }],
    });
    cluster.ask('task.kill', { taskId: task });
    agent.attributes.docker = 'yes';
    agent.restart();
    cluster.run(1000);
    const container = submit({ name: 'b', revocable: true, image: 'alpine' });
    report(agent, 2);
    expect(explain(container).lending).toContain('cannot run an image at idle priority');
  });

  test('shares the idle cpus between roles under a policy that ranks them', () => {
    const { agent } = start();
    cluster.ask('policy.set', { policy: 'drf' });
    const [a, b] = ['a', 'b'].map((queue) =>
      submit({ name: queue, queue, revocable: true, array: { indices: '1-2' } }),
    );
    report(agent, 2);
    expect(describeTasks(`${a}_1`, `${b}_1`)).toEqual(['revocable', 'revocable']);
  });

  test.each([{ tasksMax: 1 }, { maximumPerUser: 'cpus=1' }])(
    'stays within %o, and evicts for an ordinary task of the role',
    (limit) => {
      const { agent, owners } = start();
      cluster.ask('role.set', { role: 'batch', ...limit });
      const ordinary = submit({ name: 'first', queue: 'batch' });
      const [a, b] = [1, 2].map(() => submit({ name: 'a', queue: 'batch', revocable: true }));
      report(agent, 2);
      expect(describeTasks(a!, b!)).toEqual(['revocable', 'TASK_QUEUED']);
      expect(explain(b!).lending).toContain('the limits of role batch');
      finish(agent, owners[0]);
      cluster.run(1000);
      expect(describeTasks(ordinary, a!)).toEqual(['ordinary', 'TASK_QUEUED']);
      expect(agent.graces).toEqual([0]);
    },
  );

  test('leaves a request to preemption if that can reclaim its guarantee', () => {
    const { agent } = start();
    cluster.ask('policy.set', { policy: 'capacity' });
    cluster.ask('role.set', { role: 'team', guarantee: 'cpus=1' });
    report(agent, 2);
    const task = submit({ name: 'a', queue: 'team', revocable: true });
    cluster.run(1000);
    expect(describeTasks(task)).toEqual(['ordinary']);
    expect(cluster.get(task).attempt!.promotedAtMs).toBeUndefined();
  });

  test("is not evicted because a role's fraction of the cluster shrinks while agents return", () => {
    const { master, agent } = start();
    cluster.ask('role.set', { role: 'batch', maximum: '50%' });
    const task = submit({ name: 'a', queue: 'batch', revocable: true });
    report(agent, 2);
    const next = cluster.master('m2');
    master.kill();
    cluster.expireSessions(master);
    cluster.lead(next);
    cluster.run(1000);
    cluster.follow(next);
    cluster.run(5000);
    expect(agent.graces).toEqual([]);
    expect(describeTasks(task)).toEqual(['revocable']);
    cluster.ask('role.set', { role: 'batch', maximum: '25%' });
    cluster.run(1000);
    expect(agent.graces).toEqual([0]);
  });

  test('lets no singleton start beside a revocable task of its name', () => {
    const { master, agent } = start();
    const first = submit({ name: 'a', revocable: true });
    report(agent, 2);
    const singleton = submit({ name: 'a', singleton: true });
    addAgent('a2', master);
    cluster.run(500);
    expect(describeTasks(first, singleton)).toEqual(['revocable', 'TASK_QUEUED']);
    finish(agent, first);
    expect(describeTasks(singleton)).toEqual(['ordinary']);
  });
});

describe('promotion', () => {
  test.each([false, true])(
    'goes before later elements (strict: %s), after a failover too',
    (strict) => {
      const { master, agent, owners } = start();
      cluster.ask('policy.set', { policy: 'fcfs', strict });
      const array = submit({ name: 'a', revocable: true, array: { indices: '1-3' } });
      const elements = listElements(array, 3);
      report(agent, 2);
      finish(agent, owners[0]);
      expect(describeTasks(...elements)).toEqual(['ordinary', 'revocable', 'TASK_QUEUED']);
      cluster.failOver(master);
      expect(describeTasks(...elements)).toEqual(['ordinary', 'revocable', 'TASK_QUEUED']);
      finish(agent, owners[1]);
      expect(describeTasks(...elements)).toEqual(['ordinary', 'ordinary', 'TASK_QUEUED']);
      expect(cluster.get(elements[1]!).attempts).toBe(1);
      expect(new Set(agent.promoted)).toEqual(new Set(elements.slice(0, 2).map(getAttemptId)));
    },
  );

  test("gets its role's guarantee by preemption on its agent", () => {
    const { agent, owners } = start();
    const task = submit({ name: 'a', queue: 'batch', revocable: true });
    report(agent, 2);
    cluster.ask('role.apply', {
      roles: [{ role: 'batch', guarantee: '50%' }],
      policy: { policy: 'capacity' },
    });
    cluster.run(1000);
    expect(describeTasks(...owners, task)).toEqual(['ordinary', 'TASK_QUEUED', 'ordinary']);
    expect(cluster.get(task).attempts).toBe(1);
  });

  test('is repeated while the agent reports the attempt as revocable', () => {
    const { agent, owners } = start();
    const task = submit({ name: 'a', revocable: true });
    report(agent, 2);
    const attemptId = getAttemptId(task);
    const attempts = [{ attemptId, cpuSeconds: 0, memMiB: 0, revocable: true }];
    report(agent, 2, { attempts });
    finish(agent, owners[0]);
    report(agent, 2, { attempts });
    expect(agent.promoted).toEqual([attemptId, attemptId]);
  });

  test('keeps no later task from another agent, even under a strict policy', () => {
    const { master, agent } = start();
    cluster.ask('policy.set', { policy: 'fcfs', strict: true });
    const borrower = submit({ name: 'a', revocable: true });
    report(agent, 2);
    const later = submit({ name: 'later' });
    addAgent('a2', master);
    cluster.run(500);
    expect(describeTasks(borrower, later)).toEqual(['revocable', 'ordinary']);
    expect(master.actor.listReservations()).toEqual([]);
  });
});

describe('a revoked attempt uses no retry', () => {
  const preempted = { reason: 'REASON_CONTAINER_PREEMPTED' } as const;
  test.each([
    { state: 'TASK_KILLED', ...preempted, revocation: 'starved', next: 'revocable' },
    { state: 'TASK_KILLED', ...preempted, revocation: 'outOfMemory', next: 'TASK_QUEUED' },
    { state: 'TASK_FAILED', reason: 'REASON_MAX_COMPLETION_TIME_REACHED', next: 'TASK_QUEUED' },
  ] as const)('$reason $revocation: then it is $next', ({ state, next, ...update }) => {
    const { master, agent, owners } = start();
    const task = submit({ name: 'a', revocable: true, timeoutSeconds: 60 });
    report(agent, 2);
    agent.status(getAttemptId(task), state, { ...update, message: 'the cause' });
    cluster.run(500);
    expect(describeTasks(task)).toEqual(['TASK_QUEUED']);
    expect(explain(task).lending).toMatch(/^Attempt 1 has used no retry/);
    cluster.failOver(master);
    cluster.run(3000);
    report(agent, 2);
    expect(describeTasks(task)).toEqual([next]);
    finish(agent, owners[0]);
    expect(describeTasks(task)).toEqual(['ordinary']);
  });

  test('after three evictions the task pauses, and lets others borrow meanwhile', () => {
    const { agent } = start();
    const array = submit({ name: 'a', revocable: true, array: { indices: '1-2' } });
    const [first, second] = listElements(array, 2) as [string, string];
    report(agent, 1);
    for (let count = 0; count < 3; count++) {
      expect(describeTasks(first, second)).toEqual(['revocable', 'TASK_QUEUED']);
      agent.status(getAttemptId(first), 'TASK_KILLED', { ...preempted, revocation: 'evicted' });
      cluster.run(500);
    }
    expect(describeTasks(first, second)).toEqual(['TASK_QUEUED', 'revocable']);
    expect(explain(first).lending).toMatch(/borrows no idle cpus for 15 s/);
    finish(agent, second);
    cluster.run(15_000);
    expect(describeTasks(first)).toEqual(['revocable']);
  });
});
