/**
 * When agents that do not come back are removed. Where many fall silent at once it is rather the network than they, and
 * what they run goes on: then they go one after the other, so that most tasks are still there when they come back.
 * Mesos bounds the rate of all removals (`--agent_removal_rate_limit`); a single agent is not to wait for others here.
 */
import type { Logger } from '../../ports/actor.ts';
import type { MasterTiming } from '../options.ts';
import type { Agent, Agents } from './agents.ts';

/** Fewer are no crowd, however small the cluster. */
const MANY = 3;
/** Of those that were there. */
const MANY_SHARE = 1 / 3;

export interface RemovalDeps {
  readonly agents: Agents;
  readonly timing: MasterTiming;
  readonly log: Logger;
}

export class Removal {
  private readonly deps: RemovalDeps;
  /** Monotonic: when the last one of many was removed. */
  private lastAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: RemovalDeps) {
    this.deps = deps;
  }

  /** Those that are to be removed now. Call at every tick. */
  due(nowMs: number): readonly Agent[] {
    const due: Agent[] = [];
    const silent: Agent[] = [];
    let present = 0;
    for (const agent of this.deps.agents.all()) {
      if (agent.standing === 'active' || agent.standing === 'registering') {
        present += 1;
        continue;
      }
      if (nowMs >= agent.removeAtMs) due.push(agent);
      if (this.isNewlySilent(agent, nowMs) && !this.deps.agents.isRestarting(agent))
        silent.push(agent);
    }
    if (silent.length >= MANY && silent.length > (silent.length + present) * MANY_SHARE)
      this.spare(silent, present);
    return due.filter((agent) => !agent.vanishedWithMany || this.isNext(nowMs));
  }

  /** For a new leader those that it has waited for in vain fall silent together, when the time is up. */
  private isNewlySilent({ standing, removeAtMs }: Agent, nowMs: number): boolean {
    const { agentRemoveTimeoutMs, pingTimeoutMs } = this.deps.timing;
    if (standing === 'awaited') return nowMs >= removeAtMs;
    return nowMs - (removeAtMs - agentRemoveTimeoutMs) <= pingTimeoutMs;
  }

  private spare(silent: readonly Agent[], present: number): void {
    const { log, timing } = this.deps;
    if (!silent.some((agent) => agent.vanishedWithMany))
      log.warn('many agents fell silent at once: perhaps the network, they are removed slowly', {
        silent: silent.length,
        present,
        oneInMs: timing.removalIntervalMs,
      });
    for (const agent of silent) agent.vanishedWithMany = true;
  }

  private isNext(nowMs: number): boolean {
    if (nowMs - this.lastAtMs < this.deps.timing.removalIntervalMs) return false;
    this.lastAtMs = nowMs;
    return true;
  }
}
