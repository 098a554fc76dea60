/** Evaluates one dependency of a task. */
import { type Indices, parseIndices } from '../../../../protocol/tasks/arrays/index-ranges.ts';
import { type Dependency, SAME_ELEMENT } from '../../../../protocol/tasks/task-request.ts';
import type { Task } from './task.ts';

/** One entry of `dependsOn`, resolved to the task that it refers to. */
export class Condition {
  readonly on: Task;
  readonly dependency: Dependency;
  private readonly elements: Indices | undefined;
  /** The number of elements known to have ended, so that each is examined only once. */
  private ended = 0;
  private unsuccessfulIndex: number | undefined;

  constructor(on: Task, dependency: Dependency) {
    this.on = on;
    this.dependency = dependency;
    this.elements =
      dependency.elements === undefined ? undefined : parseIndices(dependency.elements);
  }

  /**
   * A set of elements has finished if all of them finished; it has failed if all have ended and at
   * least one did not finish.
   */
  evaluate(): 'open' | 'met' | 'never' {
    const { when, elements } = this.dependency;
    // The array does not wait for an element-wise dependency; each of its elements does.
    if (elements === SAME_ELEMENT) return 'met';
    const hasFinished = this.hasFinished();
    if (hasFinished === undefined) return 'open';
    return when === 'ended' || hasFinished === (when === 'finished') ? 'met' : 'never';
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
