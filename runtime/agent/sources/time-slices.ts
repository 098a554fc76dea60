/**
 * Divides long work on the agent's event loop, so that heartbeats and other tasks get their turns.
 * All loops share one slice, or each that runs at the same time would add its own to every turn.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';

const SLICE_MS = 5;

let endMs = 0;
let next: Promise<void> | undefined;

/** Write `while (isSliceOver()) await waitForSlice()`: another loop may use the next one up. */
export function isSliceOver(): boolean {
  return performance.now() >= endMs;
}

export function waitForSlice(): Promise<void> {
  next ??= nextTurn().then(() => {
    next = undefined;
    endMs = performance.now() + SLICE_MS;
  });
  return next;
}

/** Runs work that yields wherever it may be interrupted. */
export async function runInSlices<Result>(steps: Iterator<void, Result>): Promise<Result> {
  for (;;) {
    while (isSliceOver()) await waitForSlice();
    const step = steps.next();
    if (step.done) return step.value;
  }
}
