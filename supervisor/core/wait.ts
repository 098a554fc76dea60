/** Waits for a condition that no event announces, such as the exit of another's process. */
import { setTimeout as pause } from 'node:timers/promises';

interface WaitOptions {
  readonly timeoutMs: number;
  readonly pollMs: number;
  /** While this is true, the timeout starts again. */
  readonly isBusy?: () => boolean;
  /** Rejects the wait. */
  readonly signal?: AbortSignal;
}

/**
 * Resolves with true as soon as `isDone` does, or with false after the timeout. The last check comes
 * after the last pause, so a process that was suspended meanwhile does not time out without one.
 */
export async function waitUntil(
  isDone: () => boolean | Promise<boolean>,
  { timeoutMs, pollMs, isBusy, signal }: WaitOptions,
): Promise<boolean> {
  let deadlineMs = performance.now() + timeoutMs;
  while (!(await isDone())) {
    if (isBusy?.()) deadlineMs = performance.now() + timeoutMs;
    else if (performance.now() > deadlineMs) return false;
    await pause(pollMs, undefined, { signal });
  }
  return true;
}
