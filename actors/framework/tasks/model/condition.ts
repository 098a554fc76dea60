/** Evaluates one dependency of a task. */
import { type Indices, parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import { type Dependency, SAME_ELEMENT, type TaskRequest } from '#protocol/tasks/task-request.ts';
import { countUncreated } from './array-progress.ts';
import type { Task } from './task.ts';

/** Blocked tasks that have the same list of dependencies, and wait for the same entries of it. */
export interface Wait {
  readonly list: TaskRequest['dependsOn'];
  readonly isAny: boolean;
  readonly conditions: readonly Condition[];
  /** The undecided `conditions`. Exactly these lead to this wait in their task's `dependents`. */
  readonly open: Set<Condition>;
  readonly tasks: Set<Task>;
}

/** One entry of `dependsOn`, resolved to the task that it refers to. */
export class Condition {
  readonly on: Task;
  readonly dependency: Dependency;
  private readonly elements: Indices | undefined;
  /** The number of elements known to have ended or started, so that each is examined only once. */
  private ended = 0;
  private unsuccessfulIndex: number | undefined;

  constructor(on: Task, dependency: Dependency) {
    this.on = on;
    this.dependency = dependency;
    const elements =
      dependency.elements === undefined ? undefined : parseIndices(dependency.elements);
    const lacksCounterpart =
      dependency.partial && elements && on.array?.elements.positionOf(elements.at(0)) === undefined;
    this.elements = lacksCounterpart ? undefined : elements;
  }

  /**
   * A set of elements has finished if all of them finished; it has failed if all have ended and at
   * least one did not finish.
   */
  evaluate(): 'open' | 'met' | 'never' {
    const { when, elements } = this.dependency;
    // The array does not wait for an element-wise dependency; each of its elements does.
    if (elements === SAME_ELEMENT) return 'met';
    if (when === 'started') return this.hasStarted() ? 'met' : 'open';
    const hasFinished = this.hasFinished();
    if (hasFinished === undefined) return 'open';
    return when === 'ended' || hasFinished === (when === 'finished') ? 'met' : 'never';
  }

  /** For a satisfied condition: when its delay is over. Elements count as satisfied just now. */
  getReadyAtMs(nowMs: number): number {
    const { when, delaySeconds = 0 } = this.dependency;
    const { attempt, endedAtMs } = this.on;
    const startedAtMs = when === 'started' ? attempt?.stagedAtMs : undefined;
    return (startedAtMs ?? endedAtMs ?? nowMs) + delaySeconds * 1000;
  }

  /** For two evaluated conditions of one entry: whether they have seen the same elements end. */
  hasProgressOf(other: Condition): boolean {
    return (
      this.on === other.on &&
      this.ended === other.ended &&
      this.unsuccessfulIndex === other.unsuccessfulIndex
    );
  }

  get name(): string {
    const { taskId, elements } = this.dependency;
    return elements === undefined ? taskId : `${taskId}_[${elements}]`;
  }

  describeFailure(): string {
    const { on, unsuccessfulIndex } = this;
    if (this.dependency.when === 'failed')
      return `the dependency ${this.name} ended as TASK_FINISHED, and this task was to run only if it did not finish`;
    return unsuccessfulIndex === undefined
      ? `the dependency ${on.id} ended as ${on.chart.state}`
      : `the dependency ${on.id}_${unsuccessfulIndex} did not finish`;
  }

  /** As in Slurm, a task that was killed while it waited counts as started. */
  private hasStarted(): boolean {
    const { elements } = this;
    const { chart, array, attempts } = this.on;
    if (chart.isFinal || array === undefined) return chart.isFinal || attempts > 0;
    if (elements === undefined)
      return array.live.size === array.started && countUncreated(array) === 0;
    while (this.ended < elements.count && array.hasStarted(elements.at(this.ended))) this.ended++;
    return this.ended === elements.count;
  }

  /** Undefined until the dependency has ended. */
  private hasFinished(): boolean | undefined {
    const { elements } = this;
    const { chart, array } = this.on;
    if (elements === undefined || array === undefined)
      return chart.isFinal ? chart.state === 'TASK_FINISHED' : undefined;
    for (; this.ended < elements.count; this.ended++) {
      const index = elements.at(this.ended);
      const hasFinished = array.hasFinished(index);
      if (hasFinished === undefined) return undefined;
      if (!hasFinished) this.unsuccessfulIndex ??= index;
    }
    return this.unsuccessfulIndex === undefined;
  }
}

/** Groups the conditions by their verdict, and combines the verdicts: all must be met, or any. */
export function evaluateAll(conditions: readonly Condition[], isAny = false) {
  const groups: Record<ReturnType<Condition['evaluate']>, Condition[]> = {
    open: [],
    met: [],
    never: [],
  };
  for (const condition of conditions) groups[condition.evaluate()].push(condition);
  const precedence = isAny ? (['met', 'open', 'never'] as const) : (['never', 'open'] as const);
  return { verdict: precedence.find((name) => groups[name].length > 0) ?? 'met', ...groups };
}

/** For conditions whose verdict is `met`: when their delays are over, or 0 if none has a delay. */
export function getEndOfDelaysMs(
  conditions: readonly Condition[],
  isAny: boolean | undefined,
  nowMs: number,
): number {
  if (!conditions.some(({ dependency }) => dependency.delaySeconds)) return 0;
  const times = evaluateAll(conditions).met.map((one) => one.getReadyAtMs(nowMs));
  return Math.ceil(isAny ? Math.min(...times) : Math.max(...times));
}
