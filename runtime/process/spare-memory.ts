/**
 * A process that has come to rest gives back what it needed for a while only (decision 53). V8 does part of that by
 * itself, once; what its compilers and Node's buffers have had from the C library stays with the process for good.
 */
import { createRequire } from 'node:module';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** A look costs a waking: a process at rest takes fewer. */
const LOOK_MS = { afterWork: 5_000, atRest: 15_000 };
/** Of one processor, since the last look. */
const RESTING_SHARE = 0.02;
/**
 * A collection throws compiled code away too, and the next rush runs at half its speed for a second or two. So after
 * much work it waits for a longer rest: so many times the processor time of that work, within a bound.
 */
const REST_BY_WORK = 10;
const REST_MS_MAX = 60_000;
/** Less is not worth a collection: after work, and where nothing has happened, since the young generation fills again. */
const GROWN_BYTES = { afterWork: 3 * 1024 ** 2, atRest: 8 * 1024 ** 2 };
/** After so much only the young generation is collected, and the C library asked. */
const TIDIED_BYTES = 512 * 1024;
/** A collection holds the process up: for 40 ms with the heap of an idle one. A larger one is left to V8. */
const HEAP_BYTES_MAX = 48 * 1024 ** 2;
/** V8's threads hand the pages back. */
const SWEEP_MS = 200;

let collect: ((options: object) => void) | undefined;
let trim: (() => void) | undefined;

export function giveBackSpareMemory(): void {
  let cpu = process.cpuUsage();
  let leastBytes = 0;
  let tidiedBytes = 0;
  let hasWorked = true;
  let workMs = 0;
  let restMs = 0;
  const trimmed = () => {
    trim?.();
    cpu = process.cpuUsage();
    leastBytes = process.memoryUsage.rss();
    tidiedBytes = leastBytes;
    hasWorked = false;
  };
  const look = (afterMs: number) => {
    const { user, system } = process.cpuUsage(cpu);
    cpu = process.cpuUsage();
    const cpuMs = (user + system) / 1000;
    if (cpuMs > RESTING_SHARE * afterMs) {
      hasWorked = true;
      workMs += cpuMs;
      restMs = 0;
      lookAfter(LOOK_MS.afterWork);
      return;
    }
    lookAfter(LOOK_MS.atRest);
    restMs += afterMs;
    if (restMs < Math.min(REST_BY_WORK * workMs, REST_MS_MAX)) return;
    workMs = 0;
    const bytes = process.memoryUsage.rss();
    if (bytes - leastBytes >= (hasWorked ? GROWN_BYTES.afterWork : GROWN_BYTES.atRest)) {
      trim ??= loadTrim();
      if (getHeapStatistics().used_heap_size <= HEAP_BYTES_MAX)
        collectGarbage({ type: 'major', flavor: 'last-resort' });
      setTimeout(trimmed, SWEEP_MS).unref();
    } else if (bytes - tidiedBytes >= TIDIED_BYTES) {
      collectGarbage({ type: 'minor' });
      trim?.();
      tidiedBytes = process.memoryUsage.rss();
    }
  };
  const lookAfter = (delayMs: number) => setTimeout(look, delayMs, delayMs).unref();
  lookAfter(LOOK_MS.afterWork);
}

function collectGarbage(how: object): void {
  if (collect === undefined) {
    setFlagsFromString('--expose-gc');
    collect = runInNewContext('gc') as (options: object) => void;
  }
  collect({ ...how, execution: 'sync' });
}

function loadTrim(): () => void {
  try {
    const koffi = createRequire(import.meta.url)('koffi') as typeof import('koffi');
    const mallocTrim = koffi.load(null).func('int malloc_trim(size_t kept)');
    return () => mallocTrim(0);
  } catch {
    // koffi is optional, and only the GNU C library keeps what is free in this way.
    return () => undefined;
  }
}
