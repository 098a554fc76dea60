/** Carries the messages between the bundled framework and the workers that agents run. */

import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import type { WorkerOrder } from '#protocol/tasks/calls/worker-messages.ts';
import type {
  AgentReachability,
  WaitingCall,
  WorkerChannel,
} from '../../client/system/worker-channel.ts';
import type { MasterTiming } from '../config/options.ts';
import { isConnected } from '../model/agent.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { MaintenanceStore } from '../state/maintenance.ts';

export interface AgentWorkerChannelDeps {
  readonly timing: MasterTiming;
  readonly ledger: Ledger;
  readonly agents: AgentRegistry;
  readonly maintenance: MaintenanceStore;
  readonly messenger: AgentMessenger;
}

export class AgentWorkerChannel implements WorkerChannel {
  onReport: WorkerChannel['onReport'];
  listAgents: WorkerChannel['listAgents'];
  private readonly deps: AgentWorkerChannelDeps;

  constructor(deps: AgentWorkerChannelDeps) {
    this.deps = deps;
  }

  send(agentId: AgentId, attemptId: AttemptId, order: Omit<WorkerOrder, 'epoch'>): void {
    this.deps.messenger.send(agentId, { type: 'calls', attemptId, ...order });
  }

  getReachability(agentId: AgentId): AgentReachability {
    if (this.deps.maintenance.isGone(agentId)) return 'gone';
    const agent = this.deps.agents.get(agentId);
    if (agent !== undefined && isConnected(agent)) return 'connected';
    return agent?.chart.state === 'awaited' ? 'awaited' : 'unreachable';
  }

  /** The same order of settings as for a command (unreachable-wait.ts). */
  getWaitMs({ role, unreachableSeconds, isRepeatable }: WaitingCall): number {
    const { ledger, timing } = this.deps;
    const seconds = unreachableSeconds ?? ledger.roles.find(role)?.unreachableSeconds;
    if (seconds !== undefined) return seconds * 1000;
    const defaultMs = isRepeatable ? timing.repeatableUnreachableTimeoutMs : Infinity;
    return timing.batchUnreachableTimeoutMs ?? defaultMs;
  }
}
