import { describe, expect, test } from 'vitest';
import type { Result } from '../contract.ts';
import { Counter } from './counter.ts';
import { recipeWorld } from './testing/recipe-world.ts';

describe('a counter against three real coords', () => {
  test('counts each addition once under contention, while a coord is killed', () => {
    const { cluster, open, read } = recipeWorld();
    const values: number[] = [];
    const counters = ['a', 'b', 'c'].map((name) => new Counter(open(name), '/counters/hits'));
    const record = (result: Result<number>) => {
      if (!result.ok) throw result.error;
      values.push(result.value);
    };
    for (const counter of counters) for (let each = 0; each < 10; each++) counter.add(1, record);
    cluster.run(30);
    cluster.leader()!.process.crash('process');
    cluster.until('all have counted', () => values.length === 30);
    expect([...values].sort((x, y) => x - y)).toEqual(Array.from({ length: 30 }, (_, i) => i + 1));
    expect(read('/counters/hits').data).toBe('30');
  });

  test('is zero before it exists, and rejects data that is not an integer', () => {
    const { cluster, open, write } = recipeWorld();
    const program = open('a');
    const results: Result<number>[] = [];
    const record = (result: Result<number>) => results.push(result);
    new Counter(program, '/none').get(record);
    write('create', { path: '/text', data: 'many' });
    new Counter(program, '/text').add(1, record);
    write('create', { path: '/much', data: String(Number.MAX_SAFE_INTEGER) });
    new Counter(program, '/much').add(1, record);
    cluster.until('all is answered', () => results.length === 3);
    expect(results.map((each) => (each.ok ? each.value : each.error.code)).sort()).toEqual([
      0,
      'BAD_REQUEST',
      'BAD_REQUEST',
    ]);
  });
});
