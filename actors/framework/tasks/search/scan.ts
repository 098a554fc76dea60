/** Scans the live and history indexes in time slices, and decides which tasks match a query. */

import { forEachInSteps } from '#actors/core/time-slicer.ts';
import type { Columns } from '#actors/ports/history-store.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { groupOfState, type StateGroup } from '#protocol/tasks/task-groups.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import { countUncreated } from '../model/array-progress.ts';
import type { Task } from '../model/task.ts';
import { toColumns } from '../store/filter.ts';
import type { CompactedRows } from './compacted-matches.ts';
import { Fingerprint, getStateRank } from './fingerprint.ts';
import type { HistorySnapshot } from './history-index.ts';
import type { LiveSnapshot } from './live-index.ts';
import type { Query } from './query.ts';

const ROWS_PER_STEP = 1000;
const RECORDS_PER_STEP = 20;

interface MatchedElements {
  readonly elements: Columns[];
  /** The state groups of the elements that match the query, ignoring `state:`. */
  readonly groups: Set<StateGroup>;
  /** The array itself matches, and `state:` excludes none of its failed or killed elements. */
  hasAllUnsuccessful: boolean;
}

export class ScanResult {
  /** The matching tasks and the arrays with matching elements, unordered. */
  readonly matches: Columns[] = [];
  readonly fingerprint = new Fingerprint();
  /** The matching elements, by their array's number. Arrays of different weeks may share an id. */
  readonly elements = new Map<number, MatchedElements>();
  readonly counts = { failed: 0, running: 0, waiting: 0, killed: 0, finished: 0 };
  /** `counts.waiting` by role, excluding subroles. */
  readonly waiting = new Map<string, number>();
  count = 0;
  /** The highest task number in `matches`. */
  newest = 0;
  /** See `CompactedRows`. */
  omittedBeforeMs: number | undefined;
  callsOmittedBeforeMs: number | undefined;
  private readonly query: Query;

  constructor(query: Query) {
    this.query = query;
  }

  /** Adds the matches among tasks and elements. */
  *addTasks(rows: readonly Columns[]): Steps<void> {
    const { matches, states, isOmitted, readsRecords } = this.query;
    const rowsPerStep = readsRecords ? RECORDS_PER_STEP : ROWS_PER_STEP;
    for (let at = 0, { length } = rows; at < length; at++) {
      if (at % rowsPerStep === 0) yield;
      const row = rows[at]!;
      // No column marks an array, so one whose elements are compacted arrives among the tasks.
      if (row.array === '' && this.elements.has(row.number)) this.addArray(row);
      else if (!matches(row)) continue;
      else if (row.array !== '') this.addElement(row);
      else if (
        isOmitted === undefined ||
        row.function !== undefined ||
        states?.has(row.state) === false
      )
        this.addTask(row);
      else {
        if (isOmitted(row)) this.counts[groupOfState[row.state]] += 1;
        else this.addTask(row);
        // `isOmitted` may have read from disk.
        yield;
      }
    }
  }

  /** Must be called after the array's elements were added. `live` is the array in the task store. */
  addArray(array: Columns, live?: Task): void {
    const { number, state } = array;
    const matched = this.getElements(number);
    let isFound = matched.elements.length > 0;
    if (this.query.matches(array)) {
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
    if (isFound) this.addRow(array);
  }

  private addTask(task: Columns): void {
    if (this.countAs(task.state, 1, task)) this.addRow(task);
  }

  private addElement(element: Columns): void {
    const matched = this.getElements(element.number);
    matched.groups.add(groupOfState[element.state]);
    if (this.countAs(element.state, 1, element)) {
      matched.elements.push(element);
      this.fingerprint.addElement(element.number, element.position);
    } else if (element.state !== 'TASK_FINISHED') matched.hasAllUnsuccessful = false;
  }

  private addRow(row: Columns): void {
    this.matches.push(row);
    this.newest = Math.max(this.newest, row.number);
    this.fingerprint.addRow(row.number, getStateRank(row));
  }

  /** Counts tasks that match the query apart from `state:`. Returns whether that matches too. */
  private countAs(state: TaskState, count: number, { queue }: Columns): boolean {
    if (groupOfState[state] === 'waiting')
      this.waiting.set(queue, (this.waiting.get(queue) ?? 0) + count);
    this.counts[groupOfState[state]] += count;
    if (this.query.states?.has(state) === false) return false;
    this.count += count;
    return true;
  }

  private getElements(number: number): MatchedElements {
    if (!this.elements.has(number))
      this.elements.set(number, {
        elements: [],
        groups: new Set(),
        hasAllUnsuccessful: true,
      });
    return this.elements.get(number)!;
  }
}

/**
 * Snapshots both indexes in the first step, so that a task that is archived during the scan is
 * counted once.
 */
export function* scan(
  live: LiveSnapshot,
  archived: HistorySnapshot,
  compacted: CompactedRows | undefined,
  query: Query,
): Steps<ScanResult> {
  const [archivedTasks, archivedArrays] = [[...archived.tasks], [...archived.arrays]];
  const found = new ScanResult(query);
  found.omittedBeforeMs = compacted?.omittedBeforeMs;
  // The index still has the records that were compacted after it was loaded.
  const indexed = [archivedTasks, archivedArrays, live.tasks, live.arrays.map(toColumns)];
  const older = yield* subtract(compacted?.rows ?? [], indexed);
  yield* found.addTasks(older.filter(({ array }) => array !== ''));
  yield* found.addTasks(archivedTasks);
  yield* found.addTasks(live.tasks);
  yield* found.addTasks(older.filter(({ array }) => array === ''));
  yield* forEachInSteps(archivedArrays, (array) => found.addArray(array));
  yield* forEachInSteps(live.arrays, (array) => found.addArray(toColumns(array), array));
  return found;
}

/** Adds the calls. `live` must be older than `archived`, or a call could be in neither. */
export function* scanCalls(
  found: ScanResult,
  live: readonly Columns[],
  archived: CompactedRows,
): Steps<void> {
  found.callsOmittedBeforeMs = archived.omittedBeforeMs;
  yield* found.addTasks(yield* subtract(archived.rows, [live]));
  yield* found.addTasks(live);
}

/** Returns the rows that are in none of the lists, each once. */
function* subtract(
  rows: readonly Columns[],
  lists: readonly (readonly Columns[])[],
): Steps<Columns[]> {
  if (rows.length === 0) return [];
  const byNumber = new Map<number, Map<string, Columns>>();
  for (const row of rows)
    byNumber.getOrInsertComputed(row.number, () => new Map()).set(row.id, row);
  for (const list of lists)
    yield* forEachInSteps(list, ({ number, id }) => byNumber.get(number)?.delete(id));
  return [...byNumber.values()].flatMap((byId) => [...byId.values()]);
}
