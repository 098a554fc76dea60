/** Goes through book and history once, in steps: the one place that says which tasks a search means. */
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import { groupOfState, type StateGroup } from '../../../../protocol/tasks/task-groups.ts';
import { isFinal, type TaskState } from '../../../../protocol/tasks/task-states.ts';
import { inSteps } from '../../../core/sliced-work.ts';
import type { Columns } from '../../../ports/history-store.ts';
import { columnsOf } from '../api/filter.ts';
import { toBeMade } from '../model/arrays.ts';
import type { Task } from '../model/task.ts';
import { type Block, Blocks, type Kind } from './block.ts';
import { Fingerprint, rankOf } from './fingerprint.ts';
import { FoundLines, type Place } from './found-lines.ts';
import type { Past } from './past.ts';
import type { Present } from './present.ts';
import type { Search } from './words.ts';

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
  readonly lines = new FoundLines();
  /** Lines before it are no arrays. */
  firstArray: Place = Number.POSITIVE_INFINITY;
  readonly fingerprint = new Fingerprint();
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

  /** Of tasks and elements. */
  addBlock(block: Block): void {
    const { rows, kinds, kindOf, numbers, positions } = block;
    const marks = this.search.marksIn(block);
    const counts = new Uint32Array(kinds.length);
    for (let row = 0; row < marks.length; row++) counts[kindOf[row]!]! += marks[row]!;
    const isFound = kinds.map((kind, at) => counts[at]! > 0 && this.addKind(kind, counts[at]!));
    if (!isFound.includes(true)) return;
    const ranks = kinds.map(rankOf);
    const elements = kinds.map(({ array }) => this.elements.get(array)?.elements);
    const lines = new Uint16Array(marks.length);
    let count = 0;
    for (let row = 0; row < marks.length; row++) {
      const at = kindOf[row]!;
      if (marks[row] === 0 || !isFound[at]) continue;
      if (elements[at] === undefined) {
        lines[count++] = row;
        this.fingerprint.addLine(numbers[row]!, ranks[at]!);
      } else {
        elements[at].push(rows[row]!);
        this.fingerprint.addElement(numbers[row]!, positions[row]!);
      }
    }
    this.lines.add(block, lines.subarray(0, count));
  }

  /** After all tasks. `liveAt`: the array of that row, where the book has it. */
  addArrays(block: Block, liveAt: (row: number) => Task | undefined): void {
    const marks = this.search.marksIn(block);
    const lines: number[] = [];
    this.firstArray = Math.min(this.firstArray, this.lines.nextPlace);
    for (const [row, array] of block.rows.entries()) {
      if (!this.addArray(array, marks[row] === 1, liveAt(row))) continue;
      lines.push(row);
      this.fingerprint.addLine(array.number, rankOf(array));
    }
    this.lines.add(block, Uint16Array.from(lines));
  }

  /** `isMeant`: the words hold for the array itself. Says whether it has a line. */
  private addArray(array: Columns, isMeant: boolean, live: Task | undefined): boolean {
    const { id, state } = array;
    const ofArray = this.elementsOf(id);
    let isFound = ofArray.elements.length > 0;
    if (isMeant) {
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
    return isFound;
  }

  /** Of so many for which the words hold; says whether their state is wanted too. */
  private addKind(kind: Kind, count: number): boolean {
    const isFound = this.countAs(kind.state, count, kind);
    if (kind.array === '') return isFound;
    const ofArray = this.elementsOf(kind.array);
    ofArray.groups.add(groupOfState[kind.state]);
    if (!isFound && kind.state !== 'TASK_FINISHED') ofArray.hasAllUnfinished = false;
    return isFound;
  }

  private countAs(state: TaskState, count: number, { queue }: Kind): boolean {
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
export function* scan(present: Present, past: Past, search: Search): Steps<Found> {
  const pastArrays = [...past.arrays];
  const found = new Found(search);
  for (const block of [...past.tasks.blocks(), ...present.blocks]) {
    found.addBlock(block());
    yield;
  }
  const arrays = new Blocks();
  yield* inSteps(pastArrays, (array) => arrays.push(array));
  yield* inSteps(present.arrays, (array) => arrays.push(columnsOf(array)));
  let at = -pastArrays.length;
  for (const made of arrays.blocks()) {
    const block = made();
    found.addArrays(block, (row) => present.arrays[at + row]);
    at += block.rows.length;
    yield;
  }
  return found;
}
