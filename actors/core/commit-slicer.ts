/**
 * Time slicing for jobs that change state, such as a cascade through 100,000 dependents. Unlike
 * time-slicer.ts, it continues a job only when the leader can commit again. Otherwise the changes
 * of many slices would accumulate, and be sent and published in one long turn.
 *
 * A job may be abandoned after any step, with the leadership. So either the next leader must derive
 * the rest of the job from what is committed, or the request's reply must wait for the job.
 */
import type { Clock } from '../ports/actor.ts';

/** A step may yield its weight: the number of tasks that it has changed. The default is 1. */
export type WeightedSteps = Iterator<number | undefined, void, undefined>;

/** The weights of a slice's steps, plus the events and messages that they cause. */
export const SLICE_WORK_MAX = 1000;
const SLICE_MS = 40;

export class CommitSlicer {
  private readonly clock: Clock;
  private readonly countEffects: () => number;
  private readonly workMax: number;
  /** The unfinished jobs by key. The key whose turn is next comes first. */
  private readonly queues = new Map<unknown, WeightedSteps[]>();
  private work = 0;
  private spentMs = 0;
  /** Set while a job runs: the last measurement. */
  private last: { effects: number; atMs: number } | undefined;

  /** `countEffects` returns the number of effects that wait for a commit. */
  constructor(clock: Clock, countEffects: () => number, workMax = SLICE_WORK_MAX) {
    this.workMax = workMax;
    this.clock = clock;
    this.countEffects = countEffects;
  }

  get isIdle(): boolean {
    return this.queues.size === 0;
  }

  isRunning(key: unknown): boolean {
    return this.queues.has(key);
  }

  /**
   * Starts a job at once, unless the slice is used up. Jobs with the same key run in order; others
   * alternate. A step may start further jobs, and must not throw.
   */
  run(key: unknown, steps: WeightedSteps): void {
    const queue = this.queues.get(key);
    if (queue !== undefined) queue.push(steps);
    else {
      this.queues.set(key, [steps]);
      this.advance(key);
    }
  }

  /** For periodic work: does nothing while the previous job with this key is unfinished. */
  runIfIdle(key: unknown, steps: WeightedSteps): void {
    if (!this.isRunning(key)) this.run(key, steps);
  }

  /** Calls `done` when the jobs that have this key now are finished. */
  after(key: unknown, done: () => void): void {
    if (this.isRunning(key)) this.run(key, { next: () => ({ done: true, value: void done() }) });
    else done();
  }

  /**
   * Runs a slice of the unfinished jobs. Call it in each turn that can commit. New jobs then get a
   * slice of their own, so that a small job does not wait for a large one.
   */
  resume(): void {
    this.work = this.spentMs = 0;
    for (const key of this.queues.keys()) if (!this.advance(key)) break;
    this.work = this.spentMs = 0;
  }

  /** Returns whether all jobs with this key are finished. If not, they go behind the others. */
  private advance(key: unknown): boolean {
    const queue = this.queues.get(key)!;
    // A step may start another job, which runs within it. The outer job's measurement continues
    // then.
    const isNested = this.last !== undefined;
    this.measure();
    while (queue.length > 0 && this.work < this.workMax && this.spentMs < SLICE_MS) {
      const step = queue[0]!.next();
      if (step.done) queue.shift();
      else this.work += step.value ?? 1;
      this.measure();
    }
    if (!isNested) this.last = undefined;
    this.queues.delete(key);
    if (queue.length > 0) this.queues.set(key, queue);
    return queue.length === 0;
  }

  private measure(): void {
    const now = { effects: this.countEffects(), atMs: this.clock.monotonicMs() };
    const { effects, atMs } = this.last ?? now;
    this.work += now.effects - effects;
    this.spentMs += now.atMs - atMs;
    this.last = now;
  }
}
