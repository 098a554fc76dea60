/**
 * Sends the tasks of a job, many at one time. An id follows from its key, so a task is sent right behind those that it
 * depends on. What the cluster cannot take at the moment waits here, and less is sent at one time from then on.
 */
import { idOfKey } from '../../../actors/framework/tasks/submit/identity.ts';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { TaskReplies } from '../../../protocol/tasks/task-api.ts';
import type { SubmitInput } from '../../../protocol/tasks/task-request.ts';
import type { TaskState } from '../../../protocol/tasks/task-states.ts';
import type { Job, JobTask } from './job.ts';

export interface SubmittedTask {
  readonly name: string;
  readonly taskId: string;
  readonly state: TaskState;
}

export interface SubmitDeps {
  /** Who submits: the ids of keys are his own. */
  readonly owner?: string;
  submit(request: SubmitInput): Promise<TaskReplies['submit']>;
  /** Resolves for a task that has ended, too. */
  kill?(taskId: string): Promise<void>;
  pause?(milliseconds: number): Promise<void>;
  /** Aborted before the last task is sent, it has the effect of a refusal. */
  readonly signal?: AbortSignal | undefined;
}

/** Answers that are waited for: a quick master always has work, and a slow one answers each within its deadline. */
const OUTSTANDING_MAX = 128;
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 5_000;

/**
 * Resolves with the tasks in the job's order. `run` makes the idempotency keys: the same run again finds the same tasks;
 * a key in the file is kept as it is. TOO_MANY_REQUESTS is waited out, however long it takes. After any other refusal
 * nothing more is sent; it rejects with that one when what was sent before is killed, and says how many tasks are left.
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
  /** Such a key may be that of another request: nobody depends on its task before the answer. */
  private readonly withOwnKey: ReadonlySet<string>;
  /** Each behind all that it depends on. */
  private line: readonly JobTask[];
  private next = 0;
  private outstanding = 0;
  private outstandingMax = OUTSTANDING_MAX;
  private pauseMs = PAUSE_MIN_MS;
  private paused = false;
  private refusal: { readonly task: JobTask; readonly error: unknown } | undefined;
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
    this.line = byDepth(job.tasks);
    this.sendOn();
  }

  private sendOn(): void {
    while (!this.paused && this.refusal === undefined && this.outstanding < this.outstandingMax) {
      const task = this.line[this.next];
      if (task === undefined) break;
      if (this.deps.signal?.aborted) {
        this.refusal = {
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
    if (this.refusal !== undefined) void this.takeBack(this.refusal).then(this.settle.reject);
    else if (this.paused) void this.slowDown();
    else this.settle.resolve(this.job.tasks.map(({ name }) => this.submitted.get(name)!));
  }

  private async send(task: JobTask, isAhead: boolean): Promise<void> {
    try {
      const { taskId, state } = await this.deps.submit({
        idempotencyKey: `${this.run}/${task.name}`,
        ...task.request,
        dependsOn: task.dependsOn.map(({ task: name, ...how }) => {
          const taskId =
            this.submitted.get(name)?.taskId ??
            idOfKey(`${this.run}/${name}`, this.deps.owner ?? LOCAL_USER);
          return how.when === undefined ? taskId : { taskId, ...how };
        }),
      });
      this.accepted(task, { name: task.name, taskId, state });
    } catch (error) {
      const code = error instanceof MesozooError && error.code;
      // It may have overtaken one that was refused, or lost with a leader.
      if (code === 'TOO_MANY_REQUESTS' || (code === 'NO_DEPENDENCY' && isAhead)) this.paused = true;
      else this.refusal ??= { task, error };
    }
    this.outstanding -= 1;
    this.sendOn();
  }

  private accepted(task: JobTask, submitted: SubmittedTask): void {
    this.submitted.set(task.name, submitted);
    this.pauseMs = PAUSE_MIN_MS;
    if (!this.paused) this.outstandingMax = Math.min(OUTSTANDING_MAX, this.outstandingMax + 1);
  }

  /** All that are refused at one time are one reason to wait. */
  private async slowDown(): Promise<void> {
    const { pause = systemPause } = this.deps;
    await pause(this.pauseMs);
    this.pauseMs = Math.min(PAUSE_MAX_MS, this.pauseMs * 2);
    this.outstandingMax = Math.max(1, Math.floor(this.outstandingMax / 2));
    this.line = this.line.filter(({ name }) => !this.submitted.has(name));
    this.next = 0;
    this.paused = false;
    this.sendOn();
  }

  /** Resolves with the error to tell. */
  private async takeBack({ task, error }: { task: JobTask; error: unknown }): Promise<unknown> {
    if (!(error instanceof MesozooError)) return error;
    const { size } = this.submitted;
    const left = size - (await this.killSubmitted());
    const fate = left === 0 ? 'none of them goes on' : `${left} of them may go on: mesozoo ps`;
    const before =
      size === 0 ? 'no task was submitted' : `${size} others were submitted before; ${fate}`;
    return new MesozooError(error.code, `"${task.name}": ${error.message}; ${before}`, {
      cause: error,
    });
  }

  /** How many. Dependents first, which the end of another might start; one with its own key may be an earlier run's. */
  private async killSubmitted(): Promise<number> {
    const { kill } = this.deps;
    const ids = this.job.tasks
      .filter(({ request }) => request.idempotencyKey === undefined)
      .flatMap(({ name }) => this.submitted.get(name)?.taskId ?? [])
      .reverse();
    let killed = 0;
    while (kill !== undefined && ids.length > 0) {
      const answers = await Promise.allSettled(
        ids.splice(0, OUTSTANDING_MAX).map((id) => kill(id)),
      );
      const done = answers.filter(({ status }) => status === 'fulfilled').length;
      killed += done;
      if (done === 0) break;
    }
    return killed;
  }
}

/** Of tasks that stand behind their dependencies; so one that waits for an answer holds up few others. */
function byDepth(tasks: readonly JobTask[]): JobTask[] {
  const depths = new Map<string, number>();
  for (const { name, dependsOn } of tasks)
    depths.set(
      name,
      dependsOn.reduce((most, { task }) => Math.max(most, depths.get(task)! + 1), 0),
    );
  return tasks.toSorted((a, b) => depths.get(a.name)! - depths.get(b.name)!);
}

function systemPause(milliseconds: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}
