/** Goes through book and history once, in steps: the one place that says which tasks a search means. */
import type { Steps } from '../../../../protocol/mesos/long-messages.ts';
import { groupOfState, type StateGroup } from '../../../../protocol/task-groups.ts';
import { isFinal, type TaskState } from '../../../../protocol/task-states.ts';
import type { Columns } from '../../../history-store.ts';
import { toBeMade } from '../arrays.ts';
import type { TaskBook } from '../book.ts';
import { columnsOf } from '../filter.ts';
import type { Task } from '../task.ts';
import type { Past } from './past.ts';
import type { Search } from './words.ts';

const TASKS_A_STEP = 2000;

export interface FoundElements {
  readonly elements: Columns[];
  /** Those whose turn has not come are no tasks yet, and have no lines. */
  toBeMade: number;
  /** Of all for which the words hold but for their state. */
  readonly groups: Set<StateGroup>;
  /** The words hold for the array itself, and no element that failed or was killed is left out for its state. */
  hasAllUnfinished: boolean;
}

export class Found {
  /** Tasks, and arrays that have found elements, in no order. */
  readonly lines: Columns[] = [];
  /** By the id of their array. */
  readonly elements = new Map<string, FoundElements>();
  readonly counts = { failed: 0, running: 0, waiting: 0, killed: 0, finished: 0 };
  /** Of `counts.waiting`, by role without those below it. */
  readonly waiting = new Map<string, number>();
  count = 0;
  private readonly search: Search;

  constructor(search: Search) {
    this.search = search;
  }

  addTask(task: Columns): void {
    if (!this.search.holdsFor(task)) return;
    const isFound = this.countAs(task.state, 1, task);
    if (task.array === '') {
      if (isFound) this.lines.push(task);
      return;
    }
    const ofArray = this.elementsOf(task.array);
    ofArray.groups.add(groupOfState[task.state]);
    if (isFound) ofArray.elements.push(task);
    else if (task.state !== 'TASK_FINISHED') ofArray.hasAllUnfinished = false;
  }

  /** After all tasks. */
  addArray(array: Columns, live?: Task): void {
    const { id, state } = array;
    const ofArray = this.elementsOf(id);
    let isFound = ofArray.elements.length > 0;
    if (this.search.holdsFor(array)) {
      const rest = live === undefined || isFinal(state) ? 0 : toBeMade(live.array!);
      if (rest > 0 && this.countAs(live!.chart.isActive ? 'TASK_QUEUED' : state, rest, array)) {
        ofArray.toBeMade = rest;
        isFound = true;
      }
      // Killed before its elements were made, or they are forgotten: it is counted in their place.
      if (
        isFinal(state) &&
        !ofArray.groups.has(groupOfState[state]) &&
        this.countAs(state, 1, array)
      )
        isFound = true;
    } else ofArray.hasAllUnfinished = false;
    if (isFound) this.lines.push(array);
  }

  private countAs(state: TaskState, count: number, { queue }: Columns): boolean {
    if (groupOfState[state] === 'waiting')
      this.waiting.set(queue, (this.waiting.get(queue) ?? 0) + count);
    this.counts[groupOfState[state]] += count;
    if (this.search.states?.has(state) === false) return false;
    this.count += count;
    return true;
  }

  private elementsOf(arrayId: string): FoundElements {
    if (!this.elements.has(arrayId))
      this.elements.set(arrayId, {
        elements: [],
        toBeMade: 0,
        groups: new Set(),
        hasAllUnfinished: true,
      });
    return this.elements.get(arrayId)!;
  }
}

/** Which tasks there are is taken at the first step, so that one that moves into the history meanwhile counts once. */
export function* scan(book: TaskBook, past: Past, search: Search): Steps<Found> {
  const present = [...book.all()];
  const pastArrays = [...past.arrays];
  const found = new Found(search);
  const arrays: Task[] = [];
  yield* inSteps(past.tasks, (task) => found.addTask(task));
  yield* inSteps(present, (task) => {
    if (task.array === undefined) found.addTask(columnsOf(task));
    else arrays.push(task);
  });
  yield* inSteps(pastArrays, (array) => found.addArray(array));
  yield* inSteps(arrays, (array) => found.addArray(columnsOf(array), array));
  return found;
}

/** Of those that it has at the first step. */
export function* inSteps<Item>(items: readonly Item[], each: (item: Item) => void): Steps<void> {
  for (let from = 0, { length } = items; from < length; from += TASKS_A_STEP) {
    const end = Math.min(length, from + TASKS_A_STEP);
    for (let at = from; at < end; at++) each(items[at]!);
    yield;
  }
}
