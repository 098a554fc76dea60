/** The leading master's record of an agent. Its state is owned by the chart machines/scheduling/agent-status.ts. */

import type { EventFromLogic } from 'xstate';
import { type AgentStatusContext, agentStatusMachine } from '#machines/scheduling/agent-status.ts';
import type { HostNames } from '#protocol/agents/host-names.ts';
import type { AgentInfo } from '#protocol/agents/messages.ts';
import type { AgentFault } from '#protocol/cluster/cluster-api.ts';
import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { type ChartSnapshot, SharedChart } from '../../core/shared-chart.ts';
import type { Allocation } from '../scheduling/ledger/ledger.ts';
import type { Launch } from './launch.ts';
import type { MeasuredUsage } from './measured-usage.ts';

const agentStates = ['awaited', 'registering', 'active', 'unreachable'] as const;
/** The state that the APIs report. Draining and stopping agents count as `active`: they still receive messages. */
export type AgentState = (typeof agentStates)[number] | 'removed';
type AgentPhase = AgentState | 'draining' | 'stopping' | 'overdue' | 'left' | 'gone';
export type AgentEventType = EventFromLogic<typeof agentStatusMachine>['type'];

const agentActions = ['saveRestart', 'clearRestart', 'unregister'] as const;

export const agentChart = new SharedChart<
  AgentPhase,
  AgentStatusContext,
  AgentState,
  AgentEventType,
  (typeof agentActions)[number]
>(
  agentStatusMachine,
  agentActions,
  (snapshot) => agentStates.find((name) => snapshot.hasTag(name as never)) ?? 'removed',
);

export interface Agent {
  readonly id: AgentId;
  /** Changed only by the agent registry's `send`. */
  chart: ChartSnapshot<AgentPhase, AgentStatusContext, AgentState>;
  /** Wall time at which the chart entered its state. */
  sinceMs: number;
  info?: AgentInfo & HostNames;
  /** The one that has registered last. Only its messages count, and only it is addressed. */
  incarnation?: string | undefined;
  /** From the agent's last pong, by volume id. */
  volumeUsageMiB?: Readonly<Record<string, number>>;
  /** Lost attempts whose end a singleton awaits, and whether the agent has confirmed it. */
  awaitedEnds?: Map<AttemptId, boolean>;
  /** GPUs and ports that are in use by programs outside the cluster, and failed GPUs. */
  externallyUsed?: Resources | undefined;
  fault?: AgentFault | undefined;
  /** When its health check last passed after it had failed. */
  repairedAtMs?: number;
  registeredAtMs: number;
  /** How often the agent has registered with this leader. */
  registrationCount: number;
  /** Monotonic time at which it was last asked to register again. */
  reportRequestedAtMs: number;
  /** Monotonic time of its last message. */
  lastSeenAtMs: number;
  pingedAtMs: number;
  /** How long the last ping waited for a tick. The next interval is that much shorter. */
  pingLatenessMs: number;
  /** Monotonic time at which this leader lost contact, or began to await the agent. */
  disconnectedAtMs: number;
  /** Monotonic time at which a disconnected agent is removed, unless batch tasks wait for it. */
  removeAtMs: number;
  /** Monotonic time at which it announced its shutdown. Valid while the chart's `isStopping` is set. */
  stopAnnouncedAtMs: number;
  used: { cpus: number; mem: number };
  /** Measured usage, in total and by role. */
  recordUsage: MeasuredUsage;
  /** The part of it that revocable attempts use. */
  revocableUsage: MeasuredUsage;
  /** The attempts that hold resources on the agent. */
  attempts: Map<AttemptId, Launch>;
  /**
   * Attempts in the agent's last report that belong to no launch. The agent is told to abandon them; their resources stay
   * allocated until they have exited.
   */
  readonly orphans: Map<AttemptId, Allocation>;
  /** The serial of its last registration with this leader. */
  serial?: number;
  /** The serial of the last registration with which it has returned or reported a new orphan, or 0. */
  abandonSerial: number;
  /** Consecutive requests for a new report, for exponential backoff. */
  reportRequests: number;
  /** Started attempts that were missing from its last report, with the serial of the first such. */
  missing: ReadonlyMap<AttemptId, number>;
}

/** Whether the agent would have been removed, if no batch task waited for it. */
export function isOverdue({ chart }: Agent): boolean {
  return chart.value === 'overdue';
}

/** Whether the agent is registered, or completing its registration, and answers pings. */
export function isConnected({ chart }: Agent): boolean {
  return chart.outerState === 'connected';
}

/** Whether the agent's health check fails, so that nothing may start on it. */
export function isUnhealthy({ fault }: Agent): boolean {
  return fault?.scope === 'host';
}
