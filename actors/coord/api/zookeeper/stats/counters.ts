/** Cumulative counters since the coord started, for monitoring. No command resets them. */

import type { SingleMetric } from '#actors/shared/prometheus.ts';
import { LatencySummary } from './latency-summary.ts';
import type { SummaryReport } from './report.ts';

export class GatewayCounters {
  connectionsRejected = 0;
  sessionsRequested = 0;
  sessionsDropped = 0;
  authFailed = 0;
  private readonly reads = new LatencySummary('readlatency');
  private readonly updates = new LatencySummary('updatelatency');

  recordReply(latencyMs: number, isWrite: boolean): void {
    (isWrite ? this.updates : this.reads).add(latencyMs);
  }

  /** Uses ZooKeeper's metric names. */
  report(): readonly SingleMetric[] {
    const counter = (name: string, value: number) => ({ name, value, kind: 'counter' }) as const;
    return [
      counter('connection_request_count', this.sessionsRequested),
      counter('connection_rejected', this.connectionsRejected),
      counter('connection_drop_count', this.sessionsDropped),
      counter('auth_failed_count', this.authFailed),
    ];
  }

  summaries(): readonly SummaryReport[] {
    return [this.reads.report(), this.updates.report()];
  }

  /** Call it periodically to rotate the latency windows. */
  rotate(nowMs: number): void {
    this.reads.rotate(nowMs);
    this.updates.rotate(nowMs);
  }
}
