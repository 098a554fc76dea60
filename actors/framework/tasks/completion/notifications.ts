/**
 * Delivers the completion webhook (`notify`). The pending notification is persisted together with
 * the task's final state, and a separate small task (sender.ts) sends it. A new leader submits any
 * sender task that is missing.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { deriveTaskId } from '../model/identity.ts';
import type { Submission } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { toTaskView } from '../model/task-view.ts';
import type { TaskStore } from '../store/task-store.ts';
import { buildSenderRequest } from './sender.ts';
import { toSummary } from './summary.ts';

/** A sender that an agent's shutdown has killed is replaced, up to this many senders in all. */
const SENDERS_MAX = 10;

export class NotificationController {
  private readonly taskStore: TaskStore;
  private readonly submit: (submission: Submission) => Task;
  /**
   * Tasks with a pending notification, by the id of their sender task. They are pinned in the task
   * store until it ends.
   */
  private readonly pending = new Map<TaskId, Task>();
  /** By owner, so that a user who is at a limit delays nobody else's notifications. */
  private readonly unsubmitted = new Map<string, Map<TaskId, Submission>>();

  constructor(taskStore: TaskStore, submit: (submission: Submission) => Task) {
    this.taskStore = taskStore;
    this.submit = submit;
  }

  /** Called after recovery, before any task changes state. */
  onRecovered(): void {
    for (const task of this.taskStore.ended())
      if (task.notification?.state === 'sending') this.scheduleSender(task);
  }

  /**
   * Called for every task that ends. Elements have no payload, so an array is notified once, as a
   * whole.
   */
  onTaskEnded(task: Task): void {
    if (task.payload?.notify !== undefined) this.scheduleSender(task);
    else this.settle(task.id, task.chart);
  }

  /**
   * Deferred to the end of the turn, so that a bulk kill does not also kill the sender tasks that
   * it triggers.
   */
  submitSenders(): void {
    for (const [owner, submissions] of this.unsubmitted) {
      this.submitUntilRefused(submissions);
      if (submissions.size === 0) this.unsubmitted.delete(owner);
    }
  }

  private submitUntilRefused(submissions: Map<TaskId, Submission>): void {
    for (const [id, submission] of submissions) {
      try {
        // The sender exists already if the previous leader has submitted it.
        const { chart } = this.taskStore.get(id) ?? this.submit(submission);
        if (chart.isFinal) this.settle(id, chart);
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        // The owner is at a limit, such as that of live senders. We try again in the next turn.
        if (error.code === 'TOO_MANY_REQUESTS') return;
        this.settle(id, undefined);
      }
      submissions.delete(id);
    }
  }

  private scheduleSender(task: Task, senders = task.notification?.senders ?? 1): void {
    const key = `notify/${task.id}/${task.order}/${task.endedAtMs}/${senders}`;
    const taskId = deriveTaskId(key, task.owner);
    task.notification = { state: 'sending', taskId, senders };
    // A requeued task can end twice in one millisecond. Both ends then share a sender and its pin.
    if (!this.pending.has(taskId)) task.pins += 1;
    this.pending.set(taskId, task);
    const submissions = this.unsubmitted.getOrInsertComputed(task.owner, () => new Map());
    submissions.set(taskId, {
      owner: task.owner,
      usesReserve: true,
      request: buildSenderRequest(toSummary(toTaskView(task)), task.request.user, key),
      payload: { variables: ['NOTIFY_URL'], files: [], sealed: task.payload!.notify },
    });
  }

  /** `end` is the final state of the sender task, or undefined if its submission was rejected. */
  private settle(taskId: TaskId, end: Task['chart'] | undefined): void {
    const task = this.pending.get(taskId);
    // Most tasks that end are not senders.
    if (task === undefined) return;
    this.pending.delete(taskId);
    // After a failover, a sender that exists may be listed behind one that has to wait.
    this.unsubmitted.get(task.owner)?.delete(taskId);
    task.pins -= 1;
    const { senders = 1 } = task.notification!;
    // The sender was killed by an agent shutdown, not by a user.
    const wasInterrupted = end?.state === 'TASK_KILLED' && !end.context.killRequested;
    const state = end?.state === 'TASK_FINISHED' ? 'delivered' : 'failed';
    // The notified task is no longer final if it was requeued while its sender ran.
    if (wasInterrupted && task.chart.isFinal && senders < SENDERS_MAX)
      this.scheduleSender(task, senders + 1);
    else task.notification = { state, taskId, senders };
    this.taskStore.changed(task, task.chart.state);
  }
}
