/** Computations for the time bar: event density and axis ticks. */
import { countUntil, type Step } from './history.ts';

export interface TimeRange {
  readonly startAt: number;
  readonly endAt: number;
}

/** Counts the steps in each of `buckets` equal parts of a range. */
export function countPerBucket(
  steps: readonly Step[],
  range: TimeRange,
  buckets: number,
): readonly number[] {
  const lengthMs = range.endAt - range.startAt;
  const countBefore = (bucket: number) =>
    countUntil(steps, { at: range.startAt + (lengthMs * bucket) / buckets, number: -1 });
  const counts: number[] = [];
  let before = countBefore(0);
  for (let bucket = 1; bucket <= buckets; bucket += 1) {
    const until = countBefore(bucket);
    counts.push(until - before);
    before = until;
  }
  return counts;
}

const niceIntervalsMs = [
  1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 15_000, 30_000, 60_000, 120_000,
  300_000, 600_000, 900_000, 1_800_000, 3_600_000, 7_200_000, 14_400_000, 43_200_000, 86_400_000,
];

/** Returns at most about `most` tick positions at round times. */
export function getTicks(range: TimeRange, most: number): readonly number[] {
  const lengthMs = range.endAt - range.startAt;
  const intervalMs =
    niceIntervalsMs.find((interval) => lengthMs / interval <= most) ?? niceIntervalsMs.at(-1)!;
  const ticks: number[] = [];
  for (
    let at = Math.ceil(range.startAt / intervalMs) * intervalMs;
    at <= range.endAt;
    at += intervalMs
  )
    ticks.push(at);
  return ticks;
}

/** Shifts a range, if necessary, so that it contains `at`. */
export function shiftRangeTo(range: TimeRange, at: number): TimeRange {
  if (at >= range.startAt && at <= range.endAt) return range;
  const lengthMs = range.endAt - range.startAt;
  const startAt = at < range.startAt ? at - lengthMs * 0.1 : at - lengthMs * 0.9;
  return { startAt, endAt: startAt + lengthMs };
}
