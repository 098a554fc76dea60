/** Loaded into a master by `node --import`: tells large-master.ts what only the process itself can see. */
import { createServer } from 'node:http';
import { collectGarbage, threadCpuMs } from '../load/cpu-time.ts';

export interface Probed {
  /** On the heap and in buffers, after a collection. */
  readonly heldBytes: number;
  readonly residentBytes: number;
  /** The longest time between two turns of its loop since the last look: by the clock, and in cpu time. */
  readonly waitMs: number;
  readonly waitCpuMs: number;
}

const now = () => ({ ms: performance.now(), cpuMs: threadCpuMs() });
let last = now();
let [waitMs, waitCpuMs] = [0, 0];

function turn(): void {
  const before = last;
  last = now();
  waitMs = Math.max(waitMs, last.ms - before.ms);
  waitCpuMs = Math.max(waitCpuMs, last.cpuMs - before.cpuMs);
}

function look(collects: boolean): Probed {
  if (collects) collectGarbage();
  const { heapUsed, external, rss } = process.memoryUsage();
  const probed = { heldBytes: heapUsed + external, residentBytes: rss, waitMs, waitCpuMs };
  [last, waitMs, waitCpuMs] = [now(), 0, 0];
  return probed;
}

if (process.argv.some((word) => word.endsWith('master/main.ts'))) {
  setInterval(turn, 1).unref();
  createServer(({ url }, response) => response.end(JSON.stringify(look(url === '/memory'))))
    .listen(Number(process.env.PROBE_PORT), '127.0.0.1')
    .unref();
}
