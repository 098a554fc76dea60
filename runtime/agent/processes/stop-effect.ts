/**
 * Tells whether a stop has affected a command (docs/design/tasks.md#time-to-save). The run's record
 * `unaffected` is created when the stop begins, and removed before the first signal that a process
 * handles or dies of. So a crash or a full disk can only make an own result count as an interruption.
 */
import { lstatSync, rmSync, symlinkSync } from 'node:fs';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import { succeeds } from '../../basics/try-read.ts';
import { isAffectedBy } from '../linux/signal-targets.ts';
import { getRecordPath } from '../sandbox/layout.ts';

export class StopEffect {
  private readonly path: string;
  private readonly isRunning: () => boolean;
  /** A read-only disk keeps the record. */
  private isAffected = false;
  private hasEnded = false;

  /** `isRunning` is about the main process, after whose exit no signal changes the result. */
  constructor(run: string, isRunning: () => boolean) {
    this.path = getRecordPath(run, 'unaffected');
    this.isRunning = isRunning;
  }

  get isUnaffected(): boolean {
    return !this.isAffected && succeeds(() => lstatSync(this.path));
  }

  begin(): void {
    succeeds(() => symlinkSync('yes', this.path));
  }

  end(): void {
    this.hasEnded = true;
  }

  /** Call before the signal is sent. Without `recipients`, they are unknown. */
  noteSignal(signal: TaskSignal, recipients?: readonly { readonly pid: number }[]): void {
    if (this.hasEnded || !this.isUnaffected || !this.isRunning()) return;
    if (recipients?.every(({ pid }) => !isAffectedBy(pid, signal))) return;
    this.isAffected = true;
    succeeds(() => rmSync(this.path));
  }
}
