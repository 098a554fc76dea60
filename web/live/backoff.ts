/** Exponential backoff for reconnecting, capped at a few seconds. */
const firstMs = 250;
const longestMs = 5000;

export function getBackoffMs(failures: number): number {
  return Math.min(longestMs, firstMs * 2 ** Math.max(0, failures - 1));
}
