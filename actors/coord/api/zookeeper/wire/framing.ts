import { EMPTY_SPAN, Span } from '../../../codec/span.ts';
import { JuteReader } from './jute.ts';

/** Cuts what a connection receives into frames: a length of four bytes, then so many bytes. */
export class Framing {
  private pieces: Uint8Array[] = [];
  private length = 0;
  private span = EMPTY_SPAN;
  private position = 0;

  push(bytes: Uint8Array): void {
    this.pieces.push(bytes);
    this.length += bytes.length;
  }

  /** The next four bytes as letters; undefined when they are not there yet. */
  peek(): string | undefined {
    return this.has(4) ? this.span.text(this.position, 4, 'latin1') : undefined;
  }

  /** The next frame, which may be read later; undefined when it is not whole yet; 'bad' when its length is none. */
  next(maxBytes: number): JuteReader | 'bad' | undefined {
    if (!this.has(4)) return undefined;
    const size = this.span.words.getInt32(this.position);
    if (size < 0 || size > maxBytes) return 'bad';
    if (!this.has(4 + size)) return undefined;
    const start = this.position + 4;
    this.position = start + size;
    return new JuteReader(this.span, start, this.position);
  }

  private has(count: number): boolean {
    return this.span.length - this.position >= count || this.gather(count);
  }

  /** Joined only once enough has come, so that a large frame in many pieces is copied once. */
  private gather(count: number): boolean {
    const { span, position, pieces } = this;
    const here = span.length - position;
    if (here + this.length < count) return false;
    if (here > 0) pieces.unshift(span.view(position, here));
    this.span = new Span(pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces));
    this.position = 0;
    this.pieces = [];
    this.length = 0;
    return true;
  }
}
