/** Regroups chunks of output into whole lines, in linear time and without changing a byte. */
import { countCompleteUtf8Bytes } from '#protocol/core/codec.ts';

/** One or more lines, each with its newline. */
export type Lines = Buffer;

/** Longer lines are emitted in parts, which bounds memory whatever a task writes. */
const LINE_BYTES_MAX = 1024 * 1024;
const NEWLINE = Buffer.from('\n');

export class LineSplitter {
  /** The unterminated last line. */
  private parts: Uint8Array[] = [];
  private partBytes = 0;

  /** Returns the lines that this chunk completes. All but the first are a view of it. */
  add(bytes: Uint8Array): Lines[] {
    const end = bytes.lastIndexOf(NEWLINE[0]!) + 1;
    if (end > 0) {
      const firstEnd = bytes.indexOf(NEWLINE[0]!) + 1;
      const first = this.emit([bytes.subarray(0, firstEnd)], bytes.subarray(end));
      if (firstEnd === end) return [first];
      return [first, Buffer.from(bytes.buffer, bytes.byteOffset + firstEnd, end - firstEnd)];
    }
    if (this.partBytes + bytes.length >= LINE_BYTES_MAX) {
      const cut = countCompleteUtf8Bytes(bytes);
      return [this.emit([bytes.subarray(0, cut), NEWLINE], bytes.subarray(cut))];
    }
    this.keep(bytes);
    return [];
  }

  /** Returns the unterminated last line, if any. Call it at the end of the stream. */
  flush(): Lines[] {
    return this.partBytes === 0 ? [] : this.add(NEWLINE);
  }

  private emit(ending: readonly Uint8Array[], rest: Uint8Array): Lines {
    const lines = Buffer.concat([...this.parts, ...ending]);
    [this.parts, this.partBytes] = [[], 0];
    this.keep(rest);
    return lines;
  }

  private keep(bytes: Uint8Array): void {
    // A view would retain the whole message that brought it.
    this.parts.push(Buffer.from(bytes));
    this.partBytes += bytes.length;
  }
}

/** Creates no string or buffer for a line, which would make the heap grow under long output. */
export function prefixLines(prefix: string, lines: Lines): Buffer {
  const head = Buffer.from(prefix);
  // In Latin-1, each byte is one character, and a string is searched faster than a buffer.
  const text = lines.toString('latin1');
  const ends: number[] = [];
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) ends.push(at + 1);
  // The lines start at the end of the result, from where each moves forward behind its prefix.
  const shift = ends.length * head.length;
  const result = Buffer.allocUnsafe(shift + lines.length);
  result.set(lines, shift);
  let start = 0;
  for (const [index, end] of ends.entries()) {
    const to = start + index * head.length;
    result.set(head, to);
    result.copyWithin(to + head.length, shift + start, shift + end);
    start = end;
  }
  return result;
}

/** Returns the lines as text, without their newlines. */
export function decodeLines(lines: Lines): string[] {
  return lines.toString().split('\n').slice(0, -1);
}
