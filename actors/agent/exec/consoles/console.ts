/**
 * Something that runs, for clients who hold a connection to the agent: any number read it and wait for its end, one at a
 * time writes to it. A connection loses and repeats nothing, so unlike ../attachments.ts this needs no channels.
 */
import type { TerminalSize } from '../../../../protocol/agents/attachment.ts';
import type { TaskSignal } from '../../../../protocol/tasks/spec/signals.ts';
import type { Pipe } from '../../../ports/processes.ts';
import type { Status } from '../../attempts/status-updates.ts';

export type ConsoleEnd = Partial<
  Pick<Status, 'exitCode' | 'signal' | 'state' | 'reason' | 'message'>
>;

export interface Reader {
  /** While it is, output waits; the reader calls `flow` when it has room again. */
  isFull(): boolean;
  /** Never empty. */
  output(stream: 'stdout' | 'stderr', bytes: Uint8Array): void;
  /** Behind all output. */
  ended(): void;
}

export abstract class Console {
  /** Undefined while it runs. */
  end: ConsoleEnd | undefined;
  /** Set and cleared by who writes to `input`. */
  writer: { drained(): void } | undefined;
  private readonly waiters = new Set<(end: ConsoleEnd) => void>();

  /** With `none` it can only be waited for and signalled. */
  abstract readonly streams: 'none' | 'pipes' | 'terminal';
  /** Drops what comes after the end. */
  abstract get input(): Pick<Pipe, 'write' | 'end' | 'waitingBytes'>;
  abstract addReader(reader: Reader): void;
  abstract removeReader(reader: Reader): void;
  /** Gives the readers what they have room for. */
  abstract flow(): void;
  abstract resize(size: TerminalSize): void;
  abstract signal(signal: TaskSignal): void;

  /** `ended` is called once; inside the call, where it is over already. */
  whenEnded(ended: (end: ConsoleEnd) => void): { cancel(): void } {
    if (this.end === undefined) this.waiters.add(ended);
    else ended(this.end);
    return { cancel: () => this.waiters.delete(ended) };
  }

  /** It has ended, and writes no more. */
  finish(end: ConsoleEnd): void {
    this.end = end;
    this.flow();
    this.writer?.drained();
    for (const ended of this.waiters) ended(end);
    this.waiters.clear();
  }
}
