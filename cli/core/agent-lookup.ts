/** Resolves a command-line argument to an agent: by id, hostname, host, name or id prefix. */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { didYouMean } from '#protocol/core/suggest.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { readAllPages } from '#runtime/nats/pages.ts';

const POLL_INTERVAL_MS = 250;

/**
 * Throws NO_AGENT unless exactly one agent matches, so that a command never drains the wrong agent.
 */
export async function findAgent(connection: Connection, word: string): Promise<AgentEntry> {
  const matches = requireAgents(await listAgents(connection, [word]), word);
  if (matches.length === 1) return matches[0]!;
  const ids = matches
    .slice(0, 5)
    .map(({ agentId, state }) => (state === 'unreachable' ? `${agentId} (${state})` : agentId));
  throw new MesozooError(
    'NO_AGENT',
    `"${word}" matches ${matches.length} agents: ${ids.join(', ')}${matches.length > 5 ? ', …' : ''}`,
  );
}

/** Returns all agents that match. Throws NO_AGENT if none does. */
export function requireAgents(agents: readonly AgentEntry[], word: string): readonly AgentEntry[] {
  const matches = matchAgents(agents, word);
  if (matches.length > 0) return matches;
  const known = agents.flatMap(({ agentId, hostname }) => [getAgentName(agentId), hostname]);
  throw new MesozooError('NO_AGENT', `There is no agent "${word}".${didYouMean(word, known)}`);
}

export function matchAgents(agents: readonly AgentEntry[], word: string): readonly AgentEntry[] {
  const exact = agents.find(({ agentId }) => agentId === word);
  if (exact !== undefined) return [exact];
  let matches = agents.filter(
    ({ hostname, alias }) => [hostname, alias].includes(word) && word !== '',
  );
  // Unlike a hostname, a host's name in the cluster is unique.
  if (matches.length !== 1 && agents.some(({ host }) => host === word))
    matches = agents.filter(({ host }) => host === word);
  if (matches.length === 0)
    matches = agents.filter(({ agentId }) => getAgentName(agentId) === word);
  // Prefer the current agent to earlier agents of the same host or name that were marked gone.
  if (matches.length > 1) matches = matches.filter(({ state }) => state !== 'gone');
  // Match at a dash first, so that `agent-1` does not select `agent-10`.
  for (const prefix of [`${word}-`, word])
    if (matches.length === 0 && word !== '')
      matches = agents.filter(({ agentId }) => agentId.startsWith(prefix));
  return matches;
}

/**
 * Lists all agents. A new leader may not know every agent yet; in that case this waits for the
 * `expected` ones.
 */
export async function listAgents(
  connection: Connection,
  expected: readonly string[] = [],
): Promise<readonly AgentEntry[]> {
  for (;;) {
    const { agents, mayBeIncomplete } = await readAllPages(connection, 'cluster.agents', {
      limit: limits.listPage,
    });
    if (!mayBeIncomplete || expected.every((word) => matchAgents(agents, word).length > 0))
      return agents;
    await new Promise<void>((resolve) => connection.ports.clock.after(POLL_INTERVAL_MS, resolve));
  }
}
