/** The quick tier's short form of seeds.slow.test.ts: one seed of four profiles. */
import { expect, test } from 'vitest';
import { run } from './run.ts';

test.each(['quorum', 'cluster', 'frameworks', 'calls'] as const)(
  '%s: no invariant is violated',
  (profile) => {
    expect(run({ seed: 101, profile }).violations).toEqual([]);
  },
);
