/**
 * Finds the hosts whose clocks differ from the majority's. An *offset* is the time in a report minus
 * the leader's time at its arrival. A *deviation* is an offset minus the median of all hosts.
 */
import type { HostFinding } from '#protocol/cluster/host-report.ts';
import { formatDuration } from '#protocol/core/format.ts';

export const DEVIATIONS_KEPT = 3;
const SKEW_MS = 5_000;
const JITTER_MS = 2_000;

/** Of two middle values, the one nearer to the leader's clock counts. Returns 0 without offsets. */
export function findMedianOffsetMs(offsetsMs: readonly number[]): number {
  const sorted = offsetsMs.toSorted((a, b) => a - b);
  const middle = (sorted.length - 1) / 2;
  const [lower = 0, upper = 0] = [sorted[Math.floor(middle)], sorted[Math.ceil(middle)]];
  return Math.abs(lower) < Math.abs(upper) ? lower : upper;
}

/**
 * A report that was delayed, or that was under way while all clocks jumped, looks like a wrong clock.
 * But the next one does not show the same deviation. So the `previous` findings stand until the last
 * deviations agree.
 */
export function assessSkew(
  deviationsMs: readonly number[],
  previous: HostFinding[],
): HostFinding[] {
  const spreadMs = Math.max(...deviationsMs) - Math.min(...deviationsMs);
  if (deviationsMs.length < DEVIATIONS_KEPT || spreadMs > JITTER_MS) return previous;
  // A delay only lowers a deviation, so the highest is the most exact.
  const skewMs = Math.round(Math.max(...deviationsMs) / 1000) * 1000;
  if (Math.abs(skewMs) <= (previous.length > 0 ? JITTER_MS : SKEW_MS)) return [];
  const message = `the clock is ${formatDuration(Math.abs(skewMs))} ${skewMs > 0 ? 'ahead of' : 'behind'} the rest of the cluster`;
  return [{ code: 'CLOCK_SKEW', severity: 'warning', key: '', message }];
}
