/** Publishes task events on the subjects of the task's owner. */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import { encode } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import { toTaskResult } from '#protocol/tasks/task-results.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';
import type { TraceContext } from '#protocol/tasks/trace-context.ts';
import { getSubmittedTask, type Task, type TransitionDetails } from '../model/task.ts';

type PublisherDeps = Pick<BundledDeps, 'cluster' | 'ports' | 'afterCommit'>;

export class TaskEventPublisher {
  private readonly deps: PublisherDeps;
  /** Caches the subjects of the last event, because the next one usually has the same owner. */
  private cached: { readonly owner: string; readonly subjects: Subjects } | undefined;

  constructor(deps: PublisherDeps) {
    this.deps = deps;
  }

  publishNow(event: TaskEvent, owner: string, trace: TraceContext | undefined): void {
    const bytes = encode({ ...event, ...trace }, 'json');
    this.deps.ports.transport.publish(this.getSubject(event, owner), bytes, trace && { trace });
  }

  /** Publishes the task's current state once all changes so far are committed. */
  publishState(task: Task, details: TransitionDetails, attemptId: string | undefined): void {
    const event = buildTaskEvent(task, details, attemptId);
    const bytes = encode(event, 'json');
    const subject = this.getSubject(event, task.owner);
    const { trace } = getSubmittedTask(task);
    this.deps.afterCommit(() =>
      this.deps.ports.transport.publish(subject, bytes, trace && { trace }),
    );
  }

  private getSubject({ taskId }: TaskEvent, owner: string): string {
    if (this.cached?.owner !== owner)
      this.cached = { owner, subjects: createSubjects(this.deps.cluster, owner) };
    return this.cached.subjects.taskEvents(taskId as TaskId);
  }
}

/**
 * Reads only stored fields, so it also serves an archived task. The event is not redacted: only the
 * owner and operators may subscribe to its subject.
 */
export function buildTaskEvent(
  task: Task,
  details: TransitionDetails,
  attemptId: string | undefined,
): TaskEvent {
  const { healthy, ready, revocable } = (attemptId && task.attempt) || {};
  return {
    taskId: task.id,
    number: task.order,
    name: task.request.name,
    state: task.chart.state,
    healthy,
    ready,
    revocable,
    atMs: details.atMs,
    reason: details.reason,
    message: details.message,
    attemptId,
    agentId: attemptId && task.attempt?.agentId,
    exitCode: details.exitCode,
    signal: details.signal,
    killedAfterSeconds: details.killedAfterSeconds,
    memoryKill: details.memoryKill,
    used: task.chart.isFinal ? task.attempt?.used : undefined,
    ...(task.chart.isFinal && toTaskResult(task)),
    ...getSubmittedTask(task).trace,
  };
}
