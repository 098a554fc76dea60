/** Fair share between the users of a role, through the allocator in virtual time. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { FrameworkId, RequestId } from '#protocol/core/ids.ts';
import { toQuantities } from '#protocol/resources/quantities.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { createAgent, createRequest, SmallMaster } from '../allocator/testing/small-master.ts';
import type { PendingRequest } from '../placement/request.ts';
import { type PolicyName, policyNames } from '../policies/contract.ts';
import { IDLE_USERS_MAX } from './fair-share.ts';

const HOUR_MS = 3_600_000;

class World extends SmallMaster {
  private readonly counts = new Map<string, number>();

  constructor(policy: PolicyName, cpus: number, isStrict = false) {
    super(policy, isStrict);
    this.ledger.open(createAgent('n', { cpus }));
  }

  /** The requests are named `ada1`, `ada2` and so on. */
  submit(user: string, count: number, more: Partial<PendingRequest> = {}, cpus = 1): void {
    for (let index = 0; index < count; index++) {
      this.counts.set(user, (this.counts.get(user) ?? 0) + 1);
      const id = `${user}${this.counts.get(user)}`;
      this.enqueue(createRequest(id, { cpus, mem: 1 }, { user, ...more }));
    }
  }

  /** Runs whatever fits for this long, several times, and returns the ids in their order. */
  run(forMs: number, rounds = 1): readonly string[] {
    return Array.from({ length: rounds }, () => {
      const placed = this.placed();
      this.nowMs += forMs;
      this.end(...placed);
      return placed;
    }).flat();
  }

  getShare(user: string) {
    return this.ledger.fairShare.listShares('default').find((share) => share.user === user)!;
  }
}

describe.each(policyNames)('%s', (policy) => {
  test("a single task does not wait behind another user's 10,000", () => {
    const world = new World(policy, 2);
    world.submit('ada', 10_000);
    expect(world.placed()).toEqual(['ada1', 'ada2']);
    world.submit('bob', 1);
    expect(world.allocator.queries.getQueuePosition('bob1' as RequestId).count).toBe(0);
    world.end('ada1');
    expect(world.placed()).toEqual(['bob1']);
  });

  test('users take turns, also with tasks of a millisecond on one cpu', () => {
    const world = new World(policy, 1);
    for (const user of ['ada', 'bob']) world.submit(user, 100);
    const users = world.run(1, 20).map((id) => id.slice(0, 3));
    for (let at = 0; at < 20; at += 2)
      expect(users.slice(at, at + 2).sort()).toEqual(['ada', 'bob']);
  });

  test('users get equal time, whatever the length of their tasks', () => {
    const world = new World(policy, 1);
    for (const user of ['ada', 'bob']) world.submit(user, 100);
    let long = 0;
    for (let round = 0; round < 50; round++) {
      const [id] = world.placed();
      if (id!.startsWith('ada')) long += 1;
      world.nowMs += id!.startsWith('ada') ? 9_000 : 1_000;
      world.end(id!);
    }
    expect(long).toBe(5);
  });

  test('a higher priority goes before fair share', () => {
    const world = new World(policy, 3);
    world.submit('bob', 1);
    world.submit('ada', 2, { priority: 1 });
    expect(world.placed()).toEqual(['ada1', 'ada2', 'bob1']);
  });

  test("a user's own framework takes turns with the tasks of others", () => {
    const world = new World(policy, 4);
    const frameworkId = 'own' as FrameworkId;
    world.allocator.activateFramework(frameworkId);
    world.submit('ada', 10, { frameworkId });
    world.submit('bob', 10);
    expect(world.placed().toSorted()).toEqual(['ada1', 'ada2', 'bob1', 'bob2']);
  });

  test('queue positions and the forecast give the order in which the requests start', async () => {
    const request = fc.record({
      user: fc.constantFrom('ada', 'bob', 'eve'),
      priority: fc.constantFrom(0, 0, 0, 1, -1),
      cpus: fc.constantFrom(1, 2, 4),
    });
    await fc.assert(
      fc.property(fc.array(request, { maxLength: 20, size: 'max' }), (requests) => {
        const world = new World(policy, 128);
        world.submit('ada', 3);
        world.run(HOUR_MS);
        for (const { user, priority, cpus } of requests) world.submit(user, 1, { priority }, cpus);
        const forecast = [...world.allocator.queries.listInServiceOrder()].map(
          ({ request }) => request.requestId,
        );
        const positions = forecast.map((id) => world.allocator.queries.getQueuePosition(id).count);
        expect(positions).toEqual([...requests.keys()]);
        expect(forecast.filter((id) => world.allocator.queries.hasRequestsAhead(id))).toEqual(
          forecast.slice(1),
        );
        expect(world.placed()).toEqual(forecast);
      }),
    );
  });
});

test('strict fcfs ignores usage, until the policy changes', () => {
  const world = new World('fcfs', 1, true);
  world.submit('ada', 4);
  world.submit('bob', 1);
  expect(world.run(1_000, 3)).toEqual(['ada1', 'ada2', 'ada3']);
  world.allocator.usePolicy(world.policy('fcfs'));
  expect(world.run(1_000, 2)).toEqual(['bob1', 'ada4']);
});

test('under fcfs, a role keeps its place towards other roles when a late request goes first in it', () => {
  const world = new World('fcfs', 1);
  world.submit('ada', 2);
  world.submit('eve', 2, { role: 'other' });
  world.submit('bob', 2);
  expect(world.run(1_000)).toEqual(['ada1']);
  expect(world.allocator.queries.getQueuePosition('bob1' as RequestId).count).toBe(0);
  expect(world.run(2_000, 5)).toEqual(['bob1', 'ada2', 'eve1', 'eve2', 'bob2']);
});

test('usage halves with each half-life, so that recent usage outweighs more of long ago', () => {
  const world = new World('fcfs', 1);
  world.ledger.fairShare.setHalfLife(HOUR_MS);
  world.submit('ada', 1);
  world.run(4_000);
  const { usageCpuSeconds } = world.getShare('ada');
  expect(usageCpuSeconds).toBeCloseTo(4, 2);
  world.nowMs += 3 * HOUR_MS;
  expect(world.getShare('ada').usageCpuSeconds).toBeCloseTo(usageCpuSeconds / 8, 9);
  world.submit('bob', 2);
  world.run(1_000);
  world.submit('ada', 1);
  expect(world.placed()).toEqual(['ada2']);
});

test("age lets a user who holds much start a task, despite another's endless queue", () => {
  const world = new World('fcfs', 9);
  world.submit('ada', 1, {}, 8);
  world.placed();
  world.submit('ada', 1);
  world.submit('bob', 100);
  expect(world.run(HOUR_MS, 12)).not.toContain('ada2');
  expect(world.getShare('ada').age).toBeGreaterThan(0.1);
  expect(world.run(HOUR_MS, 24)).toContain('ada2');
});

test('only the heaviest of many idle users are remembered', () => {
  const world = new World('fcfs', 1);
  const { fairShare } = world.ledger;
  const cpu = toQuantities({ ...NOTHING, cpus: 1 });
  for (let index = 0; index < 3 * IDLE_USERS_MAX; index++) {
    fairShare.count('default', `u${index}`, cpu, 1);
    world.nowMs += index === 0 ? 1_000 : 1;
    fairShare.count('default', `u${index}`, cpu, -1);
  }
  expect(fairShare.listShares('default').length).toBeLessThanOrEqual(2 * IDLE_USERS_MAX + 1);
  expect(fairShare.listRecords()[0]![1]).toBe('u0');
  world.nowMs += 1_000 * HOUR_MS;
  expect(fairShare.listRecords()).toEqual([]);
});
