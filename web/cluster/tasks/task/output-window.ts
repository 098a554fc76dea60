/**
 * A sliding window over a task's output, which may be gigabytes long, and a streaming search
 * through all of it.
 */
import { carryStyle, renderTerminalText } from './escapes.ts';
import { type Chunk, concatBytes, type Read, readRange } from './ranges.ts';

/**
 * Bytes fetched per move, and bytes buffered: a browser lays out a megabyte of text in a fraction
 * of a second.
 */
const STEP_BYTES = 128 * 1024;
const BUFFER_BYTES = 1024 * 1024;
const BLOCK_BYTES = 16 * 1024;
const NEWLINE = 0x0a;
export const MATCHES_MAX = 500;
/** The search splits longer lines into parts. */
const LINE_BYTES_MAX = 1024 * 1024;
const MATCH_CHARACTERS = 300;

/**
 * A run of whole lines. Its offset is stable while the window moves, so the browser need not lay it
 * out again.
 */
export interface Block {
  readonly offset: number;
  /** With its escape sequences. It begins with the style that the block before it has left. */
  readonly text: string;
}

/** Moves are serialized, and reject with an ApiError. */
export class OutputWindow {
  /** The agent has discarded the output before this offset. */
  retainedFrom = 0;
  size = 0;
  from = 0;
  private bytes = new Uint8Array();
  private readonly read: Read;
  private last: Promise<unknown> = Promise.resolve();

  constructor(read: Read) {
    this.read = read;
  }

  get end(): number {
    return this.from + this.bytes.length;
  }

  /** Fetches new output. Unless the reader `follows` the end, no buffered text is evicted. */
  update(follows: boolean): Promise<void> {
    return this.move(async () => {
      const { size } = this;
      const isAtEnd = this.end >= size;
      await this.measure();
      if (this.size <= this.end) return;
      const isNew = this.bytes.length === 0;
      // At first, and when the task writes more than the buffer holds between two polls, we jump to
      // the end instead of fetching what would be evicted at once.
      if (isNew || (follows && isAtEnd && this.size - this.end > BUFFER_BYTES))
        await this.load(this.size - STEP_BYTES, this.size);
      else if (isAtEnd && (follows || this.size - this.from <= BUFFER_BYTES))
        await this.append(this.size);
    });
  }

  /** Moves the window to an offset; Infinity means the end. */
  showAround(offset: number): Promise<void> {
    return this.move(async () => {
      await this.measure();
      const from = Math.min(offset - BLOCK_BYTES, this.size - STEP_BYTES);
      await this.load(from, Math.max(from, this.retainedFrom) + STEP_BYTES);
    });
  }

  showEarlier(): Promise<void> {
    return this.move(async () => {
      const { from, bytes } = this;
      const earlier = await this.range(Math.max(this.retainedFrom, from - STEP_BYTES), from);
      // The agent has discarded these bytes meanwhile, so we only learn where its output begins
      // now.
      if (earlier.from + earlier.bytes.length !== from) return this.measure();
      this.from = earlier.from;
      this.bytes = concatBytes([earlier.bytes, bytes]).subarray(0, BUFFER_BYTES);
    });
  }

  showLater(): Promise<void> {
    return this.move(() => this.append(Math.min(this.size, this.end + STEP_BYTES)));
  }

  /**
   * Splits the buffer into blocks. One starts at `cutAt`, so that the view can scroll to that line.
   */
  blocks(cutAt?: number): readonly Block[] {
    const { bytes, from } = this;
    const lineAfter = (index: number) => bytes.indexOf(NEWLINE, index) + 1 || bytes.length;
    // Skip a partial first line, unless it is very long.
    let start = from > this.retainedFrom && lineAfter(0) < BLOCK_BYTES ? lineAfter(0) : 0;
    const blocks: Block[] = [];
    let style = '';
    while (start < bytes.length) {
      const cut = (cutAt ?? -1) - from;
      const border = start + BLOCK_BYTES - ((from + start) % BLOCK_BYTES);
      let end = lineAfter(start === cut ? start : border);
      if (cut > start && cut < end) end = cut;
      // The last character may be incomplete.
      const text = new TextDecoder().decode(bytes.subarray(start, end), { stream: true });
      blocks.push({ offset: from + start, text: style + text });
      style = carryStyle(style + text);
      start = end;
    }
    return blocks;
  }

  private move(run: () => Promise<void>): Promise<void> {
    const moved = this.last.then(run, run);
    this.last = moved;
    return moved;
  }

  private async measure(): Promise<void> {
    ({ offset: this.retainedFrom, size: this.size } = await this.read(0, 1));
  }

  private async load(from: number, end: number): Promise<void> {
    Object.assign(
      this,
      await this.range(Math.max(this.retainedFrom, from), Math.min(this.size, end)),
    );
  }

  private async append(end: number): Promise<void> {
    const later = await this.range(this.end, end);
    const whole = later.from === this.end ? concatBytes([this.bytes, later.bytes]) : later.bytes;
    this.bytes = whole.subarray(-BUFFER_BYTES);
    this.from = later.from + later.bytes.length - this.bytes.length;
  }

  /** Reads a range. If part of it was discarded, returns only the bytes after the last gap. */
  private async range(from: number, end: number) {
    let parts: Uint8Array[] = [];
    let [begin, next] = [from, from];
    for await (const { offset, bytes } of readRange(this.read, from, end)) {
      if (offset !== next) [begin, parts] = [offset, []];
      parts.push(bytes);
      next = offset + bytes.length;
    }
    return { from: begin, bytes: concatBytes(parts) };
  }
}

export interface Match {
  /** The offset of the line's first byte. */
  readonly offset: number;
  /** Counted from 1, within the retained output. */
  readonly line: number;
  /** The line, cut to the text around the match. */
  readonly text: string;
}

/**
 * Searches the output, ignoring case. After each chunk it yields all matches so far and the offset
 * reached.
 */
export async function* findMatches(
  chunks: AsyncIterable<Chunk>,
  term: string,
): AsyncGenerator<{ matches: readonly Match[]; readUpTo: number }> {
  const needle = term.toLowerCase();
  const decoder = new TextDecoder();
  const matches: Match[] = [];
  let rest: Uint8Array = new Uint8Array();
  let line = 1;
  for await (const chunk of chunks) {
    const bytes = concatBytes([rest, chunk.bytes]);
    const from = chunk.offset - rest.length;
    const readUpTo = from + bytes.length;
    const isCut = readUpTo >= chunk.size || bytes.length > LINE_BYTES_MAX;
    const whole = isCut ? bytes.length : bytes.lastIndexOf(NEWLINE) + 1;
    const hasMatch = renderTerminalText(decoder.decode(bytes.subarray(0, whole)))
      .toLowerCase()
      .includes(needle);
    for (let start = 0; start < whole && matches.length < MATCHES_MAX;) {
      const newline = bytes.indexOf(NEWLINE, start);
      const end = newline < 0 ? whole : newline;
      const text = hasMatch ? renderTerminalText(decoder.decode(bytes.subarray(start, end))) : '';
      const at = text.toLowerCase().indexOf(needle);
      const before = Math.max(0, at - MATCH_CHARACTERS / 2);
      if (at >= 0)
        matches.push({
          offset: from + start,
          line,
          text: text.slice(before, before + MATCH_CHARACTERS),
        });
      if (newline >= 0) line += 1;
      start = end + 1;
    }
    rest = bytes.subarray(whole);
    yield { matches: [...matches], readUpTo };
    if (matches.length >= MATCHES_MAX) return;
  }
}
