/**
 * A seeded workload for 128 cpus. Sizes, run times and arrivals follow Lublin and Feitelson, "The
 * workload on parallel supercomputers" (JPDC 63(11), 2003), without job types. Time limits follow
 * Mu'alem and Feitelson (IEEE TPDS 12(6), 2001), rounded up to the values that people type.
 *
 * The model has no users, so they are drawn independently of everything else, and a job's name is
 * its size. Real users repeat their jobs, so predictions are worse here than on a real trace.
 */
import { SeededRandom } from '#simulation/core/random.ts';
import type { Job, Trace } from './trace.ts';

const CPUS = 128;
const GPUS = 32;
const USERS = 30;
const GROUPS = 4;
/** In the variant with GPUs, this fraction of the jobs of up to 16 ranks needs one for each rank. */
const GPU_JOB_FRACTION = 0.5;
const GPU_RANKS_MAX = 16;
const ROUND_LIMITS_MINUTES = [
  5, 10, 15, 20, 30, 60, 120, 180, 240, 360, 480, 720, 1080, 1440, 2880,
];
const BUCKETS_PER_DAY = 48;
const BUCKET_SECONDS = 86_400 / BUCKETS_PER_DAY;

export function generateTrace(seed: number, count: number, hasGpus: boolean): Trace {
  const random = new SeededRandom(`lublin/${seed}`);
  const arrivals = generateArrivals(random.fork('arrivals'));
  const jobs = Array.from({ length: count }, (): Job => {
    const ranks = drawSize(random);
    const runSeconds = drawRunSeconds(random, ranks);
    // Log-uniform: a few users submit most jobs.
    const user = Math.floor((USERS + 1) ** random.next());
    const wantsGpus = random.chance(GPU_JOB_FRACTION) && ranks <= GPU_RANKS_MAX;
    return {
      submitSeconds: arrivals.next().value,
      runSeconds,
      limitSeconds: drawLimitSeconds(random, runSeconds),
      ranks,
      gpusPerRank: hasGpus && wantsGpus ? 1 : 0,
      efficiency: random.between(0.5, 1),
      succeeds: true,
      user: `user-${user}`,
      group: `group-${user % GROUPS}`,
      name: `size-${ranks}`,
    };
  });
  return { jobs, cpus: CPUS, gpus: hasGpus ? GPUS : 0 };
}

/** Serial, or else log-uniform in two stages, and mostly a power of two. */
function drawSize(random: SeededRandom): number {
  const kind = random.next();
  if (kind <= 0.244) return 1;
  const exponent = random.chance(0.86) ? random.between(0.8, 4.5) : random.between(4.5, 7);
  return Math.round(2 ** (kind <= 0.244 + 0.576 ? Math.round(exponent) : exponent));
}

/** The logarithm is hyper-gamma, and larger jobs tend to run longer. */
function drawRunSeconds(random: SeededRandom, ranks: number): number {
  for (;;) {
    const isShort = random.chance(0.78 - 0.0054 * ranks);
    const logarithm = isShort ? drawGamma(random, 4.2, 0.94) : drawGamma(random, 312, 0.03);
    if (logarithm <= 12) return Math.round(Math.exp(logarithm));
  }
}

/** A tenth of the jobs reach their limit. The others use a uniformly distributed part of theirs. */
function drawLimitSeconds(random: SeededRandom, runSeconds: number): number {
  if (random.chance(0.1)) return Math.ceil(0.99 * runSeconds);
  const minutes = ((runSeconds < 90 ? 10 : 1) * runSeconds) / (1 - random.next()) / 60;
  return (
    60 * (ROUND_LIMITS_MINUTES.find((limit) => limit >= minutes) ?? ROUND_LIMITS_MINUTES.at(-1)!)
  );
}

/** Log-gamma gaps in a time that runs faster during the day than at night. */
function* generateArrivals(random: SeededRandom): Generator<number, never> {
  // The daily cycle is a gamma density over the half hours from 5:00 to 5:00.
  const densities = Array.from({ length: BUCKETS_PER_DAY }, (_, bucket) => {
    const x = bucket < 10 ? bucket + 1 + BUCKETS_PER_DAY : bucket + 1;
    return x ** (8.1737 - 1) * Math.exp(-x / 3.9631);
  });
  const mean = densities.reduce((sum, density) => sum + density) / BUCKETS_PER_DAY;
  const getWeight = (bucket: number) => densities[bucket % BUCKETS_PER_DAY]! / mean;
  for (let bucket = 0, points = 0; ;) {
    const logarithm = drawGamma(random, 10.2303 * 1.0225, 0.4871);
    if (logarithm > 13) continue;
    points += Math.exp(logarithm) / BUCKET_SECONDS;
    while (points > getWeight(bucket)) points -= getWeight(bucket++);
    yield (bucket + points / getWeight(bucket)) * BUCKET_SECONDS;
  }
}

/** Marsaglia and Tsang's method, for a shape of at least 1. */
function drawGamma(random: SeededRandom, shape: number, scale: number): number {
  const d = shape - 1 / 3;
  for (;;) {
    const normal =
      Math.sqrt(-2 * Math.log(1 - random.next())) * Math.cos(2 * Math.PI * random.next());
    const v = (1 + normal / Math.sqrt(9 * d)) ** 3;
    if (v > 0 && Math.log(random.next()) < normal ** 2 / 2 + d - d * v + d * Math.log(v))
      return d * v * scale;
  }
}
