/**
 * Combines the ranks of a gang, each a separate task to the master, into one attempt. The attempt
 * is running once all ranks have started, and finished once all have finished. When a rank fails,
 * the others are killed and the attempt takes that rank's result. With `endsWithFirst`, the same
 * happens when rank 0 finishes.
 */

import type { TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import type { Used } from '../../../../protocol/tasks/task-api.ts';
import type { Scheduler } from '../../sdk/scheduler.ts';
import type { TaskEventType } from '../model/chart.ts';
import { type Attempt, type Gang, killGraceMsOf, type Part, type Task } from '../model/task.ts';
import type { TaskBook } from '../store/task-store.ts';
import { eventOfStatus, factOf, isLive } from './statuses.ts';
import type { TaskLife } from './task-lifecycle.ts';

export interface PartsDeps {
  readonly book: TaskBook;
  readonly life: TaskLife;
  readonly scheduler: Scheduler;
  /** All parts have started. */
  readonly started: (task: Task, attempt: Attempt, atMs: number) => void;
}

export class Parts {
  private readonly deps: PartsDeps;

  constructor(deps: PartsDeps) {
    this.deps = deps;
  }

  take(task: Task, gang: Gang, part: Part, status: TaskStatus): void {
    if (status.reason === 'REASON_RECONCILIATION') {
      // Other changes arrive as regular updates; only a return from TASK_UNREACHABLE is applied
      // here.
      if (part.state === 'TASK_UNREACHABLE' && isLive(status)) part.state = status.state;
      const isToEnd = gang.breach !== undefined || task.chart.state === 'TASK_KILLING';
      if (isToEnd && status.state !== 'TASK_KILLING') this.kill(task, part);
    } else {
      this.note(gang, part, status);
      const endsAll =
        part.state !== 'TASK_FINISHED' ||
        (task.request.gang?.endsWithFirst && part === gang.parts[0]);
      if (!isLive(part) && endsAll && gang.breach === undefined)
        this.break(task, gang, part, status);
    }
    this.settle(task, gang, status);
  }

  killAll(task: Task, gang: Gang): void {
    for (const part of gang.parts) if (isLive(part)) this.kill(task, part);
  }

  private note(gang: Gang, part: Part, status: TaskStatus): void {
    const { state, exit_code: exitCode, signal } = status;
    const atMs = status.timestamp * 1000;
    part.state = state;
    if (state === 'TASK_RUNNING' || state === 'TASK_FINISHED') part.startedAtMs ??= atMs;
    if (isLive(status)) return;
    part.endedAtMs = atMs;
    part.exitCode = exitCode;
    part.used = status.used;
    gang.used = sumOf(gang.parts);
    part.signal = signal;
    gang.endedAtMs = atMs;
  }

  private break(task: Task, gang: Gang, part: Part, status: TaskStatus): void {
    const fact = factOf(status);
    const { state, message } = status;
    const how = message ?? state;
    const words = `part ${gang.parts.indexOf(part)} on ${part.hostname}: ${how}`;
    gang.breach = {
      event: eventOfStatus(task, status),
      fact: state === 'TASK_FINISHED' ? fact : { ...fact, message: words },
    };
    gang.exitCode = part.exitCode;
    gang.signal = part.signal;
    this.killAll(task, gang);
  }

  /** Derives the task's state from the states of its ranks. */
  private settle(task: Task, gang: Gang, status: TaskStatus): void {
    const { life, book, started } = this.deps;
    const { parts, breach } = gang;
    const before = task.chart.state;
    const fact = factOf(status);
    if (!parts.some(isLive)) {
      if (breach === undefined) {
        gang.exitCode = 0;
        this.noteStart(task, gang, started);
        life.send(task, 'ATTEMPT_FINISHED', fact);
      } else life.send(task, breach.event, { ...breach.fact, atMs: fact.atMs });
      return;
    }
    this.noteStart(task, gang, started);
    const event = eventOfAll(gang);
    // Most updates of a rank do not change the task's state.
    if (life.knows(task, event)) life.send(task, event, fact);
    else book.changed(task, before);
  }

  private noteStart(task: Task, gang: Gang, started: PartsDeps['started']): void {
    if (gang.startedAtMs !== undefined || !hasStarted(gang)) return;
    const atMs = Math.max(...gang.parts.map(({ startedAtMs }) => startedAtMs!));
    gang.startedAtMs = atMs;
    started(task, gang, atMs);
  }

  private kill(task: Task, { attemptId }: Part): void {
    const graceSeconds = killGraceMsOf(task) / 1000;
    this.deps.scheduler.kill({ value: attemptId }, { graceSeconds });
  }
}

/** Sums the ranks' usage. Memory is an upper bound, because their peaks need not coincide. */
function sumOf(parts: readonly Part[]): Used {
  const sum = (of: (used: Used | undefined) => number | undefined) =>
    parts.reduce((all, { used }) => all + (of(used) ?? 0), 0);
  return { cpuSeconds: sum((used) => used?.cpuSeconds), memMiB: sum((used) => used?.memMiB) };
}

function eventOfAll(gang: Gang): TaskEventType {
  if (gang.parts.some(({ state }) => state === 'TASK_UNREACHABLE')) return 'AGENT_UNREACHABLE';
  return hasStarted(gang) ? 'ATTEMPT_RUNNING' : 'ATTEMPT_STAGING';
}

function hasStarted({ parts }: Gang): boolean {
  return parts.every(({ startedAtMs }) => startedAtMs !== undefined);
}
