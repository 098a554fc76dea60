/** Finds where the last lines of an output begin, without reading the rest. */

const BLOCK_BYTES = 16 * 1024;
/** Bounds the tail of output that has few line breaks. */
const BYTES_PER_LINE = 4096;
const NEWLINE = 0x0a;

/** `offset` exceeds the requested one if the bytes in between were dropped. */
export interface OutputRange {
  readonly data: Uint8Array;
  readonly offset: number;
  readonly size: number;
}

/** Returns the byte offset of the last `lines` lines. */
export async function findTail(
  read: (offset: number, length: number) => Promise<OutputRange>,
  lines: number,
): Promise<number> {
  const { size, offset: firstKept } = await read(0, 1);
  const earliest = Math.max(firstKept, size - lines * BYTES_PER_LINE);
  let remaining = lines;
  // A line break in the last byte starts no further line.
  for (let end = size - 1; end > earliest; end -= BLOCK_BYTES) {
    const start = Math.max(earliest, end - BLOCK_BYTES);
    const block = await read(start, end - start);
    // The task has written more since our first read, and the agent has discarded this block.
    if (block.offset > start) return block.offset;
    const at = block.data.findLastIndex((byte) => byte === NEWLINE && --remaining === 0);
    if (at >= 0) return start + at + 1;
  }
  return earliest;
}
