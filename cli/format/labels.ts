/** How task states and agents appear in the commands' text output. */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import { formatStateName } from '#protocol/tasks/text/task-label.ts';
import { applyStyle } from './sanitize.ts';

const stateColours: Partial<Record<TaskState, Parameters<typeof applyStyle>[0]>> = {
  TASK_RUNNING: 'green',
  TASK_FINISHED: 'dim',
  TASK_FAILED: 'red',
  TASK_ERROR: 'red',
  TASK_LOST: 'red',
  TASK_KILLED: 'yellow',
  TASK_KILLING: 'yellow',
  TASK_UNREACHABLE: 'yellow',
};

/** The short name of the state, optionally in its colour. */
export function formatState(state: TaskState, coloured = false): string {
  return paintState(formatStateName(state), state, coloured);
}

/** Gives the text the colour of the state. */
export function paintState(text: string, state: TaskState, coloured: boolean): string {
  const colour = stateColours[state];
  return coloured && colour !== undefined ? applyStyle(colour, text) : text;
}

/** Returns a formatter for a list of agents: it gives an agent's name, or its full id if several share that name. */
export function createAgentFormatter(
  agents: readonly { readonly agentId: string }[],
): (agent: { readonly agentId: string }) => string {
  const byName = Map.groupBy(agents, ({ agentId }) => getAgentName(agentId));
  return ({ agentId }) => {
    const name = getAgentName(agentId);
    return byName.get(name)?.length === 1 ? name : agentId;
  };
}
