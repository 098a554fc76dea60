/** Backfill by resources, time limits and predictions, on the allocator in virtual time. */
import { describe, expect, test } from 'vitest';
import type { AgentId, RequestId } from '#protocol/core/ids.ts';
import {
  createAgent,
  createRequest,
  getPlacedAgent,
  SmallMaster,
} from '../allocator/testing/small-master.ts';
import { StartForecast } from '../forecast/start-forecast.ts';
import { type PolicyName, policyNames } from '../policies/contract.ts';
import { DEFAULT_SETTINGS } from '../roles/role.ts';

const MINUTE_MS = 60_000;
const limit = (minutes: number) => ({ timeLimitMs: minutes * MINUTE_MS });

class Cluster extends SmallMaster {
  private readonly forecast = new StartForecast({
    allocator: this.allocator,
    ledger: this.ledger,
    clock: { wallMs: () => this.nowMs },
  });

  constructor(policy: PolicyName, ...agents: Parameters<typeof createAgent>[1][]) {
    super(policy);
    for (const [index, total] of agents.entries())
      this.ledger.open(createAgent(`a${index}`, total));
  }

  /** Returns whether the request has started. */
  submit(...request: Parameters<typeof createRequest>): boolean {
    this.enqueue(createRequest(...request));
    return this.placed().includes(request[0]);
  }

  /** Submits a request that the policy `lrf` too serves first, since it has waited for long. */
  submitFirst(...request: Parameters<typeof createRequest>): void {
    expect(this.submit(...request)).toBe(false);
    for (let count = 0; count < 100; count++) {
      this.submit('empty', { cpus: 0, mem: 0 });
      this.end('empty');
    }
  }

  learn(kind: string, minutes: number, timeLimitMs?: number): void {
    for (const _ of [1, 2])
      this.allocator.runTimes.record(
        { user: 'local', kind, timeLimitMs },
        minutes * MINUTE_MS,
        true,
      );
  }

  getStartMinute(id: string): number | undefined {
    const startMs = this.forecast.getExpectedStartMs(id as RequestId);
    return startMs === undefined ? undefined : startMs / MINUTE_MS;
  }
}

describe.each(policyNames)('%s', (policy) => {
  test('a task that waits for a GPU withholds only what it needs', () => {
    const cluster = new Cluster(policy, { cpus: 4, gpus: 2 });
    cluster.submit('running', { cpus: 1, gpus: 2 });
    cluster.submitFirst('waiting', { cpus: 2, gpus: 1 });
    // The running task returns one cpu with the GPUs, so one more is withheld.
    expect(['x', 'y', 'z'].map((id) => cluster.submit(id))).toEqual([true, true, false]);
    cluster.end('running');
    expect(cluster.placed()).toEqual(['waiting']);
  });

  test('only a task whose time limit ends before the reservation fills the gap', () => {
    const cluster = new Cluster(policy, { cpus: 2 });
    cluster.submit('running', {}, limit(10));
    cluster.submitFirst('large', { cpus: 2 }, limit(5));
    expect(cluster.submit('endless')).toBe(false);
    expect(cluster.submit('long', {}, limit(11))).toBe(false);
    expect(cluster.submit('short', {}, limit(1))).toBe(true);
    cluster.nowMs = 9.5 * MINUTE_MS;
    cluster.end('short');
    expect(cluster.submit('late', {}, limit(1))).toBe(false);
    cluster.end('running');
    expect(cluster.placed()).toEqual(['large']);
  });

  test('a gang reserves the agents that become free last, and short gangs run before it', () => {
    const cluster = new Cluster(policy, {}, {}, {});
    const gang = (ranks: number) => ({ gang: { ranks, perAgent: 1 } });
    for (const id of ['one', 'two']) cluster.submit(id, { cpus: 4 }, limit(10));
    cluster.submitFirst('gang', { cpus: 4 }, gang(2));
    expect(cluster.submit('endless', { cpus: 2 })).toBe(true);
    cluster.end('one', 'two');
    expect(cluster.placed()).toEqual(['gang', 'gang']);

    const other = new Cluster(policy, {}, {}, {});
    other.submit('running', { cpus: 4 }, limit(10));
    other.submitFirst('gang', { cpus: 4 }, gang(3));
    expect(other.submit('long', {}, { ...gang(2), ...limit(11) })).toBe(false);
    expect(other.submit('short', {}, { ...gang(2), ...limit(9) })).toBe(true);
  });
});

test('tasks without limits cannot take turns on the cpus that a large task waits for', () => {
  const cluster = new Cluster('fcfs', {});
  for (const id of ['a', 'b', 'c', 'd']) cluster.submit(id);
  cluster.submit('large', { cpus: 2 });
  cluster.submit('small');
  cluster.end('a');
  expect(cluster.placed()).toEqual([]);
  cluster.end('b');
  expect(cluster.placed()).toEqual(['large']);
});

test('a task that waits for cpus gets a reservation beside one that waits for a GPU', () => {
  const cluster = new Cluster('fcfs', { cpus: 4, gpus: 1 });
  cluster.submit('training', { cpus: 1, gpus: 1 });
  cluster.submit('next training', { cpus: 1, gpus: 1 });
  cluster.submit('a');
  cluster.submit('large', { cpus: 3 });
  expect(cluster.submit('b')).toBe(false);
  cluster.end('a');
  expect(cluster.placed()).toEqual(['large']);
});

test('a reservation is made on the agent that becomes free first, not on the emptiest', () => {
  const cluster = new Cluster('fcfs', {}, {});
  cluster.submit('long', { cpus: 2 }, limit(60));
  cluster.submit('short', { cpus: 3 }, limit(5));
  cluster.submit('large', { cpus: 4 });
  cluster.enqueue(createRequest('endless'));
  expect(cluster.allocate().map(getPlacedAgent)).toEqual(['a0']);
});

test('the shortest of the tasks that fit in a gap goes first', () => {
  const cluster = new Cluster('fcfs', { cpus: 2 });
  cluster.submit('running', {}, limit(10));
  cluster.submit('large', { cpus: 2 });
  cluster.enqueue(createRequest('five', {}, limit(5)), createRequest('two', {}, limit(2)));
  expect(cluster.placed()).toEqual(['two']);
});

test('a higher priority overrides a reservation', () => {
  const cluster = new Cluster('fcfs', { cpus: 2 });
  cluster.submit('running');
  cluster.submit('large', { cpus: 2 });
  expect(cluster.submit('small')).toBe(false);
  expect(cluster.submit('urgent', {}, { priority: 1 })).toBe(true);
});

test('a reservation of a role that has its guarantee yields to a role that has not', () => {
  const cluster = new Cluster('capacity', {});
  for (const role of ['a', 'b'])
    cluster.roles.set(role, { ...DEFAULT_SETTINGS, guarantee: { fraction: 0.5 } });
  cluster.submit('running', { cpus: 2 }, { role: 'a' });
  cluster.submit('large', { cpus: 4 }, { role: 'a' });
  expect(cluster.submit('small', {}, { role: 'a' })).toBe(false);
  expect(cluster.submit('guaranteed', {}, { role: 'b' })).toBe(true);
});

test('a dry run with a higher priority is not held by a reservation', () => {
  const cluster = new Cluster('fcfs', { cpus: 2 });
  cluster.submit('running');
  cluster.submit('large', { cpus: 2 });
  cluster.submit('small');
  cluster.enqueue(createRequest('urgent', {}, { priority: 1 }));
  expect(cluster.allocator.queries.findPlacement('urgent' as RequestId)).toHaveLength(1);
});

test('a reservation withholds whole GPUs and ports', () => {
  const cluster = new Cluster('fcfs', { cpus: 5, gpus: 4 });
  for (const id of ['a', 'b']) cluster.submit(id, { cpus: 2, gpus: 1, ports: 1 });
  // Three more cpus return with at least one and a half GPUs and ports, which means two.
  cluster.submit('large', { cpus: 4, gpus: 3, ports: 3 });
  cluster.submit('small');
  const pool = cluster.ledger.get('a0' as AgentId)!;
  const { gpus, ports } = cluster.allocator.reservations.getAvailable(pool);
  expect({ gpus, ports }).toEqual({ gpus: 1, ports: [[31003, 31009]] });
});

test('a large task does not starve on many agents whose tasks have no limits', () => {
  const cluster = new Cluster('fcfs', ...Array.from({ length: 150 }, () => ({})));
  for (let count = 0; count < 600; count++) cluster.submit(`small ${count}`);
  cluster.submit('large', { cpus: 4 });
  // The tasks end in the order of their starts, and each is followed by another.
  for (let count = 0; count < 1200 && !cluster.allocated.has('large'); count++) {
    cluster.end(`small ${count}`);
    cluster.submit(`small ${600 + count}`);
  }
  expect(cluster.allocated.has('large')).toBe(true);
});

test('a gang with a spread constraint reserves agents beyond the first few hundred', () => {
  const cluster = new Cluster('fcfs');
  for (let index = 0; index < 300; index++)
    cluster.addAgent(createAgent(`a${index}`, {}, { rack: index < 299 ? 'r1' : 'r2' }), {
      cpus: 1,
    });
  const constraints = [{ attribute: 'rack', unique: true as const }];
  cluster.submit('gang', { cpus: 4 }, { gang: { ranks: 2, perAgent: 1 }, constraints, kind: 'g' });
  cluster.submit('small');
  expect(cluster.allocator.backfiller.listHolders()).toEqual([['gang', ['a0', 'a299']]]);
});

describe('predictions', () => {
  const withGap = () => {
    const cluster = new Cluster('fcfs', {});
    cluster.submit('running', {}, limit(10));
    cluster.submit('large', { cpus: 4 }, { kind: 'large' });
    return cluster;
  };

  test('replace a missing or far too generous limit, for the same owner and name only', () => {
    const cluster = new Cluster('fcfs');
    cluster.learn('report', 1);
    cluster.learn('report', 1, 600 * MINUTE_MS);
    cluster.learn('tight', 9, 11 * MINUTE_MS);
    const minutes = [
      { kind: 'other' },
      { kind: 'report', user: 'bob' },
      { kind: 'tight', ...limit(11) },
      { kind: 'report' },
      { kind: 'report', ...limit(600) },
    ].map((task) => cluster.allocator.runTimes.estimateMs({ user: 'local', ...task }) / MINUTE_MS);
    expect(minutes).toEqual([Infinity, Infinity, 11, 1, 1]);
  });

  test.each([600 * MINUTE_MS, undefined])(
    'admit no task with the limit %s to reserved resources',
    (timeLimitMs) => {
      const cluster = withGap();
      cluster.learn('train', 1, timeLimitMs);
      cluster.learn('large', 5);
      expect(cluster.submit('train', {}, { kind: 'train', timeLimitMs })).toBe(false);
      expect(['large', 'train'].map((id) => cluster.getStartMinute(id))).toEqual([10, 15]);
      cluster.end('running');
      expect(cluster.placed()).toEqual(['large']);
    },
  );

  test('do not draw a reservation to an agent whose task may run for longer', () => {
    const cluster = new Cluster('fcfs', { cpus: 2 }, { cpus: 2 });
    cluster.learn('train', 1, 600 * MINUTE_MS);
    cluster.submit('train', { cpus: 2 }, { kind: 'train', ...limit(600) });
    cluster.submit('running', {}, limit(10));
    cluster.submit('large', { cpus: 2 });
    expect(cluster.submit('long', {}, limit(600))).toBe(false);
    cluster.end('running');
    expect(cluster.placed()).toEqual(['large']);
  });

  test('order the tasks whose limits fit the gap', () => {
    const cluster = withGap();
    cluster.learn('quick', 1, 9 * MINUTE_MS);
    cluster.enqueue(createRequest('slow', { cpus: 3 }, limit(5)));
    cluster.enqueue(createRequest('quick', { cpus: 3 }, { kind: 'quick', ...limit(9) }));
    expect(cluster.placed()).toEqual(['quick']);
  });

  test('that a task without a limit has outlived are doubled, but not for ever', () => {
    const cluster = new Cluster('fcfs', {});
    cluster.learn('report', 10);
    cluster.submit('running', {}, { kind: 'report' });
    cluster.submit('large', { cpus: 4 });
    const starts = [5, 11, 79, 81].map((minute) => {
      cluster.nowMs = minute * MINUTE_MS;
      return cluster.getStartMinute('large');
    });
    expect(starts).toEqual([10, 20, 80, undefined]);
  });

  test('rise, but do not fall, with a task that was cut short', () => {
    const { runTimes } = new Cluster('fcfs').allocator;
    const task = { user: 'ada', kind: 'x' };
    for (const runMs of [4_000, 6_000]) runTimes.record(task, runMs, true);
    runTimes.record(task, 1_000, false);
    expect(runTimes.estimateMs(task)).toBe(5_000);
    runTimes.record(task, 10_000, false);
    expect(runTimes.estimateMs(task)).toBe(8_000);
  });
});

describe('expected starts', () => {
  test('follow from the limits and predictions of the tasks before', () => {
    const cluster = new Cluster('fcfs', { cpus: 2 }, { cpus: 2 });
    cluster.learn('known', 3);
    cluster.submit('a', { cpus: 2 }, limit(10));
    cluster.submit('b', { cpus: 2 }, limit(20));
    cluster.submit('c', { cpus: 2 }, { kind: 'known' });
    cluster.submit('gang', { cpus: 2 }, { gang: { ranks: 2, perAgent: 1 }, ...limit(5) });
    cluster.submit('fills the gap', {}, limit(7));
    cluster.submit('too long for it', { cpus: 2 }, limit(8));
    const ids = ['c', 'gang', 'fills the gap', 'too long for it'];
    expect(ids.map((id) => cluster.getStartMinute(id))).toEqual([10, 20, 13, 25]);
  });

  test('are unknown for a task that a reservation with an unknown start holds back', () => {
    const cluster = new Cluster('fcfs', { cpus: 2 });
    cluster.submit('endless');
    cluster.submit('limited', {}, limit(10));
    cluster.submit('large', { cpus: 2 });
    cluster.submit('small');
    cluster.submit('short', {}, limit(1));
    expect(['small', 'short'].map((id) => cluster.getStartMinute(id))).toEqual([undefined, 10]);
    cluster.end('limited');
    expect(cluster.placed()).toEqual(['short']);
    cluster.end('short');
    expect(cluster.placed()).toEqual([]);
    expect(cluster.getStartMinute('small')).toBeUndefined();
  });

  test('put a short task into a gap that was too short for an earlier one of its size', () => {
    const cluster = new Cluster('fcfs', { cpus: 2 });
    cluster.submit('a', {}, limit(5));
    cluster.submit('b', {}, limit(10));
    cluster.submit('large', { cpus: 2 }, limit(10));
    cluster.submit('long', {}, limit(60));
    cluster.submit('short', {}, limit(1));
    expect(['long', 'short'].map((id) => cluster.getStartMinute(id))).toEqual([20, 5]);
  });

  test('are unknown behind a task without a limit, and for one that fits nowhere', () => {
    const cluster = new Cluster('fcfs', { cpus: 2, gpus: 1 });
    cluster.submit('endless', { gpus: 1 });
    cluster.submit('limited', {}, limit(10));
    cluster.submit('gpu', { gpus: 1 });
    cluster.submit('huge', { cpus: 100 });
    cluster.submit('plain');
    const starts = ['gpu', 'huge', 'plain'].map((id) => cluster.getStartMinute(id));
    expect(starts).toEqual([undefined, undefined, 10]);
  });
});
