/** Publishes task events on the subjects of the task's owner. */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import { encode } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';
import { toTaskResult } from '#protocol/tasks/text/task-results.ts';
import type { TraceContext } from '#protocol/tasks/trace-context.ts';
import {
  type Attempt,
  getOutcome,
  getSubmittedTask,
  type StoredEnd,
  type Task,
  type TransitionDetails,
} from '../model/task.ts';

type PublisherDeps = Pick<BundledDeps, 'cluster' | 'ports' | 'afterCommit'>;

export class TaskEventPublisher {
  private readonly deps: PublisherDeps;
  private readonly formatPosition: (number: number) => string;
  /** Caches the subjects of the last event, because the next one usually has the same owner. */
  private cached: { readonly owner: string; readonly subjects: Subjects } | undefined;

  constructor(deps: PublisherDeps, formatPosition: (number: number) => string) {
    this.formatPosition = formatPosition;
    this.deps = deps;
  }

  publishNow(event: TaskEvent, owner: string, trace: TraceContext | undefined): void {
    const bytes = encode({ ...event, ...trace }, 'json');
    this.deps.ports.transport.publish(this.getSubject(event, owner), bytes, trace && { trace });
  }

  /** Publishes the task's current state once all changes so far are committed. */
  publishState(task: Task, details: TransitionDetails, attemptId: string | undefined): void {
    const event = buildTaskEvent(task, details, attemptId);
    const end = task.chart.isFinal ? task.ends?.at(-1) : undefined;
    const subject = this.getSubject(event, task.owner);
    const { trace } = getSubmittedTask(task);
    this.deps.afterCommit(() => {
      // The end has got its number with its write.
      if (end) event.position = this.formatPosition(end.number!);
      this.deps.ports.transport.publish(subject, encode(event, 'json'), trace && { trace });
    });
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
function buildTaskEvent(
  task: Task,
  details: TransitionDetails,
  attemptId: string | undefined,
): TaskEvent & { position: string | undefined } {
  const { healthy, ready, revocable } = (attemptId && task.attempt) || {};
  const result = task.chart.isFinal ? toTaskResult(task) : undefined;
  const { trace } = getSubmittedTask(task);
  // V8 builds and serializes an object much faster without spreads.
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
    report: result?.report,
    reportTruncated: result?.reportTruncated,
    reportAltered: result?.reportAltered,
    result: result?.result,
    error: result?.error,
    labels: result?.labels,
    omitted: result?.omitted,
    traceparent: trace?.traceparent,
    tracestate: trace?.tracestate,
    position: undefined,
  };
}

/** Builds the event of an end again, from the task's record. */
export function buildEndEvent(task: Task, { outcome }: StoredEnd): TaskEvent {
  if (outcome === undefined) {
    const { message, memoryKill, attempt } = task;
    return buildTaskEvent(task, { ...getOutcome(task), message, memoryKill }, attempt?.attemptId);
  }
  // The task was requeued after this end, so its own fields describe a later run.
  const { state, atMs, attemptId } = outcome;
  const entry = task.history.find((one) => one.state === state && one.atMs === atMs);
  const attempts = [task.attempt, ...(task.earlier?.attempts ?? [])] as (Attempt | undefined)[];
  const attempt = attempts.find((one) => one?.attemptId === attemptId);
  const ended = { ...task, attempt, chart: { ...task.chart, state, isFinal: true } };
  const event = buildTaskEvent(ended, { ...entry, ...outcome }, attemptId);
  const isReportDropped = task.request.keepsReport && attemptId !== undefined && !attempt;
  return isReportDropped ? { ...event, reportTruncated: true } : event;
}
