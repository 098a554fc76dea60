/** Plays a trace through a scheduler in virtual time, and computes the metrics of the schedule. */
import { getDurationSeconds, type Job, type Trace } from './trace.ts';

export interface TraceScheduler {
  submit(job: Job, nowSeconds: number): void;
  end(job: Job, nowSeconds: number): void;
  /** Returns the jobs that start now. */
  schedule(nowSeconds: number): readonly Job[];
}

/** RAR, RU, TSD and TSR are defined in docs/tasks/scheduling.md. */
export interface ScheduleMetrics {
  /** Of the cpus, until the last submission: afterwards the cluster empties under every policy. */
  readonly rar: number;
  readonly ru: number;
  readonly tsd: number;
  readonly tsr: number;
  readonly meanWaitHours: number;
  readonly maxWaitHours: number;
  readonly meanBoundedSlowdown: number;
}

/** The usual lower bound on the run time in a slowdown. */
const SLOWDOWN_BOUND_SECONDS = 10;

/** Returns each job's start in seconds. Throws if a job never starts. */
export function replay({ jobs }: Trace, scheduler: TraceScheduler): ReadonlyMap<Job, number> {
  const starts = new Map<Job, number>();
  const running = new Map<Job, number>();
  for (let next = 0; next < jobs.length || running.size > 0;) {
    let nowSeconds = jobs[next]?.submitSeconds ?? Number.POSITIVE_INFINITY;
    for (const endSeconds of running.values()) nowSeconds = Math.min(nowSeconds, endSeconds);
    for (const [job, endSeconds] of running)
      if (endSeconds === nowSeconds && running.delete(job)) scheduler.end(job, nowSeconds);
    while (jobs[next]?.submitSeconds === nowSeconds) scheduler.submit(jobs[next++]!, nowSeconds);
    for (const job of scheduler.schedule(nowSeconds)) {
      starts.set(job, nowSeconds);
      running.set(job, nowSeconds + getDurationSeconds(job));
    }
  }
  if (starts.size < jobs.length) throw new Error(`${jobs.length - starts.size} jobs never started`);
  return starts;
}

export function computeMetrics(
  { jobs, cpus }: Trace,
  starts: ReadonlyMap<Job, number>,
): ScheduleMetrics {
  const sum = (getValue: (job: Job) => number) => jobs.reduce((all, job) => all + getValue(job), 0);
  const getWait = (job: Job) => starts.get(job)! - job.submitSeconds;
  const getResponse = (job: Job) => getWait(job) + getDurationSeconds(job);
  const untilSeconds = jobs.at(-1)!.submitSeconds;
  const capacity = cpus * Math.max(1, untilSeconds - jobs[0]!.submitSeconds);
  const getAllocated = (job: Job) =>
    job.ranks * Math.max(0, Math.min(getDurationSeconds(job), untilSeconds - starts.get(job)!));
  const getSlowdown = (job: Job) =>
    Math.max(1, getResponse(job) / Math.max(SLOWDOWN_BOUND_SECONDS, getDurationSeconds(job)));
  return {
    rar: sum(getAllocated) / capacity,
    ru: sum((job) => getAllocated(job) * job.efficiency) / capacity,
    tsd: sum(getDurationSeconds) / sum(getResponse),
    tsr: sum((job) => Number(hasSucceeded(job))) / jobs.length,
    meanWaitHours: sum(getWait) / jobs.length / 3600,
    maxWaitHours: jobs.reduce((most, job) => Math.max(most, getWait(job)), 0) / 3600,
    meanBoundedSlowdown: sum(getSlowdown) / jobs.length,
  };
}

export function hasSucceeded(job: Job): boolean {
  return job.succeeds && getDurationSeconds(job) === job.runSeconds;
}
