/** Scans the live and history indexes in time slices, and decides which tasks match a query. */

import { forEachInSteps } from '#actors/core/time-slicer.ts';
import type { Columns } from '#actors/ports/history-store.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { groupOfState, type StateGroup } from '#protocol/tasks/task-groups.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import { countUncreated } from '../model/array-progress.ts';
import type { Task } from '../model/task.ts';
import { toColumns } from '../store/filter.ts';
import { type Block, BlockTable, type Kind } from './block.ts';
import { Fingerprint, getStateRank } from './fingerprint.ts';
import type { HistorySnapshot } from './history-index.ts';
import type { LiveSnapshot } from './live-index.ts';
import { MatchedRows, type RowRef } from './matched-rows.ts';
import type { Query } from './query.ts';

interface MatchedElements {
  readonly elements: Columns[];
  /** The state groups of the elements that match the query, ignoring `state:`. */
  readonly groups: Set<StateGroup>;
  /** The array itself matches, and `state:` excludes none of its failed or killed elements. */
  hasAllUnsuccessful: boolean;
}

export class ScanResult {
  /** The matching tasks and the arrays with matching elements, unordered. */
  readonly matches = new MatchedRows();
  /** Rows with a lower reference are not arrays. */
  firstArray: RowRef = Number.POSITIVE_INFINITY;
  readonly fingerprint = new Fingerprint();
  /** The matching elements, by array id. */
  readonly elements = new Map<string, MatchedElements>();
  readonly counts = { failed: 0, running: 0, waiting: 0, killed: 0, finished: 0 };
  /** `counts.waiting` by role, excluding subroles. */
  readonly waiting = new Map<string, number>();
  count = 0;
  private readonly query: Query;

  constructor(query: Query) {
    this.query = query;
  }

  /** Returns the mask of a block's matches, without the tasks that the query omits. */
  *select(block: Block): Steps<Uint8Array> {
    const { states, isOmitted, evaluate } = this.query;
    const mask = evaluate(block);
    if (isOmitted === undefined) return mask;
    for (const [at, row] of block.rows.entries()) {
      if (mask[at] === 0 || row.array !== '' || states?.has(row.state) === false) continue;
      if (isOmitted(row)) {
        mask[at] = 0;
        this.counts[groupOfState[row.state]] += 1;
      }
      yield;
    }
    return mask;
  }

  /** Adds the matches of a block of tasks and elements. */
  addBlock(block: Block, mask = this.query.evaluate(block)): void {
    const { rows, kinds, kindIndices, numbers, positions } = block;
    const counts = new Uint32Array(kinds.length);
    for (let row = 0; row < mask.length; row++) counts[kindIndices[row]!]! += mask[row]!;
    const isFound = kinds.map((kind, at) => counts[at]! > 0 && this.addKind(kind, counts[at]!));
    if (!isFound.includes(true)) return;
    const ranks = kinds.map(getStateRank);
    const elements = kinds.map(({ array }) => this.elements.get(array)?.elements);
    const matches = new Uint16Array(mask.length);
    let count = 0;
    for (let row = 0; row < mask.length; row++) {
      const at = kindIndices[row]!;
      if (mask[row] === 0 || !isFound[at]) continue;
      if (elements[at] === undefined) {
        matches[count++] = row;
        this.fingerprint.addRow(numbers[row]!, ranks[at]!);
      } else {
        elements[at].push(rows[row]!);
        this.fingerprint.addElement(numbers[row]!, positions[row]!);
      }
    }
    this.matches.add(block, matches.subarray(0, count));
  }

  /**
   * Must be called after all `addBlock` calls. `liveAt` returns a row's array if it is in the task
   * store.
   */
  addArrays(block: Block, liveAt: (row: number) => Task | undefined): void {
    const mask = this.query.evaluate(block);
    const matches: number[] = [];
    this.firstArray = Math.min(this.firstArray, this.matches.nextRef);
    for (const [row, array] of block.rows.entries()) {
      if (!this.addArray(array, mask[row] === 1, liveAt(row))) continue;
      matches.push(row);
      this.fingerprint.addRow(array.number, getStateRank(array));
    }
    this.matches.add(block, Uint16Array.from(matches));
  }

  /** `isMatch` is true if the array itself matches. Returns whether the array gets a row. */
  private addArray(array: Columns, isMatch: boolean, live: Task | undefined): boolean {
    const { id, state } = array;
    const matched = this.getElements(id);
    let isFound = matched.elements.length > 0;
    if (isMatch) {
      const uncreated = live === undefined || isFinal(state) ? 0 : countUncreated(live.array!);
      if (
        uncreated > 0 &&
        this.countAs(live!.chart.isActive ? 'TASK_QUEUED' : state, uncreated, array)
      )
        isFound = true;
      // The array was killed before its elements were created, or they were pruned, so count the
      // array itself.
      if (
        isFinal(state) &&
        !matched.groups.has(groupOfState[state]) &&
        this.countAs(state, 1, array)
      )
        isFound = true;
    } else matched.hasAllUnsuccessful = false;
    return isFound;
  }

  /**
   * Counts rows that match the query apart from `state:`. Returns whether their state matches too.
   */
  private addKind(kind: Kind, count: number): boolean {
    const isFound = this.countAs(kind.state, count, kind);
    if (kind.array === '') return isFound;
    const matched = this.getElements(kind.array);
    matched.groups.add(groupOfState[kind.state]);
    if (!isFound && kind.state !== 'TASK_FINISHED') matched.hasAllUnsuccessful = false;
    return isFound;
  }

  private countAs(state: TaskState, count: number, { queue }: Kind): boolean {
    if (groupOfState[state] === 'waiting')
      this.waiting.set(queue, (this.waiting.get(queue) ?? 0) + count);
    this.counts[groupOfState[state]] += count;
    if (this.query.states?.has(state) === false) return false;
    this.count += count;
    return true;
  }

  private getElements(arrayId: string): MatchedElements {
    if (!this.elements.has(arrayId))
      this.elements.set(arrayId, {
        elements: [],
        groups: new Set(),
        hasAllUnsuccessful: true,
      });
    return this.elements.get(arrayId)!;
  }
}

/**
 * Snapshots both indexes in the first step, so that a task that is archived during the scan is
 * counted once.
 */
export function* scan(
  live: LiveSnapshot,
  archived: HistorySnapshot,
  query: Query,
): Steps<ScanResult> {
  const archivedArrays = [...archived.arrays];
  const found = new ScanResult(query);
  for (const block of [...archived.tasks.blocks(), ...live.blocks]) {
    found.addBlock(block(), yield* found.select(block()));
    yield;
  }
  const arrays = new BlockTable();
  yield* forEachInSteps(archivedArrays, (array) => arrays.push(array));
  yield* forEachInSteps(live.arrays, (array) => arrays.push(toColumns(array)));
  let at = -archivedArrays.length;
  for (const buildBlock of arrays.blocks()) {
    const block = buildBlock();
    found.addArrays(block, (row) => live.arrays[at + row]);
    at += block.rows.length;
    yield;
  }
  return found;
}
