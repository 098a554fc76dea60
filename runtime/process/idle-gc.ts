/**
 * Idle GC: returns memory to the operating system when the process becomes idle
 * (docs/design/actors.md#idle-memory). V8 shrinks its heap only once on its own, and glibc never
 * releases the memory that V8's compilers and Node's buffers have freed.
 */
import { createRequire } from 'node:module';
import { getHeapStatistics } from 'node:v8';
import { collectGarbage } from './v8-flags.ts';

/** Each check wakes the process, so an idle process checks less often. */
const CHECK_INTERVAL_MS = { afterWork: 5_000, atRest: 15_000 };
/** The process is idle if it has used less than this share of one CPU since the last check. */
const IDLE_CPU_SHARE = 0.02;
/** A GC slows the next burst, so it waits for this multiple of the preceding CPU time. */
const IDLE_TIME_FACTOR = 10;
const IDLE_MS_MAX = 60_000;
/**
 * The minimum growth that justifies a major GC. It is higher when idle, because the young
 * generation refills anyway.
 */
const MAJOR_GC_GROWTH_BYTES = { afterWork: 3 * 1024 ** 2, atRest: 8 * 1024 ** 2 };
/** The minimum growth for a minor GC followed by `malloc_trim`. */
const MINOR_GC_GROWTH_BYTES = 512 * 1024;
/** A major GC pauses an idle-sized heap for 40 ms. Larger heaps are left to V8. */
const HEAP_BYTES_MAX = 48 * 1024 ** 2;
/** Time for V8's sweeper threads to release their pages. */
const SWEEP_MS = 200;

let trim: (() => void) | undefined;

/**
 * The most thorough GC discards compiled code, which costs the next bursts a quarter of their speed.
 * A process keeps its code once a burst has taken `keepCodeFromMs` of CPU time.
 */
export function startIdleGc(keepCodeFromMs = Number.POSITIVE_INFINITY): void {
  let flavor = 'last-resort';
  let cpu = process.cpuUsage();
  let rssAfterMajorGc = 0;
  let rssAfterMinorGc = 0;
  let hasWorked = true;
  let workMs = 0;
  let idleMs = 0;
  const finishMajorGc = () => {
    trim?.();
    cpu = process.cpuUsage();
    rssAfterMajorGc = process.memoryUsage.rss();
    rssAfterMinorGc = rssAfterMajorGc;
    hasWorked = false;
  };
  const check = (elapsedMs: number) => {
    const { user, system } = process.cpuUsage(cpu);
    cpu = process.cpuUsage();
    const cpuMs = (user + system) / 1000;
    if (cpuMs > IDLE_CPU_SHARE * elapsedMs) {
      hasWorked = true;
      workMs += cpuMs;
      idleMs = 0;
      scheduleCheck(CHECK_INTERVAL_MS.afterWork);
      return;
    }
    scheduleCheck(CHECK_INTERVAL_MS.atRest);
    idleMs += elapsedMs;
    if (idleMs < Math.min(IDLE_TIME_FACTOR * workMs, IDLE_MS_MAX)) return;
    if (workMs >= keepCodeFromMs) flavor = 'regular';
    workMs = 0;
    const bytes = process.memoryUsage.rss();
    if (
      bytes - rssAfterMajorGc >=
      (hasWorked ? MAJOR_GC_GROWTH_BYTES.afterWork : MAJOR_GC_GROWTH_BYTES.atRest)
    ) {
      trim ??= loadTrim();
      if (getHeapStatistics().used_heap_size <= HEAP_BYTES_MAX)
        collectGarbage({ type: 'major', flavor });
      setTimeout(finishMajorGc, SWEEP_MS).unref();
    } else if (bytes - rssAfterMinorGc >= MINOR_GC_GROWTH_BYTES) {
      collectGarbage({ type: 'minor' });
      trim?.();
      rssAfterMinorGc = process.memoryUsage.rss();
    }
  };
  const scheduleCheck = (delayMs: number) => setTimeout(check, delayMs, delayMs).unref();
  scheduleCheck(CHECK_INTERVAL_MS.afterWork);
}

function loadTrim(): () => void {
  try {
    const koffi = createRequire(import.meta.url)('koffi') as typeof import('koffi');
    const mallocTrim = koffi.load(null).func('int malloc_trim(size_t kept)');
    return () => mallocTrim(0);
  } catch {
    // koffi is optional, and only glibc has `malloc_trim`.
    return () => undefined;
  }
}
