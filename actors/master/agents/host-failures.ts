/**
 * Decides whether a launch may have caused the loss of its host
 * (docs/design/tasks.md#bounds-of-requeues). It has not if the loss was announced, and probably has
 * not if another host has failed at the same time.
 */
import type { AgentId } from '#protocol/core/ids.ts';
import { agentLossReasons } from '#protocol/tasks/task-states.ts';
import type { UnannouncedLoss } from '../../client/system/launch-host.ts';
import type { Clock } from '../../ports/actor.ts';
import { BoundedMap } from '../../shared/bounded-map.ts';
import type { MasterTiming } from '../config/options.ts';
import { type Agent, isConnected } from '../model/agent.ts';
import type { Launch, TransitionDetails } from '../model/launch.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { HostList } from '../state/host-list.ts';
import type { MaintenanceStore } from '../state/maintenance.ts';

export interface HostFailureTrackerDeps {
  readonly clock: Clock;
  readonly timing: MasterTiming;
  readonly agents: AgentRegistry;
  readonly hosts: HostList;
  readonly maintenance: MaintenanceStore;
}

/** A removed agent's failure may still excuse another's, so we keep this many beyond the agents. */
const REMOVED_AGENTS_MAX = 10_000;

export class HostFailureTracker {
  private readonly deps: HostFailureTrackerDeps;
  /** The wall time at which each agent was last found silent. It outlasts the agent's removal. */
  private readonly failedAtMs = new BoundedMap<AgentId, number>(REMOVED_AGENTS_MAX);

  constructor(deps: HostFailureTrackerDeps) {
    this.deps = deps;
  }

  /**
   * A new leader has not seen what ended its predecessor, which may have been a power cut of all
   * hosts. So every agent counts as failed now, until it registers without having rebooted.
   */
  begin(): void {
    const { agents, hosts, clock } = this.deps;
    for (const { id } of agents.all()) this.failedAtMs.set(id, clock.wallMs());
    for (const { agentId, downSinceMs = clock.wallMs() } of hosts.listAbsentAgents())
      this.failedAtMs.set(agentId, downSinceMs);
  }

  onRegistered({ id, registrationCount }: Agent, hasRebooted = false): void {
    if (registrationCount === 1 && !hasRebooted) this.failedAtMs.delete(id);
  }

  onContactLost({ id, chart }: Agent): void {
    const { failedAtMs, deps } = this;
    if (chart.context.isStopping) return;
    // The map is in the order of the failures, so that the oldest is dropped.
    failedAtMs.delete(id);
    failedAtMs.sizeMax = Math.max(failedAtMs.size, deps.agents.size + REMOVED_AGENTS_MAX);
    failedAtMs.set(id, deps.clock.wallMs());
  }

  /** Returns undefined unless the launch has just been lost, and nobody had announced that. */
  classifyLoss(launch: Launch, details: TransitionDetails): UnannouncedLoss | undefined {
    const { reason, hostCrashed } = details;
    if (launch.chart.state !== 'TASK_LOST' || !agentLossReasons.includes(reason!)) return undefined;
    const { isStopping, isRestarting } = this.deps.agents.get(launch.agentId)?.chart.context ?? {};
    // A stop of the agent and a shutdown of its host have the same reason as a crash.
    const isStopped = reason === 'REASON_AGENT_RESTARTED' && !hostCrashed;
    const isDrainedOrGone = this.deps.maintenance.get(launch.agentId) !== undefined;
    if (isStopped || isStopping || isRestarting || isDrainedOrGone || launch.isGivenUp)
      return undefined;
    return this.hasFailedWithAnotherHost(launch) ? 'mass' : 'single';
  }

  private hasFailedWithAnotherHost({ agentId, stagedAtMs }: Launch): boolean {
    const { agents, clock, timing } = this.deps;
    const ownMs = this.failedAtMs.get(agentId);
    if (ownMs === undefined) return false;
    const host = this.getHost(agentId);
    // A task that crashes one host after the other can do so within seconds. The failure for which
    // it was requeued precedes this launch, and must not excuse it.
    const isSimultaneous = (id: AgentId, atMs: number) =>
      atMs > stagedAtMs &&
      Math.abs(atMs - ownMs) <= timing.pingTimeoutMs &&
      this.getHost(id) !== host;
    // The first host may be back from a power cut just before the timeout of the second expires.
    const isFailing = (agent: Agent) =>
      isConnected(agent) && clock.monotonicMs() - agent.lastSeenAtMs > timing.pingTimeoutMs / 2;
    return (
      this.failedAtMs.entries().some(([id, atMs]) => isSimultaneous(id, atMs)) ||
      [...agents.all()].some((one) => isFailing(one) && isSimultaneous(one.id, clock.wallMs()))
    );
  }

  /** The agents of one host fail together. */
  private getHost(id: AgentId): string {
    return (this.deps.agents.get(id)?.info ?? this.deps.hosts.findAgent(id))?.hostname ?? id;
  }
}
