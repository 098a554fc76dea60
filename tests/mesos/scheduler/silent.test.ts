/** Frameworks beside others that subscribe and never answer, as a forgotten `curl` does. */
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

const doors = { HTTP: HttpFramework, NATS: NatsFramework };
const SOON_MS = 4_500;

/** They subscribe at the same moment. */
function curls(cluster: VirtualCluster, count: number) {
  const subscribe = { framework_info: { user: '', name: 'look' } };
  return Array.from({ length: count }, () =>
    cluster.ask({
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

/** On its first offer; the others it gives back. Says the task's state a second later. */
function start(framework: Framework, id: string, cpus = 0.5, command = 'sleep 1000'): string {
  const [offer, ...others] = framework.offers.splice(0);
  const offer_ids = others.map((other) => other.id);
  framework.call('DECLINE', { offer_ids, filters: { refuse_seconds: 0 } });
  const what = { resources: scalars({ cpus, mem: 64 }), command: { value: command } };
  framework.accept([offer], launch(task(id, offer, what)));
  return framework.last(id).state;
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
  'a framework over %s behind %i silent ones and before %i waits once, under %s',
  (door, earlier, later, policy) => {
    const cluster = new VirtualCluster({ agents: 1, master: { policy } });
    curls(cluster, earlier);
    const live = new doors[door](cluster, 'live');
    curls(cluster, later);
    let waits = 0;
    // Long enough for their offers to lapse, and to be made again.
    for (let round = 0; round < 40; round++) {
      live.run(300);
      if (live.offers.length === 0) waits += 1;
      awaitOffer(live, SOON_MS);
      expect(start(live, `t${round}`, 0.5, 'true')).toBe('TASK_FINISHED');
    }
    expect(waits).toBe(1);
  },
);

describe.each([1, 5, 50])('beside %i silent ones', (count) => {
  test('a submitted task waits two seconds at the most', () => {
    const cluster = new VirtualCluster({ agents: 1 });
    curls(cluster, count);
    cluster.run(500);
    for (let round = 0; round < 10; round++) {
      const state = submit(cluster, 2, { command: 'true' });
      cluster.run(3_000);
      expect(state()).toBe('TASK_FINISHED');
      cluster.run(10_000);
    }
  });

  test('a framework that answers after 15 s runs all its tasks', () => {
    const cluster = new VirtualCluster({ agents: 1 });
    curls(cluster, count);
    const slow = new HttpFramework(cluster, 'slow');
    for (let round = 0; round < 6; round++) {
      awaitOffer(slow, SOON_MS);
      slow.run(15_000);
      expect(start(slow, `t${round}`, 0.25)).toBe('TASK_RUNNING');
    }
    expect(slow.heard('RESCIND')).toEqual([]);
  });
});

test('one silent one costs a newcomer no task, though a submitted one waits too', () => {
  const cluster = new VirtualCluster({ agents: 1 });
  curls(cluster, 1);
  const newcomer = new HttpFramework(cluster, 'newcomer');
  submit(cluster, 2);
  awaitOffer(newcomer, SOON_MS);
  expect(start(newcomer, 'first', 2)).toBe('TASK_RUNNING');
});

test('silent ones over NATS are passed as quickly', () => {
  const cluster = new VirtualCluster({ agents: 1 });
  for (let index = 0; index < 5; index++) new NatsFramework(cluster, `mute-${index}`);
  const live = new HttpFramework(cluster, 'live');
  awaitOffer(live, SOON_MS);
  expect(start(live, 'task')).toBe('TASK_RUNNING');
});

test('the offers of silent ones last, the later ones too', () => {
  const cluster = new VirtualCluster({ agents: 1 });
  const streams = curls(cluster, 3);
  const live = new HttpFramework(cluster, 'live');
  for (let second = 0; second < 120; second++) live.accept(live.offers);
  for (const { records } of streams) {
    const timesOf = (type: string) =>
      records.flatMap(({ event, afterMs }) => (event.type === type ? afterMs : []));
    const lastedMs = timesOf('RESCIND').map((ms, index) => ms - timesOf('OFFERS')[index]!);
    expect(lastedMs.length).toBeGreaterThan(1);
    expect(Math.min(...lastedMs)).toBeGreaterThan(30_000);
  }
});

describe('as in Mesos nobody else gets', () => {
  test('for some seconds what a framework sits on, however long it has', () => {
    const cluster = new VirtualCluster({ agents: 1 });
    new HttpFramework(cluster, 'first').run(20_000);
    const second = new HttpFramework(cluster, 'second');
    second.run(3_000);
    expect(second.offers).toEqual([]);
  });

  test('for 30 s what one has that has answered before', () => {
    const cluster = new VirtualCluster({ agents: 1 });
    const first = new HttpFramework(cluster, 'first');
    first.accept(first.offers);
    const second = new HttpFramework(cluster, 'second');
    second.run(30_000);
    expect(second.offers).toEqual([]);
  });

  test('what frameworks keep that have all got something', () => {
    const cluster = new VirtualCluster({ agents: 2, master: { policy: 'drf' } });
    const holder = new HttpFramework(cluster, 'holder');
    holder.call('SUPPRESS');
    const keepers = ['a', 'b'].map((name) => new HttpFramework(cluster, name));
    for (const offer of holder.offers) holder.accept([offer]);
    for (const keeper of keepers) keeper.run(15_000);
    expect(keepers.map(({ offers }) => offers.length)).toEqual([1, 1]);
    const { slaves } = cluster.ask({ path: '/slaves' }).json;
    expect(slaves).toMatchObject(Array(2).fill({ offered_resources: { cpus: 2 } }));
  });
});

describe('of two that were offered the same 2 cpus', () => {
  function shared() {
    const cluster = new VirtualCluster({ agents: 1 });
    const slow = new HttpFramework(cluster, 'slow');
    const other = new HttpFramework(cluster, 'other');
    awaitOffer(other, SOON_MS);
    // From now on its offers are firm.
    other.accept(other.offers);
    return { cluster, slow, other };
  }

  test('both run what fits, also after 30 s', () => {
    const { slow, other } = shared();
    slow.run(25_000);
    expect(start(slow, 'late', 1)).toBe('TASK_RUNNING');
    expect(start(other, 'later', 1)).toBe('TASK_RUNNING');
  });

  test('the one keeps what the other has left, whoever waits', () => {
    const { cluster, slow, other } = shared();
    expect(start(slow, 'late', 1)).toBe('TASK_RUNNING');
    submit(cluster, 1);
    other.run(20_000);
    expect(start(other, 'later', 1)).toBe('TASK_RUNNING');
  });

  test.each(['slow', 'other'] as const)('only the first has them: %s', (name) => {
    const both = shared();
    const second = both[name === 'slow' ? 'other' : 'slow'];
    expect(start(both[name], 'first', 1.5)).toBe('TASK_RUNNING');
    expect(start(second, 'second', 1.5)).toBe('TASK_LOST');
    expect(second.last('second').reason).toBe('REASON_INVALID_OFFERS');
  });
});

test('a slow framework loses one task where others fill the agent, and then has its turn', () => {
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
