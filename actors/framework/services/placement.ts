/** Spreads instances evenly over the agents, so that the loss of one agent affects few of them. */
import type { ResourceRequest, Resources } from '../../../protocol/resources/resources.ts';
import type { AgentOffers } from '../sdk/agent-offers.ts';

export interface Placement {
  readonly agent: AgentOffers;
  readonly resources: Resources;
}

/**
 * Returns at most `count` placements, allocated from the offers. `present` returns an agent's
 * current instance count.
 */
export function spread(
  agents: readonly AgentOffers[],
  count: number,
  request: ResourceRequest,
  present: (agentId: string) => number,
): Placement[] {
  const open = agents.map((agent) => ({ agent, instances: present(agent.agent_id.value) }));
  const placements: Placement[] = [];
  while (placements.length < count && open.length > 0) {
    const best = open.reduce((one, other) => (other.instances < one.instances ? other : one));
    const resources = best.agent.allocate(request);
    if (resources === undefined) open.splice(open.indexOf(best), 1);
    else {
      best.instances += 1;
      placements.push({ agent: best.agent, resources });
    }
  }
  return placements;
}

/**
 * Selects instances to kill when scaling down: from the agents with the most instances, youngest
 * first.
 */
export function selectSurplus<Item extends { readonly agentId: string }>(
  oldestFirst: readonly Item[],
  count: number,
): Item[] {
  const left = [...oldestFirst];
  const victims: Item[] = [];
  while (victims.length < count && left.length > 0) {
    const countOnAgent = (item: Item) =>
      left.filter(({ agentId }) => agentId === item.agentId).length;
    const victim = left.reduceRight((one, other) =>
      countOnAgent(other) > countOnAgent(one) ? other : one,
    );
    left.splice(left.indexOf(victim), 1);
    victims.push(victim);
  }
  return victims;
}
