/**
 * Optimistic offers: frameworks make progress alongside others that subscribe and never respond,
 * like a forgotten `curl`.
 */
import { describe, expect, test } from 'vitest';
import { VirtualCluster } from '../virtual-cluster.ts';
import {
  type Framework,
  HttpFramework,
  launch,
  NatsFramework,
  scalars,
  submit,
  task,
} from './frameworks.ts';

const frameworkClasses = { HTTP: HttpFramework, NATS: NatsFramework };
const OFFER_DEADLINE_MS = 4_500;

/** Subscribes `count` unresponsive frameworks at once. */
function subscribeUnresponsive(cluster: VirtualCluster, count: number) {
  const subscribe = { framework_info: { user: '', name: 'look' } };
  return Array.from({ length: count }, () =>
    cluster.request({
      path: '/api/v1/scheduler',
      body: { type: 'SUBSCRIBE', subscribe },
      headers: { 'Content-Type': 'application/json' },
    }),
  );
}

function awaitOffer(framework: Framework, withinMs: number): void {
  for (let ms = 0; ms < withinMs && framework.offers.length === 0; ms += 100) framework.run(100);
  expect(framework.offers).not.toEqual([]);
}

/**
 * Launches a task on the first offer and declines the others. Returns the task's state a second
 * later.
 */
function start(framework: Framework, id: string, cpus = 0.5, command = 'sleep 1000'): string {
  const [offer, ...others] = framework.offers.splice(0);
  const offer_ids = others.map((other) => other.id);
  framework.call('DECLINE', { offer_ids, filters: { refuse_seconds: 0 } });
  const overrides = { resources: scalars({ cpus, mem: 64 }), command: { value: command } };
  framework.accept([offer], launch(task(id, offer, overrides)));
  return framework.lastStatus(id).state;
}

test.each([
  ['HTTP', 1, 0, 'fcfs'],
  ['NATS', 0, 1, 'drf'],
  ['NATS', 5, 0, 'fcfs'],
  ['HTTP', 3, 2, 'drf'],
  ['HTTP', 50, 0, 'fcfs'],
  ['NATS', 25, 25, 'fcfs'],
  ['HTTP', 0, 50, 'drf'],
] as const)(
  'a framework over %s, with %i unresponsive ones before it and %i after, waits only once under %s',
  (transport, earlier, later, policy) => {
    const cluster = new VirtualCluster({ agents: 1, master: { policy } });
    subscribeUnresponsive(cluster, earlier);
    const live = new frameworkClasses[transport](cluster, 'live');
    subscribeUnresponsive(cluster, later);
    let waits = 0;
    // Long enough for the unanswered offers to expire and be made again.
    for (let round = 0; round < 40; round++) {
      live.run(300);
      if (live.offers.length === 0) waits += 1;
      awaitOffer(live, OFFER_DEADLINE_MS);
      expect(start(live, `t${round}`, 0.5, 'true')).toBe('TASK_FINISHED');
    }
    expect(waits).toBe(1);
  },
);

describe.each([1, 5, 50])('with %i unresponsive frameworks', (count) => {
  test('a submitted task waits at most two seconds', () => {
    const cluster = new VirtualCluster({ agents: 1 });
    subscribeUnresponsive(cluster, count);
    cluster.run(500);
    for (let round = 0; round < 10; round++) {
      const state = submit(cluster, 2, { command: 'true' });
      cluster.run(3_000);
      expect(state()).toBe('TASK_FINISHED');
      cluster.run(10_000);
    }
  });

  test('a framework that responds after 15 s runs all its tasks', () => {
    const cluster = new VirtualCluster({ agents: 1 });
    subscribeUnresponsive(cluster, count);
    const slow = new HttpFramework(cluster, 'slow');
    for (let round = 0; round < 6; round++) {
      awaitOffer(slow, OFFER_DEADLINE_MS);
      slow.run(15_000);
      expect(start(slow, `t${round}`, 0.25)).toBe('TASK_RUNNING');
    }
    expect(slow.received('RESCIND')).toEqual([]);
  });
});

test('one unresponsive framework costs a new framework no task, even if a submitted task is waiting', () => {
  const cluster = new VirtualCluster({ agents: 1 });
  subscribeUnresponsive(cluster, 1);
  const newcomer = new HttpFramework(cluster, 'newcomer');
  submit(cluster, 2);
  awaitOffer(newcomer, OFFER_DEADLINE_MS);
  expect(start(newcomer, 'first', 2)).toBe('TASK_RUNNING');
});

test('unresponsive NATS frameworks are bypassed just as quickly', () => {
  const cluster = new VirtualCluster({ agents: 1 });
  for (let index = 0; index < 5; index++) new NatsFramework(cluster, `mute-${index}`);
  const live = new HttpFramework(cluster, 'live');
  awaitOffer(live, OFFER_DEADLINE_MS);
  expect(start(live, 'task')).toBe('TASK_RUNNING');
});

test('every offer to an unresponsive framework stays valid for 30 s', () => {
  const cluster = new VirtualCluster({ agents: 1 });
  const streams = subscribeUnresponsive(cluster, 3);
  const live = new HttpFramework(cluster, 'live');
  for (let second = 0; second < 120; second++) live.accept(live.offers);
  for (const { records } of streams) {
    const eventTimes = (type: string) =>
      records.flatMap(({ event, afterMs }) => (event.type === type ? afterMs : []));
    const lastedMs = eventTimes('RESCIND').map((ms, index) => ms - eventTimes('OFFERS')[index]!);
    expect(lastedMs.length).toBeGreaterThan(1);
    expect(Math.min(...lastedMs)).toBeGreaterThan(30_000);
  }
});

describe('as in Mesos, an offer is exclusive', () => {
  test('for a few seconds after another framework subscribes, however old it is', () => {
    const cluster = new VirtualCluster({ agents: 1 });
    new HttpFramework(cluster, 'first').run(20_000);
    const second = new HttpFramework(cluster, 'second');
    second.run(3_000);
    expect(second.offers).toEqual([]);
  });

  test('for 30 s if its framework has responded before', () => {
    const cluster = new VirtualCluster({ agents: 1 });
    const first = new HttpFramework(cluster, 'first');
    first.accept(first.offers);
    const second = new HttpFramework(cluster, 'second');
    second.run(30_000);
    expect(second.offers).toEqual([]);
  });

  test('while every framework holds an offer', () => {
    const cluster = new VirtualCluster({ agents: 2, master: { policy: 'drf' } });
    const holder = new HttpFramework(cluster, 'holder');
    holder.call('SUPPRESS');
    const others = ['a', 'b'].map((name) => new HttpFramework(cluster, name));
    for (const offer of holder.offers) holder.accept([offer]);
    for (const framework of others) framework.run(15_000);
    expect(others.map(({ offers }) => offers.length)).toEqual([1, 1]);
    const { slaves } = cluster.request({ path: '/slaves' }).json;
    expect(slaves).toMatchObject(Array(2).fill({ offered_resources: { cpus: 2 } }));
  });
});

describe('when two frameworks are offered the same 2 cpus', () => {
  function shared() {
    const cluster = new VirtualCluster({ agents: 1 });
    const slow = new HttpFramework(cluster, 'slow');
    const other = new HttpFramework(cluster, 'other');
    awaitOffer(other, OFFER_DEADLINE_MS);
    // After this response, its offers are exclusive.
    other.accept(other.offers);
    return { cluster, slow, other };
  }

  test('both run tasks that fit, even after 30 s', () => {
    const { slow, other } = shared();
    slow.run(25_000);
    expect(start(slow, 'late', 1)).toBe('TASK_RUNNING');
    expect(start(other, 'later', 1)).toBe('TASK_RUNNING');
  });

  test('one keeps what the other left, even if a task is waiting', () => {
    const { cluster, slow, other } = shared();
    expect(start(slow, 'late', 1)).toBe('TASK_RUNNING');
    submit(cluster, 1);
    other.run(20_000);
    expect(start(other, 'later', 1)).toBe('TASK_RUNNING');
  });

  test.each(['slow', 'other'] as const)('only the first to accept gets them: %s', (name) => {
    const both = shared();
    const second = both[name === 'slow' ? 'other' : 'slow'];
    expect(start(both[name], 'first', 1.5)).toBe('TASK_RUNNING');
    expect(start(second, 'second', 1.5)).toBe('TASK_LOST');
    expect(second.lastStatus('second').reason).toBe('REASON_INVALID_OFFERS');
  });
});

test('a slow framework loses one task when others fill the agent, and then gets an exclusive offer', () => {
  const cluster = new VirtualCluster({ agents: 1 });
  const slow = new HttpFramework(cluster, 'slow');
  const whole = { command: 'sleep 20', resources: { cpus: 2, mem: 1024 } };
  for (let index = 0; index < 2; index++) submit(cluster, 2, whole);
  slow.run(15_000);
  expect(start(slow, 'first', 2)).toBe('TASK_LOST');
  awaitOffer(slow, 30_000);
  submit(cluster, 2, whole);
  slow.run(15_000);
  expect(start(slow, 'second', 2)).toBe('TASK_RUNNING');
});
