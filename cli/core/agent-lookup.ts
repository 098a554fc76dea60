/** Finds the agent that an argument means: by its id, by its host, or by the beginning of its id. */
import type { AgentEntry, AgentReplies } from '../../protocol/agents/agent-api.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { limits } from '../../protocol/core/limits.ts';
import type { Connection } from '../../runtime/nats/client-connection.ts';
import { didYouMean } from '../format/nearest.ts';

const LOOK_AGAIN_MS = 250;

/** Throws NO_AGENT where none or several are meant: an agent is not taken out of use by chance. */
export async function findAgent(connection: Connection, word: string): Promise<AgentEntry> {
  const meant = agentsMeant(await allAgents(connection, [word]), word);
  if (meant.length === 1) return meant[0]!;
  const ids = meant.slice(0, 5).map(({ agentId }) => agentId);
  throw new MesozooError(
    'NO_AGENT',
    `"${word}" may mean ${meant.length} agents: ${ids.join(', ')}${meant.length > 5 ? ', …' : ''}`,
  );
}

/** At least one. Throws NO_AGENT. */
export function agentsMeant(agents: readonly AgentEntry[], word: string): readonly AgentEntry[] {
  const meant = matching(agents, word);
  if (meant.length > 0) return meant;
  const known = agents.flatMap(({ agentId, hostname }) => [agentId, hostname]);
  throw new MesozooError('NO_AGENT', `There is no agent "${word}".${didYouMean(word, known)}`);
}

function matching(agents: readonly AgentEntry[], word: string): readonly AgentEntry[] {
  const exact = agents.find(({ agentId }) => agentId === word);
  if (exact !== undefined) return [exact];
  let meant = agents.filter(({ hostname }) => hostname === word && word !== '');
  // Former agents of a host that are gone for good are not in the way of the present one.
  if (meant.length > 1) meant = meant.filter(({ state }) => state !== 'gone');
  // `agent-1` is not the beginning of `agent-10` while there is an agent of that name.
  for (const beginning of [`${word}-`, word])
    if (meant.length === 0 && word !== '')
      meant = agents.filter(({ agentId }) => agentId.startsWith(beginning));
  return meant;
}

/** `expected`: words that are to mean an agent. In the first seconds of a leader they are waited for. */
export async function allAgents(
  connection: Connection,
  expected: readonly string[] = [],
): Promise<readonly AgentEntry[]> {
  for (;;) {
    const { agents, mayLackSome } = await allPages(connection);
    if (!mayLackSome || expected.every((word) => matching(agents, word).length > 0)) return agents;
    await new Promise<void>((resolve) => connection.ports.clock.after(LOOK_AGAIN_MS, resolve));
  }
}

async function allPages({ ask, subjects }: Connection): Promise<AgentReplies['agents']> {
  const all: AgentEntry[] = [];
  for (;;) {
    const page = await ask<AgentReplies['agents']>(
      subjects.agents('agents'),
      { limit: limits.listPage, ...(all.length > 0 && { after: all.at(-1)!.agentId }) },
      { repeatable: true },
    );
    all.push(...page.agents);
    if (!page.more || page.agents.length === 0) return { ...page, agents: all };
  }
}
