/** Searches for a seed that fails with a mutant and passes without it. */
import { SeededRandom } from '../core/random.ts';
import type { Mutant } from './core/mutant.ts';
import { weighProfiles } from './profile-mix.ts';
import { ENDLESS_LOOP, type Failure, type SeedRunner, type Trial } from './seed-runner.ts';

export interface SearchOptions {
  /** Determines the sequence of seeds of each profile. */
  readonly from: number;
  readonly budgetCpuSeconds: number;
  readonly seedsMax?: number;
}

export type FailedTrial = Trial & Failure;

export interface SearchResult {
  readonly found: FailedTrial | undefined;
  /** Of the processes with the mutant, including their start. */
  readonly cpuSeconds: number;
  readonly seeds: number;
  /** Seeds that also fail without the mutant: bugs of the product or of the simulator. */
  readonly unrelated: readonly FailedTrial[];
}

const TYPICAL_SEED_CPU_SECONDS = 2;
const SEED_CPU_SECONDS_MAX = 30;
/** An aborted seed is a find only if it took this many times as long as without the mutant. */
const ENDLESS_FACTOR = 4;

type Runner = Pick<SeedRunner, 'run'>;

/** Throws MutantError if the mutant does not apply or load. */
export async function search(
  mutant: Mutant,
  { from, budgetCpuSeconds, seedsMax = Infinity }: SearchOptions,
  mutated: Runner,
  original: Runner,
): Promise<SearchResult> {
  const random = new SeededRandom(from);
  const shares = [...weighProfiles(mutant)].map(([profile, weight], index) => ({
    profile,
    weight,
    // No two profiles get the same seed, from which they would draw the same timings and limits.
    seed: from + index,
    // The budget may not reach every profile, and a fixed order would always omit the same ones.
    cpuSeconds: random.between(0, TYPICAL_SEED_CPU_SECONDS),
  }));
  const unrelated: FailedTrial[] = [];
  let cpuSeconds = 0;
  let seeds = 0;
  while (cpuSeconds < budgetCpuSeconds && seeds < seedsMax) {
    const share = shares.reduce((a, b) =>
      b.cpuSeconds / b.weight < a.cpuSeconds / a.weight ? b : a,
    );
    const trial = { profile: share.profile, seed: share.seed };
    const limitSeconds = Math.min(SEED_CPU_SECONDS_MAX, budgetCpuSeconds - cpuSeconds);
    const outcome = await mutated.run(trial, limitSeconds);
    share.seed += shares.length;
    // The first seed mostly measures the start of the process, which is no cost of its profile.
    if (seeds > 0) share.cpuSeconds += outcome.cpuSeconds;
    cpuSeconds += outcome.cpuSeconds;
    seeds += 1;
    const { failure } = outcome;
    if (failure === undefined || cpuSeconds > budgetCpuSeconds) continue;

    const control = await original.run(trial, SEED_CPU_SECONDS_MAX);
    const isMerelyLong =
      failure.checker === ENDLESS_LOOP && outcome.cpuSeconds < ENDLESS_FACTOR * control.cpuSeconds;
    if (control.failure !== undefined) unrelated.push({ ...trial, ...control.failure });
    else if (!isMerelyLong)
      return { found: { ...trial, ...failure }, cpuSeconds, seeds, unrelated };
  }
  return { found: undefined, cpuSeconds, seeds, unrelated };
}
