/**
 * A path as a lookup key: its UTF-8 bytes padded to words, so that it is hashed and compared four
 * bytes at a time.
 */
import { limits } from '#protocol/core/limits.ts';
import type { ByteView } from '../../codec/byte-view.ts';

/** At most three bytes per character, plus one word of padding. */
const KEY_BYTES = 3 * limits.pathBytes + 4;

/** Holds one path at a time. */
export class PathKey {
  readonly words = new Int32Array(KEY_BYTES >>> 2);
  private readonly buffer = Buffer.from(this.words.buffer);
  /** In bytes. */
  length = 0;
  hash = 0;
  /** The current path as a string, if known. Setting the same string again is free. */
  text: string | undefined;

  /** Returns false if the path exceeds the length limit. */
  setText(path: string): boolean {
    if (path.length > limits.pathBytes) return false;
    if (path === this.text) return true;
    const { buffer } = this;
    const length = buffer.write(path);
    for (let at = length; at < paddedLength(length); at++) buffer[at] = 0;
    this.finish(length);
    this.text = path;
    return true;
  }

  /** Returns false if the path exceeds the length limit. */
  setBytes({ words: from }: ByteView, start: number, length: number): boolean {
    if (length > KEY_BYTES - 4) return false;
    const { buffer, words } = this;
    const whole = length >>> 2;
    for (let word = 0; word < whole; word++) words[word] = from.getInt32(start + 4 * word, true);
    words[whole] = 0;
    for (let at = 4 * whole; at < length; at++) buffer[at] = from.getUint8(start + at);
    this.finish(length);
    return true;
  }

  private finish(length: number): void {
    const { words } = this;
    const end = paddedLength(length);
    let hash = length;
    for (let at = 0; at < end >>> 2; at++) {
      hash = Math.imul(hash ^ words[at]!, 0x5bd1e995);
      hash ^= hash >>> 15;
    }
    hash = Math.imul(hash, 0x85ebca6b);
    this.hash = hash ^ (hash >>> 13);
    this.length = length;
    this.text = undefined;
  }
}

export function paddedLength(length: number): number {
  return (length + 3) & ~3;
}
