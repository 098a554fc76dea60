import { expect, test } from 'vitest';
import { createSemaphore } from './semaphore.ts';
import { ExclusionChecker, recipeWorld } from './testing/recipe-world.ts';

const atMost = (count: number) => new ExclusionChecker((_, inside) => inside.size < count);

test('a semaphore admits as many holders as it has leases, and the next in order when any leaves', () => {
  const { cluster, open, children } = recipeWorld();
  const checker = atMost(2);
  const contenders = ['a', 'b', 'c', 'd'].map((name) => {
    const place = checker.enter(open(name), name, createSemaphore('/pool', 2));
    cluster.run(150);
    return place;
  });
  expect(checker.log).toEqual(['a held', 'b held']);
  contenders[1]!.leave();
  cluster.run(150);
  expect(checker.log).toEqual(['a held', 'b held', 'c held']);
  contenders[0]!.leave();
  cluster.run(150);
  expect(checker.log.at(-1)).toBe('d held');
  contenders[2]!.leave();
  contenders[3]!.leave();
  cluster.run(150);
  expect(children('/pool/leases')).toEqual([]);
  expect(children('/pool/locks')).toEqual([]);
});

test('the lease of a dead process goes to the next contender, and a waiter can leave', () => {
  const { cluster, open } = recipeWorld();
  const checker = atMost(1);
  const a = open('a');
  checker.enter(a, 'a', createSemaphore('/pool', 1));
  cluster.run(150);
  const waiting = checker.enter(open('b'), 'b', createSemaphore('/pool', 1));
  cluster.run(150);
  checker.enter(open('c'), 'c', createSemaphore('/pool', 1));
  cluster.run(150);
  a.owner().process.crash('process');
  cluster.run(3_000);
  expect(checker.log).toEqual(['a held']);
  waiting.leave();
  a.process.crash('process');
  checker.holders.delete('a');
  cluster.until('c holds', () => checker.holders.has('c'), 15_000);
  expect(checker.log).toEqual(['a held', 'c held']);
});

test('a lease is lost with its session, and is not released twice', () => {
  const { cluster, open } = recipeWorld();
  const checker = atMost(1);
  const a = open('a');
  const place = checker.enter(a, 'a', createSemaphore('/pool', 1));
  cluster.run(150);
  a.client.close();
  cluster.until('it is lost', () => checker.log.length === 2);
  expect(checker.log).toEqual(['a held', 'a lost UNAVAILABLE']);
  expect(place.contender.isHolding).toBe(false);
});

test('a contender that leaves while it takes a lease is not told that it holds one', () => {
  const { cluster, open } = recipeWorld();
  const a = open('a');
  for (let afterMs = 0; afterMs < 30; afterMs += 0.5) {
    const checker = atMost(1);
    const place = checker.enter(a, 'a', createSemaphore('/pool', 1));
    cluster.run(afterMs);
    place.leave();
    cluster.run(50);
    expect([...checker.holders], `left after ${afterMs} ms`).toEqual([]);
  }
});
