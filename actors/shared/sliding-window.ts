/**
 * Sliding-window sums over the last minute and the last hour, kept in rings of time buckets. Each
 * key has a set of named amounts. Times are wall times in milliseconds, as in the znodes.
 */
import { add, isNothing, type Quantities, type Tally } from '#protocol/resources/quantities.ts';

export type TimeWindow = 'lastMinute' | 'lastHour';
/** By key. */
export type Sums = ReadonlyMap<string, Quantities>;

/** A constant rate over a time interval. */
export interface RateInterval {
  /** Whole numbers. */
  readonly perSecond: Quantities;
  readonly fromMs: number;
  readonly toMs: number;
}

export class SlidingWindowSums {
  /** Each ring has one extra bucket, because the current bucket is only partly filled. */
  private readonly rings: Readonly<Record<TimeWindow, Ring>> = {
    lastMinute: new Ring(5_000, 13),
    lastHour: new Ring(60_000, 61),
  };

  /**
   * A time in the future (by another host's clock) counts as now. A time before the window is
   * ignored.
   */
  add(key: string, amounts: Quantities, atMs: number, nowMs: number): void {
    this.rings.lastMinute.add(key, amounts, atMs, nowMs);
    this.rings.lastHour.add(key, amounts, atMs, nowMs);
  }

  /** Adds the intervals under each key. The cost does not depend on their length. */
  addIntervals(keys: readonly string[], intervals: readonly RateInterval[], nowMs: number): void {
    for (const ring of Object.values(this.rings)) ring.addIntervals(keys, intervals, nowMs);
  }

  over(window: TimeWindow, nowMs: number): Sums {
    return this.rings[window].sums(nowMs);
  }

  /** Returns the sums of each minute of the last hour, oldest first, from `getWindowStartMs` on. */
  minutes(nowMs: number): readonly Sums[] {
    return this.rings.lastHour.inOrder(nowMs);
  }

  getWindowStartMs(window: TimeWindow, nowMs: number): number {
    return this.rings[window].beginning(nowMs);
  }
}

interface Bucket {
  /** The index of the bucket, counted since 1970. */
  readonly number: number;
  readonly sums: Map<string, Tally>;
}

class Ring {
  private readonly bucketMs: number;
  private readonly buckets: (Bucket | undefined)[];

  constructor(bucketMs: number, count: number) {
    this.bucketMs = bucketMs;
    this.buckets = new Array<Bucket | undefined>(count).fill(undefined);
  }

  beginning(nowMs: number): number {
    return (this.numberAt(nowMs) - this.buckets.length + 1) * this.bucketMs;
  }

  add(key: string, amounts: Quantities, atMs: number, nowMs: number): void {
    if (atMs < this.beginning(nowMs)) return;
    const number = Math.min(this.numberAt(atMs), this.numberAt(nowMs));
    const index = number % this.buckets.length;
    let bucket = this.buckets[index];
    // The ring has wrapped around, so this position still holds a bucket that has left the window.
    if (bucket?.number !== number) {
      bucket = { number, sums: new Map() };
      this.buckets[index] = bucket;
    }
    addTo(bucket.sums, key, amounts);
  }

  addIntervals(keys: readonly string[], intervals: readonly RateInterval[], nowMs: number): void {
    const { bucketMs } = this;
    const beginningMs = this.beginning(nowMs);
    // A difference array. Per bucket and rate: starts minus ends, and their contribution to the
    // rest of that bucket.
    const steps = this.buckets.map(() => new Map<Quantities, { count: number; ms: number }>());
    const addEdge = (perSecond: Quantities, atMs: number, count: 1 | -1) => {
      const bucketSteps = steps[Math.floor((atMs - beginningMs) / bucketMs)]!;
      const step = bucketSteps.get(perSecond) ?? { count: 0, ms: 0 };
      step.count += count;
      step.ms += count * (bucketMs - ((atMs - beginningMs) % bucketMs));
      bucketSteps.set(perSecond, step);
    };
    for (const interval of intervals) {
      const fromMs = Math.max(interval.fromMs, beginningMs);
      const toMs = Math.min(interval.toMs, nowMs);
      if (fromMs >= toMs) continue;
      addEdge(interval.perSecond, fromMs, 1);
      addEdge(interval.perSecond, toMs, -1);
    }
    const level: Tally = {};
    for (const [index, bucketSteps] of steps.entries()) {
      const sum: Tally = { ...times(level, bucketMs / 1000) };
      for (const [perSecond, { count, ms }] of bucketSteps) {
        add(sum, times(perSecond, ms / 1000));
        add(level, times(perSecond, count));
      }
      if (isNothing(sum)) continue;
      for (const key of keys) this.add(key, sum, beginningMs + index * bucketMs, nowMs);
    }
  }

  sums(nowMs: number): Sums {
    const sums = new Map<string, Tally>();
    const last = this.numberAt(nowMs);
    for (const bucket of this.buckets) {
      // A bucket lies in the future if the wall clock has been set back.
      if (bucket === undefined || bucket.number > last) continue;
      if (bucket.number <= last - this.buckets.length) continue;
      for (const [key, amounts] of bucket.sums) addTo(sums, key, amounts);
    }
    return sums;
  }

  inOrder(nowMs: number): readonly Sums[] {
    const { length } = this.buckets;
    return this.buckets.map((_, index) => {
      const number = this.numberAt(nowMs) - length + 1 + index;
      const bucket = this.buckets[number % length];
      return bucket?.number === number ? bucket.sums : new Map();
    });
  }

  private numberAt(atMs: number): number {
    return Math.floor(atMs / this.bucketMs);
  }
}

export function addTo<Key>(sums: Map<Key, Tally>, key: Key, amounts: Quantities): void {
  const sum = sums.get(key);
  if (sum === undefined) sums.set(key, { ...amounts });
  else add(sum, amounts);
}

/** Multiplies the amounts, omitting those that are 0. */
export function times(amounts: Quantities, factor: number): Tally {
  const product: Tally = {};
  for (const name in amounts) if (amounts[name] !== 0) product[name] = amounts[name]! * factor;
  return product;
}
