/**
 * What is done now and then is done when the wall clock passes a multiple of its period. The timers of a process then
 * share one waking, and those of a machine's processes one round of the quorum (decision 53).
 */
import type { Clock } from '../ports/actor.ts';

/** Every longer period is a multiple of it. */
export const BEAT_MS = 500;
/** The beat of those who can afford it: where all can, the quorum wakes half as often. */
export const SLOW_BEAT_MS = 2 * BEAT_MS;

/** A timer may fire a moment before its beat: that one is not waited for again. */
const EARLY_MS = 10;

/** Milliseconds, above 0 and at most a hundredth of a second more than the period. */
export function untilBeatMs(clock: Clock, periodMs: number): number {
  const earlyMs = Math.min(EARLY_MS, periodMs / 4);
  return periodMs + earlyMs - ((clock.wallMs() + earlyMs) % periodMs);
}
