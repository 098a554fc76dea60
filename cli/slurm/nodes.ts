/** Agents as Slurm's nodes, and queues as its partitions: each of these has all nodes. */
import type { AgentEntry } from '../../protocol/agents/agent-api.ts';
import { allAgents } from '../core/agent-lookup.ts';
import { allRoles } from '../core/role-lookup.ts';
import { type Call, DEFAULT_PARTITION } from './call.ts';

export const shortNodeStates = {
  idle: 'idle',
  mixed: 'mix',
  allocated: 'alloc',
  draining: 'drng',
  drained: 'drain',
  down: 'down',
};

export type Node = ReturnType<typeof nodeOf>;

export async function allNodes(call: Call): Promise<Node[]> {
  return (await allAgents(await call.connect()))
    .filter(({ state }) => state !== 'gone')
    .map(nodeOf);
}

export async function allPartitions(call: Call): Promise<string[]> {
  const roles = await allRoles(await call.connect());
  return [...new Set([DEFAULT_PARTITION, ...roles.map(({ role }) => role)])].filter(
    (name) => name !== '*',
  );
}

export function sumOf(nodes: readonly Node[], amount: (node: Node) => number): number {
  return nodes.reduce((sum, node) => sum + amount(node), 0);
}

function nodeOf(agent: AgentEntry) {
  const { agentId, hostname, total, available, attributes } = agent;
  return {
    agentId,
    hostname,
    state: stateOf(agent),
    takesJobs: agent.state === 'active',
    cpus: Math.floor(total?.cpus ?? 0),
    idleCpus: Math.floor(available?.cpus ?? 0),
    memMiB: total?.mem ?? 0,
    freeMemMiB: available?.mem ?? 0,
    diskMiB: total?.disk ?? 0,
    gres: total?.gpus ? `gpu:${total.gpus}` : undefined,
    features:
      Object.entries(attributes)
        .map((attribute) => attribute.join('='))
        .join() || undefined,
  };
}

function stateOf({ state, attempts, available }: AgentEntry): keyof typeof shortNodeStates {
  if (state === 'draining' || state === 'drained') return state;
  if (state !== 'active') return 'down';
  if (attempts === 0) return 'idle';
  return (available?.cpus ?? 0) < 1 ? 'allocated' : 'mixed';
}
