/**
 * Tells the kernel which tasks to kill first when the host's memory runs out: revocable ones, and
 * those beyond their allocation. The kernel knows no allocations, and compares single processes. By
 * itself it would kill one large process within its allocation before a runaway's many small ones.
 */
import type { Processes } from '../../ports/processes.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import { toCgroupLimits } from '../launch/cgroup-limits.ts';
import { type Attempt, isRevocable } from '../model/attempt.ts';
import type { UsageReport } from './usage-monitor.ts';

/** A smaller task is hardly ever the kernel's choice, and each change lists its processes. */
const USED_MIB_MIN = 8;

export class OomRanks {
  private readonly processes: Pick<Processes, 'protectFromOom'>;
  private readonly attempts: AttemptManager;
  /** What we have last set, since the attempt has started with the protection of its memory limit. */
  private readonly protectedMiB = new WeakMap<Attempt, number>();

  constructor(processes: Pick<Processes, 'protectFromOom'>, attempts: AttemptManager) {
    this.processes = processes;
    this.attempts = attempts;
  }

  /** Call with each sample. */
  observe(usage: UsageReport): void {
    for (const { attemptId, memMiB } of usage.attempts) {
      const attempt = this.attempts.get(attemptId)!;
      if (isRevocable(attempt) || attempt.task === undefined) continue;
      const limitMiB = toCgroupLimits(attempt.task.info).memMiBMax;
      const atStartMiB = attempt.isPromoted ? 0 : (limitMiB ?? 0);
      const protectedMiB = this.computeProtection(attempt, memMiB, limitMiB);
      if (protectedMiB === (this.protectedMiB.get(attempt) ?? atStartMiB)) continue;
      this.protectedMiB.set(attempt, protectedMiB);
      this.processes.protectFromOom?.(attemptId, protectedMiB);
    }
  }

  /**
   * Beside a revocable attempt, all others get full protection, because the kernel could otherwise
   * prefer a large one. Their order is lost meanwhile.
   */
  private computeProtection(
    { allowed, resources }: Attempt,
    usedMiB: number,
    limitMiB?: number,
  ): number {
    if (this.attempts.revocable.attempts.size > 0) return Infinity;
    const allocatedMiB = (allowed ?? resources).mem;
    if (usedMiB > allocatedMiB) return 0;
    return limitMiB ?? (usedMiB < USED_MIB_MIN ? 0 : allocatedMiB);
  }
}
