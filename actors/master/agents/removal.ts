/**
 * Decides when disconnected agents are removed. If many disconnect at once, the cause is probably a
 * network partition and their tasks are still running. Their removal is then rate-limited, so that
 * most tasks survive until the partition heals. Mesos rate-limits all removals
 * (`--agent_removal_rate_limit`); here a single failed agent does not wait.
 */

import type { Logger } from '../../ports/actor.ts';
import type { MasterTiming } from '../config/options.ts';
import type { Agent } from '../model/agent.ts';
import { isConnected, isOverdue } from '../model/agent.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';

/** A mass failure involves at least this many agents. */
const MASS_FAILURE_MIN = 3;
/** It also involves more than this fraction of all agents. */
const MASS_FAILURE_SHARE = 1 / 3;

export interface RemovalLimiterDeps {
  readonly agents: AgentRegistry;
  readonly timing: MasterTiming;
  readonly log: Logger;
}

export class RemovalLimiter {
  private readonly deps: RemovalLimiterDeps;
  /** Monotonic time of the last rate-limited removal. */
  private lastAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: RemovalLimiterDeps) {
    this.deps = deps;
  }

  /** Returns the agents that become overdue now. Call on every tick. */
  findDue(nowMs: number): readonly Agent[] {
    const due: Agent[] = [];
    const failed: Agent[] = [];
    let present = 0;
    for (const agent of this.deps.agents.all()) {
      if (isConnected(agent)) {
        present += 1;
        continue;
      }
      if (isOverdue(agent)) continue;
      if (nowMs >= agent.removeAtMs) due.push(agent);
      if (this.hasJustFailed(agent, nowMs) && !agent.chart.context.isRestarting) failed.push(agent);
    }
    if (
      failed.length >= MASS_FAILURE_MIN &&
      failed.length > (failed.length + present) * MASS_FAILURE_SHARE
    )
      this.markMassFailure(failed, present);
    return due.filter(
      (agent) => !agent.chart.context.isInMassFailure || this.takeRemovalSlot(nowMs),
    );
  }

  /** Agents that a new leader has awaited count as failing together when their timeout expires. */
  private hasJustFailed({ chart, removeAtMs }: Agent, nowMs: number): boolean {
    const { agentRemoveTimeoutMs, pingTimeoutMs } = this.deps.timing;
    if (chart.state === 'awaited') return nowMs >= removeAtMs;
    return nowMs - (removeAtMs - agentRemoveTimeoutMs) <= pingTimeoutMs;
  }

  private markMassFailure(failed: readonly Agent[], present: number): void {
    const { log, timing } = this.deps;
    if (!failed.some((agent) => agent.chart.context.isInMassFailure))
      log.warn(
        'many agents became unreachable at once; suspecting a network partition and rate-limiting their removal',
        {
          silent: failed.length,
          present,
          oneInMs: timing.removalIntervalMs,
        },
      );
    for (const agent of failed)
      if (!agent.chart.context.isInMassFailure)
        this.deps.agents.send(agent, 'MASS_FAILURE_DETECTED');
  }

  private takeRemovalSlot(nowMs: number): boolean {
    if (nowMs - this.lastAtMs < this.deps.timing.removalIntervalMs) return false;
    this.lastAtMs = nowMs;
    return true;
  }
}
