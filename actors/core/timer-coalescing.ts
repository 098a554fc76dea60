/**
 * Timer coalescing. Periodic work runs when the wall clock passes a multiple of its period, so the
 * timers of one process share a wakeup, and the processes of one host share a round of the quorum
 * (docs/design/actors.md#timer-coalescing).
 */
import type { Clock } from '../ports/actor.ts';

/** The base period. Every longer period is a multiple of it. */
export const COALESCING_PERIOD_MS = 500;
/** For work that tolerates more delay. If every client uses it, the quorum wakes half as often. */
export const SLOW_COALESCING_PERIOD_MS = 2 * COALESCING_PERIOD_MS;

/** A timer may fire slightly before its tick. That tick then counts as passed. */
const EARLY_MS = 10;

/**
 * Returns the delay until the next aligned tick: above 0, and at most 10 ms more than the period.
 */
export function msUntilAlignedTick(clock: Clock, periodMs: number): number {
  const earlyMs = Math.min(EARLY_MS, periodMs / 4);
  return periodMs + earlyMs - ((clock.wallMs() + earlyMs) % periodMs);
}
