/**
 * Publishes this leader's task, framework and agent events to the operator API, and keeps the
 * counters and status history that it reports.
 */

import type { AgentId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { BoundedMap } from '../../shared/bounded-map.ts';
import { Durations } from '../../shared/durations.ts';
import { Activity, Counter } from '../model/activity.ts';
import type { Agent } from '../model/agent.ts';
import type { Framework } from '../model/framework.ts';
import type { Launch } from '../model/launch.ts';
import { snapshotTask, type TaskSnapshot } from '../model/task-snapshot.ts';

export type ClusterEvent =
  | { readonly type: 'TASK_ADDED' | 'TASK_UPDATED'; readonly launch: Launch }
  | {
      readonly type: 'FRAMEWORK_ADDED' | 'FRAMEWORK_UPDATED' | 'FRAMEWORK_REMOVED';
      readonly framework: Framework;
    }
  | { readonly type: 'AGENT_ADDED' | 'AGENT_REMOVED'; readonly agent: Agent };

const RECENTLY_LOST_MAX = 20;

export class EventBus {
  /** Called immediately, before the change is committed. */
  listener: ((event: ClusterEvent) => void) | undefined;
  /** Named counters for the Mesos metrics endpoint. */
  readonly counts = new Counter();
  /** Agent messages by type. */
  readonly agentMessages = new Counter();
  /** The summed counters of deleted frameworks. */
  readonly deletedFrameworks = new Activity();
  readonly allocationTimes = new Durations();
  /** The duration of recovery. */
  recoveryMs = 0;
  /**
   * Copy-on-write for the snapshots in progress: for each, the earlier state of the tasks that have
   * changed since it began.
   */
  readonly openSnapshots = new Set<Map<Launch, TaskSnapshot>>();
  /** The most recently removed unreachable agents that have not returned. */
  readonly recentlyLost = new BoundedMap<AgentId, Agent>(RECENTLY_LOST_MAX);
  private readonly present = new Set<AgentId>();

  /** A launch with `executor` is an executor instead of a task, and gets no task events. */
  onLaunched(launch: Launch): void {
    if (launch.executor === undefined) this.listener?.({ type: 'TASK_ADDED', launch });
  }

  /**
   * Records the status in the launch's history, which keeps the latest status of each state without
   * its data.
   */
  onStatus(launch: Launch, status: TaskStatus): void {
    for (const snapshot of this.openSnapshots)
      if (!snapshot.has(launch))
        snapshot.set(
          launch,
          // The chart has already moved. A launch without any status so far was staging.
          launch.history ? snapshotTask(launch) : { launch, state: 'TASK_STAGING', history: [] },
        );
    const history = launch.history?.filter(({ state }) => state !== status.state) ?? [];
    launch.history = history.concat(status.data ? { ...status, data: undefined } : status);
    if (isFinal(status.state))
      launch.framework.activity.recordTerminalStatus(status, launch.framework);
    this.listener?.({ type: 'TASK_UPDATED', launch });
  }

  onLaunchForgotten(launch: Launch): void {
    const { framework, executor } = launch;
    if (executor !== undefined) this.counts.add('executors ended');
    else if (!framework.isTornDown) framework.activity.addCompleted(launch);
  }

  onFrameworkSubscribed(framework: Framework): void {
    const isNew = framework.registeredAtMs === undefined;
    framework.registeredAtMs ??= framework.subscribedAtMs;
    framework.activity.calls.add('SUBSCRIBE');
    this.counts.add(isNew ? 'frameworks registered' : 'frameworks returned');
    this.listener?.({ type: isNew ? 'FRAMEWORK_ADDED' : 'FRAMEWORK_UPDATED', framework });
  }

  onFrameworkUpdated(framework: Framework): void {
    this.listener?.({ type: 'FRAMEWORK_UPDATED', framework });
  }

  /** The framework's tasks get no further status. As in Mesos, they count as killed from now on. */
  onFrameworkTornDown(framework: Framework, atMs: number): void {
    framework.tornDownAtMs ??= atMs;
    const killed = {
      state: 'TASK_KILLED',
      source: 'SOURCE_MASTER',
      reason: 'REASON_FRAMEWORK_REMOVED',
      timestamp: atMs / 1000,
    } as const;
    const launches = [...framework.launches.values()];
    for (const launch of launches)
      if (launch.chart.isActive) this.onStatus(launch, { ...killed, task_id: launch.info.task_id });
    for (const launch of launches.slice(-limits.completedTasks))
      framework.activity.addCompleted(launch);
    this.listener?.({ type: 'FRAMEWORK_REMOVED', framework });
  }

  onAgentRegistered(agent: Agent): void {
    const isNew = agent.registrationCount === 1 && agent.attempts.size === 0;
    this.counts.add(isNew ? 'agents registered' : 'agents returned');
    this.recentlyLost.delete(agent.id);
    // An agent also registers again without having been lost, for example when we ask it to.
    // `present` has the agents for which the last event was AGENT_ADDED.
    if (this.present.has(agent.id)) return;
    this.present.add(agent.id);
    this.listener?.({ type: 'AGENT_ADDED', agent });
  }

  onAgentLost(agent: Agent, cause: 'left' | 'unreachable' | 'removed'): void {
    // An awaited agent is known from recovered state, and has never registered with this leader.
    if (agent.chart.state === 'awaited') this.counts.add('agents awaited in vain');
    if (cause === 'removed' && agent.chart.state === 'unreachable' && agent.info !== undefined)
      this.recentlyLost.set(agent.id, agent);
    // The agent has never registered with this leader, or we have already reported its loss: an
    // unreachable agent is lost a second time when it is removed.
    if (!this.present.delete(agent.id)) return;
    this.counts.add(`agents ${cause}`);
    this.listener?.({ type: 'AGENT_REMOVED', agent });
  }
}
