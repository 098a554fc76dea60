/**
 * Takes a machine out, a step at a time: agents, coords, and then its key. Every step may be repeated and taken by several
 * at once, so each supervisor with a coord or master sees to it, and it goes on whichever of them dies.
 */

import type { AgentEntry, AgentReplies } from '../../../protocol/agents/agent-api.ts';
import type { MachineView } from '../../../protocol/cluster/machine-api.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { takeOut } from '../../coords/change.ts';
import { isAgentOf, type Machine } from './roster.ts';

const QUICK = { repeatable: true, deadlineMs: 2_000 } as const;

/** All that are not gone for good. */
export async function askAgents(connection: Connection): Promise<AgentEntry[]> {
  const agents: AgentEntry[] = [];
  for (let more = true; more; ) {
    const page = await connection.ask<AgentReplies['agents']>(
      connection.subjects.agents('agents'),
      { limit: limits.listPage, after: agents.at(-1)?.agentId ?? '' },
      QUICK,
    );
    agents.push(...page.agents);
    more = page.more;
  }
  return agents.filter(({ state }) => state !== 'gone');
}

export function agentsOn(machine: Machine, agents: readonly AgentEntry[]): AgentEntry[] {
  return agents.filter(({ agentId }) => isAgentOf(machine, machine.joined === undefined, agentId));
}

export function isPresent({ state, total }: AgentEntry): boolean {
  return state !== 'unreachable' && total !== undefined;
}

export function viewOf(machine: Machine, all: readonly AgentEntry[]): MachineView {
  const { name, address, coords, masters, joined, leaving } = machine;
  const agents = agentsOn(machine, all);
  const isAway = machine.agents > 0 && !agents.some(isPresent);
  return {
    name,
    address,
    coords,
    masters,
    state: leaving !== undefined ? 'leaving' : isAway ? 'away' : 'up',
    agents: agents.map(({ agentId }) => agentId),
    tasks: agents.reduce((sum, { attempts }) => sum + attempts, 0),
    ...(joined !== undefined && { joinedAtMs: joined.atMs }),
    ...(leaving?.problem !== undefined && { problem: leaving.problem }),
  };
}

/** Whether nothing is left of it but its key; false while its tasks run. Rejects with MesozooError. */
export async function clearOut(
  connection: Connection,
  machine: Machine,
  all: readonly AgentEntry[],
): Promise<boolean> {
  const agents = agentsOn(machine, all);
  for (const { agentId, drain, attempts } of agents) {
    const isDone = machine.leaving?.now === true || (drain !== undefined && attempts === 0);
    if (isDone) await connection.ask(connection.subjects.agents('gone'), { agentId }, QUICK);
    else if (drain === undefined)
      await connection.ask(connection.subjects.agents('drain'), { agentId }, QUICK);
  }
  if (agents.length > 0) return false;
  for (const coord of machine.coords) await takeOut(connection, coord, true);
  return true;
}
