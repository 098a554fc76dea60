/**
 * Frameworks that hoard, sleep or flood, each beside a well-behaved one. That one keeps working,
 * submitted tasks are placed, and the offender hits a limit and gets an error. The limits are
 * listed in docs/reference/frameworks.md.
 */
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { encode } from '#protocol/core/codec.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CallType } from '#protocol/frameworks/framework-api.ts';
import { toMesos } from '#protocol/resources/mesos-resources.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { TestFramework } from '../../framework/testing/test-framework.ts';
import { VirtualWorld } from '../../testing/virtual-world.ts';
import { FILTERS_MAX, Filters } from '../model/offer-filters.ts';
import type { PolicyName } from '../scheduling/policies/contract.ts';
import type { FakeAgent } from '../testing/fake-agent.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

/** Lower limits, so that each is reached quickly. */
vi.mock(import('#protocol/core/limits.ts'), async (original) => {
  const { limits } = await original();
  const smaller = {
    callsPerSecond: 500,
    terminalUpdatesPerFramework: 100,
    outputRequestsPerFramework: 50,
    requestsPerFramework: 200,
    frameworks: 200,
  };
  return { limits: { ...limits, ...smaller } as unknown as typeof limits };
});

/** Uses one cpu of each offer for half a second, and acknowledges all statuses. */
class Worker {
  readonly framework: TestFramework;
  private readonly cluster: SmallCluster;
  private launched = 0;
  private received = 0;

  constructor(cluster: SmallCluster) {
    this.cluster = cluster;
    this.framework = new TestFramework(cluster.world, 'worker', { id: { value: 'worker' } });
    this.work();
  }

  get finished(): number {
    return this.framework.updates.filter(({ state }) => state === 'TASK_FINISHED').length;
  }

  private work(): void {
    const { scheduler, updates } = this.framework;
    for (const offer of this.framework.take()) {
      const task = this.framework.task(`t${++this.launched}`, offer.agent_id.value);
      scheduler.launch([offer], [task], { refuse_seconds: 1 });
    }
    for (; this.received < updates.length; this.received++)
      scheduler.acknowledge(updates[this.received]!);
    this.cluster.world.clock.after(100, () => this.work());
  }
}

let cluster: SmallCluster;
let agents: FakeAgent[];
let worker: Worker;

function start(policy: PolicyName = 'fcfs'): void {
  cluster = new SmallCluster();
  const master = cluster.master('m1', { policy });
  cluster.lead(master);
  agents = ['a1', 'a2'].map((id) => {
    const agent = cluster.agent(id, master, { cpus: 4, mem: 1024 });
    agent.onLaunch = ({ attemptId }) => {
      agent.run(attemptId);
      cluster.world.clock.after(500, () => agent.finish(attemptId));
    };
    return agent;
  });
  cluster.run(100);
  worker = new Worker(cluster);
}
beforeEach(() => start());

const bad = (name = 'bad') => new TestFramework(cluster.world, name, { id: { value: name } });

/**
 * Submits a task that needs half an agent every five seconds, and reports the outcomes at the end.
 */
function goesOn(seconds: number): { readonly finished: number; readonly tasks: readonly string[] } {
  const before = worker.finished;
  const ids: string[] = [];
  for (let second = 0; second < seconds; second += 5) {
    ids.push(cluster.submit({ name: 'task', resources: { cpus: 2 } }));
    cluster.run(5_000);
  }
  cluster.run(5_000);
  expect(cluster.crashes).toEqual([]);
  return {
    finished: worker.finished - before,
    tasks: [...new Set(ids.map((id) => cluster.get(id).state))],
  };
}

describe('a framework that hoards', () => {
  test.each(['fcfs', 'drf'] as const)(
    'offers, under %s, gets them less and less often',
    (policy) => {
      start(policy);
      const hoarder = bad();
      const { finished, tasks } = goesOn(60);
      expect(tasks).toEqual(['TASK_FINISHED']);
      expect(finished).toBeGreaterThan(30);
      expect(hoarder.received).toContain('rescinded');
      // Answering an offer ends the backoff.
      cluster.world.runUntil(() => hoarder.offers.length === 0);
      hoarder.scheduler.decline([{ id: { value: 'taken-back' } }]);
      cluster.run(3_000);
      expect(hoarder.offers.length).toBeGreaterThan(0);
    },
  );

  test('with high-priority requests does not block tasks for long', () => {
    const hoarder = bad();
    cluster.run(100);
    const resources = toMesos({ ...NOTHING, cpus: 4 });
    const ids = Array.from({ length: 20 }, (_, index) => `r${index}`);
    hoarder.scheduler.request(ids.map((id) => ({ id, resources, priority: 1_000_000 })));
    const { finished, tasks } = goesOn(60);
    expect(tasks).toEqual(['TASK_FINISHED']);
    expect(finished).toBeGreaterThan(30);
    cluster.world.runUntil(() => hoarder.offers.length === 0);
    let summary: unknown;
    hoarder.scheduler.explain({ requestId: 'r0' }, (result) => {
      summary = result.ok && result.reply.summary;
    });
    cluster.run(100);
    expect(summary).toContain('left offers unanswered');
  });

  test('and revives repeatedly ends its backoff only once', () => {
    const hoarder = bad();
    const revive = () => {
      hoarder.scheduler.revive();
      cluster.world.clock.after(1_000, revive);
    };
    revive();
    expect(goesOn(60).finished).toBeGreaterThan(30);
  });
});

describe('a framework that sleeps', () => {
  test('and answers no heartbeat loses its offers, and later its tasks', () => {
    const sleeper = bad();
    cluster.world.runUntil(() => sleeper.offers.length > 0);
    const [offer] = sleeper.take();
    const agent = agents.find(({ agentId }) => agentId === offer!.agent_id.value)!;
    agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
    sleeper.scheduler.launch([offer!], [sleeper.task('long', agent.agentId, 1)]);
    cluster.world.runUntil(() => agent.started.some((id) => id.startsWith('bad-')));
    const long = agent.started.find((id) => id.startsWith('bad-'))!;
    agent.onLaunch = ({ attemptId }) => {
      agent.run(attemptId);
      cluster.world.clock.after(500, () => agent.finish(attemptId));
    };
    sleeper.transport.setConnected(false);
    const { finished, tasks } = goesOn(60);
    expect(tasks).toEqual(['TASK_FINISHED']);
    expect(finished).toBeGreaterThan(30);
    goesOn(20);
    expect(agent.killed).toEqual([long]);
  });

  test('and acknowledges nothing cannot launch once too many of its tasks have ended', () => {
    const sleeper = bad();
    const each = 50;
    const launch = (count: number) => {
      cluster.world.runUntil(() => sleeper.offers.length > 0);
      const [offer, ...others] = sleeper.take();
      const names = Array.from({ length: count }, () => `s${++launched}`);
      const tasks = names.map((name) => sleeper.task(name, offer!.agent_id.value, 0));
      sleeper.scheduler.launch([offer!], tasks, { refuse_seconds: 0 });
      if (others.length > 0) sleeper.scheduler.decline(others, { refuse_seconds: 0 });
      cluster.run(1_000);
    };
    let launched = 0;
    while (launched < limits.terminalUpdatesPerFramework) launch(each);
    sleeper.updates.length = 0;
    launch(1);
    expect(sleeper.updates.find(({ task_id }) => task_id.value === `s${launched}`)).toMatchObject({
      state: 'TASK_LOST',
      message: expect.stringContaining('acknowledge their updates first') as string,
    });
    expect(goesOn(10)).toMatchObject({ tasks: ['TASK_FINISHED'] });
  });
});

describe('a framework that floods', () => {
  /** The codes with which calls were refused, and how often. */
  function flood(framework: TestFramework, count: number, call: (index: number) => object) {
    const codes = new Map<string, number>();
    for (let index = 0; index < count; index++)
      framework.link.call(call(index) as never, (result) => {
        const code = result.ok ? 'taken' : result.error.code;
        codes.set(code, (codes.get(code) ?? 0) + 1);
      });
    cluster.run(200);
    return Object.fromEntries(codes);
  }
  const kill = (index: number) => ({ type: 'KILL', kill: { task_id: { value: `k${index}` } } });

  test('the master with calls is throttled, and can continue a moment later', () => {
    const flooder = bad();
    cluster.world.runUntil(() => flooder.link.state() === 'subscribed');
    const codes = flood(flooder, 3 * limits.callsPerSecond, kill);
    expect(Object.keys(codes).sort()).toEqual(['TOO_MANY_REQUESTS', 'taken']);
    expect(codes.taken).toBeLessThan(1.5 * limits.callsPerSecond);
    expect(goesOn(5)).toMatchObject({ tasks: ['TASK_FINISHED'] });
    expect(flood(flooder, 1, kill)).toEqual({ taken: 1 });
    expect(flooder.errors).toEqual([]);
  });

  test('with large calls is charged per item', () => {
    const flooder = bad();
    cluster.world.runUntil(() => flooder.link.state() === 'subscribed');
    const tasks = Array.from({ length: 250 }, (_, index) => ({
      task_id: { value: `k${index}` },
    }));
    const codes = flood(flooder, 8, () => ({ type: 'RECONCILE', reconcile: { tasks } }));
    expect(codes).toEqual({ taken: 2, TOO_MANY_REQUESTS: 6 });
  });

  test("under another framework's id does not use up that one's rate limit", () => {
    const call = (type: CallType) =>
      cluster.send(
        'framework.call',
        encode({ type, framework_id: { value: 'worker' }, stream_id: 'guessed' }, 'json'),
      );
    const answers = Array.from({ length: limits.frameworks + 1 }, () => call('REVIVE'));
    cluster.run(10);
    expect(answers[0]!.answer).toMatchObject({ error: { code: 'NOT_SUBSCRIBED' } });
    expect(answers.at(-1)!.answer).toMatchObject({ error: { code: 'TOO_MANY_REQUESTS' } });
    expect(goesOn(10).finished).toBeGreaterThan(5);
    expect(worker.framework.failures).toEqual([]);
  });

  test('with requests hits a limit, and submitted tasks do not wait behind them', () => {
    const flooder = bad();
    cluster.world.runUntil(() => flooder.link.state() === 'subscribed');
    const codes = flood(flooder, limits.requestsPerFramework / 100 + 1, (call) => ({
      type: 'REQUEST',
      request: {
        requests: Array.from({ length: 100 }, (_, index) => ({
          id: `r${call}-${index}`,
          resources: toMesos({ ...NOTHING, cpus: 100 + call + index / 1000 }),
        })),
      },
    }));
    expect(codes).toEqual({ taken: limits.requestsPerFramework / 100, TOO_MANY_REQUESTS: 1 });
    expect(goesOn(5)).toMatchObject({ tasks: ['TASK_FINISHED'] });
  });

  test('with unanswered output requests does not block those of others', () => {
    const flooder = bad();
    cluster.world.runUntil(() => flooder.link.state() === 'subscribed');
    const id = cluster.submit({ name: 'writer' });
    cluster.run(1_000);
    const asleep = agents.find(({ started }) => !started.includes(cluster.attempt(id)))!;
    asleep.silent = true;
    const codes = flood(flooder, limits.outputRequestsPerFramework + 5, (index) => ({
      type: 'READ_OUTPUT',
      read_output: { task_id: { value: `t${index}` }, agent_id: { value: asleep.agentId } },
    }));
    expect(codes).toEqual({ TOO_MANY_REQUESTS: 5 });
    expect(cluster.ask('task.output', { taskId: id })).toMatchObject({ size: 3 });
  });

  test('with subscriptions frees the slots once it disconnects', () => {
    const subscribe = (id: string, attempt = 1) =>
      cluster.send(
        'framework.call',
        encode(
          {
            type: 'SUBSCRIBE',
            framework_id: { value: id },
            subscribe: { framework_info: { user: '', name: 'x', failover_timeout: 1e9 } },
            events: `_INBOX.flood.${id}.${attempt}`,
          },
          'json',
        ),
      );
    const answers = [];
    for (let index = 0; index < limits.frameworks + 10; index++) {
      answers.push(subscribe(`flood-${index}`));
      cluster.run(10);
    }
    expect(answers.at(-1)!.answer).toMatchObject({
      error: {
        code: 'TOO_MANY_REQUESTS',
        message: expect.stringMatching(/^200 of at most 200 frameworks .*: tear down unused ones/),
      },
    });
    const late = bad('late');
    expect(goesOn(20)).toMatchObject({ tasks: ['TASK_FINISHED'] });
    expect(late.link.state()).toBe('subscribed');
    // An evicted framework may subscribe again.
    const again = subscribe('flood-0', 2);
    cluster.run(1_000);
    expect(again.answer).toMatchObject({ framework_id: { value: 'flood-0' } });
  });

  test('with permanent filters keeps only a few per agent', () => {
    const { clock } = new VirtualWorld();
    const filters = new Filters(clock);
    const offered = (index: number) => ({ ...NOTHING, cpus: index, mem: 1000 - index });
    for (let index = 1; index <= 100; index++)
      filters.add('a', 'a1' as AgentId, offered(index), 1000 + index);
    const covered = Array.from({ length: 100 }, (_, index) => index + 1).filter((index) =>
      filters.covers('a', 'a1' as AgentId, offered(index)),
    );
    expect(covered).toHaveLength(FILTERS_MAX);
    expect(covered.at(-1)).toBe(100);
  });
});
