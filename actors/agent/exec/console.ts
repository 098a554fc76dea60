/**
 * A running process as seen by HTTP clients. Any number can read its output and wait for its exit;
 * one at a time can write. HTTP connections are reliable, so unlike attach-session.ts this needs no
 * channels.
 */
import type { TerminalSize } from '#protocol/agents/attachment.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { Pipe } from '../../ports/processes.ts';
import type { Status } from '../model/status.ts';

export type ConsoleEnd = Partial<
  Pick<Status, 'exitCode' | 'signal' | 'state' | 'reason' | 'message'>
>;

export interface Reader {
  /** While this is true, output is held back. The reader calls `flow` when it can accept more. */
  isFull(): boolean;
  /** `bytes` is never empty. */
  output(stream: 'stdout' | 'stderr', bytes: Uint8Array): void;
  /** Called after all output. */
  ended(): void;
}

export abstract class Console {
  /** Undefined while the process runs. */
  end: ConsoleEnd | undefined;
  /** Set and cleared by the client that writes to `input`. */
  writer: { drained(): void } | undefined;
  private readonly waiters = new Set<(end: ConsoleEnd) => void>();

  /** With `none` the process can only be awaited and signalled. */
  abstract readonly streams: 'none' | 'pipes' | 'terminal';
  /** Input after the exit is discarded. */
  abstract get input(): Pick<Pipe, 'write' | 'end' | 'waitingBytes'>;
  abstract addReader(reader: Reader): void;
  abstract removeReader(reader: Reader): void;
  /** Delivers as much output as the readers can accept. */
  abstract flow(): void;
  abstract resize(size: TerminalSize): void;
  abstract signal(signal: TaskSignal): void;

  /** Calls `ended` once; synchronously if the process has already exited. */
  whenEnded(ended: (end: ConsoleEnd) => void): { cancel(): void } {
    if (this.end === undefined) this.waiters.add(ended);
    else ended(this.end);
    return { cancel: () => this.waiters.delete(ended) };
  }

  /** Records the exit. No more output follows. */
  finish(end: ConsoleEnd): void {
    this.end = end;
    this.flow();
    this.writer?.drained();
    for (const ended of this.waiters) ended(end);
    this.waiters.clear();
  }
}
