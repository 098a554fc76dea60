/** Presents agents as Slurm nodes and queues as partitions. Every partition contains all nodes. */

import { type AgentEntry, formatAgentReason } from '#protocol/cluster/agent-api.ts';
import { resolveTimeLimits, type TimeLimits } from '#protocol/cluster/role-api.ts';
import { listAgents } from '../core/agent-lookup.ts';
import { listRoles } from '../core/role-lookup.ts';
import { toNodeNames } from './allocation.ts';
import { DEFAULT_PARTITION, type SlurmContext } from './command.ts';
import { compareHosts } from './values.ts';

export const shortNodeStates = {
  idle: 'idle',
  mixed: 'mix',
  allocated: 'alloc',
  draining: 'drng',
  drained: 'drain',
  down: 'down',
};

export type Node = ReturnType<typeof toNode>;

export async function listNodes(call: SlurmContext): Promise<Node[]> {
  return (await listAgents(await call.connect()))
    .filter(({ state }) => state !== 'gone')
    .map(toNode)
    .sort((a, b) => compareHosts(a.hostname, b.hostname));
}

export async function listPartitions(call: SlurmContext): Promise<string[]> {
  const roles = await listRoles(await call.connect());
  return [...new Set([DEFAULT_PARTITION, ...roles.map(({ role }) => role)])].filter(
    (name) => name !== '*',
  );
}

/** Returns a lookup for any partition, since one that is not listed may inherit limits. */
export async function readTimeLimits(
  call: SlurmContext,
): Promise<(partition: string) => TimeLimits> {
  const roles = await listRoles(await call.connect());
  const settings = new Map(roles.map((one) => [one.role, one.settings]));
  return (partition) => resolveTimeLimits(partition, (role) => settings.get(role));
}

export function sumNodes(nodes: readonly Node[], amount: (node: Node) => number): number {
  return nodes.reduce((sum, node) => sum + amount(node), 0);
}

function toNode(agent: AgentEntry) {
  const { agentId, total, available, drain, fault } = agent;
  const { nodeName, ...attributes } = agent.attributes;
  const [state, gpus] = [toNodeState(agent), total?.gpus ?? 0];
  const usedGpus = gpus - (available?.gpus ?? 0);
  return {
    agentId,
    ...toNodeNames(agent, nodeName),
    state,
    acceptsJobs: agent.state === 'active',
    cpus: Math.floor(total?.cpus ?? 0),
    idleCpus: Math.floor(available?.cpus ?? 0),
    memMiB: total?.mem ?? 0,
    freeMemMiB: available?.mem ?? 0,
    diskMiB: total?.disk ?? 0,
    gpus,
    usedGpus,
    gres: gpus > 0 ? `gpu:${gpus}` : undefined,
    usedGres: gpus > 0 ? `gpu:${usedGpus}` : undefined,
    /** Why the node accepts no jobs, or has withdrawn GPUs. */
    reason:
      state === 'down' ? 'Not responding' : (formatAgentReason(agent) ?? (drain && 'Drained')),
    drainedAtMs: (drain ?? fault)?.sinceMs,
    features:
      Object.entries(attributes)
        .map((attribute) => attribute.join('='))
        .join() || undefined,
  };
}

function toNodeState({ state, attempts, available }: AgentEntry): keyof typeof shortNodeStates {
  if (state === 'draining' || state === 'drained') return state;
  if (state === 'unhealthy') return attempts > 0 ? 'draining' : 'drained';
  if (state !== 'active') return 'down';
  if (attempts === 0) return 'idle';
  return (available?.cpus ?? 0) < 1 ? 'allocated' : 'mixed';
}
