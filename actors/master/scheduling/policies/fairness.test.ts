/**
 * The four properties of Dominant Resource Fairness (Ghodsi et al., NSDI 2011, section 3), on one
 * pool with users who always want one more task. The paper proves them for divisible tasks. Ours
 * are indivisible, so each property holds up to the size of one task, and the tests state the exact
 * bound.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { scaleRuns } from '#tests/long-form.ts';
import { createAgent, createRequest, SmallMaster } from '../allocator/testing/small-master.ts';

/** The cpus and memory of a task or of the pool. */
type Amounts = readonly [cpus: number, mem: number];

/** Returns how many tasks each user gets if none ever ends. */
function sharedOut(pool: Amounts, demands: readonly Amounts[]): readonly number[] {
  const master = new SmallMaster('drf');
  const [cpus, mem] = pool;
  master.addAgent(createAgent('pool', { cpus, mem }));
  for (const [user, demand] of demands.entries())
    for (let number = 0; number <= tasksIn(pool, demand); number++)
      master.enqueue(
        createRequest(
          `${user}-${number}`,
          { cpus: demand[0], mem: demand[1] },
          { role: `user${user}` },
        ),
      );
  const counts = demands.map(() => 0);
  for (const id of master.placed()) counts[Number.parseInt(id, 10)]! += 1;
  return counts;
}

/** Returns how many whole tasks fit in these amounts. */
function tasksIn(amounts: Amounts, demand: Amounts): number {
  return Math.floor(Math.min(amounts[0] / demand[0], amounts[1] / demand[1]) + EPSILON);
}

/** Returns the dominant share of the pool. */
function getShare(demand: Amounts, pool: Amounts, tasks = 1): number {
  return tasks * Math.max(demand[0] / pool[0], demand[1] / pool[1]);
}

function times(demand: Amounts, tasks: number): Amounts {
  return [demand[0] * tasks, demand[1] * tasks];
}

const EPSILON = 1e-9;

const demand = fc.tuple(fc.integer({ min: 1, max: 9 }), fc.integer({ min: 1, max: 9 }));
const cluster = fc.record({
  pool: fc.tuple(fc.integer({ min: 10, max: 60 }), fc.integer({ min: 10, max: 60 })),
  demands: fc.array(demand, { minLength: 2, maxLength: 5 }),
});
const RUNS = { numRuns: scaleRuns(300) };

describe('dominant resource fairness', () => {
  test('the example of the paper: three tasks for the one, two for the other, two thirds for both', () => {
    const pool: Amounts = [9, 18 * 1024];
    const demands: readonly Amounts[] = [
      [1, 4 * 1024],
      [3, 1024],
    ];
    const counts = sharedOut(pool, demands);
    expect(counts).toEqual([3, 2]);
    for (const [user, count] of counts.entries())
      expect(getShare(demands[user]!, pool, count)).toBeCloseTo(2 / 3);
  });

  /**
   * Sharing incentive: no user would prefer a private nth of the pool. Precisely: a user's dominant
   * share exceeds 1/n minus the mean dominant share of one task of each user.
   */
  test('every user gets as much as from a private nth of the pool', async () => {
    await fc.assert(
      fc.property(cluster, ({ pool, demands }) => {
        const counts = sharedOut(pool, demands);
        const mean = demands.reduce((sum, one) => sum + getShare(one, pool), 0) / demands.length;
        for (const [user, count] of counts.entries())
          expect(getShare(demands[user]!, pool, count)).toBeGreaterThan(
            1 / demands.length - mean - EPSILON,
          );
      }),
      RUNS,
    );
  });

  /**
   * Envy-freeness. Precisely: another user's allocation, less one of its tasks, would not fit one
   * more task of this user.
   */
  test("no user would prefer another's allocation", async () => {
    await fc.assert(
      fc.property(cluster, ({ pool, demands }) => {
        const counts = sharedOut(pool, demands);
        for (const [user, count] of counts.entries())
          for (const [other, ofOther] of counts.entries())
            expect(
              tasksIn(times(demands[other]!, Math.max(0, ofOther - 1)), demands[user]!),
            ).toBeLessThanOrEqual(count);
      }),
      RUNS,
    );
  });

  /**
   * Pareto efficiency: no user can get more without another getting less. Precisely: the remainder
   * does not fit a task of the user with the smallest share. It may fit others' tasks, but is under
   * that user's backfill reservation.
   */
  test('nothing is left that the next one could use', async () => {
    await fc.assert(
      fc.property(cluster, ({ pool, demands }) => {
        const counts = sharedOut(pool, demands);
        const left = counts.reduce<Amounts>(
          ([cpus, mem], count, user) => [
            cpus - count * demands[user]![0],
            mem - count * demands[user]![1],
          ],
          pool,
        );
        expect(Math.min(...left)).toBeGreaterThanOrEqual(0);
        const shares = counts.map((count, user) => getShare(demands[user]!, pool, count));
        const least = Math.min(...shares);
        const next = demands.filter((_, user) => shares[user]! <= least + EPSILON);
        // If several users have the smallest share, one of them is next and the others queue behind
        // it.
        expect(next.some((one) => tasksIn(left, one) === 0)).toBe(true);
      }),
      RUNS,
    );
  });

  /**
   * Strategy-proofness: no user gains by misreporting demands. Precisely: not counting the last
   * task requested, the gain in real tasks is less than the ratio of the largest task to the user's
   * own.
   */
  test('misreporting demands gains nothing', async () => {
    await fc.assert(
      fc.property(cluster, demand, ({ pool, demands }, lie) => {
        const [honest, ...others] = demands;
        const [count] = sharedOut(pool, demands);
        const [given] = sharedOut(pool, [lie, ...others]);
        const useful = tasksIn(times(lie, Math.max(0, given! - 1)), honest!);
        const largest = Math.max(...demands.map((one) => getShare(one, pool)));
        expect(useful - count!).toBeLessThan(largest / getShare(honest!, pool) + EPSILON);
      }),
      RUNS,
    );
  });
});
