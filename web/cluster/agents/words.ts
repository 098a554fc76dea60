import type { AgentState } from '../../../protocol/agents/agent-api.ts';
import type { MarkKind } from '../parts/mark.ts';

/** Of one agent, and of several; what needs a look first. */
export const agentStates: Readonly<Record<AgentState, readonly [MarkKind, string, string]>> = {
  unreachable: ['fail', 'is silent', 'are silent'],
  registering: ['wait', 'registers', 'register'],
  draining: ['warn', 'drains', 'drain'],
  drained: ['ended', 'is drained', 'are drained'],
  active: ['run', 'serves', 'serve'],
  gone: ['ended', 'is gone', 'are gone'],
};

export function agentsThat(state: AgentState, count: number): string {
  return `${count.toLocaleString('en')} ${agentStates[state][count === 1 ? 1 : 2]}`;
}
