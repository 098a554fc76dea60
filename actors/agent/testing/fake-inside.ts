/** A command inside an attempt that does what its test says. */
import type { TerminalSize } from '../../../protocol/agents/attachment.ts';
import type { TaskSignal } from '../../../protocol/tasks/spec/signals.ts';
import type { InsideCommand, InsideEnd, InsideHandlers } from '../../ports/inside.ts';
import type { LaunchSpec } from '../../ports/processes.ts';

export class FakeInside implements InsideCommand {
  readonly spec: LaunchSpec;
  readonly handlers: InsideHandlers;
  readonly signals: TaskSignal[] = [];
  waitingBytes = 0;
  /** Its end is written as `<end>`. */
  input = '';
  size: TerminalSize | undefined;
  isPaused = false;
  isOver = false;

  constructor(spec: LaunchSpec, handlers: InsideHandlers) {
    this.spec = spec;
    this.handlers = handlers;
  }

  exit(end: InsideEnd): void {
    if (this.isOver) return;
    this.isOver = true;
    this.handlers.ended(end);
  }

  write(bytes: Uint8Array): void {
    this.input += Buffer.from(bytes).toString();
  }

  end(): void {
    this.input += '<end>';
  }

  destroy(): void {
    this.exit({ exitCode: 137 });
  }

  signal(signal: TaskSignal): void {
    this.signals.push(signal);
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
  }

  resize(size: TerminalSize): void {
    this.size = size;
  }
}
