/**
 * Delivers task status updates to external frameworks: one per task at a time, in order, and resent until
 * acknowledged. A status is committed before it leaves this process.
 */

import { limits } from '#protocol/core/limits.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { toWaitStatus } from '#protocol/mesos/wait-status.ts';
import { type CheckResults, HEALTH_REASON } from '#protocol/tasks/check-results.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import { isReportTruncated } from '#protocol/tasks/text/task-results.ts';
import type { CommitSlicer } from '../../core/commit-slicer.ts';
import type { Clock } from '../../ports/actor.ts';
import { buildContainerStatus } from '../../shared/scheduler/container-status.ts';
import { deriveStatusUuid } from '../../shared/scheduler/status-uuid.ts';
import type { Framework } from '../model/framework.ts';
import type { Launch, TransitionDetails } from '../model/launch.ts';
import type { EventBus } from '../state/event-bus.ts';
import type { LaunchStore } from '../state/launch-store.ts';

/** An unacknowledged status is resent after this time. */
const REPEAT_MS = 10_000;
/** For Mesos frameworks the interval doubles up to this limit. */
const REPEAT_MAX_MS = 600_000;
/**
 * Enough for a task's normal lifecycle. If a flapping agent causes more, the oldest intermediate
 * statuses are dropped.
 */
export const PENDING_MAX = 5;
/**
 * A custom executor's intermediate updates may carry results, so its tasks are limited by size
 * instead of count.
 */
const PENDING_BYTES_MAX = PENDING_MAX * limits.statusDetailsBytes;

/** States that are sent only to frameworks with the capability. */
const capabilities: Readonly<Partial<Record<TaskState, string>>> = {
  TASK_KILLING: 'TASK_KILLING_STATE',
  TASK_UNREACHABLE: 'PARTITION_AWARE',
};

export interface StatusSenderDeps {
  readonly clock: Clock;
  readonly launches: LaunchStore;
  readonly eventBus: EventBus;
  readonly slicer: CommitSlicer;
}

export class StatusSender {
  private readonly deps: StatusSenderDeps;
  /** Launches that may have an unacknowledged status, so that a tick need not scan all. */
  private readonly unacknowledged = new Set<Launch>();

  constructor(deps: StatusSenderDeps) {
    this.deps = deps;
  }

  /** Queues a status for the launch's current state. */
  add(launch: Launch, transition: TransitionDetails): void {
    const state = launch.chart.state!;
    if (!supportsState(launch.framework, state)) {
      // The framework gets no update, but the operator API still shows the task as unreachable.
      if (state === 'TASK_UNREACHABLE')
        this.deps.eventBus.onStatus(launch, buildMesosStatus(launch, state, transition));
      return;
    }
    launch.pending.push(this.record(launch, buildMesosStatus(launch, state, transition)));
    // Keep the first status, which is already in flight.
    while (hasTooManyPending(launch)) launch.pending.splice(1, 1);
    if (launch.pending.length === 1) this.sendOldest(launch);
  }

  /** Returns the status with its uuid, and shows it in the operator API. */
  record(launch: Launch, status: TaskStatus): TaskStatus {
    const numbered = { ...status, uuid: deriveStatusUuid(launch.attemptId, ++launch.statusCount) };
    this.deps.eventBus.onStatus(launch, numbered);
    return numbered;
  }

  /** Sent once, best effort, as in Mesos. */
  sendExecutorExit(
    { framework, info }: Launch,
    { exitCode, signal = '' }: TransitionDetails,
  ): void {
    const status = toWaitStatus({ exitCode, signal });
    const which = { agent_id: info.agent_id, executor_id: info.task_id };
    framework.send({
      type: 'FAILURE',
      failure: { ...which, ...(status !== undefined && { status }) },
    });
  }

  /** Returns whether the uuid matched the status in flight. */
  acknowledge(launch: Launch, uuid: string): boolean {
    if (launch.pending[0]?.uuid !== uuid) return false;
    launch.framework.activity.validCalls.add('ACKNOWLEDGE');
    launch.pending.shift();
    launch.statusSentAtMs = undefined;
    this.sendOldest(launch);
    return true;
  }

  /** Resends all unacknowledged statuses, after a framework has subscribed. */
  resendAll(launches: Iterable<Launch>): void {
    this.deps.slicer.run(launches, this.resendEach(launches));
  }

  tick(): void {
    this.deps.slicer.runIfIdle(this, this.resendDue());
  }

  private *resendEach(launches: Iterable<Launch>): Steps<void> {
    for (const launch of [...launches]) {
      if (launch.pending.length === 0) continue;
      this.sendOldest(launch);
      yield;
    }
  }

  private *resendDue(): Steps<void> {
    const nowMs = this.deps.clock.monotonicMs();
    for (const launch of this.unacknowledged) {
      if (launch.pending.length === 0 || this.deps.launches.get(launch.attemptId) !== launch) {
        this.unacknowledged.delete(launch);
        continue;
      }
      const { statusSentAtMs = Number.NEGATIVE_INFINITY, repeatMs = REPEAT_MS, framework } = launch;
      if (nowMs - statusSentAtMs < repeatMs) continue;
      this.sendOldest(launch, framework.stream?.usesMesosTiming ? 2 * repeatMs : REPEAT_MS);
      yield;
    }
  }

  private sendOldest(launch: Launch, repeatMs = REPEAT_MS): void {
    const status = launch.pending[0];
    if (status === undefined) return;
    this.unacknowledged.add(launch);
    launch.statusSentAtMs = this.deps.clock.monotonicMs();
    launch.repeatMs = Math.min(repeatMs, REPEAT_MAX_MS);
    launch.framework.send({ type: 'UPDATE', update: { status } });
  }
}

function hasTooManyPending({ pending, membership }: Launch): boolean {
  if (pending.length <= PENDING_MAX) return false;
  return !membership?.isCustom || Buffer.byteLength(JSON.stringify(pending)) > PENDING_BYTES_MAX;
}

export function supportsState(framework: Framework, state: TaskState): boolean {
  const needed = capabilities[state];
  return needed === undefined || framework.hasCapability(needed);
}

/** Adds the fields that only external frameworks read. */
export function buildMesosStatus(
  launch: Launch,
  state: TaskState,
  transition: TransitionDetails,
): TaskStatus {
  const status = buildStatus(launch, state, transition);
  if (launch.updateNumber === 0) return status;
  return {
    executor_id: launch.info.task_id,
    container_status: buildContainerStatus(launch),
    ...status,
  };
}

export function buildStatus(
  launch: Launch,
  state: TaskState,
  transition: TransitionDetails,
): TaskStatus {
  return {
    task_id: launch.info.task_id,
    agent_id: launch.info.agent_id,
    state,
    source: transition.source ?? 'SOURCE_MASTER',
    timestamp: transition.atMs / 1000,
    ...(launch.membership && { executor_id: { value: launch.membership.executorId } }),
    ...transition.details,
    ...(transition.reason !== undefined && { reason: transition.reason }),
    ...(transition.message !== undefined && { message: transition.message }),
    ...(transition.exitCode !== undefined && { exit_code: transition.exitCode }),
    ...(transition.notExecuted && { not_executed: true }),
    ...(transition.signal !== undefined && { signal: transition.signal }),
    ...(transition.killedAfterSeconds !== undefined && {
      killed_after_seconds: transition.killedAfterSeconds,
    }),
    ...(transition.memoryKill !== undefined && { memory_kill: transition.memoryKill }),
    ...(transition.failedWithHost && { failed_with_host: true }),
    ...(transition.used !== undefined && { used: transition.used }),
    ...(transition.report !== undefined &&
      isFinal(state) && {
        report: transition.report,
        report_truncated: isReportTruncated(transition),
        ...(transition.reportAltered && { report_altered: true }),
      }),
    ...(state === 'TASK_RUNNING' && launch.checks && toMesosCheckFields(launch.checks)),
    ...(state === 'TASK_KILLED' && transition.reason === HEALTH_REASON && { healthy: false }),
  };
}

function toMesosCheckFields({ failures, readiness, timedOut }: CheckResults): Partial<TaskStatus> {
  return {
    ...(failures !== undefined && { healthy: failures === 0 }),
    ...(readiness !== undefined && { check_status: readiness }),
    ...(timedOut !== undefined && { check_timed_out: timedOut }),
  };
}
