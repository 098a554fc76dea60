/** The part of an output that is shown. There may be gigabytes: the window moves through them, and a search reads past it. */
import { joined, piecesOf, type Read } from './pieces.ts';

/** What one move fetches, and what is kept: a browser lays out a megabyte of text in a fraction of a second. */
const STEP_BYTES = 128 * 1024;
const KEPT_BYTES = 1024 * 1024;
const BLOCK_BYTES = 16 * 1024;
const NEWLINE = 0x0a;
export const MATCHES_MAX = 500;
/** Of a longer line the search sees one part after the other. */
const LINE_BYTES_MAX = 1024 * 1024;
const MATCH_CHARACTERS = 300;
// biome-ignore lint/suspicious/noControlCharactersInRegex: these are what is looked for
const ESCAPES = /\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b\n]*(\x07|\x1b\\)|[ -/]*[0-~])/g;

/** Whole lines, as far as they are there. Their offset stays while the window moves, so that they are not laid out again. */
export interface Block {
  readonly offset: number;
  readonly text: string;
}

/** Its moves take turns, and reject with a Refusal. */
export class OutputWindow {
  /** Bytes before it have been dropped. */
  keptFrom = 0;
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

  /** What has been written meanwhile. Unless the reader `follows` the end, nothing that he may be reading goes. */
  update(follows: boolean): Promise<void> {
    return this.move(async () => {
      const { size } = this;
      const isAtEnd = this.end >= size;
      await this.measure();
      if (this.size <= this.end) return;
      const isNew = this.bytes.length === 0;
      if (isNew || (follows && isAtEnd && this.size - this.end > KEPT_BYTES))
        await this.load(this.size - STEP_BYTES, this.size);
      else if (isAtEnd && (follows || this.size - this.from <= KEPT_BYTES))
        await this.append(this.size);
    });
  }

  /** With Infinity its end. */
  showAround(offset: number): Promise<void> {
    return this.move(async () => {
      await this.measure();
      const from = Math.min(offset - BLOCK_BYTES, this.size - STEP_BYTES);
      await this.load(from, Math.max(from, this.keptFrom) + STEP_BYTES);
    });
  }

  showEarlier(): Promise<void> {
    return this.move(async () => {
      const { from, bytes } = this;
      const earlier = await this.range(Math.max(this.keptFrom, from - STEP_BYTES), from);
      if (earlier.from + earlier.bytes.length !== from) return this.measure();
      this.from = earlier.from;
      this.bytes = joined([earlier.bytes, bytes]).subarray(0, KEPT_BYTES);
    });
  }

  showLater(): Promise<void> {
    return this.move(() => this.append(Math.min(this.size, this.end + STEP_BYTES)));
  }

  /** A block begins at `cutAt` too, so that the line there can be scrolled to. */
  blocks(cutAt?: number): readonly Block[] {
    const { bytes, from } = this;
    const lineAfter = (index: number) => bytes.indexOf(NEWLINE, index) + 1 || bytes.length;
    // Half a line is not shown, unless there is little else.
    let start = from > this.keptFrom && lineAfter(0) < BLOCK_BYTES ? lineAfter(0) : 0;
    const blocks: Block[] = [];
    while (start < bytes.length) {
      const cut = (cutAt ?? -1) - from;
      const border = start + BLOCK_BYTES - ((from + start) % BLOCK_BYTES);
      let end = lineAfter(start === cut ? start : border);
      if (cut > start && cut < end) end = cut;
      // The rest of a character may yet come.
      const text = new TextDecoder().decode(bytes.subarray(start, end), { stream: true });
      blocks.push({ offset: from + start, text: asOnTerminal(text) });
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
    ({ offset: this.keptFrom, size: this.size } = await this.read(0, 1));
  }

  private async load(from: number, end: number): Promise<void> {
    Object.assign(this, await this.range(Math.max(this.keptFrom, from), Math.min(this.size, end)));
  }

  private async append(end: number): Promise<void> {
    const later = await this.range(this.end, end);
    const whole = later.from === this.end ? joined([this.bytes, later.bytes]) : later.bytes;
    this.bytes = whole.subarray(-KEPT_BYTES);
    this.from = later.from + later.bytes.length - this.bytes.length;
  }

  /** What lies behind the last hole in it. */
  private async range(from: number, end: number) {
    let parts: Uint8Array[] = [];
    let [begin, next] = [from, from];
    for await (const { offset, bytes } of piecesOf(this.read, from, end)) {
      if (offset !== next) [begin, parts] = [offset, []];
      parts.push(bytes);
      next = offset + bytes.length;
    }
    return { from: begin, bytes: joined(parts) };
  }
}

/** Without colours, and of a line that was written over, as by a bar of progress, what was written last. */
export function asOnTerminal(text: string): string {
  const plain = text.replace(ESCAPES, '');
  if (!plain.includes('\r')) return plain;
  const lastOf = (line: string) => line.split('\r').findLast((part) => part !== '') ?? '';
  return plain.split('\n').map(lastOf).join('\n');
}

export interface Match {
  /** Of the line's first byte. */
  readonly offset: number;
  /** From 1, of the lines that are kept. */
  readonly line: number;
  /** Of a long line what stands around the words. */
  readonly text: string;
}

/** The lines that have these words, in any case: after each piece all that are found so far, and how far it has come. */
export async function* matchesIn(
  read: Read,
  size: number,
  words: string,
): AsyncGenerator<{ matches: readonly Match[]; readUpTo: number }> {
  const wanted = words.toLowerCase();
  const decoder = new TextDecoder();
  const matches: Match[] = [];
  let rest: Uint8Array = new Uint8Array();
  let line = 1;
  for await (const piece of piecesOf(read, 0, size)) {
    const bytes = joined([rest, piece.bytes]);
    const from = piece.offset - rest.length;
    const readUpTo = from + bytes.length;
    const isCut = readUpTo >= size || bytes.length > LINE_BYTES_MAX;
    const whole = isCut ? bytes.length : bytes.lastIndexOf(NEWLINE) + 1;
    const isThere = asOnTerminal(decoder.decode(bytes.subarray(0, whole)))
      .toLowerCase()
      .includes(wanted);
    for (let start = 0; start < whole && matches.length < MATCHES_MAX; ) {
      const newline = bytes.indexOf(NEWLINE, start);
      const end = newline < 0 ? whole : newline;
      const text = isThere ? asOnTerminal(decoder.decode(bytes.subarray(start, end))) : '';
      const at = text.toLowerCase().indexOf(wanted);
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
