/**
 * Preloaded with `--import`. Every 100 ms, records the process's longest event loop stall and its
 * memory use. It runs in-process because a client cannot distinguish the server's pauses from its
 * own, and also records cpu time because a process on a busy host may stall without running.
 */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';

const TICK_MS = 2;
const EVERY_MS = 100;
const directory = process.env.BENCH_STALLS;
if (directory !== undefined) {
  const file = join(directory, `${process.pid}.jsonl`);
  let ticked = now();
  let [worstMs, worstCpuMs] = [0, 0];
  let writtenMs = ticked.wallMs;
  setInterval(() => {
    const tick = now();
    worstMs = Math.max(worstMs, tick.wallMs - ticked.wallMs - TICK_MS);
    worstCpuMs = Math.max(worstCpuMs, tick.cpuMs - ticked.cpuMs);
    ticked = tick;
    if (tick.wallMs - writtenMs < EVERY_MS) return;
    const { rss, heapUsed, external } = process.memoryUsage();
    const line = { atMs: Date.now(), worstMs, worstCpuMs, rss, heapUsed, external };
    appendFileSync(file, `${JSON.stringify(line)}\n`);
    [worstMs, worstCpuMs] = [0, 0];
    writtenMs = tick.wallMs;
  }, TICK_MS).unref();
}

/** Uses this thread's cpu time, because V8's helper threads do not block the event loop. */
function now(): { readonly wallMs: number; readonly cpuMs: number } {
  const { user, system } = process.threadCpuUsage();
  return { wallMs: performance.now(), cpuMs: (user + system) / 1000 };
}
