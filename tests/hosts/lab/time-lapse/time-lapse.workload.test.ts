/** The full time-lapse drill. ../README.md describes its variables. */
import { randomInt } from 'node:crypto';
import { test } from 'vitest';
import { type DecayName, decays } from './decays.ts';
import { runTimeLapse, THREE_YEARS_DAYS } from './time-lapse.ts';

const { DRILL_SEED = randomInt(1e9), DRILL_RUNS = 1, DRILL_DAYS, DRILL_DECAYS } = process.env;
const seeds = Array.from({ length: Number(DRILL_RUNS) }, (_, run) => Number(DRILL_SEED) + run);
const days = Number(DRILL_DAYS ?? THREE_YEARS_DAYS);
const groups = (DRILL_DECAYS?.split(',') ?? Object.keys(decays)).map(
  (group) => group.split('+') as DecayName[],
);

test.each(seeds)('a cluster can be left alone, with seed %i', { timeout: 7_200_000 }, (seed) =>
  runTimeLapse(seed, { days, groups }),
);
