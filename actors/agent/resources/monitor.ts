/** What the attempts really use: processor time as a rate between two looks, memory as it is. */

import type { AgentMessages } from '../../../protocol/agents/orders.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import type { Clock } from '../../ports/actor.ts';
import type { ProcessUsage } from '../../ports/processes.ts';
import type { Attempt } from '../attempts/attempt.ts';

const MIB = 1024 * 1024;

type UsageReport = Pick<AgentMessages['usage'], 'cpus' | 'memMiB' | 'attempts'>;

export class Monitor {
  private readonly clock: Clock;
  private readonly usageOf: (attempt: Attempt) => ProcessUsage | undefined;
  private lastLookMs: number;
  private cpuSeconds = new Map<AttemptId, number>();

  constructor(clock: Clock, usageOf: (attempt: Attempt) => ProcessUsage | undefined) {
    this.clock = clock;
    this.usageOf = usageOf;
    this.lastLookMs = clock.monotonicMs();
  }

  /** Names every attempt: there are at most `limits.attemptsPerAgent`. */
  look(live: Iterable<Attempt>): UsageReport {
    const now = this.clock.monotonicMs();
    const seconds = Math.max(0.001, (now - this.lastLookMs) / 1000);
    const before = this.cpuSeconds;
    const attempts: UsageReport['attempts'][number][] = [];
    this.lastLookMs = now;
    this.cpuSeconds = new Map();
    let cpus = 0;
    let memMiB = 0;
    for (const attempt of live) {
      const usage = this.usageOf(attempt);
      if (usage === undefined) continue;
      const { attemptId } = attempt;
      // A child's time disappears for a moment between its end and its parent's wait.
      const used = Math.max(before.get(attemptId) ?? 0, usage.cpuSeconds);
      this.cpuSeconds.set(attemptId, used);
      // Of one found after a restart of the agent, only what it uses from now on is known.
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
