/** Scans the live and history indexes in time slices, and decides which tasks match a query. */
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import { groupOfState, type StateGroup } from '../../../../protocol/tasks/task-groups.ts';
import { isFinal, type TaskState } from '../../../../protocol/tasks/task-states.ts';
import { forEachInSteps } from '../../../core/time-slicer.ts';
import type { Columns } from '../../../ports/history-store.ts';
import { toBeMade } from '../model/array-progress.ts';
import type { Task } from '../model/task.ts';
import { columnsOf } from '../store/filter.ts';
import { type Block, Blocks, type Kind } from './block.ts';
import { Fingerprint, rankOf } from './fingerprint.ts';
import type { Past } from './history-index.ts';
import type { Present } from './live-index.ts';
import { FoundLines, type Place } from './matched-rows.ts';
import type { Search } from './query.ts';

export interface FoundElements {
  readonly elements: Columns[];
  /** The number of matching elements that have not been created, and therefore have no rows. */
  toBeMade: number;
  /** The state groups of the elements that match the query, ignoring `state:`. */
  readonly groups: Set<StateGroup>;
  /** The array itself matches, and `state:` excludes none of its failed or killed elements. */
  hasAllUnfinished: boolean;
}

export class Found {
  /** The matching tasks and the arrays with matching elements, unordered. */
  readonly lines = new FoundLines();
  /** Rows with a lower reference are not arrays. */
  firstArray: Place = Number.POSITIVE_INFINITY;
  readonly fingerprint = new Fingerprint();
  /** The matching elements, by array id. */
  readonly elements = new Map<string, FoundElements>();
  readonly counts = { failed: 0, running: 0, waiting: 0, killed: 0, finished: 0 };
  /** `counts.waiting` by role, excluding subroles. */
  readonly waiting = new Map<string, number>();
  count = 0;
  private readonly search: Search;

  constructor(search: Search) {
    this.search = search;
  }

  /** Adds the matches of a block of tasks and elements. */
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

  /**
   * Must be called after all `addBlock` calls. `liveAt` returns a row's array if it is in the task
   * store.
   */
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

  /** `isMatch` is true if the array itself matches. Returns whether the array gets a row. */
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
      // The array was killed before its elements were created, or they were pruned, so count the
      // array itself.
      if (
        isFinal(state) &&
        !ofArray.groups.has(groupOfState[state]) &&
        this.countAs(state, 1, array)
      )
        isFound = true;
    } else ofArray.hasAllUnfinished = false;
    return isFound;
  }

  /**
   * Counts rows that match the query apart from `state:`. Returns whether their state matches too.
   */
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

/**
 * Snapshots both indexes in the first step, so that a task that is archived during the scan is
 * counted once.
 */
export function* scan(present: Present, past: Past, search: Search): Steps<Found> {
  const pastArrays = [...past.arrays];
  const found = new Found(search);
  for (const block of [...past.tasks.blocks(), ...present.blocks]) {
    found.addBlock(block());
    yield;
  }
  const arrays = new Blocks();
  yield* forEachInSteps(pastArrays, (array) => arrays.push(array));
  yield* forEachInSteps(present.arrays, (array) => arrays.push(columnsOf(array)));
  let at = -pastArrays.length;
  for (const made of arrays.blocks()) {
    const block = made();
    found.addArrays(block, (row) => present.arrays[at + row]);
    at += block.rows.length;
    yield;
  }
  return found;
}
