/**
 * Decommissions a host step by step: first its agents, then its coords, then its key. Every step is
 * idempotent and safe to run concurrently, so all supervisors with a coord or master run it, and it
 * continues if one of them dies.
 */

import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import type { HostView } from '#protocol/cluster/host-api.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { readAllPages } from '#runtime/nats/pages.ts';
import { removeMember } from '../../coords/change.ts';
import { type Host, isAgentOnHost } from '../model/registry.ts';

const REQUEST_OPTIONS = { deadlineMs: 2_000 } as const;

/** Returns all agents that are not marked as gone. */
export async function fetchAgents(connection: Connection): Promise<AgentEntry[]> {
  const request = { limit: limits.listPage };
  const { agents } = await readAllPages(connection, 'cluster.agents', request, REQUEST_OPTIONS);
  return agents.filter(({ state }) => state !== 'gone');
}

export function filterAgentsOnHost(host: Host, agents: readonly AgentEntry[]): AgentEntry[] {
  return agents.filter(({ agentId }) => isAgentOnHost(host, host.joined === undefined, agentId));
}

export function isReachable({ state, total }: AgentEntry): boolean {
  return state !== 'unreachable' && total !== undefined;
}

/** The leading master replaces what depends on the agents. */
export function buildHostView(host: Host, allAgents: readonly AgentEntry[]): HostView {
  const { name, address, coords, masters, joined, leaving } = host;
  const agents = filterAgentsOnHost(host, allAgents);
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

/**
 * Takes the next step. Returns true once only the host's key remains, and false while it still has
 * agents. Rejects with MesozooError.
 */
export async function advanceDecommission(
  connection: Connection,
  host: Host,
  allAgents: readonly AgentEntry[],
): Promise<boolean> {
  const agents = filterAgentsOnHost(host, allAgents);
  for (const { agentId, drain, attempts } of agents) {
    const isDrained = drain !== undefined && !drain.acceptsTasks && attempts === 0;
    if (host.leaving?.now === true || isDrained)
      await connection.call('cluster.gone', { agentId }, REQUEST_OPTIONS);
    else if (drain === undefined)
      await connection.call('cluster.drain', { agentId }, REQUEST_OPTIONS);
    else if (drain.acceptsTasks) {
      // Keeps the operator's deadline, but lets no more tasks start before it.
      const leftMs = drain.untilMs! - connection.ports.clock.wallMs();
      const request = {
        agentId,
        withinSeconds: Math.max(1, Math.ceil(leftMs / 1000)),
        thenGone: true,
      };
      await connection.call('cluster.drain', request, REQUEST_OPTIONS);
    }
  }
  if (agents.length > 0) return false;
  for (const coord of host.coords) await removeMember(connection, coord, true);
  return true;
}
