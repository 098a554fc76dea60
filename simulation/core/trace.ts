/**
 * The trace of a run: a hash that is equal for equal seeds and, optionally, printed lines. Lines
 * are formatted only if they are printed; the hash uses the raw fields.
 */
import { Hash64 } from './hash.ts';

export class Trace {
  private readonly hasher = new Hash64();
  private readonly print: ((line: string) => void) | undefined;
  private readonly nowMs: () => number;
  /** Number of recorded events. */
  count = 0;

  constructor(nowMs: () => number, print?: (line: string) => void) {
    this.nowMs = nowMs;
    this.print = print;
  }

  get isPrinted(): boolean {
    return this.print !== undefined;
  }

  /** `detail` is hashed and printed, `bytes` is only hashed, and `more` is only printed. */
  record(node: string, event: string, detail = '', bytes?: Uint8Array, more?: () => string): void {
    this.count++;
    this.hasher
      .text(node)
      .text(event)
      .text(detail)
      .number(this.nowMs() * 1000);
    if (bytes !== undefined) this.hasher.bytes(bytes);
    this.print?.(
      `${this.nowMs().toFixed(3).padStart(11)} ${node.padEnd(10)} ${event} ${detail}${more === undefined ? '' : ` ${more()}`}`,
    );
  }

  hash(): string {
    return this.hasher.digest();
  }
}
