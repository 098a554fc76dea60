/**
 * Preloaded into a master with `node --import`. Serves in-process measurements to large-master.ts.
 */
import { createServer } from 'node:http';
import { collectGarbage, threadCpuMs } from '../load/cpu-time.ts';

export interface ProbeSample {
  /** Heap and buffer memory after garbage collection. */
  readonly retainedBytes: number;
  readonly residentBytes: number;
  /** The longest event loop stall since the previous sample, in wall time and in cpu time. */
  readonly waitMs: number;
  readonly waitCpuMs: number;
}

const now = () => ({ ms: performance.now(), cpuMs: threadCpuMs() });
let last = now();
let [waitMs, waitCpuMs] = [0, 0];

function onTick(): void {
  const before = last;
  last = now();
  waitMs = Math.max(waitMs, last.ms - before.ms);
  waitCpuMs = Math.max(waitCpuMs, last.cpuMs - before.cpuMs);
}

function sample(shouldCollect: boolean): ProbeSample {
  if (shouldCollect) collectGarbage();
  const { heapUsed, external, rss } = process.memoryUsage();
  const result = { retainedBytes: heapUsed + external, residentBytes: rss, waitMs, waitCpuMs };
  [last, waitMs, waitCpuMs] = [now(), 0, 0];
  return result;
}

if (process.argv.some((word) => word.endsWith('master/main.ts'))) {
  setInterval(onTick, 1).unref();
  createServer(({ url }, response) => response.end(JSON.stringify(sample(url === '/memory'))))
    .listen(Number(process.env.PROBE_PORT), '127.0.0.1')
    .unref();
}
