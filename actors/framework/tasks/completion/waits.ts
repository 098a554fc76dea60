/**
 * Long-polling `wait` requests, which are answered when tasks end. They are not persisted: after a
 * failover, clients repeat them.
 */
import type { z } from 'zod';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { taskRequests } from '../../../../protocol/tasks/task-api.ts';
import type { TaskSummary, WaitReply } from '../../../../protocol/tasks/task-completion.ts';
import { isFinal, type TaskState } from '../../../../protocol/tasks/task-states.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import type { Task } from '../model/task.ts';
import { viewFor } from '../queries/authorization.ts';
import type { TaskBook } from '../store/task-store.ts';
import { summaryOf } from './summary.ts';

interface Wait {
  readonly caller: Caller;
  /** The last known summaries. An ended task may be archived before the others end. */
  readonly tasks: Map<string, TaskSummary>;
  /** The number of tasks that must still end. */
  missing: number;
  /** The deadline, in monotonic time. */
  readonly untilMs: number;
  readonly respond: (reply: WaitReply) => void;
  readonly refuse: (error: MesozooError) => void;
}

export class Waits {
  private readonly clock: Clock;
  private readonly book: TaskBook;
  private readonly waits = new Set<Wait>();
  private readonly byTask = new Map<string, Set<Wait>>();
  /**
   * Awaited array elements that have not been created. They are polled, because cancelling them
   * causes no event.
   */
  private readonly unmade = new Set<string>();
  private awaited = 0;

  constructor(clock: Clock, book: TaskBook) {
    this.clock = clock;
    this.book = book;
  }

  /** Replies exactly once, immediately or later. Throws NO_TASK or TOO_MANY_REQUESTS. */
  add(
    { taskIds, any, timeoutSeconds }: z.output<typeof taskRequests.wait>,
    caller: Caller,
    respond: Wait['respond'],
    refuse: Wait['refuse'],
  ): void {
    const tasks = new Map<string, TaskSummary>();
    for (const id of taskIds) {
      const summary = this.look(id, caller);
      if (summary === undefined) throw new MesozooError('NO_TASK', `there is no task ${id}`);
      tasks.set(id, summary);
    }
    const open = [...tasks.values()].filter(({ state }) => !isFinal(state));
    const missing = any ? Number(open.length === tasks.size) : open.length;
    if (missing === 0 || timeoutSeconds === 0) {
      respond({ ended: missing === 0, tasks: [...tasks.values()] });
      return;
    }
    if (this.waits.size >= limits.waits || this.awaited + tasks.size > limits.tasksLive)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        'too many pending wait requests: try again later',
      );
    const untilMs = this.clock.monotonicMs() + timeoutSeconds * 1000;
    const wait = { caller, tasks, missing, untilMs, respond, refuse };
    this.waits.add(wait);
    this.awaited += tasks.size;
    for (const { taskId } of open) {
      this.byTask.set(taskId, (this.byTask.get(taskId) ?? new Set()).add(wait));
      if (this.book.findIfReadable(taskId as TaskId) === undefined) this.unmade.add(taskId);
    }
  }

  /** Called for every task that ends. */
  ended(task: Task): void {
    if (this.byTask.has(task.id)) this.tell(task.id, (caller) => summaryOf(viewFor(caller, task)));
  }

  /** Must run before old tasks are archived. */
  tick(): void {
    for (const id of this.unmade) {
      const [wait] = this.byTask.get(id) ?? [];
      const summary = wait && this.look(id, wait.caller);
      if (summary === undefined || summary.attempts > 0) this.unmade.delete(id);
      else if (isFinal(summary.state)) this.tell(id, (caller) => this.look(id, caller)!);
    }
    const nowMs = this.clock.monotonicMs();
    for (const wait of this.waits) if (wait.untilMs <= nowMs) this.answer(wait);
  }

  /** Fails all pending requests, which would otherwise delay the master's shutdown. */
  dismiss(): void {
    for (const wait of this.waits) {
      this.forget(wait);
      wait.refuse(new MesozooError('UNAVAILABLE', 'the master is shutting down: try again'));
    }
  }

  private tell(taskId: string, summaryFor: (caller: Caller) => TaskSummary): void {
    const waits = this.byTask.get(taskId) ?? [];
    this.byTask.delete(taskId);
    for (const wait of waits) {
      wait.tasks.set(taskId, summaryFor(wait.caller));
      if (--wait.missing === 0) this.answer(wait);
    }
  }

  private answer(wait: Wait): void {
    this.forget(wait);
    const tasks = [...wait.tasks.values()].map((seen) =>
      isFinal(seen.state) ? seen : (this.look(seen.taskId, wait.caller) ?? seen),
    );
    wait.respond({ ended: wait.missing === 0, tasks });
  }

  private forget(wait: Wait): void {
    this.waits.delete(wait);
    this.awaited -= wait.tasks.size;
    for (const id of wait.tasks.keys()) {
      const waits = this.byTask.get(id);
      if (waits?.delete(wait) && waits.size === 0) this.byTask.delete(id);
    }
  }

  private look(taskId: string, caller: Caller): TaskSummary | undefined {
    const task = this.book.findIfReadable(taskId as TaskId);
    return task === undefined ? this.lookAtArray(taskId) : summaryOf(viewFor(caller, task));
  }

  /** Derives the summary of an element that has no task record from the progress of its array. */
  private lookAtArray(taskId: string): TaskSummary | undefined {
    const [, arrayId = '', index] = /^(.+)_(0|[1-9]\d*)$/.exec(taskId) ?? [];
    const array = this.book.findIfReadable(arrayId as TaskId);
    const position = array?.array?.elements.positionOf(Number(index));
    if (array?.array === undefined || position === undefined) return undefined;
    const { next, unfinished } = array.array;
    let state: TaskState = 'TASK_QUEUED';
    if (unfinished.has(position)) state = 'TASK_KILLED';
    else if (position < next) state = 'TASK_FINISHED';
    return { taskId, number: array.order, name: array.request.name, state, attempts: 0 };
  }
}
