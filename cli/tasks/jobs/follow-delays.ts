/**
 * Decides when the client begins to follow a task of a job. Following costs several requests at each
 * change of state, which is more than a short task costs the cluster. The output of a task that has
 * ended takes three.
 */
import type { Clock } from '#actors/ports/actor.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';

/** The first output of a task appears at most this late. */
const RUNNING_DELAY_MS = 250;
/** Events can be lost, and only following polls the task. */
const WAITING_DELAY_MS = 3_000;

export class FollowDelays {
  private readonly clock: Clock;
  private readonly states = new Map<string, TaskState>();
  private readonly listeners = new Map<string, (state: TaskState) => void>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  onChanged(taskId: string, state: TaskState): void {
    this.states.set(taskId, state);
    this.listeners.get(taskId)?.(state);
  }

  /** Resolves when the task has ended, has run for a moment, or has waited for a while. */
  async wait(task: { readonly taskId: string; readonly state: TaskState }): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timers = [this.clock.after(WAITING_DELAY_MS, resolve)];
    const listener = (state: TaskState) => {
      if (isFinal(state)) resolve();
      else if (state === 'TASK_RUNNING') timers.push(this.clock.after(RUNNING_DELAY_MS, resolve));
    };
    this.listeners.set(task.taskId, listener);
    listener(this.states.get(task.taskId) ?? task.state);
    await promise;
    this.listeners.delete(task.taskId);
    for (const timer of timers) timer.cancel();
  }
}
