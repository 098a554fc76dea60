/** Sets V8's flags for the servers, and for commands that move data. */

/** A longer interval costs memory, and saves no cpu time. */
const MINOR_GC_EVERY_BYTES = 4 * 1024 * 1024;

let bytesUntilMinorGc = Number.POSITIVE_INFINITY;
let isTunedForBulkData = false;
let collect: ((options: object) => void) | undefined;

/**
 * For servers, and for commands that move data. Node 26 aborts if a GC discards optimized code
 * during its direct call of a native function, such as `crc32`
 * (docs/findings/v8-aborts-after-gc-in-fast-api-call.sh).
 */
export function disableFastApiCalls(): void {
  setFlag('--no-turbo-fast-api-calls');
}

/**
 * For masters, coords and proxies: starts a major GC when the heap has tripled since the last one.
 * With V8's default headroom, a new leader can hit two major GCs of a second each during takeover,
 * and a coord one per second because of short-lived buffers.
 */
export function reduceMajorGcFrequency(): void {
  setFlag('--heap-growing-percent=200');
  // For a young generation of 8 MB, four threads use more CPU time than one.
  setFlag('--no-parallel-scavenge');
}

/**
 * For large heaps. Without this flag, every few large buffers trigger a major GC, during which each
 * buffer allocation spends milliseconds on incremental marking.
 */
export function countBuffersWithHeap(): void {
  setFlag('--external-memory-accounted-in-global-limit');
}

/**
 * For coords: long-lived data is stored off-heap, and almost every other object dies when its write
 * is answered (docs/design/storage.md#the-write-path). The same holds for the requests of a proxy.
 */
export function tuneForShortLivedObjects(): void {
  // Otherwise one scavenge that finds in-flight writes alive makes V8 allocate all later writes in
  // the old generation.
  setFlag('--no-allocation-site-pretenuring');
}

/**
 * For processes through which output and files pass. By default, their small heap gets a major GC
 * for every 5 MiB of buffers, which costs twice as much as moving the bytes. They do without
 * `countBuffersWithHeap`: dead buffers would raise the next limit, and memory grow with the transfer.
 */
export function tuneForBulkData(): void {
  disableFastApiCalls();
  reduceMajorGcFrequency();
  isTunedForBulkData = true;
  expectBulkData();
}

/**
 * For commands: postpones `tuneForBulkData` until data really moves, because a changed flag voids
 * V8's code cache.
 */
export function expectBulkData(): void {
  bytesUntilMinorGc = MINOR_GC_EVERY_BYTES;
}

/**
 * Call for each buffer that is read or sent. V8 would let 64 MiB of dead ones gather, and then often
 * collect the whole heap. Has no effect before one of the two functions above.
 */
export function countMovedBytes(bytes: number): void {
  bytesUntilMinorGc -= bytes;
  if (bytesUntilMinorGc > 0) return;
  if (!isTunedForBulkData) tuneForBulkData();
  bytesUntilMinorGc = MINOR_GC_EVERY_BYTES;
  collectGarbage({ type: 'minor' });
}

export function collectGarbage(options: object): void {
  if (collect === undefined) {
    setFlag('--expose-gc');
    collect = process.getBuiltinModule('node:vm').runInNewContext('gc');
  }
  collect!({ ...options, execution: 'sync' });
}

/** Every command imports this file, and few need node:v8. */
function setFlag(flag: string): void {
  process.getBuiltinModule('node:v8').setFlagsFromString(flag);
}
