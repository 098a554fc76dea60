/**
 * Samples the actual usage of attempts: CPU as the rate between two samples, and current memory.
 */

import type { AgentMessages } from '../../../protocol/agents/messages.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import type { Clock } from '../../ports/actor.ts';
import type { ProcessUsage } from '../../ports/processes.ts';
import type { Attempt } from '../model/attempt.ts';

const MIB = 1024 * 1024;

type UsageReport = Pick<AgentMessages['usage'], 'cpus' | 'memMiB' | 'attempts'>;

export class UsageMonitor {
  private readonly clock: Clock;
  private readonly getUsage: (attempt: Attempt) => ProcessUsage | undefined;
  private lastSampleMs: number;
  private cpuSeconds = new Map<AttemptId, number>();

  constructor(clock: Clock, getUsage: (attempt: Attempt) => ProcessUsage | undefined) {
    this.clock = clock;
    this.getUsage = getUsage;
    this.lastSampleMs = clock.monotonicMs();
  }

  /** Reports every attempt; there are at most `limits.attemptsPerAgent`. */
  sample(live: Iterable<Attempt>): UsageReport {
    const now = this.clock.monotonicMs();
    const seconds = Math.max(0.001, (now - this.lastSampleMs) / 1000);
    const before = this.cpuSeconds;
    const attempts: UsageReport['attempts'][number][] = [];
    this.lastSampleMs = now;
    this.cpuSeconds = new Map();
    let cpus = 0;
    let memMiB = 0;
    for (const attempt of live) {
      const usage = this.getUsage(attempt);
      if (usage === undefined) continue;
      const { attemptId } = attempt;
      // A child's CPU time is briefly invisible between its exit and its parent's wait.
      const used = Math.max(before.get(attemptId) ?? 0, usage.cpuSeconds);
      this.cpuSeconds.set(attemptId, used);
      // The rate is 0 at the first sample, because a recovered attempt has no baseline.
      const rate = (used - (before.get(attemptId) ?? used)) / seconds;
      cpus += rate;
      memMiB += usage.memBytes / MIB;
      const seen = roundTo(usage.memBytes / MIB, 10);
      attempt.memMiBMax = Math.max(attempt.memMiBMax ?? 0, seen);
      attempts.push({
        attemptId,
        cpuSeconds: roundTo(used, 100),
        cpus: roundTo(rate, 1000),
        memMiB: seen,
        processes: usage.processes,
      });
    }
    return { cpus: roundTo(cpus, 1000), memMiB: roundTo(memMiB, 10), attempts };
  }
}

function roundTo(value: number, parts: number): number {
  return Math.round(value * parts) / parts;
}
