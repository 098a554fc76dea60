/**
 * Long-polling `wait` requests, which are answered when tasks end. They are not persisted: after a
 * failover, clients repeat them.
 */

import type { z } from 'zod';
import type { Clock } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { OwnerCounts, SharedLimit, toHolder } from '#actors/shared/auth/shared-limit.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { taskRequests } from '#protocol/tasks/task-api.ts';
import type { TaskSummary, WaitReply } from '#protocol/tasks/task-completion.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import { toTaskResult } from '#protocol/tasks/text/task-results.ts';
import type { Task } from '../model/task.ts';
import { mayControlTask, toAuthorizedView } from '../queries/authorization.ts';
import type { TaskStore } from '../store/task-store.ts';
import { ResultBudget, toCallSummary, toSummaryWithResult } from './summary.ts';

interface Wait {
  readonly caller: Caller;
  /** The last known summaries. An ended task may be archived before the others end. */
  readonly tasks: Map<string, TaskSummary>;
  readonly budget: ResultBudget;
  readonly onlyEnded: boolean;
  /** The number of tasks that must still end. */
  missing: number;
  /** The deadline, in monotonic time. */
  readonly untilMs: number;
  readonly respond: (reply: WaitReply) => void;
  readonly refuse: (error: MesozooError) => void;
}

const refusal = { code: 'TOO_MANY_REQUESTS', remedy: 'try again later' } as const;
const waitLimit = new SharedLimit({
  what: 'pending wait requests',
  limit: limits.waits,
  ...refusal,
});
const awaitedLimit = new SharedLimit({
  what: 'awaited tasks',
  limit: limits.tasksLive,
  ...refusal,
});

export class WaitRegistry {
  private readonly clock: Clock;
  private readonly taskStore: TaskStore;
  private readonly waits = new Set<Wait>();
  private readonly byTask = new Map<string, Set<Wait>>();
  /**
   * Awaited array elements that have not been created. They are polled, because cancelling them
   * causes no event.
   */
  private readonly uncreated = new Set<string>();
  /** Waits that are answered at the end of the turn, with all tasks that have ended by then. */
  private readonly due = new Set<Wait>();
  private readonly waitCounts = new OwnerCounts();
  private readonly awaitedCounts = new OwnerCounts();

  constructor(clock: Clock, taskStore: TaskStore) {
    this.clock = clock;
    this.taskStore = taskStore;
  }

  /** Replies exactly once, immediately or later. Throws TOO_MANY_REQUESTS, and as `findTask`. */
  add(
    { taskIds, any, onlyEnded = false, timeoutSeconds }: z.output<typeof taskRequests.wait>,
    caller: Caller,
    respond: Wait['respond'],
    refuse: Wait['refuse'],
  ): void {
    const tasks = new Map<string, TaskSummary>();
    const budget = new ResultBudget();
    for (const id of new Set(taskIds)) {
      const summary = this.getSummary(id, caller, this.taskStore.findStrictly(id));
      if (summary === undefined) throw new MesozooError('NO_TASK', `there is no task ${id}`);
      tasks.set(id, budget.admit(summary));
    }
    const pending = [...tasks.values()].filter(({ state }) => !isFinal(state));
    const missing = any ? Number(pending.length === tasks.size) : pending.length;
    if (missing === 0 || timeoutSeconds === 0) {
      respond({ ended: missing === 0, tasks: selectReplied([...tasks.values()], onlyEnded) });
      return;
    }
    const holder = toHolder(caller);
    waitLimit.require(this.waitCounts, holder);
    awaitedLimit.require(this.awaitedCounts, holder, tasks.size);
    const untilMs = this.clock.monotonicMs() + timeoutSeconds * 1000;
    const wait = { caller, tasks, budget, onlyEnded, missing, untilMs, respond, refuse };
    this.waits.add(wait);
    this.waitCounts.add(caller.name, 1);
    this.awaitedCounts.add(caller.name, tasks.size);
    for (const { taskId } of pending) {
      this.byTask.getOrInsertComputed(taskId, () => new Set()).add(wait);
      if (this.taskStore.findIfReadable(taskId as TaskId) === undefined) this.uncreated.add(taskId);
    }
  }

  /** Called for every task that ends. */
  onTaskEnded(task: Task): void {
    if (this.byTask.has(task.id)) this.notify(task.id, (caller) => summarize(caller, task));
  }

  /** Call at the end of each turn. */
  answerDue(): void {
    for (const wait of this.due) this.reply(wait);
  }

  /** Must run before old tasks are archived. */
  tick(): void {
    for (const id of this.uncreated) {
      const [wait] = this.byTask.get(id) ?? [];
      const summary = wait && this.getSummary(id, wait.caller);
      // We stop polling if nobody waits for the element any more, or if it has been launched,
      // because its end then reaches `onTaskEnded`.
      if (summary === undefined || summary.attempts > 0) this.uncreated.delete(id);
      else if (isFinal(summary.state)) this.notify(id, (caller) => this.getSummary(id, caller)!);
    }
    const nowMs = this.clock.monotonicMs();
    for (const wait of this.waits) if (wait.untilMs <= nowMs) this.reply(wait);
  }

  /** Fails all pending requests, which would otherwise delay the master's shutdown. */
  failAll(): void {
    for (const wait of this.waits) {
      this.remove(wait);
      wait.refuse(new MesozooError('UNAVAILABLE', 'the master is shutting down: try again'));
    }
  }

  private notify(taskId: string, summaryFor: (caller: Caller) => TaskSummary): void {
    const waits = this.byTask.get(taskId) ?? [];
    this.byTask.delete(taskId);
    for (const wait of waits) {
      wait.tasks.set(taskId, wait.budget.admit(summaryFor(wait.caller)));
      if (--wait.missing > 0) continue;
      if (wait.onlyEnded) this.due.add(wait);
      else this.reply(wait);
    }
  }

  private reply(wait: Wait): void {
    this.remove(wait);
    const tasks = [...wait.tasks.values()].map((seen) =>
      isFinal(seen.state) || wait.onlyEnded
        ? seen
        : wait.budget.admit(this.getSummary(seen.taskId, wait.caller) ?? seen),
    );
    wait.respond({ ended: wait.missing <= 0, tasks: selectReplied(tasks, wait.onlyEnded) });
  }

  private remove(wait: Wait): void {
    this.waits.delete(wait);
    this.due.delete(wait);
    this.waitCounts.add(wait.caller.name, -1);
    this.awaitedCounts.add(wait.caller.name, -wait.tasks.size);
    for (const id of wait.tasks.keys()) {
      const waits = this.byTask.get(id);
      if (waits?.delete(wait) && waits.size === 0) this.byTask.delete(id);
    }
  }

  private getSummary(taskId: string, caller: Caller, found?: Task): TaskSummary | undefined {
    const task = found ?? this.taskStore.findIfReadable(taskId as TaskId);
    return task === undefined ? this.getElementSummary(taskId, caller) : summarize(caller, task);
  }

  /** Derives the summary of an element that has no task record from the progress of its array. */
  private getElementSummary(taskId: string, caller: Caller): TaskSummary | undefined {
    const [, arrayId = '', index] = /^(.+)_(0|[1-9]\d*)$/.exec(taskId) ?? [];
    const array = this.taskStore.findIfReadable(arrayId as TaskId);
    const position = array?.array?.elements.positionOf(Number(index));
    if (array?.array === undefined || position === undefined) return undefined;
    // The element is not created yet, was cancelled before that, or has ended and left the history.
    let state: TaskState = 'TASK_QUEUED';
    if (array.array.unsuccessful.has(position)) state = 'TASK_KILLED';
    else if (!array.array.isUncreated(position)) state = 'TASK_FINISHED';
    const summary = { taskId, number: array.order, name: array.request.name, state, attempts: 0 };
    if (!isFinal(state) || !mayControlTask(caller, array)) return summary;
    // An element that has run has lost its report together with its record.
    const isDropped = state === 'TASK_FINISHED' && array.request.keepsReport;
    return { ...summary, ...toTaskResult(array), ...(isDropped && { reportTruncated: true }) };
  }
}

function summarize(caller: Caller, task: Task): TaskSummary {
  if (task.call !== undefined && mayControlTask(caller, task)) return toCallSummary(task);
  const view = toAuthorizedView(caller, task);
  const summary = toSummaryWithResult(view);
  // Otherwise another user's call would seem to have returned nothing.
  return task.call !== undefined && view.redacted ? { ...summary, redacted: true } : summary;
}

function selectReplied(tasks: TaskSummary[], onlyEnded: boolean): TaskSummary[] {
  if (!onlyEnded) return tasks;
  return tasks.filter(({ state, omitted }) => isFinal(state) && !omitted?.some(isCallOutcome));
}

function isCallOutcome(field: string): boolean {
  return field === 'result' || field === 'error';
}
