/**
 * Writes a command's input to its pipe, and records how much the pipe has taken, so that the next
 * agent process can continue there. It polls, because a socket does not report partial writes.
 */
import { closeSync, truncate, writeFileSync, writeSync } from 'node:fs';
import type { InputPipe, PipeHandlers } from '#actors/ports/processes.ts';

const POLL_MS_MAX = 50;
const RECORD_BYTES = 16;

interface Options {
  /** Does not block. */
  readonly descriptor: number;
  /** An existing file. It needs no sync, because the command does not outlive the page cache. */
  readonly record: string;
  readonly earlierBytes: number | undefined;
  readonly handlers: PipeHandlers;
  /** The pipe has taken the whole input, and is closed. */
  onWritten(): void;
}

export class InputWriter implements InputPipe {
  waitingBytes = 0;
  readonly earlierBytes: number | undefined;
  private readonly options: Options;
  private readonly queue: (Uint8Array | 'end')[] = [];
  private writtenBytes: number;
  private isClosed = false;

  constructor(options: Options) {
    this.options = options;
    this.earlierBytes = options.earlierBytes;
    this.writtenBytes = options.earlierBytes ?? 0;
    this.record(this.writtenBytes);
  }

  write(bytes: Uint8Array): void {
    this.waitingBytes += bytes.length;
    if (this.queue.push(bytes) === 1) this.flush();
  }

  end(): void {
    if (this.queue.push('end') === 1) this.flush();
  }

  destroy(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    closeSync(this.options.descriptor);
    setImmediate(() => this.options.handlers.closed());
  }

  readonly pause = () => undefined;
  readonly resume = () => undefined;

  private flush(waitedMs = 0): void {
    const before = this.writtenBytes;
    while (!this.isClosed && this.queue.length > 0) {
      const next = this.queue[0]!;
      if (next === 'end') {
        this.destroy();
        this.options.onWritten();
      } else if (!this.writeFirst(next)) {
        const delayMs = this.writtenBytes > before ? 1 : Math.min(waitedMs + 1, POLL_MS_MAX);
        setTimeout(() => this.flush(delayMs), delayMs);
        return;
      }
    }
    if (waitedMs > 0 && !this.isClosed) this.options.handlers.drained();
  }

  /** Returns whether the pipe has taken all of the queue's first entry. */
  private writeFirst(bytes: Uint8Array): boolean {
    let count = 0;
    this.record('unknown');
    try {
      count = writeSync(this.options.descriptor, bytes);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') this.destroy();
    }
    this.writtenBytes += count;
    this.record(this.writtenBytes);
    this.waitingBytes -= count;
    if (count < bytes.length) this.queue[0] = bytes.subarray(count);
    else this.queue.shift();
    return count === bytes.length;
  }

  private record(count: number | 'unknown'): void {
    try {
      writeFileSync(this.options.record, String(count).padEnd(RECORD_BYTES), { flag: 'r+' });
    } catch {
      // On a full disk the input goes on, but an outdated count must not be believed.
      truncate(this.options.record, () => undefined);
    }
  }
}
