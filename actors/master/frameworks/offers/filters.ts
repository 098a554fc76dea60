/**
 * Filters of one framework: what it has refused of an agent in a role it is not offered there again for a while. As in
 * Mesos, a filter covers the same and fewer resources of its agent; more of them is a new offer.
 */
import type { AgentId } from '../../../../protocol/core/ids.ts';
import { type Reservation, reservationKey } from '../../../../protocol/resources/entries.ts';
import { contains, isNothing, type Resources } from '../../../../protocol/resources/resources.ts';
import type { Clock } from '../../../ports/actor.ts';

interface Filter {
  readonly resources: Resources;
  readonly untilMs: number;
}

/** Of one agent and role. None of them covers another; beyond this the one that ends first is forgotten. */
export const FILTERS_MAX = 16;

/** With its reservation as one more resource: who has refused plain disk still wants his volume when it comes free. */
export function asFiltered(resources: Resources, reservation: Reservation | undefined): Resources {
  if (reservation === undefined || isNothing(resources)) return resources;
  return { ...resources, [reservationKey(reservation)]: 1 };
}

export class Filters {
  private readonly clock: Clock;
  private readonly byRole = new Map<string, Map<AgentId, readonly Filter[]>>();
  private nextEndMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  refuse(role: string, agentId: AgentId, resources: Resources, seconds: number): void {
    if (seconds <= 0) return;
    const untilMs = this.clock.monotonicMs() + seconds * 1000;
    // One that covers less, and no longer, says nothing any more.
    const kept = this.live(role, agentId).filter(
      (old) => old.untilMs > untilMs || !contains(resources, old.resources),
    );
    const filters = [...kept, { resources, untilMs }].sort((a, b) => b.untilMs - a.untilMs);
    const agents = this.byRole.get(role) ?? new Map<AgentId, readonly Filter[]>();
    this.byRole.set(role, agents.set(agentId, filters.slice(0, FILTERS_MAX)));
    this.nextEndMs = Math.min(this.nextEndMs, untilMs);
  }

  covers(role: string, agentId: AgentId, resources: Resources): boolean {
    return this.live(role, agentId).some((filter) => contains(filter.resources, resources));
  }

  /** Of these roles, or all. */
  clear(roles: Iterable<string> = [...this.byRole.keys()]): void {
    for (const role of roles) this.byRole.delete(role);
    if (this.byRole.size === 0) this.nextEndMs = Number.POSITIVE_INFINITY;
  }

  /** Whether one has ended since the last call: what it covered may be offered again. */
  haveEnded(): boolean {
    const nowMs = this.clock.monotonicMs();
    if (nowMs < this.nextEndMs) return false;
    this.nextEndMs = Number.POSITIVE_INFINITY;
    for (const agents of this.byRole.values())
      for (const filters of agents.values())
        for (const { untilMs } of filters)
          if (untilMs > nowMs) this.nextEndMs = Math.min(this.nextEndMs, untilMs);
    return true;
  }

  private live(role: string, agentId: AgentId): readonly Filter[] {
    const agents = this.byRole.get(role);
    const filters = agents?.get(agentId);
    if (agents === undefined || filters === undefined) return [];
    const nowMs = this.clock.monotonicMs();
    const live = filters.filter(({ untilMs }) => untilMs > nowMs);
    if (live.length === 0) agents.delete(agentId);
    else if (live.length < filters.length) agents.set(agentId, live);
    return live;
  }
}
