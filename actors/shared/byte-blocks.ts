/**
 * A send buffer addressed by stream offset. Bytes are stored in fixed-size blocks, however small
 * the writes are.
 */
import { limits } from '#protocol/core/limits.ts';

const BLOCK_BYTES = limits.outputChunkBytes;

export class ByteBlocks {
  private readonly blocks: Uint8Array[] = [];
  /** Offset of the first block. The blocks cover `first` up to `end`, and all but the last are full. */
  private first = 0;
  /** The offset after the last byte. */
  end = 0;

  push(bytes: Uint8Array): void {
    for (let from = 0; from < bytes.length;) {
      const used = (this.end - this.first) % BLOCK_BYTES;
      if (this.end - this.first === this.blocks.length * BLOCK_BYTES)
        this.blocks.push(new Uint8Array(BLOCK_BYTES));
      const piece = bytes.subarray(from, from + BLOCK_BYTES - used);
      this.blocks.at(-1)!.set(piece, used);
      from += piece.length;
      this.end += piece.length;
    }
  }

  /** The range must have been pushed, and not dropped. */
  read(from: number, to: number): Uint8Array {
    const parts: Uint8Array[] = [];
    for (let at = from; at < to; at += parts.at(-1)!.length) {
      const index = Math.floor((at - this.first) / BLOCK_BYTES);
      const begin = this.first + index * BLOCK_BYTES;
      parts.push(this.blocks[index]!.subarray(at - begin, to - begin));
    }
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  }

  /** Releases the blocks before `offset`. */
  drop(offset: number): void {
    while (this.blocks.length > 0 && this.first + BLOCK_BYTES <= offset) {
      this.blocks.shift();
      this.first += BLOCK_BYTES;
    }
  }
}
