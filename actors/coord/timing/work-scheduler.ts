/**
 * Limits the work that a coord does for clients in one turn, so that heartbeats and votes are never
 * late (docs/design/storage.md#work-in-slices). Work beyond the limit continues in later turns,
 * oldest first.
 *
 * The scheduler is also the tree's lock. While a long read is unfinished no operation is applied,
 * and while a long write is unfinished no read is served.
 *
 * A turn is one batch of the coord's inputs, and a slice is the work allowed in it. Long work is a
 * generator (`Steps`) that yields the estimated cost of each step in microseconds.
 */
import Denque from 'denque';
import { assert } from '#protocol/core/errors.ts';
import type { Clock, Timer } from '../../ports/actor.ts';
import type { Steps } from '../znodes/model/steps.ts';

/** Estimates are too low on an overloaded host, or for very deep paths, so the clock ends a slice too. */
const SLICE_MS_MAX = 40;
const SPENDS_PER_CLOCK_READING = 16;

export class WorkScheduler {
  /** Set by the applier while it has paused within an operation. */
  isWriting = false;
  /** Requests and steps in this slice. Accepting a write counts at most once, except a `multi`. */
  spendCount = 0;
  private readonly clock: Clock;
  private readonly sliceUs: number;
  private spentUs = 0;
  /** The first reading of the clock in this slice. */
  private startedMs: number | undefined;
  private reader: Steps | undefined;
  private readonly waiting = new Denque<() => void>();
  private timer: Timer | undefined;

  constructor(clock: Clock, sliceUs: number) {
    this.clock = clock;
    this.sliceUs = sliceUs;
  }

  /** Whether a request may start now. If not, it must wait with `whenAvailable`. */
  get isAvailable(): boolean {
    return !this.isSpent && !this.isReading && !this.isWriting;
  }

  get isSpent(): boolean {
    return this.spentUs >= this.sliceUs;
  }

  /** Whether a long read is unfinished, so that the tree must not change. */
  get isReading(): boolean {
    return this.reader !== undefined;
  }

  get isIdle(): boolean {
    return !this.isReading && !this.isWriting && this.waiting.isEmpty();
  }

  spend(costUs: number): void {
    this.spentUs += costUs;
    if (++this.spendCount % SPENDS_PER_CLOCK_READING !== 0) return;
    const nowMs = this.clock.monotonicMs();
    this.startedMs ??= nowMs;
    if (nowMs - this.startedMs >= SLICE_MS_MAX) this.endSlice();
  }

  startSlice(): void {
    this.spendCount = 0;
    this.startedMs = undefined;
    this.spentUs = 0;
  }

  /** Makes further work wait, so that reads and writes alternate when both are long. */
  endSlice(): void {
    this.spentUs = this.sliceUs;
  }

  /** Calls `resume` at the end of this or a later turn, at a moment when `isAvailable` holds. */
  whenAvailable(resume: () => void): void {
    this.waiting.push(resume);
  }

  /** Runs steps that all see the same tree: now as far as the slice allows, and the rest later. */
  read(steps: Steps): void {
    assert(!this.isReading && !this.isWriting, 'a read started while the tree was locked');
    this.reader = steps;
    if (this.advance(steps)) this.reader = undefined;
  }

  /**
   * Runs steps between which the tree may change. Short work ends within this call if possible,
   * because waiting work ends quiescence.
   */
  runInBackground(steps: Steps): void {
    if (this.isAvailable && this.advance(steps)) return;
    this.whenAvailable(() => this.runInBackground(steps));
  }

  /** Called once per turn, after the applier's slice. */
  resume(): void {
    this.startSlice();
    if (this.reader !== undefined) {
      if (this.advance(this.reader)) this.reader = undefined;
      // A long read has had this slice. Waiting requests follow in the next turn, after the
      // applier.
      this.endSlice();
    }
    while (this.isAvailable && !this.waiting.isEmpty()) this.waiting.shift()!();
  }

  /** Called last in a turn. Resumed work needs another turn, to continue or to send its output. */
  endTurn(): void {
    if (this.spentUs === 0 && this.isIdle) return;
    this.timer ??= this.clock.after(0, () => {
      this.timer = undefined;
    });
  }

  stop(): void {
    this.timer?.cancel();
  }

  /** Runs at least one step. Returns whether the steps have ended. */
  private advance(steps: Steps): boolean {
    for (let step = steps.next(); step.done !== true; step = steps.next()) {
      this.spend(step.value);
      if (this.isSpent) return false;
    }
    return true;
  }
}
