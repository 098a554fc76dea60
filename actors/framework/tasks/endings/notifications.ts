/**
 * Sees to it that the URL of `notify` is told. That this is owed is written with the task's end; a small task of its own
 * (sender.ts) does it, and a new leader submits that one where the tree does not have it.
 */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import type { TaskBook } from '../model/book.ts';
import { type Task, viewOf } from '../model/task.ts';
import { idOfKey } from '../submit/identity.ts';
import type { Submission } from '../submit/submit.ts';
import { senderRequest } from './sender.ts';
import { summaryOf } from './summary.ts';

const SENDERS_MAX = 10;

export class Notifications {
  private readonly book: TaskBook;
  private readonly submit: (submission: Submission) => Task;
  /** By the id of its sender: the task of which it tells, which stays in the book so long. */
  private readonly owed = new Map<TaskId, Task>();
  private readonly unsubmitted = new Map<TaskId, Submission>();

  constructor(book: TaskBook, submit: (submission: Submission) => Task) {
    this.book = book;
    this.submit = submit;
  }

  /** The book has what the tree had, and no task has moved since. */
  recovered(): void {
    for (const task of this.book.ended())
      if (task.notification?.state === 'sending') this.owe(task);
  }

  /** Of any task. An element brings nothing along: its array is told of, once. */
  ended(task: Task): void {
    if (task.brought?.notify !== undefined) this.owe(task);
    else this.settle(task.id, task.chart);
  }

  /** Not in `ended`: a kill of all tasks is not to meet the senders that it causes. */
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

  /** `end`: of the sender; undefined where it was refused. */
  private settle(taskId: TaskId, end: Task['chart'] | undefined): void {
    const task = this.owed.get(taskId);
    if (task === undefined) return;
    this.owed.delete(taskId);
    task.pins -= 1;
    const { senders = 1 } = task.notification!;
    // An agent that is stopped kills what it runs.
    const wasCutOff = end?.state === 'TASK_KILLED' && !end.context.killRequested;
    const state = end?.state === 'TASK_FINISHED' ? 'delivered' : 'failed';
    if (wasCutOff && senders < SENDERS_MAX) this.owe(task, senders + 1);
    else task.notification = { state, taskId, senders };
    this.book.changed(task, task.chart.state);
  }
}
