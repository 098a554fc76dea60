/**
 * Kills attempts whose sandbox exceeds their `disk` allocation. Attempts without one are not
 * measured.
 */

import { MIB } from '#protocol/core/units.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Processes } from '../../ports/processes.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import { type Attempt, isLive } from '../model/attempt.ts';

/** Allows for the agent's own files in a sandbox. */
const ALLOWANCE_BYTES = 128 * 1024;
/**
 * The pause between measurements. It grows with the number of sandboxes and files, to bound the
 * cost.
 */
const PAUSE_MS = 1_500;
const PAUSE_PER_SANDBOX_MS = 20;
const PAUSE_FACTOR = 20;
const PAUSE_MAX_MS = 60_000;

export class DiskLimitEnforcer {
  private readonly processes: Processes;
  private readonly clock: Clock;
  private readonly attempts: AttemptManager;
  private nextAtMs = 0;

  constructor(processes: Processes, clock: Clock, attempts: AttemptManager) {
    this.processes = processes;
    this.clock = clock;
    this.attempts = attempts;
  }

  /** Called periodically. */
  check(): void {
    const { clock, attempts } = this;
    const beganAtMs = clock.monotonicMs();
    const hasLimits = attempts.allocated.disk + attempts.revocable.allocated.disk > 0;
    if (!hasLimits || beganAtMs < this.nextAtMs) return;
    const limited = [...attempts.live()].filter(
      (attempt) => getDiskLimit(attempt) > 0 && attempt.started !== undefined,
    );
    if (limited.length === 0) return;
    this.nextAtMs = Number.POSITIVE_INFINITY;
    const names = limited.map(({ attemptId }) => attemptId);
    this.processes.measureSandboxes(names, (sizes) => {
      const nowMs = clock.monotonicMs();
      const pauseMs = Math.max(
        PAUSE_MS + names.length * PAUSE_PER_SANDBOX_MS,
        (nowMs - beganAtMs) * PAUSE_FACTOR,
      );
      this.nextAtMs = nowMs + Math.min(pauseMs, PAUSE_MAX_MS);
      for (const attempt of limited) this.enforce(attempt, sizes.get(attempt.attemptId) ?? 0);
    });
  }

  private enforce(attempt: Attempt, bytes: number): void {
    const disk = getDiskLimit(attempt);
    if (!isLive(attempt) || bytes <= disk * MIB + ALLOWANCE_BYTES) return;
    // No grace period, because the task would keep filling the shared disk.
    this.attempts.runner.stop(attempt, 'failed', 0, {
      state: 'TASK_FAILED',
      reason: 'REASON_CONTAINER_LIMITATION_DISK',
      message: `Disk limit exceeded: its sandbox takes ${Math.ceil(bytes / MIB)} MiB, output included, and the limit is ${disk} MiB; request more (--disk)`,
    });
  }
}

/** Returns the limit in MiB. The tasks of a custom executor share its sandbox. */
export function getDiskLimit({ task, resources, allowed }: Attempt): number {
  return task?.program || task?.forExecutor ? (allowed?.disk ?? 0) : resources.disk;
}
