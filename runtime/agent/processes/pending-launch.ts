/** A launch that can be given up until its command starts, even while it hangs in a system call. */
import type { LaunchFailure, ProcessIdentity } from '#actors/ports/processes.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { sendSignal } from '../linux/signals.ts';
import { findOrFence } from '../sandbox/runs.ts';
import type { Job } from '../wrapper/wrapper.ts';

const ABANDONED = 'the launch was cancelled';

export class PendingLaunch {
  job: Job | undefined;
  private readonly sandbox: string;
  /** Undefined once the launch is abandoned. */
  private done: ((result: ProcessIdentity | LaunchFailure) => void) | undefined;

  constructor(sandbox: string, done: PendingLaunch['done']) {
    this.sandbox = sandbox;
    this.done = done;
  }

  /** Throws LAUNCH_FAILED if the launch was abandoned. */
  begin(spawn: () => Job): void {
    if (this.done === undefined) throw new MesozooError('LAUNCH_FAILED', ABANDONED);
    this.job = spawn();
  }

  finish(result: ProcessIdentity | LaunchFailure): void {
    this.done?.(result);
  }

  /** Does not wait for the killed process: the fence proves that its command never starts. */
  abandon(): void {
    try {
      if (this.done === undefined || findOrFence(this.sandbox) !== undefined) return;
    } catch {
      // The disk has no room for the fence, so the launch goes on.
      return;
    }
    if (this.job?.checkingPid) sendSignal(this.job.checkingPid, 'SIGKILL');
    setImmediate(this.done, { failure: ABANDONED });
    this.done = undefined;
  }
}
