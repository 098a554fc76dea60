/**
 * Standard input of a virtual process. A script with `cat` reads it as it arrives; any other script
 * never reads it.
 */
import type { Pipe, PipeHandlers } from '#actors/ports/processes.ts';

export class VirtualInput {
  private waiting: Uint8Array[] = [];
  private hasEnded = false;
  private isClosed = false;
  private handlers: PipeHandlers | undefined;
  private reader: { take(bytes: Uint8Array): void; ended(): void } | undefined;

  /** Returns undefined if the input already has a writer. */
  open(handlers: PipeHandlers): Pipe | undefined {
    if (this.handlers !== undefined) return undefined;
    this.handlers = handlers;
    const nothing = () => undefined;
    const input = this;
    return {
      get waitingBytes() {
        return input.waiting.reduce((sum, { length }) => sum + length, 0);
      },
      write: (bytes) => {
        if (this.isClosed || this.hasEnded) return;
        this.waiting.push(bytes);
        this.flow();
      },
      end: () => {
        this.hasEnded = true;
        this.flow();
      },
      destroy: () => {
        this.isClosed = true;
      },
      pause: nothing,
      resume: nothing,
    };
  }

  read(reader: { take(bytes: Uint8Array): void; ended(): void }): void {
    this.reader = reader;
    this.flow();
  }

  /** Called when the process has ended. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.handlers?.closed();
  }

  private flow(): void {
    const { reader } = this;
    if (reader === undefined || this.isClosed) return;
    const waited = this.waiting;
    this.waiting = [];
    for (const bytes of waited) reader.take(bytes);
    if (waited.length > 0) this.handlers?.drained();
    if (!this.hasEnded) return;
    this.reader = undefined;
    reader.ended();
  }
}
