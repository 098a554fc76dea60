/**
 * Samples the actual usage of attempts: CPU as the rate between two samples, and current memory.
 */

import type { AgentMessages } from '#protocol/agents/messages.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { MIB } from '#protocol/core/units.ts';
import type { Clock } from '../../ports/actor.ts';
import { type Attempt, isRevocable } from '../model/attempt.ts';
import type { AttemptControl } from '../model/attempt-control.ts';
import type { Status } from '../model/status.ts';

export type UsageReport = Pick<
  AgentMessages['usage'],
  'cpus' | 'revocableCpus' | 'memMiB' | 'attempts'
>;
type Source = Pick<AttemptControl, 'getUsage' | 'getAgeMs'>;

export class UsageMonitor {
  private readonly clock: Clock;
  private readonly source: Source;
  private lastSampleMs: number;
  private cpuSeconds = new Map<AttemptId, number>();
  /** The cpu seconds that attempts which have ended used since the last sample. */
  private ended = { all: 0, revocable: 0 };

  constructor(clock: Clock, source: Source) {
    this.clock = clock;
    this.source = source;
    this.lastSampleMs = clock.monotonicMs();
  }

  /** Returns a monitor that continues from the last sample, at its own pace. */
  copy(): UsageMonitor {
    const { lastSampleMs, cpuSeconds, ended } = this;
    const state = { lastSampleMs, cpuSeconds: new Map(cpuSeconds), ended: { ...ended } };
    return Object.assign(new UsageMonitor(this.clock, this.source), state);
  }

  /** Counts the time since the attempt's last sample, which is all that a short attempt has. */
  onEnded(attempt: Attempt, { used }: Status): void {
    // The usage is unknown if the attempt never ran, left no exit record, or has no process of its
    // own, like the task of a custom executor.
    if (used === undefined || attempt.started === undefined) return;
    const before = this.findBaseline(attempt, this.cpuSeconds, this.lastSampleMs);
    const seconds = Math.max(0, used.cpuSeconds - (before ?? used.cpuSeconds));
    this.ended.all += seconds;
    if (isRevocable(attempt)) this.ended.revocable += seconds;
  }

  /** Reports every attempt; there are at most `limits.attemptsPerAgent`. */
  sample(live: Iterable<Attempt>): UsageReport {
    const now = this.clock.monotonicMs();
    const sinceMs = this.lastSampleMs;
    const seconds = Math.max(0.001, (now - sinceMs) / 1000);
    const before = this.cpuSeconds;
    const attempts: UsageReport['attempts'][number][] = [];
    this.lastSampleMs = now;
    this.cpuSeconds = new Map();
    let cpus = this.ended.all / seconds;
    let revocableCpus = this.ended.revocable / seconds;
    this.ended = { all: 0, revocable: 0 };
    let memMiB = 0;
    for (const attempt of live) {
      const usage = this.source.getUsage(attempt);
      const { attemptId } = attempt;
      if (usage === undefined) {
        // The attempt may be about to end.
        if (before.has(attemptId)) this.cpuSeconds.set(attemptId, before.get(attemptId)!);
        continue;
      }
      // A child's CPU time is briefly invisible between its exit and its parent's wait.
      const used = Math.max(before.get(attemptId) ?? 0, usage.cpuSeconds);
      this.cpuSeconds.set(attemptId, used);
      const rate = (used - (this.findBaseline(attempt, before, sinceMs) ?? used)) / seconds;
      cpus += rate;
      if (isRevocable(attempt)) revocableCpus += rate;
      memMiB += usage.memBytes / MIB;
      const seen = roundTo(usage.memBytes / MIB, 10);
      attempt.memMiBMax = Math.max(attempt.memMiBMax ?? 0, seen);
      attempts.push({
        attemptId,
        cpuSeconds: roundTo(used, 100),
        cpus: roundTo(rate, 1000),
        memMiB: seen,
        processes: usage.processes,
        ...(isRevocable(attempt) && { revocable: true }),
      });
    }
    return {
      cpus: roundTo(cpus, 1000),
      ...(revocableCpus > 0 && { revocableCpus: roundTo(revocableCpus, 1000) }),
      memMiB: roundTo(memMiB, 10),
      attempts,
    };
  }

  /**
   * Returns the attempt's cpu seconds at the sample of `sinceMs`: 0 if it has started since. For an
   * attempt from before the agent's restart, it returns undefined, because all its earlier cpu time
   * would otherwise count as used in this one interval.
   */
  private findBaseline(attempt: Attempt, sampled: ReadonlyMap<AttemptId, number>, sinceMs: number) {
    const known = sampled.get(attempt.attemptId);
    if (known !== undefined) return known;
    return this.source.getAgeMs(attempt) <= this.clock.monotonicMs() - sinceMs ? 0 : undefined;
  }
}

function roundTo(value: number, parts: number): number {
  return Math.round(value * parts) / parts;
}
