/**
 * The parts of a gang, each of which the master knows as a task of its own. They start together and are one attempt: it
 * runs when all have started and has finished when all have; as soon as one ends otherwise the others are ended too, and
 * the attempt ends as that one did. With `endsWithFirst` it is so too when the first has finished.
 */

import type { AgentId, AttemptId } from '../../../../protocol/core/ids.ts';
import type { TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import type { PartView, Used } from '../../../../protocol/tasks/task-api.ts';
import type { Scheduler } from '../../sdk/scheduler.ts';
import type { TaskBook } from './book.ts';
import type { TaskEventType } from './chart.ts';
import type { Fact, TaskLife } from './life.ts';
import { eventOfStatus, factOf, isLive } from './statuses.ts';
import { type Attempt, killGraceMsOf, type Task } from './task.ts';

export interface Part extends PartView {
  readonly attemptId: AttemptId & string;
  readonly agentId: AgentId & string;
  state: PartView['state'];
  startedAtMs?: number;
  endedAtMs?: number;
  exitCode?: number;
  signal?: string;
  used?: Used | undefined;
}

/** The part whose end ends the attempt. */
export interface Breach {
  readonly event: TaskEventType;
  readonly fact: Fact;
}

export type Gang = Attempt & { readonly parts: readonly Part[] };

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
      // What happens to it comes as a status of its own, but that it is back.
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

  /** What the states of the parts are together. */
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
    // Most change nothing for the task.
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

/** Of memory each part may have had its most at another time. */
function sumOf(parts: readonly Part[]): Used {
  const sum = (of: (used: Used | undefined) => number | undefined) =>
    parts.reduce((all, { used }) => all + (of(used) ?? 0), 0);
  return { cpuSeconds: sum((used) => used?.cpuSeconds), memMiB: sum((used) => used?.memMiB) };
}

export function isGang(attempt: Attempt): attempt is Gang {
  return attempt.parts !== undefined;
}

function eventOfAll(gang: Gang): TaskEventType {
  if (gang.parts.some(({ state }) => state === 'TASK_UNREACHABLE')) return 'AGENT_UNREACHABLE';
  return hasStarted(gang) ? 'ATTEMPT_RUNNING' : 'ATTEMPT_STAGING';
}

function hasStarted({ parts }: Gang): boolean {
  return parts.every(({ startedAtMs }) => startedAtMs !== undefined);
}
