/** Presents agents as Slurm nodes and queues as partitions. Every partition contains all nodes. */

import { type AgentEntry, formatAgentReason } from '#protocol/cluster/agent-api.ts';
import { type RoleSettingsView, setsLimit } from '#protocol/cluster/role-api.ts';
import {
  countGpusOfModels,
  GPU_MODELS_ATTRIBUTE,
  listGpuModels,
  toGpuType,
} from '#protocol/resources/gpu-models.ts';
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
  unknown: 'unk',
};

export type Node = ReturnType<typeof toNode>;

export async function listNodes(call: SlurmContext): Promise<Node[]> {
  return (await listAgents(await call.connect()))
    .filter(({ state }) => state !== 'gone')
    .map(toNode)
    .sort((a, b) => compareHosts(a.hostname, b.hostname));
}

/** Lists the partitions, or the valid ones of `names`. In a cluster without limits, any name is valid. */
export async function listPartitions(call: SlurmContext, names?: string[]): Promise<string[]> {
  const roles = await listRoles(await call.connect());
  const hasLimits = roles.some(({ settings }) => setsLimit(settings));
  const usable = roles.filter(({ isSet }) => isSet || !hasLimits).map(({ role }) => role);
  const partitions = new Set([DEFAULT_PARTITION, ...usable]);
  return names?.filter((name) => !hasLimits || partitions.has(name)) ?? [...partitions];
}

/** Returns a lookup of all roles, since a partition that is not listed may inherit limits. */
export async function readRoleSettings(
  call: SlurmContext,
): Promise<(role: string) => RoleSettingsView | undefined> {
  const roles = await listRoles(await call.connect());
  const settings = new Map(roles.map((one) => [one.role, one.settings]));
  return (role) => settings.get(role);
}

export function sumNodes(nodes: readonly Node[], amount: (node: Node) => number): number {
  return nodes.reduce((sum, node) => sum + amount(node), 0);
}

function toNode(agent: AgentEntry) {
  const { agentId, total, available, drain, fault } = agent;
  const { nodeName, [GPU_MODELS_ATTRIBUTE]: _, ...attributes } = agent.attributes;
  // An agent that is offline may have no known resources. It is then shown with none.
  const [state, gpus] = [toNodeState(agent), total?.gpus ?? 0];
  const usedGpus = gpus - (available?.gpus ?? 0) - (agent.withdrawn?.gpus ?? 0);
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
    ...formatGres(agent),
    /** Why the node accepts no jobs, or has withdrawn GPUs. */
    reason:
      state === 'down' ? 'Not responding' : (formatAgentReason(agent) ?? (drain && 'Drained')),
    drainedAtMs: (drain ?? fault)?.sinceMs ?? agent.downSinceMs,
    features:
      Object.entries(attributes)
        .map((attribute) => attribute.join('='))
        .join() || undefined,
  };
}

/** Formats all GPUs and the used ones by type: `gpu:tesla_t4:2,gpu:1g.10gb:7`. */
function formatGres({ attributes, total, available, withdrawn }: AgentEntry) {
  if (!total?.gpus) return { gres: undefined, usedGres: undefined };
  const models = listGpuModels(attributes);
  const { gpu = 'yes' } = attributes;
  const declared = gpu === 'yes' ? 'gpu' : `gpu:${gpu}`;
  const names = models.length > 0 ? models.map((model) => `gpu:${toGpuType(model)}`) : [declared];
  const count = (resources: AgentEntry['total'], at: number) =>
    resources ? countGpusOfModels(resources, models, (model) => model === models[at]) : 0;
  return {
    gres: names.map((name, at) => `${name}:${count(total, at)}`).join(),
    usedGres: names
      .map(
        (name, at) => `${name}:${count(total, at) - count(available, at) - count(withdrawn, at)}`,
      )
      .join(),
  };
}

function toNodeState(agent: AgentEntry): keyof typeof shortNodeStates {
  const { state, attempts, available, drain, host, downSinceMs } = agent;
  if (state === 'draining' || state === 'drained') return state;
  if (state === 'unhealthy' || drain) return attempts > 0 ? 'draining' : 'drained';
  // The agent is not registered. If it belongs to a known host that does not count as down yet, it
  // may only be restarting.
  if (state !== 'active') return host && downSinceMs === undefined ? 'unknown' : 'down';
  if (attempts === 0) return 'idle';
  return (available?.cpus ?? 0) < 1 ? 'allocated' : 'mixed';
}
