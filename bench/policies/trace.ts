/**
 * Jobs in the Standard Workload Format, version 2.2 (Chapin et al. 1999, and the Parallel Workloads
 * Archive): one job per line with 18 numbers, -1 for "unknown", and comments that begin with ";".
 */

export interface Job {
  readonly submitSeconds: number;
  /** How long the job would run without a limit. */
  readonly runSeconds: number;
  readonly limitSeconds: number | undefined;
  /** Each rank needs one cpu, and may run on any agent. */
  readonly ranks: number;
  readonly gpusPerRank: number;
  /** The used fraction of the allocated cpu time. */
  readonly efficiency: number;
  readonly succeeds: boolean;
  readonly user: string;
  readonly group: string;
  readonly name: string;
}

export interface Trace {
  /** In order of submission. */
  readonly jobs: readonly Job[];
  readonly cpus: number;
  readonly gpus: number;
}

export class TraceError extends Error {}

const FIELD_COUNT = 18;
const STATUS_COMPLETED = 1;

/**
 * Skips the jobs that never ran. The cluster's size is the header's MaxProcs, or else that of the
 * largest job. Throws TraceError.
 */
export function parseTrace(text: string): Trace {
  const jobs: Job[] = [];
  for (const [index, line] of text.split('\n').entries()) {
    if (/^\s*(;|$)/.test(line)) continue;
    const fields = line.trim().split(/\s+/).map(Number);
    if (fields.length < FIELD_COUNT || !fields.every(Number.isFinite))
      throw new TraceError(
        `line ${index + 1} does not have the ${FIELD_COUNT} numbers of the Standard Workload Format`,
      );
    // The format numbers its fields from 1.
    const read = (number: number) => (fields[number - 1]! < 0 ? undefined : fields[number - 1]!);
    const [submitSeconds, runSeconds, ranks] = [read(2), read(4), read(5) || read(8)];
    if (submitSeconds === undefined || !runSeconds || !ranks) continue;
    const limitSeconds = read(9) || undefined;
    jobs.push({
      submitSeconds,
      runSeconds,
      limitSeconds,
      ranks: Math.ceil(ranks),
      gpusPerRank: 0,
      efficiency: Math.min(1, (read(6) ?? runSeconds) / runSeconds),
      succeeds: (read(11) ?? STATUS_COMPLETED) === STATUS_COMPLETED,
      user: `user-${read(12) ?? 0}`,
      group: `group-${read(13) ?? 0}`,
      name: `program-${read(14) ?? 0}`,
    });
  }
  if (jobs.length === 0) throw new TraceError('it has no job with a run time and a size');
  const largest = jobs.reduce((most, { ranks }) => Math.max(most, ranks), 0);
  const cpus = Math.max(largest, Number(/^;\s*MaxProcs:\s*(\d+)/m.exec(text)?.[1] ?? 0));
  return { jobs: jobs.sort((a, b) => a.submitSeconds - b.submitSeconds), cpus, gpus: 0 };
}

/** Returns how long the job runs before it ends or its limit kills it. */
export function getDurationSeconds({ runSeconds, limitSeconds }: Job): number {
  return Math.min(runSeconds, limitSeconds ?? runSeconds);
}

/** Stretches the time between submissions until the busiest resource has this offered load (0 to 1). */
export function scaleToLoad(trace: Trace, load: number): Trace {
  const { jobs, cpus, gpus } = trace;
  const firstSeconds = jobs[0]!.submitSeconds;
  const spanSeconds = jobs.at(-1)!.submitSeconds - firstSeconds;
  if (spanSeconds === 0) return trace;
  const sumWork = (getAmount: (job: Job) => number) =>
    jobs.reduce((sum, job) => sum + getAmount(job) * job.ranks * getDurationSeconds(job), 0);
  const busySeconds = Math.max(
    sumWork(() => 1) / cpus,
    gpus === 0 ? 0 : sumWork((job) => job.gpusPerRank) / gpus,
  );
  const factor = busySeconds / load / spanSeconds;
  const scale = (job: Job) => Math.round((job.submitSeconds - firstSeconds) * factor);
  return { ...trace, jobs: jobs.map((job) => ({ ...job, submitSeconds: scale(job) })) };
}
