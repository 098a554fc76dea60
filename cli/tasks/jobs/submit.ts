/**
 * Submits the tasks of a job with pipelining. A task's id is derived from its idempotency key, so a
 * dependent task can be sent before its dependencies are acknowledged. When the master is
 * overloaded, the client backs off and halves its window.
 */

import { setTimeout as systemPause } from 'node:timers/promises';
import { deriveTaskId } from '#actors/framework/tasks/model/identity.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError, toIndefinite } from '#protocol/core/errors.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { NamedSubmitInput } from '#protocol/tasks/task-request.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { TaskRef } from '#protocol/tasks/text/task-label.ts';
import type { Job, JobTask } from './job.ts';

export interface SubmittedTask extends TaskRef {
  readonly name: string;
  readonly state: TaskState;
}

export interface SubmitDeps {
  /** The submitting user. Task ids are derived from owner and key. */
  readonly owner?: string;
  submit(request: NamedSubmitInput): Promise<TaskReplies['submit']>;
  /** Also resolves if the task has already ended. The example job of `mesozoo up` passes none. */
  kill?(taskId: string): Promise<void>;
  pause?(milliseconds: number): Promise<void>;
  /** Aborting before the last task is sent rolls the job back, like a rejected task. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * The maximum window of unanswered requests: it keeps a fast master busy, and a slow one still
 * meets the deadline.
 */
const OUTSTANDING_MAX = 128;
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 5_000;

/**
 * Resolves with the tasks in the job's order. `run` prefixes the idempotency keys, so repeating a
 * run finds the same tasks; keys from the job file are used unchanged. TOO_MANY_REQUESTS is retried
 * indefinitely. Any other error stops the submission, kills the tasks submitted so far, and rejects
 * with that error and the number of tasks that may still run.
 */
export function submitJob(job: Job, run: string, deps: SubmitDeps): Promise<SubmittedTask[]> {
  return new JobSubmission(job, run, deps).done;
}

class JobSubmission {
  readonly done: Promise<SubmittedTask[]>;
  private readonly job: Job;
  private readonly run: string;
  private readonly deps: SubmitDeps;
  private readonly submitted = new Map<string, SubmittedTask>();
  /** The keys of the tasks that may exist although no reply says so, by name. */
  private readonly uncertain = new Map<string, string | undefined>();
  /**
   * Tasks with a key from the job file. Such a key may conflict with another request, so their
   * dependents wait for the reply.
   */
  private readonly withOwnKey: ReadonlySet<string>;
  /** The tasks to send, in dependency order. */
  private queue: readonly JobTask[];
  /** The last list with its ids. The tasks of a stage have the same list, and follow each other. */
  private resolved: { list: JobTask['dependsOn']; ids: NamedSubmitInput['dependsOn'] } | undefined;
  private next = 0;
  private outstanding = 0;
  private outstandingMax = OUTSTANDING_MAX;
  private pauseMs = PAUSE_MIN_MS;
  private paused = false;
  private failure: { readonly task: JobTask; readonly error: unknown } | undefined;
  private settle!: {
    resolve(tasks: SubmittedTask[]): void;
    reject(error: unknown): void;
  };

  constructor(job: Job, run: string, deps: SubmitDeps) {
    this.job = job;
    this.run = run;
    this.deps = deps;
    this.done = new Promise((resolve, reject) => {
      this.settle = { resolve, reject };
    });
    this.withOwnKey = new Set(
      job.tasks
        .filter(({ request }) => request.idempotencyKey !== undefined)
        .map(({ name }) => name),
    );
    this.queue = sortByDepth(job.tasks);
    this.sendMore();
  }

  private sendMore(): void {
    while (!this.paused && this.failure === undefined && this.outstanding < this.outstandingMax) {
      const task = this.queue[this.next];
      if (task === undefined) break;
      if (this.deps.signal?.aborted) {
        this.failure = {
          task,
          error: new MesozooError('BAD_ARGUMENT', 'interrupted before it was sent'),
        };
        break;
      }
      const unanswered = task.dependsOn.filter((one) => !this.submitted.has(one.task));
      if (unanswered.some((one) => this.withOwnKey.has(one.task))) break;
      this.next += 1;
      this.outstanding += 1;
      void this.send(task, unanswered.length > 0);
    }
    if (this.outstanding > 0) return;
    if (this.failure !== undefined) void this.rollBack(this.failure).then(this.settle.reject);
    else if (this.paused) void this.backOff();
    else this.settle.resolve(this.job.tasks.map(({ name }) => this.submitted.get(name)!));
  }

  private async send(task: JobTask, isAhead: boolean): Promise<void> {
    try {
      const reply = await this.deps.submit({
        idempotencyKey: `${this.run}/${task.name}`,
        ...task.request,
        dependsOn: this.resolveNames(task.dependsOn),
      });
      this.onAccepted(task, { name: task.name, ...reply });
    } catch (error) {
      if (error instanceof MesozooError && !error.definite)
        this.uncertain.set(task.name, error.idempotencyKey);
      const code = error instanceof MesozooError && error.code;
      // `isAhead` means that we sent this task before a dependency was acknowledged. If the master
      // was overloaded or failed over, it may not have that dependency yet. That is no fault of the
      // job, so we pause, and send all unacknowledged tasks again in order.
      const isTooEarly = isAhead && (code === 'NO_DEPENDENCY' || code === 'NO_HISTORY');
      if (code === 'TOO_MANY_REQUESTS' || isTooEarly) this.paused = true;
      else this.failure ??= { task, error };
    }
    this.outstanding -= 1;
    this.sendMore();
  }

  private resolveNames(list: JobTask['dependsOn']): NamedSubmitInput['dependsOn'] {
    if (list === this.resolved?.list) return this.resolved.ids;
    const ids = list.map(({ task: name, ...how }) => {
      const taskId =
        this.submitted.get(name)?.taskId ??
        deriveTaskId(`${this.run}/${name}`, this.deps.owner ?? LOCAL_USER);
      return how.when === undefined ? taskId : { taskId, ...how };
    });
    this.resolved = { list, ids };
    return ids;
  }

  private onAccepted(task: JobTask, submitted: SubmittedTask): void {
    this.submitted.set(task.name, submitted);
    this.uncertain.delete(task.name);
    this.pauseMs = PAUSE_MIN_MS;
    if (!this.paused) this.outstandingMax = Math.min(OUTSTANDING_MAX, this.outstandingMax + 1);
  }

  /** Backs off once for all requests that were rejected in the same window. */
  private async backOff(): Promise<void> {
    const { pause = systemPause } = this.deps;
    await pause(this.pauseMs);
    this.pauseMs = Math.min(PAUSE_MAX_MS, this.pauseMs * 2);
    this.outstandingMax = Math.max(1, Math.floor(this.outstandingMax / 2));
    this.queue = this.queue.filter(({ name }) => !this.submitted.has(name));
    this.next = 0;
    this.paused = false;
    this.sendMore();
  }

  /** Kills the submitted tasks, and resolves with the error to report. */
  private async rollBack({ task, error }: { task: JobTask; error: unknown }): Promise<unknown> {
    if (!(error instanceof MesozooError)) return error;
    const { size } = this.submitted;
    const remaining = size - (await this.killSubmitted());
    const outcome =
      remaining === 0
        ? 'all of them were killed'
        : `${remaining} of them may still run; see mesozoo ps`;
    const parts = [`"${task.name}": ${error.message}`];
    if (size > 0) parts.push(`${size} other tasks were already submitted; ${outcome}`);
    if (this.uncertain.size > 0)
      parts.push(`${this.uncertain.size} unconfirmed tasks may run; see mesozoo ps`);
    else if (size === 0) parts.push('no task was submitted');
    const failure = new MesozooError(error.code, parts.join('; '), { cause: error });
    return this.uncertain.size === 0
      ? failure
      : toIndefinite(failure, this.uncertain.get(task.name));
  }

  /**
   * Returns how many were killed. Dependents go first, because killing a dependency could start
   * them. Tasks with a key from the job file are spared, because they may belong to an earlier run.
   */
  private async killSubmitted(): Promise<number> {
    const { kill } = this.deps;
    const ids = this.job.tasks
      .filter(({ request }) => request.idempotencyKey === undefined)
      .flatMap(({ name }) => this.submitted.get(name)?.taskId ?? [])
      .reverse();
    let killed = 0;
    while (kill !== undefined && ids.length > 0) {
      const results = await Promise.allSettled(
        ids.splice(0, OUTSTANDING_MAX).map((id) => kill(id)),
      );
      const done = results.filter(({ status }) => status === 'fulfilled').length;
      killed += done;
      // Not one kill of this batch has succeeded, as when no master answers. Each further batch
      // would only wait as long again.
      if (done === 0) break;
    }
    return killed;
  }
}

/**
 * Sorts topologically ordered tasks by dependency depth, so that a task that waits for a reply
 * blocks few others.
 */
function sortByDepth(tasks: readonly JobTask[]): JobTask[] {
  const depths = new Map<string, number>();
  for (const { name, dependsOn } of tasks)
    depths.set(
      name,
      dependsOn.reduce((most, { task }) => Math.max(most, depths.get(task)! + 1), 0),
    );
  return tasks.toSorted((a, b) => depths.get(a.name)! - depths.get(b.name)!);
}
