/** Ends attempts whose sandbox has outgrown the `disk` that they asked for. Who names none is not measured. */
import type { Clock } from '../../ports/actor.ts';
import type { Processes } from '../../ports/processes.ts';
import { type Attempt, isLive } from '../attempts/attempt.ts';
import type { Attempts } from '../attempts/attempts.ts';

const MIB = 1024 * 1024;
/** For what the agent itself keeps in a sandbox. */
const ALLOWANCE_BYTES = 128 * 1024;
/** Between two looks; longer with many sandboxes, or many files, so that looking stays cheap. */
const PAUSE_MS = 1_500;
const PAUSE_PER_SANDBOX_MS = 20;
const PAUSE_PER_LOOK = 20;
const PAUSE_MAX_MS = 60_000;

export class DiskLimits {
  private readonly processes: Processes;
  private readonly clock: Clock;
  private readonly attempts: Attempts;
  private nextAtMs = 0;

  constructor(processes: Processes, clock: Clock, attempts: Attempts) {
    this.processes = processes;
    this.clock = clock;
    this.attempts = attempts;
  }

  /** From time to time. */
  look(): void {
    const { clock, attempts } = this;
    const beganAtMs = clock.monotonicMs();
    if (attempts.heldNow.disk === 0 || beganAtMs < this.nextAtMs) return;
    const limited = [...attempts.live()].filter(
      (attempt) => limitOf(attempt) > 0 && attempt.started !== undefined,
    );
    if (limited.length === 0) return;
    this.nextAtMs = Number.POSITIVE_INFINITY;
    const names = limited.map(({ attemptId }) => attemptId);
    this.processes.measureSandboxes(names, (sizes) => {
      const nowMs = clock.monotonicMs();
      const pauseMs = Math.max(
        PAUSE_MS + names.length * PAUSE_PER_SANDBOX_MS,
        (nowMs - beganAtMs) * PAUSE_PER_LOOK,
      );
      this.nextAtMs = nowMs + Math.min(pauseMs, PAUSE_MAX_MS);
      for (const attempt of limited) this.judge(attempt, sizes.get(attempt.attemptId) ?? 0);
    });
  }

  private judge(attempt: Attempt, bytes: number): void {
    const disk = limitOf(attempt);
    if (!isLive(attempt) || bytes <= disk * MIB + ALLOWANCE_BYTES) return;
    // Without grace: it would go on filling the disk of all.
    this.attempts.execution.stop(attempt, 'failed', 0, {
      state: 'TASK_FAILED',
      reason: 'REASON_CONTAINER_LIMITATION_DISK',
      message: `Disk limit exceeded: its sandbox takes ${Math.ceil(bytes / MIB)} MiB, output included, and the limit is ${disk} MiB; ask for more (--disk)`,
    });
  }
}

/** In MiB. Tasks of a custom executor use its sandbox. */
function limitOf({ task, resources, allowed }: Attempt): number {
  return task?.program || task?.forExecutor ? (allowed?.disk ?? 0) : resources.disk;
}
