/**
 * Time slicing: computes large responses incrementally, so that the master can do other work in
 * between. Identical requests that arrive before a job starts share its result. A later request
 * waits for the next job, because the running one may miss a change that the caller has just made.
 */
import type { Steps } from '../../protocol/mesos/codec/incremental-writer.ts';
import type { Clock, Timer } from '../ports/actor.ts';

/**
 * Kept short: a task passes through the master several times and may wait for one slice each time.
 */
const SLICE_MS = 2;
/** Ends a slice if the clock does not advance, as in simulation. */
const SLICE_STEPS = 500;
/**
 * Running jobs alternate, so that a short one does not wait for a long one. Each may hold tens of
 * megabytes.
 */
const RUNNING_MAX = 4;
const ITEMS_PER_STEP = 2000;
/** The maximum number of distinct queued jobs. */
export const WAITING_MAX = 10_000;

interface Job {
  readonly steps: Steps<unknown>;
  readonly callers: ((result: never) => void)[];
}

export class TimeSlicer {
  private readonly clock: Clock;
  private readonly onShared: () => void;
  private readonly waiting = new Map<string, Job>();
  private readonly running = new Map<string, Job>();
  private timer: Timer | undefined;

  constructor(clock: Clock, onShared: () => void = () => undefined) {
    this.clock = clock;
    this.onShared = onShared;
  }

  /**
   * Queues a job and calls `done` later. `key` must cover everything that the result depends on.
   * Returns false, and does nothing, if the queue is full.
   */
  add<Result>(key: string, steps: Steps<Result>, done: (result: Result) => void): boolean {
    const same = this.waiting.get(key);
    if (same !== undefined) {
      same.callers.push(done);
      this.onShared();
    } else if (this.waiting.size < WAITING_MAX) this.waiting.set(key, { steps, callers: [done] });
    else return false;
    this.scheduleSlice();
    return true;
  }

  /** Starts an unshared job immediately. A small job is finished when this returns. */
  begin(key: string, steps: Steps<void>, done: () => void = () => undefined): void {
    this.running.set(key, { steps, callers: [done] });
    this.timer?.cancel();
    this.slice();
  }

  end(): void {
    this.timer?.cancel();
  }

  private scheduleSlice(): void {
    if (this.waiting.size + this.running.size > 0)
      this.timer ??= this.clock.after(0, () => this.slice());
  }

  private slice(): void {
    const { clock, waiting, running } = this;
    this.timer = undefined;
    for (const [key, job] of waiting) {
      if (running.size >= RUNNING_MAX) break;
      if (!running.has(key) && waiting.delete(key)) running.set(key, job);
    }
    const [key, job] = running.entries().next().value!;
    const untilMs = clock.monotonicMs() + SLICE_MS;
    let step = job.steps.next();
    for (let count = 1; !step.done && count < SLICE_STEPS && clock.monotonicMs() < untilMs; count++)
      step = job.steps.next();
    running.delete(key);
    if (step.done) for (const done of job.callers) done(step.value as never);
    else running.set(key, job);
    this.scheduleSlice();
  }
}

/** Visits the items that exist at the first step, yielding after each batch. */
export function* forEachInSteps<Item>(
  items: ArrayLike<Item>,
  each: (item: Item) => void,
): Steps<void> {
  for (let from = 0, { length } = items; from < length; from += ITEMS_PER_STEP) {
    const end = Math.min(length, from + ITEMS_PER_STEP);
    for (let at = from; at < end; at++) each(items[at]!);
    yield;
  }
}
