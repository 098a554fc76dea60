/** V8 garbage collector flags for the servers, and for commands that move data. */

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
  collectBuffersEarly();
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
  reduceMajorGcFrequency();
  collectBuffersEarly();
}

function collectBuffersEarly(): void {
  // Young buffers are collected at twice this size. By default, V8 would reach its external memory
  // limit first. Later versions of V8 lack the flag, and would print an error.
  if (process.versions.node.startsWith('24.')) setFlag('--scavenger-max-new-space-capacity-mb=4');
}

/** Every command imports this file, and few need node:v8. */
function setFlag(flag: string): void {
  process.getBuiltinModule('node:v8').setFlagsFromString(flag);
}
