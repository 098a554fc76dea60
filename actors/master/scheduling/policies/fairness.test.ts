/**
 * The four properties of dominant resource fairness (Ghodsi et al., NSDI 2011, section 3), on one pool of resources with
 * users who always want one task more. The paper proves them for tasks that can be divided. Ours cannot: each property
 * holds up to what one task more or less makes, and the tests say how much that is. The smaller tasks are beside the
 * cluster, the nearer it comes to the paper.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { createAgent, createRequest, SmallMaster } from '../allocator/testing/small-master.ts';

/** Of a task, or of the pool: processors and memory. */
type Amounts = readonly [cpus: number, mem: number];

/** How many tasks each user gets, if nobody's end. */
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

/** How many whole tasks so much is enough for. */
function tasksIn(amounts: Amounts, demand: Amounts): number {
  return Math.floor(Math.min(amounts[0] / demand[0], amounts[1] / demand[1]) + EPSILON);
}

/** Of the pool, by the resource of which it takes most. */
function shareOf(demand: Amounts, pool: Amounts, tasks = 1): number {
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
const RUNS = { numRuns: 300 };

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
      expect(shareOf(demands[user]!, pool, count)).toBeCloseTo(2 / 3);
  });

  /**
   * Sharing incentive: nobody would rather have an nth of the pool for himself. Exactly: of his dominant resource he gets
   * more than an nth, less the mean of what one task of each user takes of theirs.
   */
  test('everybody gets as much as in a pool of his own that is an nth of it', () => {
    fc.assert(
      fc.property(cluster, ({ pool, demands }) => {
        const counts = sharedOut(pool, demands);
        const mean = demands.reduce((sum, one) => sum + shareOf(one, pool), 0) / demands.length;
        for (const [user, count] of counts.entries())
          expect(shareOf(demands[user]!, pool, count)).toBeGreaterThan(
            1 / demands.length - mean - EPSILON,
          );
      }),
      RUNS,
    );
  });

  /** Envy-freeness. Exactly: without one of the tasks of another one, all that he has is not enough for one task more. */
  test('nobody would rather have what another one has', () => {
    fc.assert(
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
   * Pareto efficiency: nobody can have more without another one having less. Exactly: what is left is not enough for a
   * task of whoever has the smallest part. It may be enough for others: that is kept for him until it is.
   */
  test('nothing is left that the next one could use', () => {
    fc.assert(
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
        const shares = counts.map((count, user) => shareOf(demands[user]!, pool, count));
        const least = Math.min(...shares);
        const next = demands.filter((_, user) => shares[user]! <= least + EPSILON);
        // Where several have the smallest part one of them is next, and the others are behind him.
        expect(next.some((one) => tasksIn(left, one) === 0)).toBe(true);
      }),
      RUNS,
    );
  });

  /**
   * Strategy-proofness: nobody gets more done by asking for something else than he needs. Exactly: in what he gets, but for
   * the last task that he asked for, he can run fewer tasks more than the largest task of all is greater than his own.
   */
  test('whoever asks for something else than he needs gains nothing', () => {
    fc.assert(
      fc.property(cluster, demand, ({ pool, demands }, lie) => {
        const [honest, ...others] = demands;
        const [count] = sharedOut(pool, demands);
        const [given] = sharedOut(pool, [lie, ...others]);
        const useful = tasksIn(times(lie, Math.max(0, given! - 1)), honest!);
        const largest = Math.max(...demands.map((one) => shareOf(one, pool)));
        expect(useful - count!).toBeLessThan(largest / shareOf(honest!, pool) + EPSILON);
      }),
      RUNS,
    );
  });
});
