/**
 * The checkers' view of the agents: their attributes from the simulation, their allocations from
 * the znodes.
 */
import { getAttribute } from '#actors/master/scheduling/placement/constraints.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import {
  addResources,
  isNegative,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import { TASKS } from '../../oracles/launch-changes.ts';
import type { SchedulingOracle } from '../../oracles/scheduling-oracle.ts';
import { listAllocated } from './role-quota.ts';

export interface AgentView {
  readonly agentId: AgentId;
  readonly hostname: string;
  readonly attributes: Readonly<Record<string, string>>;
  readonly total: Resources;
}

export class AgentViews {
  private readonly nodes: readonly AgentNode[];
  private readonly total: Resources;
  /** Includes agents that have been replaced. */
  private readonly known = new Map<string, AgentView>();

  constructor(nodes: readonly AgentNode[], total: Resources) {
    this.nodes = nodes;
    this.total = total;
  }

  get(agentId: string): AgentView | undefined {
    this.refresh();
    return this.known.get(agentId);
  }

  /** The running agents that are not under maintenance, with their unallocated resources. */
  listAvailable(
    oracle: SchedulingOracle,
  ): readonly { readonly agent: AgentView; readonly free: Resources }[] {
    this.refresh();
    return this.nodes.flatMap(({ process }) => {
      const agentId = process.actor?.agentId;
      if (agentId === undefined || !process.isRunning || oracle.maintained.has(agentId)) return [];
      const allocated = listAllocated(oracle)
        .filter(({ node }) => node.agentId === agentId)
        .reduce((sum, { node }) => addResources(sum, node.resources), NOTHING);
      const free = subtractResources(this.total, allocated);
      return [{ agent: this.known.get(agentId)!, free: isNegative(free) ? NOTHING : free }];
    });
  }

  private refresh(): void {
    for (const { name, process, attributes } of this.nodes) {
      const agentId = process.actor?.agentId as AgentId | undefined;
      if (agentId === undefined || this.known.has(agentId)) continue;
      this.known.set(agentId, { agentId, hostname: name, attributes, total: this.total });
    }
  }
}

/**
 * Counts the tasks of this name on agents that share the attribute's value with `target`, and
 * returns the constraint's limit.
 */
export function countColocated(
  oracle: SchedulingOracle,
  agentViews: AgentViews,
  name: string,
  { attribute, unique, atMost }: Constraint,
  target: AgentView,
): { readonly count: number; readonly limit: number } {
  const value = getAttribute(target, attribute);
  const count = [...oracle.launches.values()].filter(({ frameworkId, attemptId, node }) => {
    const isOfName = frameworkId === TASKS && oracle.getRequest(attemptId)?.name === name;
    const agent = isOfName && agentViews.get(node.agentId);
    return agent && getAttribute(agent, attribute) === value;
  }).length;
  return { count, limit: unique === true ? 1 : (atMost ?? Number.POSITIVE_INFINITY) };
}
