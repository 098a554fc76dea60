/**
 * Makes long answers in slices, between which the master does its other work. All who ask for the same before it is begun
 * share it. Who asks later waits for the next one: the one under way may lack what he has just changed.
 */
import type { Steps } from '../../protocol/mesos/codec/long-messages.ts';
import type { Clock, Timer } from '../ports/actor.ts';

/** A task passes the master several times, and may wait for a slice each time. */
const SLICE_MS = 2;
/** Ends a slice where the clock stands still, as in simulation. */
const SLICE_STEPS = 500;
/** They take turns, so that a short answer need not wait for a long one; each may hold tens of megabytes. */
const UNDER_WAY_MAX = 4;
const ITEMS_A_STEP = 2000;
/** Different ones. */
export const WAITING_MAX = 10_000;

interface Job {
  readonly steps: Steps<unknown>;
  readonly callers: ((result: never) => void)[];
}

export class SlicedWork {
  private readonly clock: Clock;
  private readonly shared: () => void;
  private readonly waiting = new Map<string, Job>();
  private readonly underWay = new Map<string, Job>();
  private timer: Timer | undefined;

  constructor(clock: Clock, shared: () => void = () => undefined) {
    this.clock = clock;
    this.shared = shared;
  }

  /** `key` says all that the result depends on. Calls `done` later; false, and nothing is done, where too many wait. */
  add<Result>(key: string, steps: Steps<Result>, done: (result: Result) => void): boolean {
    const same = this.waiting.get(key);
    if (same !== undefined) {
      same.callers.push(done);
      this.shared();
    } else if (this.waiting.size < WAITING_MAX) this.waiting.set(key, { steps, callers: [done] });
    else return false;
    this.goOn();
    return true;
  }

  /** For work that nobody shares: it begins at once, and where it is little it is done when this returns. */
  begin(key: string, steps: Steps<void>, done: () => void = () => undefined): void {
    this.underWay.set(key, { steps, callers: [done] });
    this.timer?.cancel();
    this.slice();
  }

  end(): void {
    this.timer?.cancel();
  }

  private goOn(): void {
    if (this.waiting.size + this.underWay.size > 0)
      this.timer ??= this.clock.after(0, () => this.slice());
  }

  private slice(): void {
    const { clock, waiting, underWay } = this;
    this.timer = undefined;
    for (const [key, job] of waiting) {
      if (underWay.size >= UNDER_WAY_MAX) break;
      if (!underWay.has(key) && waiting.delete(key)) underWay.set(key, job);
    }
    const [key, job] = underWay.entries().next().value!;
    const untilMs = clock.monotonicMs() + SLICE_MS;
    let step = job.steps.next();
    for (let count = 1; !step.done && count < SLICE_STEPS && clock.monotonicMs() < untilMs; count++)
      step = job.steps.next();
    underWay.delete(key);
    if (step.done) for (const done of job.callers) done(step.value as never);
    else underWay.set(key, job);
    this.goOn();
  }
}

/** Of those that it has at the first step. */
export function* inSteps<Item>(items: ArrayLike<Item>, each: (item: Item) => void): Steps<void> {
  for (let from = 0, { length } = items; from < length; from += ITEMS_A_STEP) {
    const end = Math.min(length, from + ITEMS_A_STEP);
    for (let at = from; at < end; at++) each(items[at]!);
    yield;
  }
}
