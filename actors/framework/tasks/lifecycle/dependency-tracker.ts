/** Unblocks or fails tasks when their dependencies end, and pins dependencies against archival. */

import { dependenciesOf, SAME_ELEMENT } from '../../../../protocol/tasks/task-request.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Condition } from '../model/condition.ts';
import type { Fact, Task } from '../model/task.ts';
import { conditionsOf } from '../store/dependencies.ts';
import type { TaskBook } from '../store/task-store.ts';
import type { TaskLife } from './task-lifecycle.ts';

export interface DependencyTrackerDeps {
  readonly clock: Clock;
  readonly book: TaskBook;
  readonly life: TaskLife;
}

export class DependencyTracker {
  private readonly deps: DependencyTrackerDeps;
  /** The dependencies that each task keeps in the tree, so that a new leader finds them. */
  private readonly pinned = new Map<Task, readonly Condition[]>();
  /** Tasks whose dependents must be re-evaluated. A work list avoids recursion on long chains. */
  private readonly worklist: Task[] = [];
  private isPropagating = false;

  constructor(deps: DependencyTrackerDeps) {
    this.deps = deps;
  }

  /** Evaluates a blocked task's dependencies: fails it, unblocks it, or leaves it waiting. */
  track(task: Task, fact: Fact): void {
    const conditions = conditionsOf(this.deps.book, task.request);
    const never = conditions.find((condition) => condition.verdict() === 'never');
    if (never !== undefined) {
      this.fail(task, never.whyNever());
      return;
    }
    this.pin(task, conditions);
    for (const condition of conditions) {
      if (condition.verdict() === 'met') continue;
      condition.on.dependents ??= new Map();
      condition.on.dependents.set(condition, task);
      task.openDependencies += 1;
    }
    if (task.openDependencies === 0) this.deps.life.unblock(task, fact);
  }

  /** Resumes tracking a recovered task. `unreadable` has the ids of tasks with corrupt znodes. */
  resume(task: Task, unreadable: ReadonlySet<string>): void {
    const { book, clock } = this.deps;
    if (task.chart.value !== 'blocked') {
      this.pin(task, conditionsOf(book, task.request).filter(isNeededLater));
      return;
    }
    const corrupt = dependenciesOf(task.request).find(({ taskId }) => unreadable.has(taskId));
    // A dependency that no longer exists was already archived and satisfied at submission; all others are pinned.
    if (corrupt === undefined) this.track(task, { atMs: clock.wallMs() });
    else this.fail(task, `the record of the dependency ${corrupt.taskId} cannot be read`);
  }

  /** Schedules the dependents of a task, or of an array's elements, for the next `propagate`. */
  markEnded(task: Task): void {
    if (task.dependents !== undefined) this.worklist.push(task);
  }

  /** Re-evaluates the dependents of all marked tasks. */
  propagate(): void {
    if (this.isPropagating) return;
    this.isPropagating = true;
    for (let ended = this.worklist.pop(); ended !== undefined; ended = this.worklist.pop()) {
      const { dependents = new Map<Condition, Task>() } = ended;
      for (const [condition, task] of dependents)
        if (this.resolve(task, condition)) dependents.delete(condition);
      if (dependents.size === 0) ended.dependents = undefined;
    }
    this.isPropagating = false;
  }

  /** Releases the pins of a task that is no longer blocked. Element-wise dependencies and artifact producers stay pinned until it ends. */
  unpin(task: Task): void {
    const conditions = this.pinned.get(task);
    if (conditions === undefined) return;
    this.pinned.delete(task);
    for (const { on } of conditions) on.pins -= 1;
    if (!task.chart.isFinal) this.pin(task, conditions.filter(isNeededLater));
  }

  /** Returns false if the task still waits for this condition. */
  private resolve(task: Task, condition: Condition): boolean {
    const { life, clock } = this.deps;
    if (task.chart.value !== 'blocked') return true;
    const verdict = condition.verdict();
    if (verdict === 'open') return false;
    if (verdict === 'never') this.fail(task, condition.whyNever());
    else if (--task.openDependencies === 0) life.unblock(task, { atMs: clock.wallMs() });
    return true;
  }

  private fail(task: Task, message: string): void {
    const atMs = this.deps.clock.wallMs();
    this.deps.life.send(task, 'DEPENDENCY_FAILED', {
      atMs,
      reason: 'REASON_DEPENDENCY_FAILED',
      message,
    });
  }

  private pin(task: Task, conditions: readonly Condition[]): void {
    for (const { on } of conditions) on.pins += 1;
    if (conditions.length > 0) this.pinned.set(task, conditions);
  }
}

function isNeededLater({ dependency, on }: Condition): boolean {
  return dependency.elements === SAME_ELEMENT || on.request.makes !== undefined;
}
