import type { AgentState } from '../../../protocol/cluster/agent-api.ts';
import type { StatusKind } from '../components/status-icon.ts';

/** The icon and label of each agent state, the most urgent first. */
export const agentStates: Readonly<Record<AgentState, { icon: StatusKind; label: string }>> = {
  unreachable: { icon: 'fail', label: 'Unreachable' },
  registering: { icon: 'wait', label: 'Registering' },
  unhealthy: { icon: 'fail', label: 'Unhealthy' },
  draining: { icon: 'warn', label: 'Draining' },
  drained: { icon: 'ended', label: 'Drained' },
  active: { icon: 'run', label: 'Active' },
  gone: { icon: 'ended', label: 'Gone' },
};

/** `3 draining` */
export function formatAgentCount(state: AgentState, count: number): string {
  return `${count.toLocaleString('en')} ${state}`;
}
