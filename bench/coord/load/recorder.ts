/** Throughput, latency and errors of one measured load. */

import { setTimeout as sleep } from 'node:timers/promises';
import { Histogram } from '../../load/histogram.ts';

const WARM_UP_MS = 1000;

/** A reply without a latency counts only for the rate. `error` is 0 for success. */
export type RecordReply = (nowMs: number, latencyMs: number | undefined, error: number) => void;

export interface Tally {
  readonly perSecond: number;
  readonly worstSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly errors: number;
}

export interface LoadResult extends Tally {
  /** Cpu time that the servers and the load generator used during the measurement. */
  readonly serverCpuMs: number;
  readonly clientCpuMs: number;
}

export interface DriveOptions {
  readonly seconds: number;
  /** Returns the cpu time that the servers have used so far. */
  readServerCpuMs(): number;
}

/** Measures a load generator in this process. `start` starts it, and the caller stops it. */
export async function record(
  { seconds, readServerCpuMs }: DriveOptions,
  start: (replied: RecordReply) => void,
): Promise<LoadResult> {
  const recorder = new Recorder(performance.now() + WARM_UP_MS, seconds);
  start((nowMs, latencyMs, error) => recorder.record(nowMs, latencyMs, error));
  await sleep(WARM_UP_MS);
  const [serverBeforeMs, clientBefore] = [readServerCpuMs(), process.cpuUsage()];
  await sleep(seconds * 1000);
  const { user, system } = process.cpuUsage(clientBefore);
  const serverCpuMs = readServerCpuMs() - serverBeforeMs;
  return { ...recorder.summarize(), serverCpuMs, clientCpuMs: (user + system) / 1000 };
}

/** Counts replies per second. Only successful replies count as operations. */
export class Recorder {
  private readonly latencies = new Histogram();
  private readonly seconds: number[];
  private errors = 0;

  private readonly startMs: number;

  constructor(startMs: number, seconds: number) {
    this.startMs = startMs;
    this.seconds = new Array<number>(seconds).fill(0);
  }

  /** Ignores replies outside the measurement window. */
  record(nowMs: number, latencyMs: number | undefined, error: number): void {
    const second = Math.floor((nowMs - this.startMs) / 1000);
    const before = this.seconds[second];
    if (before === undefined) return;
    if (error !== 0) {
      this.errors += 1;
      return;
    }
    this.seconds[second] = before + 1;
    if (latencyMs !== undefined) this.latencies.add(latencyMs);
  }

  summarize(): Tally {
    const total = this.seconds.reduce((sum, count) => sum + count, 0);
    return {
      perSecond: total / this.seconds.length,
      worstSecond: Math.min(...this.seconds),
      p50Ms: this.latencies.percentile(0.5),
      p99Ms: this.latencies.percentile(0.99),
      p999Ms: this.latencies.percentile(0.999),
      errors: this.errors,
    };
  }
}
