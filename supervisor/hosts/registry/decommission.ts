/**
 * Decommissions a host step by step: once it has no volumes and is drained, first its agents, then its
 * coords, then its key. Every step is
 * idempotent and safe to run concurrently, so all supervisors with a coord or master run it, and it
 * continues if one of them dies.
 */

import { isAgentOnHost } from '#protocol/agents/agent-ids.ts';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import type { HostView, HostVolumes } from '#protocol/cluster/host-api.ts';
import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import {
  formatVolumeList,
  formatVolumeName,
  isMoveActive,
} from '#protocol/cluster/volume-usage.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { readAllPages } from '#runtime/nats/pages.ts';
import { removeMember } from '../../coords/change.ts';
import type { Host, HostRegistry } from '../model/registry.ts';

const REQUEST_OPTIONS = { deadlineMs: 2_000 } as const;

/** Returns all agents that are not marked as gone. */
export async function fetchAgents(connection: Connection): Promise<AgentEntry[]> {
  const request = { limit: limits.listPage };
  const { agents } = await readAllPages(connection, 'cluster.agents', request, REQUEST_OPTIONS);
  return agents.filter(({ state }) => state !== 'gone');
}

/** Takes agents, or things that are on an agent. */
export function filterOnHost<Item extends { readonly agentId: string }>(
  host: Host,
  items: readonly Item[],
): Item[] {
  return items.filter(({ agentId }) => isAgentOnHost(host, host.joined === undefined, agentId));
}

export function isReachable({ state, total }: AgentEntry): boolean {
  return state !== 'unreachable' && total !== undefined;
}

/** The leading master replaces what depends on the agents. */
export function buildHostView(host: Host, allAgents: readonly AgentEntry[]): HostView {
  const { name, address, coords, masters, joined, leaving } = host;
  const agents = filterOnHost(host, allAgents);
  const presence = host.agents === 0 || agents.some(isReachable) ? 'up' : 'away';
  return {
    name,
    address,
    coords,
    masters,
    trustAccounts: host.isTrusted || host.accountsNonce !== undefined,
    state: leaving ? 'leaving' : presence,
    agents: agents.map(({ agentId }) => agentId),
    tasks: agents.reduce((sum, { attempts }) => sum + attempts, 0),
    ...(joined !== undefined && { joinedAtMs: joined.atMs }),
    ...(leaving?.blockedReason !== undefined && { problem: leaving.blockedReason }),
  };
}

/** Returns the volumes whose data would be lost with their hosts. */
export async function fetchVolumes(connection: Connection): Promise<VolumeView[]> {
  const request = { limit: limits.listPage };
  const { volumes } = await readAllPages(connection, 'volume.list', request, REQUEST_OPTIONS);
  return volumes.filter(({ state, isCache }) => state !== 'lost' && !isCache);
}

/** Returns what `mesozoo leave` shows before it waits. Rejects with MesozooError. */
export async function describeVolumes(
  connection: Connection,
  { hosts }: HostRegistry,
  host: Host,
): Promise<HostVolumes> {
  const volumes = filterOnHost(host, await fetchVolumes(connection));
  if (volumes.length === 0) return {};
  const active = (await fetchAgents(connection)).filter(({ state }) => state === 'active');
  const target = hosts.find(
    (each) => each.id !== host.id && !each.leaving && filterOnHost(each, active).length > 0,
  );
  return { volumes: volumes.slice(0, limits.listPage), targetHost: target?.name };
}

/**
 * Takes the next step, and returns what to write to the registry. `removed`: only the host's key
 * remains. Rejects with MesozooError.
 */
export async function advanceDecommission(
  connection: Connection,
  host: Host,
  allAgents: readonly AgentEntry[],
  allVolumes: readonly VolumeView[],
): Promise<'removed' | { isCommitted?: true; blockedReason?: string }> {
  const { now, losesVolumes, isCommitted } = host.leaving!;
  const agents = filterOnHost(host, allAgents);
  const volumes = filterOnHost(host, allVolumes);
  if (volumes.length > 0 && !losesVolumes) {
    const names = formatVolumeList(volumes.map(formatVolumeName));
    return { blockedReason: `waiting for ${names} to be moved or given up` };
  }
  // A volume that has moved away keeps its old copy here, until its services have started with the new.
  const moves = allVolumes.flatMap(({ move }) =>
    isMoveActive(move) ? { agentId: move!.fromAgentId } : [],
  );
  if (filterOnHost(host, moves).length > 0 && !losesVolumes)
    return { blockedReason: 'waiting for the move of a volume to end' };
  // Our copy of the registry may be older than a cancellation. So we first write that the leave is
  // committed, which fails in that case, and remove nothing before we have read that back.
  if (!isCommitted) return now || agents.every(isDrained) ? { isCommitted: true } : {};
  // A former agent of the host, whose data directory was replaced, is known only by its volumes.
  const agentIds = new Set([...agents, ...volumes].map(({ agentId }) => agentId));
  // Without `loseVolumes`, the master refuses if a volume has appeared since we listed them.
  const options = losesVolumes && { loseVolumes: true };
  for (const agentId of agentIds)
    await connection.call('cluster.gone', { agentId, ...options }, REQUEST_OPTIONS);
  if (agentIds.size > 0) return {};
  for (const coord of host.coords) await removeMember(connection, coord, true);
  return 'removed';
}

/** The leading master drains the agents of a leaving host, once that has no volumes. */
function isDrained({ drain, attempts }: AgentEntry): boolean {
  return drain !== undefined && !drain.acceptsTasks && attempts === 0;
}
