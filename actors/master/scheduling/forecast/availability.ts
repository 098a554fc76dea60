/** The expected free resources of one agent over time: a step function, as in conservative backfilling. */
import {
  add,
  countFitting,
  type Quantities,
  subtract,
  type Tally,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import { UNKNOWN_TIME } from '../backfill/plan.ts';
import type { Allocation, ResourcePool } from '../ledger/ledger.ts';

interface Step {
  readonly fromMs: number;
  readonly free: Tally;
}

export class Availability {
  /** Ascending. The first step begins now, and the last never ends. */
  private readonly steps: Step[];
  private readonly onVisited: (steps: number) => void;

  /** `onVisited` is told how many steps a call has read or changed, which is its cost. */
  constructor(
    pool: ResourcePool,
    nowMs: number,
    getEndMs: (allocation: Allocation) => number,
    onVisited: (steps: number) => void,
  ) {
    this.onVisited = onVisited;
    const free: Tally = toQuantities(pool.agent!.total);
    subtract(free, toQuantities(pool.allocated));
    this.steps = [{ fromMs: nowMs, free }];
    const releases = Array.from(pool.allocations, (one) => ({ one, atMs: getEndMs(one) }))
      .filter(({ atMs }) => atMs !== UNKNOWN_TIME)
      .sort((a, b) => a.atMs - b.atMs);
    for (const { one, atMs } of releases) add(this.steps[this.split(atMs)]!.free, one.quantities);
  }

  /** Returns the first time from `fromMs` on at which `needed` is free for `runMs`, or infinity. */
  findStart(needed: Quantities, fromMs: number, runMs: number): number {
    const { steps } = this;
    let startMs = fromMs;
    const first = this.findStep(fromMs);
    let index = first;
    for (; index < steps.length; index++) {
      const untilMs = steps[index + 1]?.fromMs ?? UNKNOWN_TIME;
      if (countFitting(steps[index]!.free, needed) < 1) startMs = untilMs;
      else if (untilMs >= startMs + runMs) break;
    }
    this.onVisited(index - first);
    return startMs;
  }

  take(needed: Quantities, startMs: number, runMs: number): void {
    const first = this.split(startMs);
    const end = runMs === UNKNOWN_TIME ? this.steps.length : this.split(startMs + runMs);
    for (let index = first; index < end; index++) subtract(this.steps[index]!.free, needed);
    this.onVisited(end - first);
  }

  /** Takes resources from an unknown time on, and so only from requests that may never end. */
  withhold(needed: Quantities): void {
    this.take(needed, Number.MAX_SAFE_INTEGER, UNKNOWN_TIME);
  }

  /** Returns the index of the step that begins at `atMs`, and creates it if there is none. */
  private split(atMs: number): number {
    const index = this.findStep(atMs);
    const { fromMs, free } = this.steps[index]!;
    if (fromMs === atMs) return index;
    this.steps.splice(index + 1, 0, { fromMs: atMs, free: { ...free } });
    return index + 1;
  }

  /** Returns the index of the step that contains `atMs`, by binary search. */
  private findStep(atMs: number): number {
    let [low, high] = [0, this.steps.length - 1];
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.steps[middle]!.fromMs <= atMs) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
