/** How the bundled framework reaches its workers, through their agents. */

import type { AgentMessages } from '#protocol/agents/messages.ts';
import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import type { WorkerOrder } from '#protocol/tasks/calls/worker-messages.ts';

/** `awaited`: a new leader has not heard from it yet. `gone`: an operator has said so. */
export type AgentReachability = 'connected' | 'awaited' | 'unreachable' | 'gone';

export interface WaitingCall {
  readonly role: string;
  readonly unreachableSeconds: number | undefined;
  /** It has a retry left, or `requeue: true`. */
  readonly isRepeatable: boolean;
}

export interface WorkerChannel {
  /** Receives the reports of connected agents. Nothing has checked that the attempt is theirs. */
  onReport: ((report: AgentMessages['callReport']) => void) | undefined;
  /** Lists the agents for which calls may wait. An operator must be able to mark them as gone. */
  listAgents: (() => Iterable<AgentId>) | undefined;
  /** Sends at once, so call it after the commit. */
  send(agentId: AgentId, attemptId: AttemptId, order: Omit<WorkerOrder, 'epoch'>): void;
  getReachability(agentId: AgentId): AgentReachability;
  /** Returns how long a call waits for its unreachable agent, which may be for ever. */
  getWaitMs(call: WaitingCall): number;
}
