/** What a task waits for: other tasks, or some elements of an array; and how people are told it. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import {
  type Indices,
  indicesOf,
  parseIndices,
} from '../../../../protocol/tasks/arrays/index-ranges.ts';
import type { ExplainReply } from '../../../../protocol/tasks/task-api.ts';
import {
  type Dependency,
  type DependencyEnd,
  dependenciesOf,
  SAME_ELEMENT,
  type TaskRequest,
} from '../../../../protocol/tasks/task-request.ts';
import type { TaskBook } from './book.ts';
import type { Task } from './task.ts';

/** One entry of `dependsOn`, with the task that it names. */
export class Condition {
  readonly on: Task;
  readonly dependency: Dependency;
  private readonly elements: Indices | undefined;
  /** So many of the elements are known to have ended: each is looked at once. */
  private ended = 0;
  private unfinishedIndex: number | undefined;

  constructor(on: Task, dependency: Dependency) {
    this.on = on;
    this.dependency = dependency;
    this.elements =
      dependency.elements === undefined ? undefined : parseIndices(dependency.elements);
  }

  /** Several elements have finished when all have, and have failed when all have ended and one did not finish. */
  verdict(): 'open' | 'met' | 'never' {
    const { when, elements } = this.dependency;
    // Not the array waits for it, but each of its elements.
    if (elements === SAME_ELEMENT) return 'met';
    const hasFinished = this.hasFinished();
    if (hasFinished === undefined) return 'open';
    return when === 'ended' || hasFinished === (when === 'finished') ? 'met' : 'never';
  }

  get name(): string {
    const { taskId, elements } = this.dependency;
    return elements === undefined ? taskId : `${taskId}_[${elements}]`;
  }

  whyNever(): string {
    const { on, unfinishedIndex } = this;
    if (this.dependency.when === 'failed')
      return `the dependency ${this.name} ended as TASK_FINISHED, and this one was to run only if it did not finish`;
    return unfinishedIndex === undefined
      ? `the dependency ${on.id} ended as ${on.chart.state}`
      : `the dependency ${on.id}_${unfinishedIndex} did not finish`;
  }

  /** Undefined until it has ended. */
  private hasFinished(): boolean | undefined {
    const { elements } = this;
    const { chart, array } = this.on;
    if (elements === undefined || array === undefined)
      return chart.isFinal ? chart.state === 'TASK_FINISHED' : undefined;
    for (; this.ended < elements.count; this.ended++) {
      const index = elements.at(this.ended);
      const hasFinished = array.hasFinished(index);
      if (hasFinished === undefined) return undefined;
      if (!hasFinished) this.unfinishedIndex ??= index;
    }
    return this.unfinishedIndex === undefined;
  }
}

/** Those whose task is still known. */
export function conditionsOf(book: TaskBook, request: Pick<TaskRequest, 'dependsOn'>): Condition[] {
  return dependenciesOf(request).flatMap((dependency) => {
    const on = book.findIfReadable(dependency.taskId as TaskId);
    return on === undefined ? [] : [new Condition(on, dependency)];
  });
}

/** Elements that are looked at for one request, in all its dependencies together. */
const ELEMENTS_MAX = 4_000_000;

/** Throws NO_DEPENDENCY for a task or an element that is not there, BAD_REQUEST for elements of what is no array. */
export function checkDependencies(book: TaskBook, request: TaskRequest): void {
  let count = 0;
  for (const { taskId, elements } of dependenciesOf(request)) {
    const task = book.find(taskId as TaskId);
    if (task === undefined)
      throw new MesozooError('NO_DEPENDENCY', `dependsOn: there is no task ${taskId}`);
    if (elements === undefined) continue;
    if (task.array === undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `dependsOn: task ${taskId} is no array: name no elements`,
      );
    const wanted =
      elements === SAME_ELEMENT
        ? request.array && indicesOf(request.array)
        : parseIndices(elements);
    if (wanted === undefined)
      throw new MesozooError('BAD_REQUEST', 'dependsOn: only an array can wait element by element');
    count += wanted.count;
    if (count > ELEMENTS_MAX)
      throw new MesozooError(
        'BAD_REQUEST',
        `dependsOn: more than ${ELEMENTS_MAX} elements: name whole arrays`,
      );
    for (const index of wanted)
      if (task.array.elements.positionOf(index) === undefined)
        throw new MesozooError(
          'NO_DEPENDENCY',
          `dependsOn: task ${taskId} has no element ${index}`,
        );
  }
}

/** What the element with this index waits for; for all else its array has waited. */
export function dependenciesOfElement({ dependsOn }: TaskRequest, index: number): Dependency[] {
  return dependsOn.flatMap((one) =>
    typeof one !== 'string' && one.elements === SAME_ELEMENT
      ? [{ ...one, elements: String(index) }]
      : [],
  );
}

/** Not one whose counterpart has ended otherwise than it was to, or was forgotten by the history. */
export function elementsThatCanRun(
  book: TaskBook,
  request: TaskRequest,
): (index: number) => boolean {
  const others = dependenciesOfElement(request, 0).map(({ taskId, when }) => ({
    array: book.findIfReadable(taskId as TaskId)?.array,
    when,
  }));
  return (index) =>
    others.every(
      ({ array, when }) =>
        array !== undefined &&
        (when === 'ended' || array.hasFinished(index) !== (when === 'failed')),
    );
}

/** So that the answer fits a message. */
const TOLD_MAX = 100;
const must: Readonly<Record<DependencyEnd, string>> = {
  finished: 'must finish',
  failed: 'must fail',
  ended: 'must end',
};

export interface DependenciesTold {
  /** Those that have not ended, first. */
  readonly dependencies: NonNullable<ExplainReply['dependencies']>;
  readonly open: number;
  /** In words; of the first that is open. */
  readonly why: string;
  /** Of the first that ended otherwise than it was to. */
  readonly whyNever: string | undefined;
}

export function tellDependencies(book: TaskBook, request: TaskRequest): DependenciesTold {
  const {
    open = [],
    met = [],
    never = [],
  } = Object.groupBy(conditionsOf(book, request), (condition) => condition.verdict());
  const [first] = open;
  const rest = open.length <= 1 ? '' : ` and ${open.length - 1} more`;
  const words = first && `${first.name}${rest}, which ${must[first.dependency.when]} first`;
  return {
    dependencies: [...open, ...never, ...met]
      .slice(0, TOLD_MAX)
      .map(({ dependency, on }) => ({ ...dependency, state: on.chart.state })),
    open: open.length,
    why: `it depends on ${words ?? 'tasks that have ended'}`,
    whyNever: never[0]?.whyNever(),
  };
}
