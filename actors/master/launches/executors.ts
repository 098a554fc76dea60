/**
 * Manages the executors of frameworks. Each executor is a launch of its own, so it is allocated,
 * persisted, drained and torn down like a task. A default executor is never sent to the agent,
 * which runs the group's tasks itself (docs/design/masters.md#executors).
 *
 * The agent kills a failed task group on its own, even without a leader. This file covers what the
 * agent cannot know, such as a task whose launch message never arrived.
 */

import type { AgentMessages, Membership } from '#protocol/agents/messages.ts';
import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import { refusalReasons, type TaskReason } from '#protocol/tasks/task-states.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Framework } from '../model/framework.ts';
import type { Launch } from '../model/launch.ts';
import type { WriteBatcher } from '../persistence/write-batcher.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { LaunchStore } from '../state/launch-store.ts';
import type { LaunchLifecycle } from './lifecycle.ts';

export interface ExecutorManagerDeps {
  readonly clock: Clock;
  readonly launches: LaunchStore;
  readonly launchLifecycle: LaunchLifecycle;
  readonly messenger: AgentMessenger;

  readonly writes: WriteBatcher;
}

interface ExecutorRef {
  readonly agent_id: { readonly value: string };
  readonly executor_id: { readonly value: string };
}

/** Reasons which mean that the task never reached its executor. */
const undeliveredReasons: readonly (TaskReason | undefined)[] = [
  ...refusalReasons,
  'REASON_TASK_KILLED_DURING_LAUNCH',
  'REASON_TASK_INVALID',
];

/**
 * Mesos' default executor exits this long after its last task, so the next group can still use it.
 */
const LINGER_MS = 1_000;

export class ExecutorManager {
  /** Default executors without tasks, and whether their linger time has expired. */
  private readonly idle = new WeakMap<Launch, { isOver: boolean }>();
  private readonly deps: ExecutorManagerDeps;

  constructor(deps: ExecutorManagerDeps) {
    this.deps = deps;
  }

  /** As in Mesos, an unknown executor is ignored. */
  shutDown(framework: Framework, ref: ExecutorRef): void {
    this.kill(find(framework, ref) ?? findCommandTask(framework, ref));
  }

  /** Messages between frameworks and executors are best effort in both directions. */
  forwardToExecutor(framework: Framework, message: ExecutorRef & { readonly data: string }): void {
    const launch = find(framework, message);
    if (launch?.executor?.type !== 'CUSTOM') return;
    const { agentId, attemptId } = launch;
    const { writes, messenger } = this.deps;
    framework.activity.validCalls.add('MESSAGE');
    // Keeps the message behind earlier launches.
    writes.afterCommit(() =>
      messenger.send(agentId, { type: 'message', attemptId, data: message.data }),
    );
  }

  forwardToFramework({ agentId, attemptId, data }: AgentMessages['message']): void {
    const launch = this.deps.launches.get(attemptId);
    // The executor may have ended and been forgotten while its message was on its way. An agent may
    // also speak only for its own executors.
    if (launch?.executor === undefined || launch.agentId !== agentId) return;
    const { agent_id, task_id: executor_id } = launch.info;
    launch.framework.send({ type: 'MESSAGE', message: { agent_id, executor_id, data } });
  }

  /** Call before a turn's commit: propagates state changes between executors and their tasks. */
  settle(): void {
    const { unsettled } = this.deps.launches;
    for (const launch of unsettled) {
      unsettled.delete(launch);
      const { membership, chart } = launch;
      if (membership === undefined) this.settleExecutor(launch);
      else if (!chart.isActive) this.onTaskEnded(launch, membership);
    }
  }

  private onTaskEnded(launch: Launch, { executor, group = [], isCustom }: Membership): void {
    const { launches } = this.deps;
    // A task group lives and dies together. A custom executor sees to that itself, except for a
    // task that never reached it. With the default executor, any end but a success kills the group.
    const isBroken = isCustom
      ? undeliveredReasons.includes(launch.pending.at(-1)?.reason)
      : launch.chart.outerState === 'ended' && launch.chart.state !== 'TASK_FINISHED';
    if (isBroken) for (const attemptId of group) this.kill(launches.get(attemptId));
    const own = launches.get(executor);
    if (own !== undefined) launches.unsettled.add(own);
  }

  private settleExecutor(launch: Launch): void {
    const { chart, executor, attemptId } = launch;
    if (chart.isActive && executor!.type === 'CUSTOM') return;
    const tasks = this.listActiveTasks(attemptId);
    if (tasks.length > 0) this.idle.delete(launch);
    if (chart.isActive && tasks.length === 0) {
      if (this.lingers(launch)) return;
      const { launchLifecycle, clock } = this.deps;
      launchLifecycle.send(launch, 'ATTEMPT_FINISHED', { atMs: clock.wallMs(), exitCode: 0 });
    } else if (!chart.isActive || chart.context.killRequested)
      for (const task of tasks) {
        task.evictionReason ??= launch.evictionReason;
        this.kill(task);
      }
  }

  private lingers(launch: Launch): boolean {
    // Only a framework that is connected over Mesos' HTTP API expects the delay.
    if (!launch.framework.stream?.usesMesosTiming || launch.chart.context.killRequested)
      return false;
    const known = this.idle.get(launch);
    if (known !== undefined) return !known.isOver;
    const time = { isOver: false };
    this.idle.set(launch, time);
    this.deps.clock.after(LINGER_MS, () => {
      time.isOver = true;
      this.deps.launches.unsettled.add(launch);
    });
    return true;
  }

  private listActiveTasks(executor: AttemptId): readonly Launch[] {
    return [...this.deps.launches.getExecutorTasks(executor)].filter(({ chart }) => chart.isActive);
  }

  private kill(launch: Launch | undefined): void {
    const { launchLifecycle, clock } = this.deps;
    if (launch === undefined || !launch.chart.isActive || launch.chart.context.killRequested)
      return;
    launchLifecycle.send(launch, 'KILL_REQUESTED', {
      atMs: clock.wallMs(),
      reason: 'REASON_TASK_KILLED',
    });
  }
}

/** A command task is its own executor, with the same id. */
function findCommandTask(
  { launches }: Framework,
  { agent_id, executor_id }: ExecutorRef,
): Launch | undefined {
  const launch = launches.get(executor_id.value);
  return launch?.agentId === agent_id.value && !launch.membership ? launch : undefined;
}

function find(
  { executors }: Framework,
  { agent_id, executor_id }: ExecutorRef,
): Launch | undefined {
  return executors.get(agent_id.value as AgentId)?.get(executor_id.value);
}
