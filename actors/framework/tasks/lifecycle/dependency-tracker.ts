/** Unblocks or fails tasks when their dependencies end, and pins dependencies against archival. */

import type { CommitSlicer, WeightedSteps } from '#actors/core/commit-slicer.ts';
import type { Clock } from '#actors/ports/actor.ts';
import { assert } from '#protocol/core/errors.ts';
import { normalizeDependencies, SAME_ELEMENT } from '#protocol/tasks/task-request.ts';
import { type Condition, evaluateAll, getEndOfDelaysMs, type Wait } from '../model/condition.ts';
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
  /**
   * Of each blocked task: the inverse of `Wait.tasks`. A wait keeps its dependencies in the tree, so
   * that a new leader finds them: it has one pin for each condition, however many tasks share it.
   */
  private readonly waits = new Map<Task, Wait>();
  /** The undecided wait that a further task with the same list may join. */
  private readonly joinable = new Map<Wait['list'], Wait>();
  /** The dependencies that a task which is not in `waits` keeps in the tree, with one pin each. */
  private readonly kept = new Map<Task, readonly Task[]>();
  /** Tasks whose dependents must be re-evaluated. A work list avoids recursion on long chains. */
  private readonly worklist = new Set<Task>();

  constructor(deps: DependencyTrackerDeps) {
    this.deps = deps;
  }

  /** Evaluates a blocked task's dependencies: fails it, unblocks it, or leaves it waiting. */
  track(task: Task, details: TransitionDetails): void {
    this.release(task);
    const { dependsOn: list, dependsOnAny: isAny = false } = task.request;
    if (list.length === 0) return void this.deps.lifecycle.unblock(task, details);
    const conditions = resolveConditions(this.deps.taskStore, task.request);
    const { verdict, open, never } = evaluateAll(conditions, isAny);
    if (verdict === 'never') this.fail(task, never[0]!.describeFailure());
    else if (verdict === 'met') {
      this.keep(task, conditions);
      this.unblock(task, getEndOfDelaysMs(conditions, isAny, details.atMs), details);
    } else {
      const wait = this.share({ list, isAny, conditions, open: new Set(open), tasks: new Set() });
      wait.tasks.add(task);
      this.waits.set(task, wait);
    }
  }

  /**
   * Returns an equal wait if there is one, and otherwise starts this one. The same list does not
   * suffice: a dependency that the earlier tasks have seen end may have been requeued since.
   */
  private share(wait: Wait): Wait {
    const earlier = this.joinable.get(wait.list);
    if (earlier !== undefined && isEqual(earlier, wait)) return earlier;
    this.joinable.set(wait.list, wait);
    for (const { on } of wait.conditions) on.pins += 1;
    for (const condition of wait.open) {
      condition.on.dependents ??= new Map();
      condition.on.dependents.set(condition, wait);
    }
    return wait;
  }

  /** Resumes tracking a recovered task. `unreadable` has the ids of tasks with corrupt znodes. */
  resume(task: Task, unreadable: ReadonlySet<string>): void {
    const { taskStore, clock } = this.deps;
    if (task.chart.value !== 'blocked') {
      if (task.request.dependsOn.length > 0)
        this.keep(task, resolveConditions(taskStore, task.request));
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
      const { dependents = new Map<Condition, Wait>() } = ended;
      for (const [condition, wait] of dependents) {
        yield* this.resolve(wait, condition);
        yield 0;
      }
      if (ended.dependents?.size === 0) ended.dependents = undefined;
    }
  }

  /** Unblocks or fails the tasks, if this condition decides their wait. */
  private *resolve(wait: Wait, condition: Condition): Generator<number, void> {
    const verdict = condition.evaluate();
    if (verdict === 'open') return;
    wait.open.delete(condition);
    condition.on.dependents?.delete(condition);
    if (wait.open.size > 0 && verdict !== (wait.isAny ? 'met' : 'never')) return;
    this.close(wait);
    const { clock } = this.deps;
    const failure = verdict === 'never' ? condition.describeFailure() : undefined;
    const readyAtMs = failure ? 0 : getEndOfDelaysMs(wait.conditions, wait.isAny, clock.wallMs());
    // A task that is killed or changed between two slices leaves the set.
    for (const task of wait.tasks) {
      if (failure !== undefined) this.fail(task, failure);
      else this.unblock(task, readyAtMs, { atMs: clock.wallMs() });
      yield 1;
    }
  }

  /** Releases the pins of a task that is no longer blocked. Element-wise dependencies and artifact producers stay pinned until it ends. */
  unpin(task: Task): void {
    const wait = this.waits.get(task);
    if (wait === undefined && !task.chart.isFinal) return;
    this.release(task);
    if (wait !== undefined && !task.chart.isFinal) this.keep(task, wait.conditions);
  }

  /** Stops watching and pinning the task's dependencies. */
  private release(task: Task): void {
    for (const on of this.kept.get(task) ?? []) removePin(on);
    this.kept.delete(task);
    const wait = this.waits.get(task);
    if (wait === undefined) return;
    this.waits.delete(task);
    wait.tasks.delete(task);
    if (wait.tasks.size > 0) return;
    this.close(wait);
    for (const { on } of wait.conditions) removePin(on);
  }

  /** Stops watching the dependencies, and lets no further task join. */
  private close(wait: Wait): void {
    if (this.joinable.get(wait.list) === wait) this.joinable.delete(wait.list);
    for (const condition of wait.open) condition.on.dependents?.delete(condition);
    wait.open.clear();
  }

  /** `readyAtMs`, the end of the satisfied dependencies' delays, becomes the task's begin time. */
  private unblock(task: Task, readyAtMs: number, details: TransitionDetails): void {
    const { beginAtMs = 0 } = task.request;
    if (readyAtMs > beginAtMs) task.request = recordChanges(task, { beginAtMs: readyAtMs });
    this.deps.lifecycle.unblock(task, details);
  }

  private fail(task: Task, message: string): void {
    const atMs = this.deps.clock.wallMs();
    this.deps.lifecycle.send(task, 'DEPENDENCY_FAILED', {
      atMs,
      reason: 'REASON_DEPENDENCY_FAILED',
      message,
    });
  }

  private keep(task: Task, conditions: readonly Condition[]): void {
    const needed = conditions.filter(isNeededLater).map(({ on }) => on);
    for (const on of needed) on.pins += 1;
    if (needed.length > 0) this.kept.set(task, needed);
  }
}

function removePin(task: Task): void {
  assert(task.pins > 0, 'a dependency has lost its pin');
  task.pins -= 1;
}

function isEqual(a: Wait, b: Wait): boolean {
  return (
    a.isAny === b.isAny &&
    a.conditions.length === b.conditions.length &&
    a.conditions.every((one, index) => {
      const other = b.conditions[index]!;
      return one.hasProgressOf(other) && a.open.has(one) === b.open.has(other);
    })
  );
}

function isNeededLater({ dependency, on }: Condition): boolean {
  return dependency.elements === SAME_ELEMENT || on.request.artifacts !== undefined;
}
