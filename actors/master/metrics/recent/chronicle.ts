/** What happens under this leader, for those who watch: statuses of tasks, counts, and news as they come. */

import type { AgentId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import type { Agent } from '../../agents/agents.ts';
import type { Framework } from '../../frameworks/framework.ts';
import type { Launch } from '../../launches/launch.ts';
import { Activity, Counter } from './activity.ts';
import { Durations } from './durations.ts';
import { type ShownTask, shownOf } from './shown-task.ts';

export type News =
  | { readonly type: 'TASK_ADDED' | 'TASK_UPDATED'; readonly launch: Launch }
  | {
      readonly type: 'FRAMEWORK_ADDED' | 'FRAMEWORK_UPDATED' | 'FRAMEWORK_REMOVED';
      readonly framework: Framework;
    }
  | { readonly type: 'AGENT_ADDED' | 'AGENT_REMOVED'; readonly agent: Agent };

const VANISHED_KEPT = 20;

export class Chronicle {
  /** Told at once, before it is decided. */
  listener: ((news: News) => void) | undefined;
  /** By name: doors/http/views/metrics.ts reads them all. */
  readonly counts = new Counter();
  /** By type. */
  readonly agentMessages = new Counter();
  /** Of the frameworks that are not known any more. */
  readonly former = new Activity();
  readonly allocations = new Durations();
  /** How long it took to read the tree. */
  recoveryMs = 0;
  /** For each snapshot that is being taken: the tasks that have changed since its moment, as they were then. */
  readonly moments = new Set<Map<Launch, ShownTask>>();
  /** The last agents that fell silent, were given up, and have not come back. */
  readonly vanished = new Map<AgentId, Agent>();
  private readonly present = new Set<AgentId>();

  launched(launch: Launch): void {
    if (launch.executor === undefined) this.listener?.({ type: 'TASK_ADDED', launch });
  }

  /** The latest of each state is kept, without its data. */
  status(launch: Launch, status: TaskStatus): void {
    for (const moment of this.moments)
      if (!moment.has(launch))
        moment.set(
          launch,
          launch.history ? shownOf(launch) : { launch, state: 'TASK_STAGING', history: [] },
        );
    const history = launch.history?.filter(({ state }) => state !== status.state) ?? [];
    launch.history = history.concat(status.data ? { ...status, data: undefined } : status);
    if (isFinal(status.state)) launch.framework.activity.ended(status, launch.framework);
    this.listener?.({ type: 'TASK_UPDATED', launch });
  }

  forgotten(launch: Launch): void {
    const { framework, executor } = launch;
    if (executor !== undefined) this.counts.add('executors ended');
    else if (!framework.isTornDown) framework.activity.complete(launch);
  }

  subscribed(framework: Framework): void {
    const isNew = framework.registeredAtMs === undefined;
    framework.registeredAtMs ??= framework.subscribedAtMs;
    framework.activity.calls.add('SUBSCRIBE');
    this.counts.add(isNew ? 'frameworks registered' : 'frameworks returned');
    this.listener?.({ type: isNew ? 'FRAMEWORK_ADDED' : 'FRAMEWORK_UPDATED', framework });
  }

  updated(framework: Framework): void {
    this.listener?.({ type: 'FRAMEWORK_UPDATED', framework });
  }

  /** Its tasks get no further status: as in Mesos they count as killed from now on. */
  tornDown(framework: Framework, atMs: number): void {
    framework.tornDownAtMs ??= atMs;
    const killed = {
      state: 'TASK_KILLED',
      source: 'SOURCE_MASTER',
      reason: 'REASON_FRAMEWORK_REMOVED',
      timestamp: atMs / 1000,
    } as const;
    const launches = [...framework.launches.values()];
    for (const launch of launches)
      if (launch.chart.isActive) this.status(launch, { ...killed, task_id: launch.info.task_id });
    for (const launch of launches.slice(-limits.completedTasks))
      framework.activity.complete(launch);
    this.listener?.({ type: 'FRAMEWORK_REMOVED', framework });
  }

  agentRegistered(agent: Agent): void {
    const isNew = agent.registration === 1 && agent.attempts.size === 0;
    this.counts.add(isNew ? 'agents registered' : 'agents returned');
    this.vanished.delete(agent.id);
    if (this.present.has(agent.id)) return;
    this.present.add(agent.id);
    this.listener?.({ type: 'AGENT_ADDED', agent });
  }

  agentLost(agent: Agent, how: 'left' | 'unreachable' | 'removed'): void {
    if (agent.standing === 'awaited') this.counts.add('agents awaited in vain');
    if (how === 'removed' && agent.standing === 'unreachable') this.vanished.set(agent.id, agent);
    if (this.vanished.size > VANISHED_KEPT)
      this.vanished.delete(this.vanished.keys().next().value!);
    if (!this.present.delete(agent.id)) return;
    this.counts.add(`agents ${how}`);
    this.listener?.({ type: 'AGENT_REMOVED', agent });
  }
}
