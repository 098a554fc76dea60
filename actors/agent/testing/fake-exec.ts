/** A fake exec command that the test controls. */
import type { TerminalSize } from '#protocol/agents/attachment.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { ExecExit, ExecHandlers, ExecProcess } from '../../ports/exec.ts';
import type { LaunchSpec } from '../../ports/processes.ts';

export class FakeExec implements ExecProcess {
  readonly spec: LaunchSpec;
  readonly handlers: ExecHandlers;
  readonly signals: TaskSignal[] = [];
  waitingBytes = 0;
  /** EOF is recorded as `<end>`. */
  input = '';
  size: TerminalSize | undefined;
  isPaused = false;
  isOver = false;

  constructor(spec: LaunchSpec, handlers: ExecHandlers) {
    this.spec = spec;
    this.handlers = handlers;
  }

  exit(end: ExecExit): void {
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
