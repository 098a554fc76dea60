/**
 * Time slicing: computes large responses incrementally, so that the master can do other work in
 * between. Identical requests that arrive before a job starts share its result. A later request
 * waits for the next job, because the running one may miss a change that the caller has just made.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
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
/** The limit of `TurnBudget`. A turn is one batch of the master's inputs. */
const REQUESTS_MS_PER_TURN = 40;
/** The maximum number of distinct queued jobs. */
export const WAITING_MAX = 10_000;

type Refuse = (error: MesozooError) => void;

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
  private answered = 0;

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

  /**
   * For a request that is usually small: runs the first step at once, and queues the rest. A
   * MesozooError of the steps or of `done` goes to `refuse`, as does TOO_MANY_REQUESTS.
   */
  answer<Result>(steps: Steps<Result>, done: (result: Result) => void, refuse: Refuse): void {
    const job = catchErrors(steps, done, refuse);
    if (!job.next().done && !this.add(`#${this.answered++}`, job, () => undefined))
      refuse(new MesozooError('TOO_MANY_REQUESTS', 'too many requests are pending: try again'));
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
      // A job waits while an earlier one with its key still runs.
      if (!running.has(key) && waiting.delete(key)) running.set(key, job);
    }
    const [key, job] = running.entries().next().value!;
    const untilMs = clock.monotonicMs() + SLICE_MS;
    let step = job.steps.next();
    for (let count = 1; !step.done && count < SLICE_STEPS && clock.monotonicMs() < untilMs; count++)
      step = job.steps.next();
    // An unfinished job is inserted again at the end, so that the running jobs take turns.
    running.delete(key);
    if (step.done) for (const done of job.callers) done(step.value as never);
    else running.set(key, job);
    this.scheduleSlice();
  }
}

/** Returns a function that tells whether `ms` have passed since its first call. */
export function createTimeLimit(clock: Clock, ms: number): () => boolean {
  let untilMs: number | undefined;
  return () => {
    untilMs ??= clock.monotonicMs() + ms;
    return clock.monotonicMs() > untilMs;
  };
}

/** Limits the time that one turn spends on requests, however many arrive together. */
export class TurnBudget {
  private readonly clock: Clock;
  private spentMs = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get isSpent(): boolean {
    return this.spentMs >= REQUESTS_MS_PER_TURN;
  }

  spend(work: () => void): void {
    const beganMs = this.clock.monotonicMs();
    work();
    this.spentMs += this.clock.monotonicMs() - beganMs;
  }

  /**
   * Call at the end of each turn. `serveWaiting` gets a new budget; if it uses that up, another turn
   * follows at once.
   */
  renew(serveWaiting: () => void): void {
    this.spentMs = 0;
    serveWaiting();
    // The timer has no work of its own: like any input, it causes a turn.
    if (this.isSpent) this.clock.after(0, () => undefined);
  }
}

/** Visits the items that exist at the first step, yielding after each batch. */
export function* forEachInSteps<Item>(
  items: ArrayLike<Item>,
  each: (item: Item, index: number) => void,
): Steps<void> {
  for (let from = 0, { length } = items; from < length; from += ITEMS_PER_STEP) {
    const end = Math.min(length, from + ITEMS_PER_STEP);
    for (let at = from; at < end; at++) each(items[at]!, at);
    yield;
  }
}

/** Passes the result to `done`, and a MesozooError of either to `refuse`. */
export function* catchErrors<Result>(
  steps: Steps<Result>,
  done: (result: Result) => void,
  refuse: Refuse,
): Steps<void> {
  try {
    done(yield* steps);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    refuse(error);
  }
}
