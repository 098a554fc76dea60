/** The full drill. ../README.md describes its variables. */
import { randomInt } from 'node:crypto';
import { test } from 'vitest';
import { runDrill } from './drill.ts';
import { ALL_FAULTS } from './plan.ts';

const { DRILL_SEED = randomInt(1e9), DRILL_RUNS = 1, DRILL_FAULTS } = process.env;
const seeds = Array.from({ length: Number(DRILL_RUNS) }, (_, run) => Number(DRILL_SEED) + run);

test.each(seeds)(
  "every job completes despite the hosts' faults, with seed %i",
  { timeout: 1_800_000 },
  (seed) => runDrill(seed, DRILL_FAULTS?.split(',') ?? ALL_FAULTS),
);
