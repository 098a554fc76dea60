/** Whole lines out of the pieces in which output comes, in time that grows as the output does. */

/** A longer line is told in parts: memory is bounded, whatever a task writes. */
const LINE_MAX = 1024 * 1024;

export class LineCutter {
  private readonly decoder = new TextDecoder();
  /** Of the line that has no end yet. Only ever added to: to look into it would copy it. */
  private begun = '';

  /** Without their ends. */
  add(bytes: Uint8Array): string[] {
    return this.cut(this.decoder.decode(bytes, { stream: true }));
  }

  /** What came after the last line's end, when nothing more comes. */
  rest(): string[] {
    const lines = this.cut(this.decoder.decode());
    if (this.begun !== '') lines.push(this.begun);
    this.begun = '';
    return lines;
  }

  private cut(text: string): string[] {
    const lines = text.split('\n');
    const last = lines.pop() ?? '';
    if (lines.length === 0) this.begun += last;
    else {
      lines[0] = this.begun + lines[0];
      this.begun = last;
    }
    if (this.begun.length < LINE_MAX) return lines;
    lines.push(this.begun);
    this.begun = '';
    return lines;
  }
}
