/**
 * The records of a job's steps, in the task's report (`keepsReport`). srun writes the report, and
 * the cluster stores it when the job ends.
 */
import { z } from 'zod';
import { limits } from '#protocol/core/limits.ts';
import { tryRead } from '#runtime/basics/try-read.ts';

const amount = z.number().min(0).max(1e12);
const stepRecord = z.object({
  id: amount,
  name: z.string(),
  /** Since 1970. */
  startSeconds: amount,
  tasks: amount,
  /** The indices of the step's nodes in the job, such as `0-2,5`. */
  nodes: z.string().regex(/^[\d,-]+$/),
  /** These three are sums over the nodes. `memMiB` is 0 if the step shares the job's memory. */
  cpus: amount,
  gpus: amount,
  memMiB: amount,
  /** 0 without a limit. */
  limitSeconds: amount,
  /** The pid of the step's srun while it runs, then 0. */
  pid: amount,
  /** The remaining fields are 0 while the step runs. */
  elapsedSeconds: amount,
  /** The highest wait status (wait(2)) of the tasks. */
  status: amount,
  /** 1 if the step reached its time limit. */
  timedOut: amount,
  userMs: amount,
  systemMs: amount,
  /** The largest and the mean peak memory of the tasks. */
  maxKiB: amount,
  meanKiB: amount,
});
export type StepRecord = Readonly<z.output<typeof stepRecord>>;

export interface StepReport {
  /** The number of the job's steps, which is also the next id. */
  readonly count: number;
  /** The highest wait status of all steps, including those without a record. */
  readonly status: number;
  /** Sorted by id. */
  readonly steps: readonly StepRecord[];
}

/** Whether the step has no recorded end: it runs, or its srun was killed. */
export function isOpen({ pid }: StepRecord): boolean {
  return pid > 0;
}

export const EMPTY_REPORT: StepReport = { count: 0, status: 0, steps: [] };

/** A record is stored as the list of its values, in this order. */
const FIELDS = stepRecord.keyof().options;
const storedRecord = z
  .array(z.unknown())
  .transform((values): unknown => Object.fromEntries(FIELDS.map((name, at) => [name, values[at]])))
  .pipe(stepRecord);
const storedReport = z.object({ count: amount, status: amount, steps: z.array(storedRecord) });
const HEADER_BYTES_MAX = 64;

/** A job's script can overwrite the file, so text in any other form counts as an empty report. */
export function parseReport(text: string | undefined): StepReport {
  return tryRead(() => storedReport.parse(JSON.parse(text ?? ''))) ?? EMPTY_REPORT;
}

/**
 * Returns at most `limits.reportBytes`. If not all records fit, those of running steps are kept
 * first, then those of failed ones, and among equals the latest.
 */
export function formatReport({ count, status, steps }: StepReport): string {
  const toValues = (step: StepRecord) => FIELDS.map((name) => step[name]);
  const weigh = (step: StepRecord) => (isOpen(step) ? 2 : Math.sign(step.status));
  let bytes = HEADER_BYTES_MAX;
  const kept = steps
    .toSorted((a, b) => weigh(b) - weigh(a) || b.id - a.id)
    .filter((step) => {
      bytes += Buffer.byteLength(JSON.stringify(toValues(step))) + 1;
      return bytes <= limits.reportBytes;
    });
  return JSON.stringify({ count, status, steps: kept.sort((a, b) => a.id - b.id).map(toValues) });
}

/** Adds the record, or replaces the one with its id. */
export function withRecord({ count, status, steps }: StepReport, step: StepRecord): StepReport {
  return {
    count: Math.max(count, step.id + 1),
    status: Math.max(status, step.status),
    steps: [...steps.filter(({ id }) => id !== step.id), step],
  };
}
