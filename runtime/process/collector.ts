import { setFlagsFromString } from 'node:v8';

/**
 * For masters and coords: the next full collection comes when the heap is three times what the last one has left. Of its
 * own accord V8 may leave so little room that a new leader meets two as it takes over, each of a second, and a coord one
 * each second, for buffers that die young.
 */
export function collectSeldom(): void {
  setFlagsFromString('--heap-growing-percent=200');
  // For a young generation of 8 MB four threads take more cpu time than one.
  setFlagsFromString('--no-parallel-scavenge');
}

/** For a coord: a write passes through dozens of small functions, of which V8 would put only a few into one (decision 59). */
export function inlineMore(): void {
  setFlagsFromString('--max-inlined-bytecode-size=900');
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=3000');
}

/** For a large heap. Otherwise every few large buffers start a full collection, during which each new buffer marks for milliseconds. */
export function countBuffersWithHeap(): void {
  setFlagsFromString('--external-memory-accounted-in-global-limit');
}

/** For a coord: what lasts lies outside of its heap, and nearly all else is gone when its write is answered (decision 55). */
export function expectEarlyDeaths(): void {
  // Young buffers are collected when they are twice this. Left to itself V8 meets its bound for all buffers first.
  setFlagsFromString('--scavenger-max-new-space-capacity-mb=4');
  // One collection that finds the writes under way alive, and V8 would put all later ones among the old at once.
  setFlagsFromString('--no-allocation-site-pretenuring');
}
