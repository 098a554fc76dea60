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

  /** Returns the lines that this chunk completes, if any. */
  add(bytes: Uint8Array): Lines | undefined {
    const end = bytes.lastIndexOf(NEWLINE[0]!) + 1;
    if (end > 0) return this.emit([bytes.subarray(0, end)], bytes.subarray(end));
    if (this.partBytes + bytes.length >= LINE_BYTES_MAX) {
      const cut = countCompleteUtf8Bytes(bytes);
      return this.emit([bytes.subarray(0, cut), NEWLINE], bytes.subarray(cut));
    }
    this.keep(bytes);
    return undefined;
  }

  /** Returns the unterminated last line, if any. Call it at the end of the stream. */
  flush(): Lines | undefined {
    return this.partBytes === 0 ? undefined : this.add(NEWLINE);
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

export function prefixLines(prefix: string, lines: Lines): Buffer {
  // In Latin-1, each byte is one character, so that output in any encoding stays as it is.
  const head = Buffer.from(prefix).toString('latin1');
  const text = lines.toString('latin1', 0, lines.length - 1);
  return Buffer.from(`${head}${text.split('\n').join(`\n${head}`)}\n`, 'latin1');
}

/** Returns the lines as text, without their newlines. */
export function decodeLines(lines: Lines): string[] {
  return lines.toString().split('\n').slice(0, -1);
}
