/**
 * Delivers the completion webhook (`notify`). The pending notification is persisted together with
 * the task's final state, and a separate small task (sender.ts) sends it. A new leader submits any
 * sender task that is missing.
 */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { idOfKey } from '../model/identity.ts';
import type { Submission } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { viewOf } from '../model/task-view.ts';
import type { TaskBook } from '../store/task-store.ts';
import { senderRequest } from './sender.ts';
import { summaryOf } from './summary.ts';

const SENDERS_MAX = 10;

export class Notifications {
  private readonly book: TaskBook;
  private readonly submit: (submission: Submission) => Task;
  /**
   * Tasks with a pending notification, by the id of their sender task. They are pinned in the task
   * store until it ends.
   */
  private readonly owed = new Map<TaskId, Task>();
  private readonly unsubmitted = new Map<TaskId, Submission>();

  constructor(book: TaskBook, submit: (submission: Submission) => Task) {
    this.book = book;
    this.submit = submit;
  }

  /** Called after recovery, before any task changes state. */
  recovered(): void {
    for (const task of this.book.ended())
      if (task.notification?.state === 'sending') this.owe(task);
  }

  /**
   * Called for every task that ends. Elements have no payload, so an array is notified once, as a
   * whole.
   */
  ended(task: Task): void {
    if (task.brought?.notify !== undefined) this.owe(task);
    else this.settle(task.id, task.chart);
  }

  /**
   * Deferred to the end of the turn, so that a bulk kill does not also kill the sender tasks that
   * it triggers.
   */
  submitSenders(): void {
    for (const [id, submission] of this.unsubmitted) {
      try {
        const { chart } = this.book.get(id) ?? this.submit(submission);
        if (chart.isFinal) this.settle(id, chart);
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        if (error.code === 'TOO_MANY_REQUESTS') return;
        this.settle(id, undefined);
      }
      this.unsubmitted.delete(id);
    }
  }

  private owe(task: Task, senders = task.notification?.senders ?? 1): void {
    const key = `notify/${task.id}/${task.order}/${task.endedAtMs}/${senders}`;
    const taskId = idOfKey(key, task.owner);
    task.notification = { state: 'sending', taskId, senders };
    task.pins += 1;
    this.owed.set(taskId, task);
    this.unsubmitted.set(taskId, {
      owner: task.owner,
      request: senderRequest(summaryOf(viewOf(task)), task.request.user, key),
      brought: { variables: ['NOTIFY_URL'], files: [], sealed: task.brought!.notify },
    });
  }

  /** `end` is the final state of the sender task, or undefined if its submission was rejected. */
  private settle(taskId: TaskId, end: Task['chart'] | undefined): void {
    const task = this.owed.get(taskId);
    if (task === undefined) return;
    this.owed.delete(taskId);
    task.pins -= 1;
    const { senders = 1 } = task.notification!;
    // The sender was killed by an agent shutdown, not by a user.
    const wasCutOff = end?.state === 'TASK_KILLED' && !end.context.killRequested;
    const state = end?.state === 'TASK_FINISHED' ? 'delivered' : 'failed';
    if (wasCutOff && senders < SENDERS_MAX) this.owe(task, senders + 1);
    else task.notification = { state, taskId, senders };
    this.book.changed(task, task.chart.state);
  }
}
