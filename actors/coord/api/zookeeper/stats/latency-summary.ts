/**
 * A latency summary for `mntr` and Prometheus: count and sum since the start, and quantiles over
 * the last five to ten minutes from a logarithmic histogram.
 */
import type { SummaryReport } from './report.ts';

const WINDOW_MS = 300_000;
const FIRST_BUCKET_MS = 0.01;
/** Ratio between bucket boundaries. A quantile is overestimated by at most this factor. */
const GROWTH = 1.1;
const LOG_GROWTH = Math.log(GROWTH);
/** Covers more than 90 seconds. */
const BUCKETS = 170;
const QUANTILES = [0.5, 0.95, 0.99, 0.999] as const;

export class LatencySummary {
  private readonly name: string;
  private count = 0;
  private sumMs = 0;
  private minMs = 0;
  private maxMs = 0;
  private current = new Uint32Array(BUCKETS);
  private previous = new Uint32Array(BUCKETS);
  private currentSinceMs = 0;
  private lastMs = 0;
  private lastBucket = findBucket(0);

  constructor(name: string) {
    this.name = name;
  }

  add(latencyMs: number): void {
    this.minMs = this.count === 0 ? latencyMs : Math.min(this.minMs, latencyMs);
    this.maxMs = Math.max(this.maxMs, latencyMs);
    this.count += 1;
    this.sumMs += latencyMs;
    // Requests of one batch usually have the same latency, so reuse the last bucket.
    if (latencyMs !== this.lastMs) this.lastBucket = findBucket(latencyMs);
    this.lastMs = latencyMs;
    this.current[this.lastBucket]! += 1;
  }

  /** Call it periodically to rotate the windows. */
  rotate(nowMs: number): void {
    if (nowMs - this.currentSinceMs < WINDOW_MS) return;
    const oldest = this.previous;
    this.previous = this.current;
    this.current = oldest.fill(0);
    this.currentSinceMs = nowMs;
  }

  report(): SummaryReport {
    return {
      name: this.name,
      count: this.count,
      sum: this.sumMs,
      min: this.minMs,
      max: this.maxMs,
      quantiles: QUANTILES.map((quantile) => ({ quantile, value: this.quantile(quantile) })),
    };
  }

  /** Returns the upper boundary of the quantile's bucket, or 0 if there are no samples. */
  private quantile(quantile: number): number {
    const { current, previous } = this;
    const total = current.reduce((sum, one, at) => sum + one + previous[at]!, 0);
    let left = Math.ceil(total * quantile);
    if (left === 0) return 0;
    const at = current.findIndex((one, index) => {
      left -= one + previous[index]!;
      return left <= 0;
    });
    return Math.min(this.maxMs, upperBoundMs(at));
  }
}

function findBucket(latencyMs: number): number {
  if (latencyMs < FIRST_BUCKET_MS) return 0;
  const above = Math.floor(Math.log(latencyMs / FIRST_BUCKET_MS) / LOG_GROWTH);
  return Math.min(BUCKETS - 1, 1 + above);
}

/** The first bucket holds latencies too small to measure, which count as 0. */
function upperBoundMs(bucket: number): number {
  return bucket === 0 ? 0 : FIRST_BUCKET_MS * GROWTH ** bucket;
}
