/**
 * A framework's offer filters: resources that it has declined on an agent are not offered again in
 * that role for some time. As in Mesos, a filter covers the declined resources and any subset; a
 * larger offer passes.
 */
import type { AgentId } from '#protocol/core/ids.ts';
import { contains, type Resources } from '#protocol/resources/resources.ts';
import type { Clock } from '../../ports/actor.ts';

interface Filter {
  readonly resources: Resources;
  readonly untilMs: number;
}

/** Limit per agent and role. Beyond it, the filter that expires first is dropped. */
export const FILTERS_MAX = 16;

export class Filters {
  private readonly clock: Clock;
  private readonly byRole = new Map<string, Map<AgentId, readonly Filter[]>>();
  private nextExpiryMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  add(role: string, agentId: AgentId, resources: Resources, seconds: number): void {
    if (seconds <= 0) return;
    const untilMs = this.clock.monotonicMs() + seconds * 1000;
    // Drop filters that the new one covers in both resources and time.
    const kept = this.getUnexpired(role, agentId).filter(
      (old) => old.untilMs > untilMs || !contains(resources, old.resources),
    );
    const filters = [...kept, { resources, untilMs }].sort((a, b) => b.untilMs - a.untilMs);
    const agents = this.byRole.get(role) ?? new Map<AgentId, readonly Filter[]>();
    this.byRole.set(role, agents.set(agentId, filters.slice(0, FILTERS_MAX)));
    this.nextExpiryMs = Math.min(this.nextExpiryMs, untilMs);
  }

  covers(role: string, agentId: AgentId, resources: Resources): boolean {
    return this.getUnexpired(role, agentId).some((filter) => contains(filter.resources, resources));
  }

  /** Clears the filters of these roles; by default, of all roles. */
  clear(roles: Iterable<string> = [...this.byRole.keys()]): void {
    for (const role of roles) this.byRole.delete(role);
    if (this.byRole.size === 0) this.nextExpiryMs = Number.POSITIVE_INFINITY;
  }

  /** Returns whether a filter has expired since the last call. */
  pollExpired(): boolean {
    const nowMs = this.clock.monotonicMs();
    if (nowMs < this.nextExpiryMs) return false;
    this.nextExpiryMs = Number.POSITIVE_INFINITY;
    for (const agents of this.byRole.values())
      for (const filters of agents.values())
        for (const { untilMs } of filters)
          if (untilMs > nowMs) this.nextExpiryMs = Math.min(this.nextExpiryMs, untilMs);
    return true;
  }

  private getUnexpired(role: string, agentId: AgentId): readonly Filter[] {
    const agents = this.byRole.get(role);
    const filters = agents?.get(agentId);
    if (agents === undefined || filters === undefined) return [];
    const nowMs = this.clock.monotonicMs();
    const unexpired = filters.filter(({ untilMs }) => untilMs > nowMs);
    if (unexpired.length === 0) agents.delete(agentId);
    else if (unexpired.length < filters.length) agents.set(agentId, unexpired);
    return unexpired;
  }
}
