import { setFlagsFromString } from 'node:v8';

/** For a process whose heap may become large, and grow at a stroke: a full collection of it takes a second. */
export function collectSeldom(): void {
  // Otherwise every few large buffers start one, during which each new buffer, however small, marks for milliseconds.
  setFlagsFromString('--external-memory-accounted-in-global-limit');
  // V8 lets a heap that has been at rest grow by a third at most: a new leader met two full collections as it took over.
  setFlagsFromString('--heap-growing-percent=100');
}

/**
 * For a process with a small heap through which many buffers pass: the next full collection comes when the heap is three
 * times what the last one has left. V8 may choose so little room that the buffers of one second use it up, and then collects
 * each second, for 60 ms of cpu time, although they die young.
 */
export function leaveRoomForBuffers(): void {
  setFlagsFromString('--heap-growing-percent=200');
}
