/** What has happened in a drill, and which of its checks have failed. */
import { setTimeout as pause } from 'node:timers/promises';

/** Generous: it only catches a cluster that does not recover. */
const TIMEOUT_MS = 180_000;

export class Timeline {
  readonly failures: string[] = [];
  text = '';

  /** Times are in UTC, as in the hosts' logs. */
  note(text: string): void {
    const line = `${new Date().toISOString().slice(11, 21)}  ${text}\n`;
    this.text += line;
    process.stdout.write(line);
  }

  fail(cause: unknown): void {
    const text = cause instanceof Error ? cause.message : String(cause);
    this.failures.push(text);
    this.note(`FAILED: ${text}`);
  }
}

/** Polls until nothing is in the way of `goal`. Throws what remains at the deadline. */
export async function waitFor(
  goal: string,
  listObstacles: () => Promise<readonly string[]> | readonly string[],
  { timeoutMs = TIMEOUT_MS, intervalMs = 2000 } = {},
): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  for (;;) {
    const obstacles = await listObstacles();
    if (obstacles.length === 0) return;
    if (performance.now() + intervalMs > deadlineMs)
      throw new Error(`waited ${timeoutMs / 1000} s until ${goal}: ${obstacles.join('; ')}`);
    await pause(intervalMs);
  }
}
