/** The agents as a checker sees them: from outside, with what the tree says of them. */
import { attributeOf } from '../../../actors/master/scheduling/placement/constraints.ts';
import type { AgentId } from '../../../protocol/core/ids.ts';
import type { Constraint } from '../../../protocol/resources/constraints.ts';
import {
  addResources,
  isNegative,
  NOTHING,
  type Resources,
  subtractResources,
} from '../../../protocol/resources/resources.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import { type SchedulingTree, TASKS } from './tree.ts';

export interface Place {
  readonly agentId: AgentId;
  readonly hostname: string;
  readonly attributes: Readonly<Record<string, string>>;
  readonly total: Resources;
}

export class Places {
  private readonly nodes: readonly AgentNode[];
  private readonly total: Resources;
  /** Also of agents that were replaced. */
  private readonly known = new Map<string, Place>();

  constructor(nodes: readonly AgentNode[], total: Resources) {
    this.nodes = nodes;
    this.total = total;
  }

  get(agentId: string): Place | undefined {
    this.look();
    return this.known.get(agentId);
  }

  /** Those that run and are in use, with what nobody holds of them. */
  open(tree: SchedulingTree): readonly { readonly place: Place; readonly free: Resources }[] {
    this.look();
    return this.nodes.flatMap(({ process }) => {
      const agentId = process.actor?.agentId;
      if (agentId === undefined || !process.isRunning || tree.maintained.has(agentId)) return [];
      const held = [...tree.launches.values()]
        .filter(({ node }) => node.agentId === agentId)
        .reduce((sum, { node }) => addResources(sum, node.resources), NOTHING);
      const free = subtractResources(this.total, held);
      return [{ place: this.known.get(agentId)!, free: isNegative(free) ? NOTHING : free }];
    });
  }

  private look(): void {
    for (const { name, process, attributes } of this.nodes) {
      const agentId = process.actor?.agentId as AgentId | undefined;
      if (agentId === undefined || this.known.has(agentId)) continue;
      this.known.set(agentId, { agentId, hostname: name, attributes, total: this.total });
    }
  }
}

/** How many tasks of one name run where this attribute has the same value as there, and how many may. */
export function neighbours(
  tree: SchedulingTree,
  places: Places,
  name: string,
  { attribute, unique, atMost }: Constraint,
  there: Place,
): { readonly count: number; readonly most: number } {
  const value = attributeOf(there, attribute);
  const count = [...tree.launches.values()].filter(({ frameworkId, attemptId, node }) => {
    const isOfName = frameworkId === TASKS && tree.requestOf(attemptId)?.name === name;
    const place = isOfName && places.get(node.agentId);
    return place && attributeOf(place, attribute) === value;
  }).length;
  return { count, most: unique === true ? 1 : (atMost ?? Number.POSITIVE_INFINITY) };
}
