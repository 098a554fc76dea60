/** Splits chunks of output into lines, in linear time. */

/** Longer lines are emitted in parts, which bounds memory whatever a task writes. */
const LINE_MAX = 1024 * 1024;

export class LineSplitter {
  private readonly decoder = new TextDecoder();
  /**
   * The unterminated last line. Only appended to: searching it would make V8 flatten, and so copy,
   * the string.
   */
  private partial = '';

  /** Returns the lines that this chunk completes, without their newlines. */
  add(bytes: Uint8Array): string[] {
    return this.split(this.decoder.decode(bytes, { stream: true }));
  }

  /** Returns the unterminated last line, if any. Call it at the end of the stream. */
  flush(): string[] {
    const lines = this.split(this.decoder.decode());
    if (this.partial !== '') lines.push(this.partial);
    this.partial = '';
    return lines;
  }

  private split(text: string): string[] {
    const lines = text.split('\n');
    const last = lines.pop() ?? '';
    if (lines.length === 0) this.partial += last;
    else {
      lines[0] = this.partial + lines[0];
      this.partial = last;
    }
    if (this.partial.length < LINE_MAX) return lines;
    lines.push(this.partial);
    this.partial = '';
    return lines;
  }
}
