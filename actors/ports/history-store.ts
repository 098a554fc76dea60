/** The port to one master's copy of the history: tasks that have ended and left the tree (docs/decisions/0029). */
import type { TaskState } from '../../protocol/tasks/task-states.ts';
import type { Saved } from './actor.ts';

/** What stays of a task for its idempotency key, when the rest has had to go. */
export interface KeyRecord {
  /** Of the leadership that made the record. Of two records with one id the later counts. */
  readonly epoch: number;
  /** Grows within the epoch. */
  readonly serial: number;
  readonly id: string;
  readonly state: TaskState;
  /** Of what a key compares; empty without a key. */
  readonly digest: string;
  /** Wall time; 0 without a key. */
  readonly keyUntilMs: number;
}

/** Where a task stands in a list. */
export interface Place {
  readonly id: string;
  readonly number: number;
  /** In its array, else 0. */
  readonly position: number;
}

export interface TaskRecord extends KeyRecord, Place {
  /** Id of the array of an element, else empty. */
  readonly array: string;
  readonly name: string;
  readonly queue: string;
  readonly owner: string;
  /** Of its last attempt, else empty. */
  readonly agentId: string;
  readonly endedAtMs: number;
  /** Its znodes, as JSON. */
  readonly body: string;
}

/** What tasks are chosen by, wherever they are kept. */
export type Columns = Omit<TaskRecord, 'epoch' | 'serial' | 'digest' | 'keyUntilMs' | 'body'>;

export type HistoryRecord = KeyRecord | TaskRecord;

/** A copy has been given all records of the epoch up to this serial. After `untilMs` nobody misses them. */
export interface Mark {
  readonly epoch: number;
  readonly upTo: number;
  readonly untilMs: number;
}

/** As `mz.task.list` has it. */
export interface HistoryQuery {
  readonly states?: readonly TaskState[] | undefined;
  readonly name?: string | undefined;
  readonly queue?: string | undefined;
  readonly owner?: string | undefined;
  readonly agentId?: string | undefined;
  readonly array?: string | undefined;
  readonly numbers?: readonly number[] | undefined;
  readonly idPrefix?: string | undefined;
  readonly sinceMs?: number | undefined;
  readonly order: 'id' | 'oldest' | 'newest';
  readonly after?: Place | undefined;
  readonly limit: number;
}

/**
 * The records are added. Then tasks that ended before `oldestMs` go, and the oldest of those beyond `bytesMax`, leaving
 * their keys; keys and marks go when `nowMs` is past their time, and for no other reason.
 */
export interface HistoryChange {
  readonly records: readonly HistoryRecord[];
  readonly mark?: Mark | undefined;
  readonly nowMs: number;
  readonly oldestMs: number;
  readonly bytesMax: number;
}

export interface HistorySummary {
  readonly marks: readonly Mark[];
  readonly tasks: number;
  /** Sum of `bytesOf` the tasks. */
  readonly bytes: number;
}

/** Reads are synchronous. They throw MesozooError NO_HISTORY where the disk fails; `summary` never does. */
export interface HistoryStore {
  summary(): HistorySummary;
  get(id: string): HistoryRecord | undefined;
  list(query: HistoryQuery): readonly Place[];
  /** Of all tasks, in pages: by array, number and position, all descending, so that elements come before any array. */
  columns(after: Columns | undefined, limit: number): readonly Columns[];
  /** Ids of the first `limit` records of the epoch behind this serial, in their order. */
  after(epoch: number, serial: number, limit: number): readonly string[];
  /**
   * All or nothing, in the order of the calls. `saved` is called when it is on disk, never inside the call. After a failure
   * the next one may succeed.
   */
  write(change: HistoryChange, saved: Saved): void;
}

/** What the other columns and the indexes take, with what pages leave unused, for one task, roughly. */
export const RECORD_OVERHEAD_BYTES = 1024;

export function bytesOf(record: HistoryRecord): number {
  return RECORD_OVERHEAD_BYTES + ('body' in record ? Buffer.byteLength(record.body) : 0);
}

export function isLater(a: KeyRecord, b: KeyRecord): boolean {
  return (a.epoch - b.epoch || a.serial - b.serial) > 0;
}

export const comparisons: Readonly<Record<HistoryQuery['order'], (a: Place, b: Place) => number>> =
  {
    id: (a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0),
    oldest: (a, b) => a.number - b.number || a.position - b.position,
    newest: (a, b) => b.number - a.number || b.position - a.position,
  };
