/**
 * What the leader tells replicas and agents before they delete anything by age
 * (docs/design/tasks.md#retention).
 */

/** Inclusive ranges of task numbers, ascending and disjoint. Elements have their array's number. */
export type NumberRanges = readonly (readonly [first: number, last: number])[];

/** The time of a process that has no reason to doubt its clock. */
export interface ClockReport {
  readonly wallMs: number;
  /** The clock has been watched for a day, and is not on probation. */
  readonly isProven: boolean;
  /** The sender doubts its own clock, and passes on the time of others. It is not passed on again. */
  readonly isRelayed?: boolean | undefined;
}

/** A leader's statement: what has expired at `nowMs` may be deleted, unless it is in `inUse`. */
export interface UseReport {
  /** The leader's trusted time; 0 while it does not know all that is in use. */
  readonly nowMs: number;
  /** What live work refers to, or has referred to within the retention time. May include more. */
  readonly inUse: NumberRanges;
}

export interface UseReply extends UseReport {
  /** The part of `inUse` that live work refers to now. An agent's size limit spares it. */
  readonly live: NumberRanges;
  readonly clock?: ClockReport | undefined;
}

/** The most evictions of artifacts that a request names, and that the leader remembers. */
export const EVICTIONS_MAX = 1000;

export function includesNumber(ranges: NumberRanges, number: number): boolean {
  let [low, high] = [0, ranges.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (ranges[middle]![1] < number) low = middle + 1;
    else high = middle;
  }
  return low < ranges.length && ranges[low]![0] <= number;
}

/** Unites ranges in any order. Beyond `countMax` it closes the smallest gaps, and so keeps more. */
export function uniteRanges(ranges: NumberRanges, countMax: number, gapMax = 1): NumberRanges {
  const united: [number, number][] = [];
  for (const [first, last] of ranges.toSorted((a, b) => a[0] - b[0])) {
    const previous = united.at(-1);
    if (previous === undefined || first - previous[1] > gapMax) united.push([first, last]);
    else previous[1] = Math.max(previous[1], last);
  }
  return united.length > countMax ? uniteRanges(united, countMax, gapMax * 2) : united;
}

/**
 * Returns the task's number and submission time from an attempt's id (`buildAttemptId`) or the key
 * of its artifacts (`getSubmissionKey`). Undefined for an attempt of another framework.
 */
export function parseSubmission(name: string): { number: number; atMs: number } | undefined {
  const key = /^(\d+)-(\d+)$/.exec(name);
  if (key) return { number: Number(key[1]), atMs: Number(key[2]) };
  const id = /^[^.]+-[0-9a-f]{10,16}(?:_\d+)?\.(\w{8})(\w+)\.\w+$/.exec(name) ?? undefined;
  return id && { number: Number.parseInt(id[2]!, 36), atMs: Number.parseInt(id[1]!, 36) };
}
