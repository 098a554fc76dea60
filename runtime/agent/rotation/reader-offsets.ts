/**
 * Tracks the offsets of one stream's readers. Readers are anonymous: a read is attributed to the
 * reader with the nearest lower offset.
 */
const READERS_MAX = 32;

export class ReaderOffsets {
  /** Sorted by offset. */
  private readers: { readonly offset: number; readonly untilMs: number }[] = [];

  /**
   * Records that a reader has everything before `offset`, and that later output is retained for it
   * until `untilMs`.
   */
  advance(offset: number, untilMs: number): void {
    const nearest = this.readers.findLastIndex((reader) => reader.offset <= offset);
    if (nearest >= 0) this.readers[nearest] = { offset, untilMs };
    else if (this.readers.unshift({ offset, untilMs }) > READERS_MAX) this.readers.pop();
  }

  /** Returns the offset of the slowest reader that has not expired. */
  findSlowest(nowMs: number): number | undefined {
    this.readers = this.readers.filter(({ untilMs }) => untilMs > nowMs);
    return this.readers[0]?.offset;
  }
}
