/** Unblocks or fails tasks when their dependencies end, and pins dependencies against archival. */

import type { CommitSlicer, WeightedSteps } from '#actors/core/commit-slicer.ts';
import type { Clock } from '#actors/ports/actor.ts';
import { normalizeDependencies, SAME_ELEMENT } from '#protocol/tasks/task-request.ts';
import { type Condition, evaluateAll, getEndOfDelaysMs } from '../model/condition.ts';
import { recordChanges } from '../model/request.ts';
import type { Task, TransitionDetails } from '../model/task.ts';
import type { TaskTransitions } from '../model/transitions.ts';
import { resolveConditions } from '../store/dependencies.ts';
import type { TaskStore } from '../store/task-store.ts';

export interface DependencyTrackerDeps {
  readonly slicer: CommitSlicer;
  readonly clock: Clock;
  readonly taskStore: TaskStore;
  readonly lifecycle: Pick<TaskTransitions, 'send' | 'unblock'>;
}

export class DependencyTracker {
  private readonly deps: DependencyTrackerDeps;
  /** The dependencies that each task keeps in the tree, so that a new leader finds them. */
  private readonly pinned = new Map<Task, readonly Condition[]>();
  /** Tasks whose dependents must be re-evaluated. A work list avoids recursion on long chains. */
  private readonly worklist = new Set<Task>();

  constructor(deps: DependencyTrackerDeps) {
    this.deps = deps;
  }

  /** Evaluates a blocked task's dependencies: fails it, unblocks it, or leaves it waiting. */
  track(task: Task, details: TransitionDetails): void {
    this.release(task);
    const conditions = resolveConditions(this.deps.taskStore, task.request);
    const { verdict, open, never } = evaluateAll(conditions, task.request.dependsOnAny);
    if (verdict === 'never') {
      this.fail(task, never[0]!.describeFailure());
      return;
    }
    this.pin(task, conditions);
    task.openDependencies = open.length;
    if (verdict === 'met') this.unblock(task, details);
    else
      for (const condition of open) {
        condition.on.dependents ??= new Map();
        condition.on.dependents.set(condition, task);
      }
  }

  /** Resumes tracking a recovered task. `unreadable` has the ids of tasks with corrupt znodes. */
  resume(task: Task, unreadable: ReadonlySet<string>): void {
    const { taskStore, clock } = this.deps;
    if (task.chart.value !== 'blocked') {
      if (task.request.dependsOn.length > 0)
        this.pin(task, resolveConditions(taskStore, task.request).filter(isNeededLater));
      return;
    }
    const corrupt = normalizeDependencies(task.request).find(({ taskId }) =>
      unreadable.has(taskId),
    );
    // A dependency that no longer exists was already archived and satisfied at submission; all others are pinned.
    if (corrupt === undefined) this.track(task, { atMs: clock.wallMs() });
    else this.fail(task, `the record of the dependency ${corrupt.taskId} cannot be read`);
  }

  /** Schedules the dependents of a task that has started or ended, or of an array's elements, for the next `propagate`. */
  markEnded(task: Task): void {
    if (task.dependents !== undefined) this.worklist.add(task);
  }

  /**
   * Re-evaluates the dependents of all marked tasks, in slices. A new leader evaluates every blocked
   * task, so it finishes an interrupted cascade.
   */
  propagate(): void {
    if (this.worklist.size > 0) this.deps.slicer.runIfIdle(this, this.resolveMarked());
  }

  private *resolveMarked(): WeightedSteps {
    for (const ended of this.worklist) {
      this.worklist.delete(ended);
      const { dependents = new Map<Condition, Task>() } = ended;
      for (const [condition, task] of dependents) {
        if (this.resolve(task, condition)) dependents.delete(condition);
        yield task.chart.value === 'blocked' ? 0 : 1;
      }
      if (dependents.size === 0) ended.dependents = undefined;
    }
  }

  /** Releases the pins of a task that is no longer blocked. Element-wise dependencies and artifact producers stay pinned until it ends. */
  unpin(task: Task): void {
    const conditions = this.release(task);
    if (conditions !== undefined && !task.chart.isFinal)
      this.pin(task, conditions.filter(isNeededLater));
  }

  /** Stops watching and pinning the task's dependencies, and returns them. */
  private release(task: Task): readonly Condition[] | undefined {
    const conditions = this.pinned.get(task);
    // The task is new, has no dependencies, or has released them at an earlier transition.
    if (conditions === undefined) return undefined;
    this.pinned.delete(task);
    for (const condition of conditions) {
      condition.on.pins -= 1;
      condition.on.dependents?.delete(condition);
    }
    return conditions;
  }

  /** The delays of the satisfied dependencies become the task's begin time. */
  private unblock(task: Task, details: TransitionDetails): void {
    const { dependsOnAny, beginAtMs = 0 } = task.request;
    const readyAtMs = getEndOfDelaysMs(this.pinned.get(task) ?? [], dependsOnAny, details.atMs);
    if (readyAtMs > beginAtMs) task.request = recordChanges(task, { beginAtMs: readyAtMs });
    this.deps.lifecycle.unblock(task, details);
  }

  /** Returns false if the task still waits for this condition. */
  private resolve(task: Task, condition: Condition): boolean {
    // The task was killed, or another of its dependencies has already decided the outcome.
    if (task.chart.value !== 'blocked') return true;
    const verdict = condition.evaluate();
    if (verdict === 'open') return false;
    const isDecisive = verdict === (task.request.dependsOnAny ? 'met' : 'never');
    if (--task.openDependencies > 0 && !isDecisive) return true;
    if (verdict === 'never') this.fail(task, condition.describeFailure());
    else this.unblock(task, { atMs: this.deps.clock.wallMs() });
    return true;
  }

  private fail(task: Task, message: string): void {
    const atMs = this.deps.clock.wallMs();
    this.deps.lifecycle.send(task, 'DEPENDENCY_FAILED', {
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
  return dependency.elements === SAME_ELEMENT || on.request.artifacts !== undefined;
}
