/**
 * The port to one master's replica of the task history: completed tasks that were removed from the
 * znode tree (decision 29).
 */
import type { NumberRanges } from '#protocol/tasks/in-use.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { SaveCallback } from './actor.ts';

/** The part of a task that is retained for its idempotency key after the rest has expired. */
export interface KeyRecord {
  /**
   * The epoch of the leadership that wrote the record. Of two records with one id the later wins.
   */
  readonly epoch: number;
  /** Increases within the epoch. */
  readonly serial: number;
  readonly id: string;
  readonly state: TaskState;
  /** The digest of the request, to detect reuse of its key. Empty without a key. */
  readonly digest: string;
  /** The wall time at which the key expires. 0 without a key. */
  readonly keyUntilMs: number;
}

/** The sort key of a task in a list. */
export interface ListPosition {
  readonly id: string;
  readonly number: number;
  /** The position in its array, or 0. */
  readonly position: number;
}

export interface TaskRecord extends KeyRecord, ListPosition {
  /** The id of the array that the task belongs to, or empty. */
  readonly array: string;
  readonly name: string;
  readonly queue: string;
  readonly owner: string;
  /** The agent of the last attempt, or empty. */
  readonly agentId: string;
  readonly endedAtMs: number;
  /** The task's znodes as JSON. */
  readonly body: string;
}

/** The fields by which tasks are filtered, both live and in the history. */
export type Columns = Omit<TaskRecord, 'epoch' | 'serial' | 'digest' | 'keyUntilMs' | 'body'>;

export type HistoryRecord = KeyRecord | TaskRecord;

/**
 * States that a replica has all records of `epoch` up to serial `upTo`. They have all expired after
 * `untilMs`.
 */
export interface Watermark {
  readonly epoch: number;
  readonly upTo: number;
  readonly untilMs: number;
}

/** An entry of the list `ends` in the body of a task. */
export interface ArchivedEnd extends Pick<TaskRecord, 'id' | 'owner'> {
  readonly number: number;
  readonly term: string;
}

/** The filters of `mz.task.list`. */
export interface HistoryQuery {
  readonly states?: readonly TaskState[] | undefined;
  readonly name?: string | undefined;
  readonly queue?: string | undefined;
  readonly owner?: string | undefined;
  readonly owners?: readonly string[] | undefined;
  readonly agentId?: string | undefined;
  readonly array?: string | undefined;
  readonly numbers?: readonly number[] | undefined;
  readonly idPrefix?: string | undefined;
  readonly sinceMs?: number | undefined;
  /** A hint: tasks that were submitted later may be left out. */
  readonly untilMs?: number | undefined;
  readonly order: 'id' | 'oldest' | 'newest';
  readonly after?: ListPosition | undefined;
  /** The last task to examine, as `seek` returned it for the same query. */
  readonly until?: ListPosition | undefined;
  readonly limit: number;
}

/**
 * Adds the records, then applies retention: tasks that ended before `oldestMs`, and the oldest
 * beyond `bytesMax`, are reduced to their key records. Key records and watermarks are deleted only
 * when they have expired at `nowMs`.
 */
export interface HistoryChange {
  readonly records: readonly HistoryRecord[];
  readonly watermark?: Watermark | undefined;
  readonly inUse?: NumberRanges | undefined;
  readonly nowMs: number;
  readonly oldestMs: number;
  readonly bytesMax: number;
}

export interface HistorySummary {
  readonly watermarks: readonly Watermark[];
  readonly tasks: number;
  /** The sum of `estimateRecordBytes` over the tasks. */
  readonly bytes: number;
}

/** Reads are synchronous. All except `summary` and `listDamaged` throw MesozooError NO_HISTORY if the disk fails. */
export interface HistoryStore {
  summary(): HistorySummary;
  /** Also throws NO_HISTORY if the record is damaged. */
  get(id: string): HistoryRecord | undefined;
  /** Returns the ids of records that are known to be damaged. Writing a record repairs it. */
  listDamaged(): readonly string[];
  list(query: HistoryQuery): readonly ListPosition[];
  /**
   * Returns the `count`th task that `list` would examine, whether it matches or not. Undefined if
   * `list` is cheap without `until`.
   */
  seek(query: HistoryQuery, count: number): ListPosition | undefined;
  /**
   * Pages through all tasks, descending by array, number and position, so that array elements come
   * before any array.
   */
  columns(after: Columns | undefined, limit: number): readonly Columns[];
  /** Returns the ids of the first `limit` records of the epoch after `serial`, in order. */
  after(epoch: number, serial: number, limit: number): readonly string[];
  /** Returns the ends whose numbers are above `after` and at most `upTo`, in any order. */
  listEnds(after: number, upTo: number): readonly ArchivedEnd[];
  /** Returns the lowest number above `after` among the ends of this owner. */
  findNextEnd(owner: string, after: number): number | undefined;
  /**
   * Writes are atomic and applied in call order. `saved` is called asynchronously when the change
   * is durable. A write may succeed after an earlier one has failed.
   */
  write(change: HistoryChange, saved: SaveCallback): void;
}

/** The approximate size per task of the other columns, the indexes and unused page space. */
export const RECORD_OVERHEAD_BYTES = 1024;

export function estimateRecordBytes(record: HistoryRecord): number {
  return RECORD_OVERHEAD_BYTES + ('body' in record ? Buffer.byteLength(record.body) : 0);
}

export function isLater(a: KeyRecord, b: KeyRecord): boolean {
  return (a.epoch - b.epoch || a.serial - b.serial) > 0;
}

export const comparisons: Readonly<
  Record<HistoryQuery['order'], (a: ListPosition, b: ListPosition) => number>
> = {
  id: (a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0),
  oldest: (a, b) => a.number - b.number || a.position - b.position,
  newest: (a, b) => b.number - a.number || b.position - a.position,
};
