import { ByteView, EMPTY_VIEW } from '#actors/coord/codec/byte-view.ts';
import { JuteReader } from './jute.ts';

/** Splits a connection's input into frames: a four-byte length followed by that many bytes. */
export class FrameDecoder {
  private chunks: Uint8Array[] = [];
  private length = 0;
  private view = EMPTY_VIEW;
  private position = 0;

  push(bytes: Uint8Array): void {
    this.chunks.push(bytes);
    this.length += bytes.length;
  }

  /**
   * Returns the next four bytes as text without consuming them, or undefined if they have not
   * arrived.
   */
  peek(): string | undefined {
    return this.has(4) ? this.view.text(this.position, 4, 'latin1') : undefined;
  }

  /**
   * Returns the next frame, which stays readable after further calls. Returns undefined if it is
   * incomplete, and 'bad' if its length is invalid.
   */
  next(maxBytes: number): JuteReader | 'bad' | undefined {
    if (!this.has(4)) return undefined;
    const size = this.view.words.getInt32(this.position);
    if (size < 0 || size > maxBytes) return 'bad';
    if (!this.has(4 + size)) return undefined;
    const start = this.position + 4;
    this.position = start + size;
    return new JuteReader(this.view, start, this.position);
  }

  private has(count: number): boolean {
    return this.view.length - this.position >= count || this.gather(count);
  }

  /**
   * Concatenates the chunks only when enough bytes have arrived, so that a large frame is copied
   * once.
   */
  private gather(count: number): boolean {
    const { view, position, chunks } = this;
    const here = view.length - position;
    if (here + this.length < count) return false;
    if (here > 0) chunks.unshift(view.view(position, here));
    this.view = new ByteView(chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks));
    this.position = 0;
    this.chunks = [];
    this.length = 0;
    return true;
  }
}
