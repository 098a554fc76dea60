/**
 * The console of an exec command. Its output is not stored: it flows at the pace of the slowest
 * reader, and is discarded if there is none.
 */

import type { TerminalSize } from '#protocol/agents/attachment.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import { type ExecExit, type ExecProcess, type ExecSpec, NULL_PIPE } from '../../ports/exec.ts';
import type { Holder } from '../../shared/auth/shared-limit.ts';
import type { Attempt } from '../model/attempt.ts';
import { Console, type Reader } from './console.ts';
import type { ExecManager } from './exec-manager.ts';

export class CommandConsole extends Console {
  readonly streams: Console['streams'];
  private readonly readers = new Set<Reader>();
  /** Undefined after the command has exited. */
  private command: ExecProcess | undefined;
  private isKilled = false;

  /** Starts the command. Throws TOO_MANY_REQUESTS. */
  constructor(execs: ExecManager, attempt: Attempt, holder: Holder, spec: ExecSpec) {
    super();
    if (spec.isSilent) this.streams = 'none';
    else this.streams = spec.terminal ? 'terminal' : 'pipes';
    this.command = execs.start(attempt, holder, spec, {
      output: (stream, bytes) => this.output(stream, bytes),
      drained: () => this.writer?.drained(),
      ended: (end) => this.ended(end),
    });
  }

  get input(): Console['input'] {
    return this.command ?? NULL_PIPE;
  }

  addReader(reader: Reader): void {
    this.readers.add(reader);
    this.flow();
  }

  removeReader(reader: Reader): void {
    this.readers.delete(reader);
    this.flow();
  }

  flow(): void {
    const readers = [...this.readers];
    if (this.end !== undefined) {
      this.readers.clear();
      for (const reader of readers) reader.ended();
    } else if (readers.some((reader) => reader.isFull())) this.command?.pause();
    else this.command?.resume();
  }

  resize(size: TerminalSize): void {
    this.command?.resize(size);
  }

  signal(signal: TaskSignal): void {
    this.isKilled ||= signal === 'SIGKILL';
    if (this.isKilled) this.command?.destroy();
    else this.command?.signal(signal);
  }

  private output(stream: 'stdout' | 'stderr', bytes: Uint8Array): void {
    if (bytes.length > 0) for (const reader of this.readers) reader.output(stream, bytes);
    this.flow();
  }

  private ended(end: ExecExit): void {
    this.command = undefined;
    if (!('failure' in end)) this.finish(end);
    // A kill can make a start in progress fail.
    else if (this.isKilled) this.finish({ signal: 'SIGKILL' });
    else {
      this.output('stderr', Buffer.from(`${end.failure}\n`));
      this.finish({ exitCode: 1, message: end.failure });
    }
  }
}
