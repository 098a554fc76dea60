/**
 * EASY backfilling (Lifka 1995), as the reference. It shares no code with our scheduler, and sees
 * the cluster as one pool of cpus and GPUs, so it never suffers from fragmentation.
 */
import type { TraceScheduler } from './replay.ts';
import type { Job, Trace } from './trace.ts';

type Amounts = readonly [cpus: number, gpus: number];

const getNeeds = ({ ranks, gpusPerRank }: Job): Amounts => [ranks, ranks * gpusPerRank];
const fits = (job: Job, free: Amounts) => getNeeds(job).every((need, kind) => need <= free[kind]!);
const change = ([cpus, gpus]: Amounts, job: Job, sign: 1 | -1): Amounts => [
  cpus + sign * getNeeds(job)[0],
  gpus + sign * getNeeds(job)[1],
];
/** Stands for a missing limit, as in Slurm. */
const YEAR_SECONDS = 365 * 86_400;

export function createEasy({ cpus, gpus }: Trace): TraceScheduler {
  let free: Amounts = [cpus, gpus];
  let queue: Job[] = [];
  /** The time at which each running job reaches its limit. */
  const running = new Map<Job, number>();

  /** Returns when the head of the queue can start, and what it leaves over then. */
  const reserve = (head: Job) => {
    let [shadowSeconds, available] = [0, free];
    for (const [job, endSeconds] of [...running].sort((a, b) => a[1] - b[1])) {
      if (fits(head, available) && endSeconds > shadowSeconds) break;
      [shadowSeconds, available] = [endSeconds, change(available, job, 1)];
    }
    return { shadowSeconds, extra: change(available, head, -1) };
  };

  return {
    submit: (job) => void queue.push(job),
    end(job) {
      running.delete(job);
      free = change(free, job, 1);
    },
    schedule(nowSeconds) {
      const started: Job[] = [];
      let reservation: ReturnType<typeof reserve> | undefined;
      for (const job of queue) {
        if (!fits(job, free)) {
          reservation ??= reserve(job);
          continue;
        }
        const endSeconds = nowSeconds + (job.limitSeconds ?? YEAR_SECONDS);
        if (reservation !== undefined && endSeconds > reservation.shadowSeconds) {
          if (!fits(job, reservation.extra)) continue;
          reservation.extra = change(reservation.extra, job, -1);
        }
        free = change(free, job, -1);
        running.set(job, endSeconds);
        started.push(job);
      }
      queue = queue.filter((job) => !running.has(job));
      return started;
    },
  };
}
